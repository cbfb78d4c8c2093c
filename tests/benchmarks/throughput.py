"""Measure how fast this machine simulates validators and agents, and how much memory it takes.

A speed is counted work divided by the CPU time of all threads, so other processes affect it little.
Building the simulation and warming it up (loading kernels, filling queues and caches) are not
timed. The garbage collector runs as in a normal run, and its time counts. Rows are discarded, so
that the recorder is not measured.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, replace
from functools import cache
from multiprocessing import get_context
from pathlib import Path
from typing import Any, ParamSpec, TypeVar

from sim.attacks.leading import DelayProposals
from sim.engine.agents.parameters import agent_model_inputs
from sim.engine.probe import Probe
from sim.engine.run import rare_collections
from sim.protocol.units import SECOND_NS
from sim.record.machine import peak_memory_bytes
from sim.record.tables.recorder import NullRecorder
from sim.scenario.loading.load import load_scenario
from sim.scenario.model import Scenario
from sim.scenario.sections.chain import Consensus
from sim.scenario.sections.protocols import PbftSettings
from sim.scenario.sections.validators import EqualStake
from sim.settings.selection import Random
from sim.world.agents.model import AgentModel
from sim.world.chance import Chance

P = ParamSpec("P")
R = TypeVar("R")

GRID_NS = 100_000_000
"""The time step of the agent model, which is the grid of its workload."""
COMMIT_NS = 500_000_000
"""The simulated time between two commits when agents are measured without validators."""
WARM_UP_S = 2
VALIDATORS = 150


@dataclass(frozen=True, slots=True, kw_only=True)
class Speed:
    """The number of messages delivered within `simulated_ns`, and the CPU time that this took."""

    simulated_ns: int
    messages: int
    cpu_ns: int
    peak_memory_bytes: int
    """Largest resident set of the process so far, libraries included."""

    @property
    def messages_per_cpu_s(self) -> int:
        return self.messages * SECOND_NS // max(1, self.cpu_ns)

    @property
    def message_ns(self) -> int:
        return self.cpu_ns // max(1, self.messages)


@dataclass(frozen=True, slots=True, kw_only=True)
class ConsensusSpeed(Speed):
    """The speed of validators, including links, CPUs, SimPy events and the protocol.

    `messages` counts the deliveries to validators, and `by_kind` breaks it down.
    """

    validators: int
    by_kind: Mapping[str, int]
    blocks: int


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentModelSpeed(Speed):
    """The speed of the agent model through all its stages, for messages of all kinds."""

    agents: int
    offered: int
    conserved: bool
    """True if every message offered since the start is accounted for."""


def run_isolated(measure: Callable[P, R], *args: P.args, **kwargs: P.kwargs) -> R:
    """Call `measure` in a fresh process, so that the peak memory is its own."""
    with ProcessPoolExecutor(max_workers=1, mp_context=get_context("spawn")) as pool:
        return pool.submit(measure, *args, **kwargs).result()


class _Tally(NullRecorder):
    """A recorder that only counts the messages delivered to validators, by kind."""

    def __init__(self) -> None:
        self.delivered: dict[str, int] = {}

    def append_rows(self, table: str, names: Sequence[str], rows: Sequence[Sequence[Any]]) -> None:
        """Count the delivered messages in `traffic` rows by kind, and ignore other tables."""
        if table != "traffic":
            return
        kind, outcome, count = (names.index(name) for name in ("kind", "outcome", "messages"))
        for row in rows:
            if row[outcome] == "delivered":
                self.delivered[row[kind]] = self.delivered.get(row[kind], 0) + row[count]


def measure_consensus(
    seconds: int = 60, *, validators: int = VALIDATORS, warm_up_s: int = WARM_UP_S
) -> ConsensusSpeed:
    """Measure validators that commit block after block, over whole simulated seconds."""
    return measure_validators(validators_alone(validators), seconds, warm_up_s)


def measure_storm(
    seconds: int = 10, *, validators: int = VALIDATORS, warm_up_s: int = WARM_UP_S
) -> ConsensusSpeed:
    """Measure validators that never see a proposal, so every view costs n^2 timeouts.

    An adversary controls all validators and holds each proposal back, which is the only way to make
    all views fail while everybody sends. Attackers' messages get an extra check that honest ones
    skip, so the measured speed errs on the low side.
    """
    impatient = Consensus(
        timer_base_ns=SECOND_NS, timer_backoff_ppm=1_000_000, timer_max_ns=SECOND_NS
    )
    held_back = DelayProposals(
        kind="delay_proposals", nodes=Random(random=validators), amount_ns=600 * SECOND_NS
    )
    asked = validators_alone(validators, consensus=impatient, adversaries=(held_back,))
    return measure_validators(asked, seconds, warm_up_s)


def measure_pbft(
    seconds: int = 10, *, validators: int = VALIDATORS, warm_up_s: int = WARM_UP_S
) -> ConsensusSpeed:
    """Measure PBFT with the same placement, which sends n^2 prepares and commits per block."""
    patient = Consensus(timer_base_ns=10 * SECOND_NS)
    asked = validators_alone(validators, consensus=patient, protocol=PbftSettings(kind="pbft"))
    equal = replace(asked.validators, stake=EqualStake())
    return measure_validators(replace(asked, validators=equal), seconds, warm_up_s)


def measure_validators(asked: Scenario, seconds: int, warm_up_s: int) -> ConsensusSpeed:
    """Measure the validators of a scenario for `seconds`, after `warm_up_s` simulated seconds."""
    tally = _Tally()
    replicate = Probe(asked, rows=tally).run(to_ns=warm_up_s * SECOND_NS).world
    blocks = replicate.chain_rows.blocks_committed
    before = dict(tally.delivered)
    with rare_collections():
        # The last instant closes the last second, which hands its counts to the tally.
        cpu_ns = _cpu_ns(replicate.advance, (warm_up_s + seconds) * SECOND_NS)
    by_kind = {kind: n - before.get(kind, 0) for kind, n in sorted(tally.delivered.items())}
    return ConsensusSpeed(
        validators=asked.validators.count,
        simulated_ns=seconds * SECOND_NS,
        messages=sum(by_kind.values()),
        by_kind=by_kind,
        blocks=replicate.chain_rows.blocks_committed - blocks,
        cpu_ns=cpu_ns,
        peak_memory_bytes=peak_memory_bytes(),
    )


def measure_agent_model(
    agents: int,
    seconds: int = 10,
    *,
    warm_up_s: int = WARM_UP_S,
    implementation: type[AgentModel] | None = None,
) -> AgentModelSpeed:
    """Measure the agent model alone, with sessions, lookups and transactions, at 150 gateways.

    Pending transactions are committed twice per second. `implementation` replaces `AgentModel`.
    """
    streams = Chance(1, 0)
    inputs = agent_model_inputs(_with_agents(agents), streams)
    model = (implementation or AgentModel)(*inputs, streams)
    _drive(model, 0, warm_up_s)
    before = model.counters()
    with rare_collections():
        cpu_ns = _cpu_ns(_drive, model, warm_up_s, warm_up_s + seconds)
    after = model.counters()
    return AgentModelSpeed(
        agents=agents,
        simulated_ns=seconds * SECOND_NS,
        offered=sum(after.offered) - sum(before.offered),
        messages=sum(after.delivered) - sum(before.delivered),
        conserved=after.conserved(),
        cpu_ns=cpu_ns,
        peak_memory_bytes=peak_memory_bytes(),
    )


def _cpu_ns(work: Callable[..., None], *arguments: Any) -> int:
    """Call `work` and return the CPU time that this process spent on it."""
    start_ns = time.process_time_ns()
    work(*arguments)
    return time.process_time_ns() - start_ns


def _with_agents(count: int) -> Scenario:
    """Return the main benchmark scenario with `count` agents."""
    job = main_job()
    assert job.agents is not None
    return replace(job, agents=replace(job.agents, count=count))


def _drive(model: AgentModel, from_s: int, to_s: int) -> None:
    """Step the agent model from `from_s` to `to_s` without consensus, committing periodically."""
    for now_ns in range(from_s * SECOND_NS + GRID_NS, to_s * SECOND_NS + 1, GRID_NS):
        model.advance(now_ns)
        if now_ns % COMMIT_NS == 0:
            model.commit(model.new_refs(0, now_ns), now_ns)
        if now_ns % SECOND_NS == 0:
            model.drain()


@cache
def main_job() -> Scenario:
    """Load `throughput.yaml`: the 150 validators and the agents of `million_agents`, fault-free."""
    return load_scenario(Path(__file__).with_name("throughput.yaml"))


def validators_alone(count: int, **changed: Any) -> Scenario:
    """Return the benchmark's scenario with `count` validators, no agents and `changed` sections."""
    job = main_job()
    return replace(job, agents=None, validators=replace(job.validators, count=count), **changed)
