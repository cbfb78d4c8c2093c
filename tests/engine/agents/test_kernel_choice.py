"""Agents begin on the sources of their kernels or on machine code, with the same results."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

import sim
from sim import load_scenario
from sim.scenario import kernel_choice
from sim.scenario.kernel_choice import takes_sources
from sim.study.runner import WorkerPool
from sim.world.agents import dht_directory
from sim.world.agents.parts.stepper import Stepper
from sim.world.kernels import interpreter
from sim.world.kernels.compiler import COMPILING_S, InterpretedTime, is_interpreted
from tests.engine.worlds import AGENTS, ran, scenario, scenario_text, written
from tests.support.paths import ROOT

COMMAND = """\
import atexit, sys
from sim.cli.main import main
atexit.register(lambda: print("imported:", *sorted({"numba", "polars"} & set(sys.modules))))
main()
"""
LOOKING_UP = AGENTS | {
    "count": 500,
    "workload": {"lookups": {"by_id": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}}},
    "directory": {
        "cache_slots": 0,
        "routing": {
            "kind": "kademlia",
            "style": "iterative",
            "disjoint_paths": 4,
            "nodes": {"kind": "routers", "per_region": 200},
        },
    },
}


@pytest.mark.integration
def test_a_run_that_goes_over_to_machine_code_gives_the_same(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    if is_interpreted():
        pytest.skip("nothing is compiled here")
    from_sources, compiled = [], []
    solve = Stepper.submit

    def watched(stepper, t0, t1):
        (from_sources if is_interpreted() else compiled).append(t0)
        return solve(stepper, t0, t1)

    monkeypatch.setattr(Stepper, "submit", watched)
    digests = []
    for sources, spent_s in ((False, 0.0), (True, COMPILING_S - 0.05)):
        monkeypatch.setattr(kernel_choice, "takes_sources", lambda _, now=sources: now)
        monkeypatch.setattr(InterpretedTime, "spent_s", spent_s)
        compiled.clear()
        digests.append(ran(tmp_path / str(sources), agents=AGENTS).digests())
    assert from_sources
    assert compiled
    assert max(from_sources) < min(compiled)
    assert digests[0] == digests[1]


def test_only_small_runs_begin_on_the_sources(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(kernel_choice, "is_compiled", lambda kernel: False)
    monkeypatch.setattr(InterpretedTime, "spent_s", 0.0)
    small = scenario(tmp_path, agents=AGENTS)
    assert takes_sources(small)
    assert takes_sources(load_scenario("smoke"))
    assert not takes_sources(scenario(tmp_path, agents={**AGENTS, "count": 60_000}))
    assert not takes_sources(scenario(tmp_path))
    monkeypatch.setattr(InterpretedTime, "spent_s", COMPILING_S)
    assert not takes_sources(small)
    monkeypatch.setattr(InterpretedTime, "spent_s", 0.0)
    monkeypatch.setattr(kernel_choice, "is_compiled", lambda kernel: True)
    assert not takes_sources(small)
    # An interrupted compilation leaves only some of the large kernels.
    monkeypatch.setattr(kernel_choice, "is_compiled", lambda kernel: "deliver" in kernel)
    assert takes_sources(small)


def test_many_lookups_in_a_dht_begin_on_machine_code(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(kernel_choice, "is_compiled", lambda kernel: False)
    monkeypatch.setattr(InterpretedTime, "spent_s", 0.0)
    assert takes_sources(scenario(tmp_path, agents=LOOKING_UP | {"directory": {}}))
    assert not takes_sources(scenario(tmp_path, agents=LOOKING_UP))


@pytest.mark.integration
def test_a_run_goes_over_to_machine_code_between_two_lookups(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    if is_interpreted():
        pytest.skip("nothing is compiled here")
    calls = []
    route_all = dht_directory.route_all

    def watched(dht, requests, results):
        calls.append((is_interpreted(), len(requests)))
        route_all(dht, requests, results)
        monkeypatch.setattr(interpreter, "COMPILING_S", 0.0)

    monkeypatch.setattr(InterpretedTime, "spent_s", 0.0)
    monkeypatch.setattr(kernel_choice, "takes_sources", lambda _: False)
    compiled = ran(tmp_path, agents=LOOKING_UP, duration="200 ms").digests()
    monkeypatch.setattr(kernel_choice, "takes_sources", lambda _: True)
    monkeypatch.setattr(dht_directory, "route_all", watched)
    assert ran(tmp_path, agents=LOOKING_UP, duration="200 ms").digests() == compiled
    assert calls[0] == (True, 1)
    assert calls[1][1] > 10
    assert not any(interpreted for interpreted, _ in calls[1:])


def imported_by(*arguments: object, cache: Path, code: int = 0) -> list[str]:
    """Return which of Numba and Polars a command imports, with an empty cache."""
    done = subprocess.run(
        [sys.executable, "-c", COMMAND, *map(str, arguments)],
        cwd=ROOT,
        env=os.environ | {"NUMBA_CACHE_DIR": str(cache / "empty")},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout.rpartition("imported:")[2].split()


@pytest.mark.slow
def test_a_run_without_agents_loads_no_compiler(tmp_path: Path) -> None:
    """It would cost each process a third of what its start takes."""
    path = written(tmp_path, scenario_text(duration="200 ms"))
    assert imported_by("run", path, "--out", tmp_path, cache=tmp_path) == ["polars"]


@pytest.mark.integration
def test_check_loads_neither_numba_nor_polars(tmp_path: Path) -> None:
    assert imported_by("check", "smoke", "million_agents_under_fire", cache=tmp_path) == []


@pytest.mark.integration
def test_the_first_run_of_the_tutorial_loads_no_compiler(tmp_path: Path) -> None:
    shorter = "--set", "duration=2 s", "--set", "expect=[{safety: held}]"
    assert imported_by("run", "smoke", *shorter, "--out", tmp_path, cache=tmp_path) == ["polars"]


@pytest.mark.integration
@pytest.mark.parametrize(
    # The empty cache of the first case holds no compiled validators either.
    "begins_on_sources",
    [pytest.param(True, marks=pytest.mark.interpreted), False],
)
def test_a_checkpoint_is_resumed_whatever_the_cache_holds_by_then(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, begins_on_sources: bool
) -> None:
    # A run pauses only when the agents are no longer ahead, which can take two seconds.
    path = written(tmp_path, scenario_text(duration="2500 ms", agents=AGENTS))
    whole = sim.run(path, tmp_path / "whole", progress=False)
    out = tmp_path / "paused"
    pause = "run", path, "--out", out, "--workers", 0, "--time-limit", "1 ms"
    if begins_on_sources:  # A process without Numba has not loaded all of NumPy either.
        assert "numba" not in imported_by(*pause, cache=tmp_path, code=3)
    else:
        monkeypatch.setattr(kernel_choice, "takes_sources", lambda _: False)
        pool = WorkerPool(count=0, time_limit_s=0.001)
        sim.run_study(path, out, workers=pool, progress=False)
    assert list(out.glob("*/latest/checkpoints/*/world"))
    monkeypatch.setattr(kernel_choice, "takes_sources", lambda _: True)
    monkeypatch.setattr(InterpretedTime, "spent_s", 0.0)
    resumed = sim.resume_study(next(out.glob("*/latest")), workers=0, progress=False)
    assert (resumed.state, resumed.digest) == ("complete", whole.digest)
