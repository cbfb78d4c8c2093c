"""Every measured figure comes from a data file that names its origin and is not stale."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import polars as pl
import pytest

from tests.evidence import measurement
from tests.evidence.__main__ import main
from tests.evidence.catalogue import MEASUREMENTS
from tests.evidence.measurement import COMMAND, DATA, ORIGIN, ROOT, Measurement
from tests.evidence.pages import README, page_texts, stored_frames

TIMER = "def delay_ns(parameters: ConsensusParameters, failures: int) -> int:\n"


@pytest.mark.parametrize("name", MEASUREMENTS)
def test_no_figure_is_stale(name: str) -> None:
    assert not MEASUREMENTS[name].is_stale(), f"results have changed: run {COMMAND} stale"


def test_every_data_file_names_its_command_commit_and_hardware() -> None:
    assert {file.stem for file in DATA.glob("*.csv")} == set(MEASUREMENTS)
    for name, frame in stored_frames().items():
        assert tuple(frame.columns[-len(ORIGIN) :]) == ORIGIN
        (origin,) = frame.select(ORIGIN).unique().to_dicts()
        assert origin["command"] == f"{COMMAND} {name}"
        assert all(origin.values())


def test_the_pages_show_the_stored_figures() -> None:
    texts = page_texts(stored_frames())
    different = [page.name for page, text in texts.items() if text != page.read_text("utf-8")]
    assert not different, f"run {COMMAND} pages"


def test_other_data_gives_other_pages() -> None:
    frames = stored_frames()
    frames["findings"] = frames["findings"].with_columns(pl.col("identities") + 1)
    different = [
        page for page, text in page_texts(frames).items() if text != page.read_text("utf-8")
    ]
    assert different == [README, ROOT / "sim/docs/evidence/findings.md"]


def test_a_change_in_the_protocol_makes_figures_stale(tmp_path: Path) -> None:
    """In a copy of the repository, the timer of a view counts one failure too many."""
    for folder in ("sim", "scenarios", "tests", "notebooks/data"):
        shutil.copytree(ROOT / folder, tmp_path / folder, ignore=shutil.ignore_patterns("*.pyc"))
    pacemaker = tmp_path / "sim/protocol/pacemaker.py"
    source = pacemaker.read_text("utf-8")
    assert TIMER in source
    pacemaker.write_text(source.replace(TIMER, f"{TIMER}    failures += 1\n"), "utf-8")
    listed = subprocess.run(
        [sys.executable, "-m", "tests.evidence"],
        cwd=tmp_path,
        env=os.environ | {"PYTHONPATH": str(tmp_path)},
        capture_output=True,
        encoding="utf-8",
    )
    states = dict(line.split()[:2] for line in listed.stdout.splitlines())
    assert listed.returncode == 1, listed.stderr
    assert states["findings"] == "STALE"


def test_a_renewed_file_is_current_until_its_fingerprint_changes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(measurement, "DATA", tmp_path)
    monkeypatch.setattr(measurement, "OUTDATED", tmp_path / "outdated.json")
    monkeypatch.setattr(measurement, "_commit", lambda: "00123456")
    fingerprints = ["0042"]
    made = Measurement("blocks", lambda: pl.DataFrame({"n": [7]}), lambda: fingerprints[-1], "1 s")
    assert made.is_stale()
    made.renew()
    assert made.stored().select("n", "commit").rows() == [(7, "00123456")]
    assert not made.is_stale()
    fingerprints.append("0043")
    assert made.is_stale()
    made.mark_outdated()
    assert (made.is_stale(), list(measurement.outdated())) == (False, ["blocks"])
    fingerprints.append("0044")
    assert made.is_stale()
    made.renew()
    assert (made.is_stale(), measurement.outdated()) == (False, {})


def test_an_unknown_name_is_refused(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["nonesuch"]) == 2
    assert "nonesuch: choose from findings, " in capsys.readouterr().err
