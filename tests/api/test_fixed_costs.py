"""A small run, a sweep and a report do each piece of their fixed work once."""

from __future__ import annotations

import gc
from pathlib import Path
from unittest import mock

import pytest

import sim
from sim.analysis.story import headlines
from sim.export.report import page
from sim.record.folder import stored_scenario
from sim.record.folder.runs import Run, RunError
from sim.scenario import model
from sim.scenario.loading.load import from_values

TINY = {"duration": "1 s", "validators": {"count": 4}}
SWEEP = TINY | {"sweep": {"grid": {"network.bandwidth": ["1 Gbit/s", "2 Gbit/s"]}}}


def test_a_report_reads_and_diagnoses_its_run_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    run = sim.run(TINY, tmp_path)
    monkeypatch.setattr(page, "can_draw", lambda: False)
    with (
        mock.patch.object(
            stored_scenario, "stored_values", wraps=stored_scenario.stored_values
        ) as loads,
        mock.patch.object(headlines, "Diagnosis", wraps=headlines.Diagnosis) as diagnoses,
        mock.patch.object(Run, "_rows", autospec=True, side_effect=Run._rows) as reads,
    ):
        run.report()
    tables = [call.args[1] for call in reads.call_args_list]
    assert (loads.call_count, diagnoses.call_count) == (1, 1)
    assert len(tables) == len(set(tables)) > 0


def test_a_scenario_file_that_changes_after_it_was_read_is_noticed(tmp_path: Path) -> None:
    run = sim.run(TINY, tmp_path)
    assert stored_scenario.checked_scenario(run, cached=True).seed == 1
    file = run.path / "scenario.yaml"
    file.write_text(file.read_text().replace("seed: 1", "seed: 2"))
    with pytest.raises(RunError, match="does not match"):
        stored_scenario.checked_scenario(run, cached=True)


def test_the_points_of_a_sweep_are_checked_once() -> None:
    loaded = from_values(SWEEP)
    with mock.patch.object(model, "validate", wraps=model.validate) as checks:
        assert sim.load_scenario(loaded).points() == loaded.points()
    assert checks.call_count == 0


def test_the_heap_stays_frozen_between_the_points_of_a_sweep(tmp_path: Path) -> None:
    before = gc.get_freeze_count()
    frozen: list[int] = []
    sim.run_study(
        SWEEP, tmp_path, workers=0, progress=lambda _: frozen.append(gc.get_freeze_count())
    )
    assert max(frozen) > 0
    assert gc.get_freeze_count() <= before
