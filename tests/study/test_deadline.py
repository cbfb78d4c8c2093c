"""A search's budget is a deadline for the whole study, not a time limit for each replicate."""

import time
from concurrent.futures import Future
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from sim.answers.errors import OutOfTime
from sim.answers.work import Callbacks, Work
from sim.engine.run import run
from sim.record.folder.runs import open_run
from sim.study import runner, units
from sim.study.runner import WorkerPool, resume_study, run_study
from sim.study.slots import InProcessSlot
from tests.study.studies import study


@pytest.fixture
def clock(monkeypatch):
    """The wall clock of budgets and deadlines. It starts at 0 s, and only a test moves it."""
    clock = SimpleNamespace(now_s=0, time=lambda: clock.now_s, monotonic_ns=time.monotonic_ns)
    for module in ("answers.work", "study.runner", "study.schedule"):
        monkeypatch.setattr(f"sim.{module}.time", clock)
    return clock


@pytest.fixture
def limits_s(clock, monkeypatch):
    """The time limits of the replicates that have started. Each takes 1,000 s of the clock."""
    limits_s = []

    def simulate(unit):
        limits_s.append(unit.time_limit_s)
        clock.now_s += 1_000
        return units.simulate_unit(unit)

    monkeypatch.setattr(runner, "simulate_unit", simulate)
    return limits_s


@pytest.mark.integration
def test_no_replicate_starts_after_the_budget_and_its_cpu_time_counts(limits_s, tmp_path):
    scenario = study(tmp_path, replicates=4)
    with Work(0, Callbacks(), "1500 s") as work:
        work.begin("test", tmp_path)
        with pytest.raises(OutOfTime):
            work.study(scenario, "runs")
    assert limits_s == [1_500, 500]
    assert work.cpu_s > 0
    paused = open_run(tmp_path / "runs/study/latest")
    assert (paused.state, paused.replicates()) == ("paused", ((0, 0), (0, 1)))
    assert resume_study(paused.path, workers=0).digest == run(scenario, tmp_path).digest


@pytest.mark.integration
def test_the_earlier_of_time_limit_and_deadline_applies(limits_s, tmp_path):
    pool = WorkerPool(count=0, time_limit_s=700)
    outcome = run_study(study(tmp_path, replicates=2), tmp_path, workers=pool, deadline_s=1_500)
    assert (limits_s, outcome.state) == ([700, 500], "complete")


def test_a_study_that_begins_after_its_deadline_simulates_nothing(limits_s, tmp_path):
    outcome = run_study(study(tmp_path), tmp_path, workers=0, deadline_s=0)
    assert (limits_s, outcome.state, outcome.exit_code) == ([], "paused", 3)


def test_a_worker_gets_ten_seconds_after_the_deadline_to_save(clock, monkeypatch, tmp_path):
    class Stuck(InProcessSlot):
        def submit(self, work, task):
            task.claim_file.touch()
            return Future()

    def progress(_):
        clock.now_s += 5

    monkeypatch.setattr(runner, "_slots", lambda *_: nullcontext([Stuck()]))
    outcome = run_study(study(tmp_path), tmp_path, progress=progress, deadline_s=5)
    assert (clock.now_s, outcome.state) == (15, "paused")
