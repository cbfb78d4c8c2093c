"""Estimates the CPU time of a run from the work that its scenario implies.

The work is counted by kind, and each kind has a cost. The interpreted costs are fitted to runs on a
shared core of an AMD EPYC; `python -m tests.benchmarks.estimates` compares them with runs again.
Faults and overload are left out, and so are all attacks but floods and repeats.

These times are nominal, so that decisions based on them are the same everywhere. A time that users
read is first multiplied by `machine_factor`.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import astuple, dataclass
from functools import cache
from typing import NamedTuple, TypeAlias

from sim.attacks.any_message import AnyMessage
from sim.attacks.base import ValidatorAttack
from sim.attacks.flooding import FloodBlocks, InvalidSignatureFlood, PeerFlood, TimeoutSpam
from sim.attacks.message_rules import MessageRules
from sim.inputs.load import NS_NHZ
from sim.scenario.model import Scenario
from sim.scenario.notes.exposure import ids_of
from sim.scenario.notes.offered import mean_rate_per_s, offered_requests
from sim.scenario.sections import protocols
from sim.scenario.sections.dissemination import Coded
from sim.scenario.stakes import WeightRules
from sim.world.agents.directory_settings import OneHop
from sim.world.compliance.settings import DataRequest, Withdrawal
from sim.world.crypto.costs import load_costs


class CpuCost(NamedTuple):
    """The CPU seconds of some work with compiled validators, and with interpreted ones."""

    compiled_s: float
    interpreted_s: float


def _always(cpu_s: float) -> CpuCost:
    """Return the cost of work that compiling the validators does not shorten."""
    return CpuCost(cpu_s, cpu_s)


START_S = 1.0
"""Starting Python, importing the libraries, and printing the answer."""
KERNELS_S = 40.0
"""Compiling the agents' kernels."""
RERUNS_S = 8.0
"""The budget of one run for the automatic reruns that test its root causes."""
FEWEST_RERUNS = 4
"""A cause is tested only if the budget allows this many reruns."""
_LOOP_S = 1.35e-3
"""The nominal time of `_timed_loop_s`. A Xeon on which runs take 1.9 times their nominal time takes
2.6 ms."""

_RUN = _always(0.08)
_IDLE_SECOND = _always(0.6e-3)
_BLOCK = CpuCost(0.2e-3, 0.6e-3)
"""What a block costs once, whatever the number of validators."""
_MESSAGE = CpuCost(35e-6, 80e-6)
"""A proposal or a vote that passes between a leader and one validator."""
_MEMBER = _always(0.11e-6)
"""What each validator adds to such a message through certificates."""
_TIMEOUT = CpuCost(12e-6, 25e-6)
"""One pair of validators in a view that times out."""
_VOTER = CpuCost(70e-6, 300e-6)
"""One validator in a round of all-to-all votes, with the passes of its rules."""
_VOTE = CpuCost(1.3e-6, 12e-6)
"""One pair of validators in such a round."""
_PROGRAM_VOTE = _always(200e-6)
"""The same for an external program, with its pipes and its own time."""
_PROGRAM_START = _always(0.3)
_DAG_MEMBER = CpuCost(1.2e-3, 3.2e-3)
"""One validator in one round trip of a DAG protocol, with the passes of its rules."""
_DAG_PAIR = CpuCost(35e-6, 90e-6)
"""One pair of validators in such a round trip."""
_CAR_COPY = CpuCost(110e-6, 300e-6)
"""A car of Autobahn at one validator, with its vote and the passes of the lanes' rules."""
_CHUNK_COPY = CpuCost(15e-6, 35e-6)
_EDGE = CpuCost(45e-6, 110e-6)
"""A broadcast on one edge of a graph of peers."""
_FLOODED = CpuCost(100e-6, 200e-6)
"""One message of a flood."""
_BATCH = _always(60e-6)
"""A batch of clients' transactions."""
_AGENTS_SECOND = _always(0.012)
_AGENT = _always(1e-6)
_REQUEST = _always(0.5e-6)
_DHT_REQUEST = _always(1.8e-6)
_ACT = _always(0.2e-3)
"""An act of a person or a service, with its access decision and its audit record."""
_SUBJECT_REQUEST = _always(0.6e-3)

_MESSAGES_PER_VIEW = 2.2
"""The messages between a leader and one validator in a view, with the late votes."""
_BATCHES_PER_S = 1_000
"""The most batches that clients close in a second."""
_CHECKED = 1.25
"""How many times as long a DAG takes if every validator checks each block's transactions."""
_SINGLE_RELAYS = 64
"""More relays of a coded block are simulated in about so many groups."""
_FLOODED_LEADERS = 3
_VOTES_PER_VIEW = {"creto": 0, "hotstuff": 0, "streamlet": 1, "tendermint": 1.4, "alpenglow": 11}
"""Rounds of all-to-all votes per round trip of a chain, if not 2. An Alpenglow leader sends about
five blocks in that time."""
_DEARER_VOTES = {"simplex": 2.2, "alpenglow": 2.5}
"""How many times as long as in PBFT a round of votes takes to simulate."""
_DAGS = protocols.MysticetiSettings, protocols.BullsharkSettings, protocols.TuskSettings
_NS = 1e9

