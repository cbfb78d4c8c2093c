"""A notebook's stored outputs go stale when its code, its data or its opening chart changes."""

from __future__ import annotations

import json
import shutil

import polars as pl
import pytest

from notebooks.evidence import measurement, notebook_digests
from notebooks.evidence import notebooks as evidence
from notebooks.evidence.notebook_digests import (
    ANSWER,
    METADATA_KEY,
    answer_picture,
    digests,
    stale_parts,
)
from sim.experiments.examples import DATA
from tests.notebooks.cells import FILES
from tests.support.figures import unless_outdated


@unless_outdated("notebooks")
@pytest.mark.parametrize("name", FILES)
def test_the_stored_outputs_are_current(name):
    assert not stale_parts(FILES[name]), (
        f"run python -m notebooks.evidence.notebook_data {FILES[name].stem}"
    )


@pytest.mark.parametrize("name", FILES)
def test_the_opening_shows_the_chart_of_the_answer_cell(name):
    book = json.loads(FILES[name].read_bytes())
    assert book["cells"][0]["attachments"][ANSWER]["image/png"] == answer_picture(book)


@pytest.fixture
def notebook(tmp_path):
    """A current copy of the notebook on the targets, with its data."""
    for folder in ("evidence", "phase7"):
        shutil.copytree(DATA / folder, tmp_path / "data" / folder)
    book = json.loads(FILES["targets"].read_bytes())
    book["metadata"][METADATA_KEY] = digests(book, tmp_path / "data")
    (file := tmp_path / "copy.ipynb").write_text(json.dumps(book))
    assert not stale_parts(file)
    return file


def change_a_verdict(notebook):
    file = notebook.parent / "data/evidence/targets.csv"
    file.write_text(file.read_text("utf-8").replace(",met,", ",missed,", 1), "utf-8")


def test_a_changed_measurement_is_noticed_only_where_it_is_read(notebook):
    (notebook.parent / "data/evidence/theory.csv").write_text("changed")
    assert not stale_parts(notebook)
    change_a_verdict(notebook)
    assert stale_parts(notebook) == ["copy.ipynb: data/evidence/targets.csv has changed"]


def test_a_changed_table_of_a_stored_run_is_noticed(notebook):
    file = next((notebook.parent / "data/phase7").rglob("blocks.parquet"))
    pl.read_parquet(file.read_bytes()).head(1).write_parquet(file)
    assert stale_parts(notebook) == ["copy.ipynb: data/phase7 has changed"]


def test_changed_code_and_an_old_opening_chart_are_noticed_but_prose_is_not(notebook):
    book = json.loads(notebook.read_bytes())
    opening, parameters, *_ = book["cells"]
    opening["source"].append(" More prose.")
    parameters["source"].append("\nmore = 1")
    opening["attachments"][ANSWER]["image/png"] = "an older chart"
    notebook.write_text(json.dumps(book))
    assert stale_parts(notebook) == [
        "copy.ipynb: code has changed",
        "copy.ipynb: the opening's chart differs from the answer cell's",
    ]


def test_a_changed_colour_is_noticed(notebook, monkeypatch):
    monkeypatch.setitem(notebook_digests.NAMED_COLOURS, "fault", "#000000")
    assert stale_parts(notebook) == ["copy.ipynb: style has changed"]


def test_stale_outputs_can_be_marked_as_outdated(notebook, monkeypatch):
    monkeypatch.setattr(evidence, "FILES", {"targets": notebook})
    monkeypatch.setattr(measurement, "OUTDATED", notebook.with_name("outdated.json"))
    outputs = evidence.MEASUREMENTS[-1]
    change_a_verdict(notebook)
    assert outputs.changes() == stale_parts(notebook)
    assert outputs.is_stale()
    outputs.mark_outdated()
    assert not outputs.is_stale()
