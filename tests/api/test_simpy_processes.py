"""The event loop against SimPy's own, and users' processes in a run."""

from __future__ import annotations

import random
from collections.abc import Iterator
from math import inf
from pathlib import Path
from typing import Any

import pytest
import simpy

import sim
from sim.engine.events.compiled_loop import CompiledLoop
from sim.engine.events.loop import SimPyLoop

TINY = {"duration": "2 s", "validators": {"count": 4}}
BOTH_LOOPS = pytest.mark.parametrize("loop", [SimPyLoop, CompiledLoop])


def _trace(env: simpy.Environment, seed: int) -> list[object]:
    """Step through a queue with whole and fractional delays; return all that can be observed."""
    draw, seen, desk = random.Random(seed), [], simpy.Resource(env)

    def customer(number: int) -> Iterator[simpy.Event]:
        for _ in range(5):
            yield env.timeout(draw.choice([0, 0.25, 0.5, 0.9, 1, 3]))
            with desk.request() as turn:
                yield turn
                yield env.timeout(draw.choice([0, 0.5, 2])) | env.timeout(inf)
            seen.append((number, env.now))

    for number in range(4):
        env.process(customer(number))
    env.run(until=2.5)
    while env.peek() < inf:
        seen.append((env.now, env.peek()))
        env.step()
    return seen


@BOTH_LOOPS
@pytest.mark.parametrize("seed", range(10))
def test_the_loop_behaves_as_simpys_environment(seed: int, loop: Any) -> None:
    assert _trace(loop(), seed) == _trace(simpy.Environment(), seed)


@BOTH_LOOPS
def test_a_whole_delay_leaves_the_time_an_integer(loop: Any) -> None:
    env = loop()
    env.run(until=env.timeout(1e9))
    assert repr(env.now) == "1000000000"


@BOTH_LOOPS
def test_peek_and_step_include_the_engines_events(loop: Any) -> None:
    env, seen = loop(), []
    for when_ns in (3, 7):
        env.at(when_ns, lambda _: seen.append(env.now))
    env.timeout(3.5).callbacks.append(lambda _: seen.append(env.now))
    for count, when in enumerate((3, 3.5, 7), 1):
        assert env.peek() == when
        env.step()
        assert (len(seen), seen[-1]) == (count, when)
    assert type(seen[-1]) is int
    with pytest.raises(simpy.core.EmptySchedule):
        env.step()


@pytest.mark.integration
def test_processes_see_the_run_and_leave_its_digest_unchanged(tmp_path: Path) -> None:
    scenario = sim.load_scenario(TINY).with_fault("crash", nodes={"ids": [1]}, at="1 s")
    commits, samples = [], []

    def consumer(env: simpy.Environment, network: sim.Network) -> Any:
        store = network.commits()
        while True:
            commit = yield store.get()
            commits.append((env.now, commit.height, commit.proposer))

    def sampler(env: simpy.Environment, network: sim.Network) -> Any:
        while True:
            yield env.timeout(0.75e9 + 0.25)
            samples.append((env.now, network.validators_up))

    run = sim.run(scenario, tmp_path, processes=[consumer, sampler])
    blocks = run.table("blocks").filter(status="committed").sort("height").collect()
    assert commits == blocks.select("quorum_committed_ns", "height", "proposer").rows()
    assert samples == [(750_000_000.25, (0, 1, 2, 3)), (1_500_000_000.5, (0, 2, 3))]
    assert run.digest == sim.run(scenario, tmp_path).digest


def test_mistakes_in_a_process_reach_its_author(tmp_path: Path) -> None:
    def broken(env: simpy.Environment, network: sim.Network) -> Any:
        yield env.timeout(1)
        raise KeyError("mine")

    with pytest.raises(TypeError, match="a list of generator functions"):
        sim.run(TINY, tmp_path, processes=broken)
    with pytest.raises(TypeError, match="does not yield"):
        sim.run(TINY, tmp_path, processes=[lambda env, network: None])
    with pytest.raises(KeyError, match="mine"):
        sim.run(TINY, tmp_path, processes=[broken])
    assert sim.open_run(tmp_path / "scenario/latest").state == "failed"