_Work: TypeAlias = Iterator[tuple[float, CpuCost]]
"""How often a run does each kind of work."""


@dataclass(frozen=True, slots=True)
class ChainPace:
    """How many views a run has, how many time out, and what a broadcast has to cross."""

    views: float
    timeouts: float
    round_trip_s: float
    least_view_s: float
    """How long a view takes without a minimum interval."""
    edges: int
    """The edges that every broadcast crosses hop by hop, or 0 if there are none."""


@cache
def machine_factor() -> float:
    """Measure how many times the nominal CPU time this machine takes. That needs about 10 ms."""
    fastest_s = min(_timed_loop_s() for _ in range(5))
    return min(max(fastest_s / _LOOP_S, 0.5), 4.0)  # A coarse clock or a tracer distorts it.


def _timed_loop_s() -> float:
    """Return the wall-clock time of a fixed Python loop, as a benchmark of this machine."""
    started_s = time.perf_counter()
    counts: dict[int, int] = {}
    for number in range(15_000):
        counts[number % 97] = counts.get(number % 97, 0) + number
    return time.perf_counter() - started_s


def is_dag(scenario: Scenario) -> bool:
    """Return whether every validator proposes a block in every round."""
    return isinstance(scenario.protocol, _DAGS)


def voting_rounds(scenario: Scenario, pace: ChainPace) -> float:
    """Return the rounds of a run in which all validators vote to all, without its timeouts."""
    return pace.views * _VOTES_PER_VIEW.get(scenario.protocol.kind, 2)


def agents_requests(scenario: Scenario) -> float:
    """Return the number of requests of all kinds that agents make in a run."""
    if (agents := scenario.agents) is None:
        return 0.0
    work = agents.workload
    asking = (work.lookups.by_id, work.lookups.by_capability, work.registrations, work.renewals)
    rate = sum(mean_rate_per_s(flow.arrivals, scenario) for flow in asking if flow)
    return (
        sum(offered_requests(scenario).values()) + rate * agents.count * scenario.duration_ns / _NS
    )


def cpu_cost(scenario: Scenario, pace: ChainPace) -> CpuCost:
    """Return the CPU time of one replicate, without starting Python or compiling kernels."""
    work = [
        (1, _RUN),
        (scenario.duration_ns / _NS, _IDLE_SECOND),
        *_consensus_work(scenario, pace),
        *_dissemination_work(scenario, pace),
        *_client_work(scenario, pace),
        *_agent_work(scenario),
        *_compliance_work(scenario),
        *_flood_work(scenario, pace),
        *_repeats(scenario, pace),
    ]
    return CpuCost(
        compiled_s=sum(count * cost.compiled_s for count, cost in work),
        interpreted_s=sum(count * cost.interpreted_s for count, cost in work),
    )


def _messages_per_view(scenario: Scenario) -> float:
    """Return the messages per validator and view; backup leaders add a vote to the proposer."""
    return _MESSAGES_PER_VIEW + (1 if scenario.uses_backup_leaders else 0)


def _consensus_work(scenario: Scenario, pace: ChainPace) -> _Work:
    """Yield (count, CPU cost each) for the views, messages, votes and real signatures."""
    n = scenario.validators.count
    messages = (pace.views + 1) * _messages_per_view(scenario) * n
    votes = voting_rounds(scenario, pace)
    yield pace.views, _BLOCK
    yield messages, _MESSAGE
    yield messages * n, _MEMBER
    yield pace.timeouts * n * n, _TIMEOUT
    if is_dag(scenario):
        checked = _CHECKED if scenario.clients and scenario.clients.costs else 1
        yield pace.views * n * checked, _DAG_MEMBER
        yield pace.views * n * n * checked, _DAG_PAIR
    elif isinstance(scenario.protocol, protocols.ProgramSettings):
        yield 1, _PROGRAM_START
        yield votes * n * n, _PROGRAM_VOTE
    else:
        voters = votes * n * _DEARER_VOTES.get(scenario.protocol.kind, 1)
        yield voters, _VOTER
        yield voters * n, _VOTE
    if scenario.crypto.signatures == "real":
        costs = load_costs(scenario.crypto.suite)
        signatures = (pace.views + votes + pace.timeouts) * n
        yield signatures, _always((costs.sign_ns(1 << 63) + costs.verify_ns) / _NS)


