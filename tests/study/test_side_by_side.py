"""Studies that are begun ahead give the digests of any run, and leave nothing behind."""

from __future__ import annotations

import sys
import time
from dataclasses import replace

import pytest

import sim
from sim.answers.errors import OutOfTime, SearchInterrupted
from sim.answers.work import Callbacks, Work
from sim.record.machine import peak_memory_bytes
from sim.study.runner import run_study

SMALL = sim.load_scenario({"name": "small", "duration": "300 ms", "validators": {"count": 4}})
ENDLESS = replace(SMALL, name="endless", duration_ns=3_600 * 10**9)
WAITING = """
import multiprocessing
import time
from pathlib import Path

from sim.protocol.invariant import Invariant
from sim.study.units import _LISTEN_EVERY_S
from tests.study.studies import wait_until


class WaitsForTheStop(Invariant):
    def start(self):
        self.waits = multiprocessing.parent_process() is not None

    def committed(self, node, now_ns, block):
        if self.waits:
            self.waits = False
            wait_until(lambda: not list(Path({search!r}).glob("*/small/2*/.staging/*/go")), 600)
            time.sleep(_LISTEN_EVERY_S)
"""
"""Holds a worker at its first commit until its study is asked to stop and it will notice that.
A short run could otherwise end before the search has seen it, or before it has seen the stop."""


def begun(work, folder):
    work.begin("test", folder)
    work.foresee([SMALL])


@pytest.mark.parametrize(
    ("cores", "cores_per_run", "is_read"),
    [(2, 1, True), (2, 2, False), (3, 2, False), (4, 2, True)],
)
def test_guesses_are_read_only_if_cores_would_be_idle(cores, cores_per_run, is_read, monkeypatch):
    monkeypatch.setattr("sim.answers.work.cores", lambda: cores)
    guesses = iter([SMALL])
    with Work(None, False) as work:
        work.foresee([ENDLESS], cores_per_run=cores_per_run)
        work.expect(guesses, "runs")
    assert (next(guesses, None) is None) == is_read


@pytest.mark.slow
def test_a_guess_is_taken_or_dropped(tmp_path):
    second = replace(SMALL, seed=2, replicates=2)
    with Work(2, False) as work:
        begun(work, tmp_path)
        work.expect([SMALL, second, ENDLESS], "runs")
        first = work.study(SMALL, "runs")
        assert list(tmp_path.glob("ahead/small/*/manifest.json"))
        taken = work.study(second, "runs")
        third = replace(SMALL, seed=3, replicates=2)
        work.expect([third], "runs")
        work.study(third, "runs")
        (dropped,) = tmp_path.glob("ahead/endless/2*")
        # Its worker may stop only after `third` has ended, which the next study then notices.
        for seed in range(4, 100):
            if sim.open_run(dropped).state != "running":
                break
            work.study(replace(SMALL, seed=seed), "runs")
        assert sim.open_run(dropped).state == "interrupted"
        work.finish(work.give_up("done"), figure="")
    assert not (tmp_path / "ahead").exists()
    assert [path.name for path in (tmp_path / "runs").iterdir()] == ["small"]
    for run, scenario in ((first, SMALL), (taken, second)):
        assert run.path.parent == tmp_path / "runs/small"
        assert run.digest == sim.run(scenario, tmp_path / "alone", progress=False).digest


@pytest.mark.slow
@pytest.mark.parametrize("ending", [OutOfTime, SearchInterrupted])
def test_a_search_that_is_stopped_continues_without_workers(ending, tmp_path):
    (file := tmp_path / "waiting.py").write_text(WAITING.format(search=str(tmp_path)), "utf-8")
    longer = SMALL.set(duration="2 s", monitors=[{"kind": f"{file}:WaitsForTheStop"}])

    def stop(progress):
        if any(each.phase == "simulating" for each in progress.in_hand):
            if ending is SearchInterrupted:
                raise KeyboardInterrupt
            work.deadline_s = time.time()

    with Work(2, Callbacks(progress=stop)) as work:
        begun(work, tmp_path)
        work.expect([longer, ENDLESS], "runs")
        with pytest.raises(ending):
            work.study(longer, "runs")
    states = [sim.open_run(path).state for path in tmp_path.glob("*/*/2*")]
    assert states == ["interrupted"] * 2
    with Work(0, False) as again:
        begun(again, tmp_path)
        resumed = again.study(longer, "runs")
    assert "resumed_utc" in resumed.manifest
    assert resumed.digest == sim.run(longer, tmp_path / "alone", progress=False).digest


def test_a_search_whose_studies_are_stored_starts_no_worker(tmp_path, monkeypatch):
    with Work(0, False) as work:
        begun(work, tmp_path)
        work.study(SMALL, "runs")
    monkeypatch.delattr(Work, "slots")
    with Work(8, False) as again:
        begun(again, tmp_path)
        again.expect([SMALL, ENDLESS], "runs")
        assert again.study(SMALL, "runs").state == "complete"


@pytest.mark.integration
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux can restart the peak")
def test_a_run_does_not_report_the_memory_of_an_earlier_one(tmp_path):
    earlier = b"x" * (200 << 20)
    peak_bytes = peak_memory_bytes()
    del earlier
    (result,) = run_study(SMALL, tmp_path, workers=0).results
    assert 0 < result.peak_memory_bytes < peak_bytes - (100 << 20)
