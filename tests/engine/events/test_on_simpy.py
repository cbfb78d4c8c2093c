"""SimPy processes every event of a run, and the queue of compiled runs gives the same results."""

from collections import Counter

import pytest
import simpy

from sim.compiled.arrays import IS_PACKED
from sim.engine import resolved
from sim.engine.events.compiled_loop import CompiledLoop
from sim.engine.events.loop import SimPyLoop
from sim.engine.faults.injector import FaultInjector
from sim.engine.probe import Probe
from sim.engine.validators.driver import Driver
from sim.world.agents.kinds import GRID_NS
from tests.engine.worlds import AGENTS, EAST, WEST, scenario
from tests.release.facts import STORED, differences, facts_of, read
from tests.release.worlds import WORLDS

pytestmark = pytest.mark.skipif(IS_PACKED, reason="compiled runs have a queue of their own")

CRASH = {"kind": "crash", "nodes": {"ids": [1]}, "at": "200 ms", "until": "900 ms"}
MANY_VOTERS = {
    "duration": "250 ms",
    "protocol": {"kind": "pbft"},
    "validators": {"count": 26, "placement": [WEST, EAST]},
    "consensus": {"epoch_blocks": None},
    "quorum": None,
}
"""Enough validators for broadcasts to travel together, and for votes to be counted in bulk."""


class Steps:
    """Counts the calls of `simpy.Environment.step`, and notes what happens within each."""

    def __init__(self, monkeypatch):
        self.count = 0
        self.is_inside = False
        self.calls = {}
        self._monkeypatch = monkeypatch
        step = simpy.Environment.step

        def counted(env):
            assert isinstance(env._queue[0][-1], simpy.Event)
            self.count += 1
            self.is_inside = True
            step(env)
            self.is_inside = False

        monkeypatch.setattr(simpy.Environment, "step", counted)

    def watch(self, owner, name):
        """Count the calls of a method by the step in which they happen, or under None."""
        method = getattr(owner, name)
        calls = self.calls[name] = Counter()

        def watched(*given, **named):
            calls[self.count if self.is_inside else None] += 1
            return method(*given, **named)

        self._monkeypatch.setattr(owner, name, watched)


@pytest.mark.integration
def test_each_message_timer_and_fault_has_a_step_of_its_own(tmp_path, monkeypatch):
    steps = Steps(monkeypatch)
    steps.watch(Driver, "deliver")
    steps.watch(Driver, "_timer_due")
    steps.watch(FaultInjector, "inject")
    Probe(scenario(tmp_path, duration="2 s", faults=[CRASH])).run()
    assert steps.calls["deliver"].total() > 100
    assert steps.calls["_timer_due"].total() > 10
    assert steps.calls["inject"].total() == 2
    together = sum(steps.calls.values(), Counter())
    assert None not in together
    assert set(together.values()) == {1}


def test_votes_that_are_counted_in_bulk_have_a_step_each_too(tmp_path, monkeypatch):
    steps = Steps(monkeypatch)
    steps.watch(Driver, "deliver")
    probe = Probe(scenario(tmp_path, **MANY_VOTERS)).run()
    handled = probe.tables("traffic").filter(outcome="delivered").collect()["messages"].sum()
    assert handled > 2 * steps.calls["deliver"].total(), "most votes were counted in bulk"
    assert steps.count >= handled


@pytest.mark.integration
def test_a_step_of_simpy_completes_each_time_step_of_the_agents(tmp_path, monkeypatch):
    steps = Steps(monkeypatch)
    everybody = CRASH | {"nodes": {"ids": [0, 1, 2, 3]}, "at": "0 s"}
    probe = Probe(scenario(tmp_path, duration="1 s", agents=AGENTS, faults=[everybody]))
    agents = probe.world.agent_model
    steps.watch(type(agents), "advance")
    # No validator is up to ask for transactions, so only the agents' own events advance them.
    for number in range(1, 5):
        probe.run(lambda _: False, to_ns=number * GRID_NS)
        assert agents.now_ns == number * GRID_NS
    assert None not in steps.calls["advance"]


@pytest.mark.replay
@pytest.mark.integration
@pytest.mark.parametrize("name", ["clients", "coded_blocks", "compliance", "protocols"])
def test_the_queue_of_compiled_runs_gives_the_released_digests(name, tmp_path, monkeypatch):
    monkeypatch.setattr(resolved, "Loop", CompiledLoop)
    steps = Steps(monkeypatch)
    steps.watch(Driver, "deliver")
    found, _ = facts_of(WORLDS[name], tmp_path)
    assert set(steps.calls["deliver"]) == {None}
    assert not differences(read(STORED / f"{name}.json"), found)


@pytest.mark.parametrize("loop", [SimPyLoop, CompiledLoop])
def test_a_wrapper_of_step_sees_every_event(loop):
    """The recipe for tracing events in SimPy's manual, installed by a process during the run."""
    env = loop()
    seen = []
    calls = []

    def trace():
        step = env.step

        def traced():
            assert env.peek() == env._queue[0][0]
            seen.append((env.peek(), isinstance(env._queue[0][-1], simpy.Timeout)))
            step()

        env.step = traced
        for delay in (10, 0.5):
            yield env.timeout(delay)
        yield env.event()

    env.process(trace())
    env.at(5, calls.append)
    env.run_before(20)
    assert seen == [(5, False), (10, True), (10.5, True), (20, False)]
    assert calls == [None]