def _dissemination_work(scenario: Scenario, pace: ChainPace) -> _Work:
    """Yield (count, CPU cost each) for coded chunks and for messages over peer-graph edges."""
    n = scenario.validators.count
    proposals = pace.views * (n if is_dag(scenario) else 1)
    if isinstance(spread := scenario.consensus.dissemination, Coded):
        yield proposals * max(spread.chunks, min(n, _SINGLE_RELAYS)) * n, _CHUNK_COPY
    votes = 0 if is_dag(scenario) else voting_rounds(scenario, pace)
    yield (proposals + (votes + pace.timeouts) * n) * pace.edges, _EDGE


def _client_work(scenario: Scenario, pace: ChainPace) -> _Work:
    """Yield (count, CPU cost each) for the clients' batches and Autobahn's copies of cars."""
    if scenario.clients is None:
        return
    n = scenario.validators.count
    seconds = scenario.duration_ns / _NS
    transactions = scenario.clients.profile().integral(scenario.duration_ns) / NS_NHZ
    batches = min(transactions, seconds * _BATCHES_PER_S)
    yield batches, _BATCH
    if isinstance(scenario.protocol, protocols.AutobahnSettings):
        # A lane sends its next car once the last one has its votes.
        cars = min(batches, n * seconds / max(pace.round_trip_s, 1 / _BATCHES_PER_S))
        yield cars * n, _CAR_COPY


def _agent_work(scenario: Scenario) -> _Work:
    """Yield (count, CPU cost each) for the agent model's seconds, agents and requests."""
    if (agents := scenario.agents) is None:
        return
    yield scenario.duration_ns / _NS, _AGENTS_SECOND
    yield agents.count, _AGENT
    has_dht = not isinstance(agents.directory.routing, OneHop)
    yield agents_requests(scenario), _DHT_REQUEST if has_dht else _REQUEST


def _compliance_work(scenario: Scenario) -> _Work:
    """Yield (count, CPU cost each) for audited actions and data subject requests."""
    if (compliance := scenario.compliance) is None:
        return
    acts_nhz = sum(each.rate_nhz for each in compliance.people or ())
    acts_nhz += sum(each.rate_nhz for each in compliance.services)
    yield acts_nhz * scenario.duration_ns / NS_NHZ, _ACT
    requests_nhz = sum(astuple(compliance.data.requests)) if compliance.data else 0
    at_once = (e.subjects for e in compliance.events if isinstance(e, DataRequest | Withdrawal))
    yield requests_nhz * scenario.duration_ns / NS_NHZ + sum(at_once), _SUBJECT_REQUEST


def _flood_work(scenario: Scenario, pace: ChainPace) -> _Work:
    """Yield (count, CPU cost each) for the messages of each flooding or fuzzing attack."""
    n = scenario.validators.count
    for attack in scenario.adversaries:
        cost = _FLOODED
        if isinstance(attack, InvalidSignatureFlood):
            per_ns = _attackers(scenario, attack) / attack.every_ns
        elif isinstance(attack, PeerFlood):
            per_ns = _attackers(scenario, attack) * _FLOODED_LEADERS / attack.every_ns
        elif isinstance(attack, AnyMessage):
            per_ns = _attackers(scenario, attack) * n / attack.every_ns
        elif isinstance(attack, FloodBlocks):
            # An attacker floods when it leads, and two views then time out.
            turn_ns = n / _attackers(scenario, attack) * scenario.duration_ns / pace.views
            per_ns = attack.blocks / (turn_ns + 2 * scenario.consensus.timer_base_ns)
        elif isinstance(attack, TimeoutSpam) and 3 * _attackers(scenario, attack) > n:
            # So many attackers end each view as soon as it has begun.
            per_ns = n * n / (pace.least_view_s * _NS)
            cost = _TIMEOUT
        else:
            continue
        end_ns = min(scenario.duration_ns, attack.end_ns or scenario.duration_ns)
        yield per_ns * max(0, end_ns - attack.start_ns), cost


def _repeats(scenario: Scenario, pace: ChainPace) -> _Work:
    """Yield the copies that rules repeat, as if a rule applied to all of an attacker's messages."""
    n = scenario.validators.count
    for attack in scenario.adversaries:
        if not isinstance(attack, MessageRules):
            continue
        repeating = [rule for rule in attack.rules if rule.action == "repeat"]
        copies = max((rule.copies or 1 for rule in repeating), default=0)
        end_ns = min(scenario.duration_ns, attack.end_ns or scenario.duration_ns)
        share = max(0, end_ns - attack.start_ns) / scenario.duration_ns
        each = pace.views * _messages_per_view(scenario) + voting_rounds(scenario, pace) * n
        yield _attackers(scenario, attack) * each * copies * share, _MESSAGE


def _attackers(scenario: Scenario, attack: ValidatorAttack) -> int:
    """Return the number of attackers. If a draw decides it, that is taken to be a quarter."""
    weight_rules = WeightRules.of(scenario.protocol, scenario.weights, scenario.ledger)
    members = ids_of(attack.nodes, scenario.validators, weight_rules)
    return max(1, scenario.validators.count // 4 if members is None else len(members))
