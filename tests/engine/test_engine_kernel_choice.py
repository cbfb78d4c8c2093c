"""Agents begin on the sources of their kernels or on machine code, with the same results."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from sim.engine.agents import kernel_choice
from sim.engine.agents.kernel_choice import takes_sources
from sim.world.agents.plane import AgentPlane
from sim.world.kernels.compiler import COMPILING_S, Patience, is_interpreted
from tests.engine.worlds import AGENTS, ran, scenario, scenario_text, written

WITHOUT_AGENTS = """\
import sys, sim
outcome = sim.run(sim.load_scenario(sys.argv[1]), sys.argv[2])
print(outcome.verdict.outcome, "numba" in sys.modules)
"""


def test_a_run_that_goes_over_to_machine_code_gives_the_same(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    if is_interpreted():
        pytest.skip("nothing is compiled here")
    from_sources, compiled = [], []
    solve = AgentPlane._submit

    def watched(plane, t0, t1):
        (from_sources if is_interpreted() else compiled).append(t0)
        return solve(plane, t0, t1)

    monkeypatch.setattr(AgentPlane, "_submit", watched)
    digests = []
    for sources, spent_s in ((False, 0.0), (True, COMPILING_S - 0.05)):
        monkeypatch.setattr(kernel_choice, "takes_sources", lambda _, now=sources: now)
        monkeypatch.setattr(Patience, "spent_s", spent_s)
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
    monkeypatch.setattr(Patience, "spent_s", 0.0)
    small = scenario(tmp_path, agents=AGENTS)
    assert takes_sources(small)
    assert not takes_sources(scenario(tmp_path, agents={**AGENTS, "count": 60_000}))
    assert not takes_sources(scenario(tmp_path))
    monkeypatch.setattr(Patience, "spent_s", COMPILING_S)
    assert not takes_sources(small)
    monkeypatch.setattr(Patience, "spent_s", 0.0)
    monkeypatch.setattr(kernel_choice, "is_compiled", lambda kernel: True)
    assert not takes_sources(small)


def test_a_run_without_agents_loads_no_compiler(tmp_path: Path) -> None:
    """It would cost each process a third of what its start takes."""
    path = written(tmp_path, scenario_text(duration="200 ms"))
    done = subprocess.run(
        [sys.executable, "-c", WITHOUT_AGENTS, str(path), str(tmp_path / "out")],
        cwd=Path(__file__).parents[2],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.stdout.split() == ["met", "False"], done.stderr
