"""Time the operations for which the Phase 7 design sets limits.

Each measurement also returns what it computed, so that tests can check that the work was done.
Times are CPU times, so other programs on the machine hardly change them.
"""

from __future__ import annotations

import sys
import time
from dataclasses import dataclass
from typing import Literal, TypeAlias

import numpy as np
import polars as pl

from sim.experiments.scorecard.catalogue import AGENTS, VALIDATORS
from sim.protocol.fork_detector import BlockTree
from sim.protocol.gate import VerifiedBlock, VerifiedQC
from sim.protocol.multi_signature import Accepted, VoteCollector, check_certificate
from sim.protocol.types import QC, TC, Block, EpochParameters, Timeout, Vote, WeightTable
from sim.protocol.units import PPM
from sim.protocol.weighted_voting import WeightParameters, weight_table
from sim.world.chance import Chance
from sim.world.compliance.audit_logger import AuditLogger, Criteria, Outcome
from sim.world.crypto.signer import RealSigner
from sim.world.crypto.suites import suite
from sim.world.registry.agent_registry import AgentRegistry, RegistryParameters
from sim.world.registry.record_store import NEVER_NS

SIGNERS = 100
BLOCKS = 1_000
RECORDS = 1_000_000
QUERIES = 200
PAGE = 1_000
"""Records that a query of the audit log returns at most."""
REGISTRY_QUERIES = 2_000
REGISTRATIONS = 10_000
ROUNDS = 7
"""The number of certificates in a measurement, of which the median time counts."""

Way: TypeAlias = Literal["at once", "as they come"]

# Windows counts CPU time in steps of 16 ms, which is longer than most of these operations.
_cpu_ns = time.perf_counter_ns if sys.platform == "win32" else time.process_time_ns
_QUORUM = 101
"""The number of equal weights that reach 67 % of 150."""
_ACTORS = 500
_ACTIONS = 20
_REGIONS = 14
"""The number of regions in the scenario `million_agents`."""
_RECORD_NS = 1_000_000
"""The simulated time between two audit records, which gives a thousand per second."""


@dataclass(frozen=True, slots=True)
class WeightTimings:
    """The weight table of the validators, and the time that each round took to compute it."""

    table: WeightTable
    times_ns: list[int]


def weigh(combine: str, rounds: int = 50, validators: int = VALIDATORS) -> WeightTimings:
    """Calculate the voting weights of some validators, all different."""
    parameters = WeightParameters(combine=combine)
    stakes = [10**9 + 7 * i**3 for i in range(validators)]
    reputations = [400_000 + 450_000 * i // validators for i in range(validators)]
    uptimes = [PPM - 140_000 * i // validators for i in range(validators)]
    times = []
    for _ in range(rounds):
        start = _cpu_ns()
        table = weight_table(stakes, reputations, uptimes, parameters)
        times.append(_cpu_ns() - start)
    return WeightTimings(table, times)


@dataclass(frozen=True, slots=True)
class AggregationTimings:
    """Certificates of 100 signatures, with the wall-clock and the CPU time of each."""

    signer: RealSigner
    certificates: list[QC]
    parameters: EpochParameters
    times_ns: list[int]
    cpu_ns: list[int]
    verify_cpu_ns: list[int]
    """The part of `cpu_ns` that went into verifying."""

    @property
    def sound(self) -> bool:
        """True if every signature was verified once and each certificate has all of them."""
        whole = all(
            check_certificate(qc, self.parameters) is None and len(qc.signatures) == SIGNERS
            for qc in self.certificates
        )
        return whole and self.signer.verified == SIGNERS * len(self.certificates)


def aggregate(name: str, way: Way, threads: int = 1, rounds: int = ROUNDS) -> AggregationTimings:
    """Verify 100 ML-DSA-87 votes and aggregate them into a certificate, once per round.

    With "at once", all votes have arrived, and the time runs from the first one to the certificate.
    With "as they come", each vote is verified on arrival and only the last is timed, because the
    others were verified while waiting for it.
    """
    block = bytes(32)
    equal = WeightTable((1,) * SIGNERS, SIGNERS)
    parameters = EpochParameters(1, block, 0, equal, 0, SIGNERS, 0, block)
    signer = RealSigner(suite(name), SIGNERS, seed=1, threads=threads)
    found = AggregationTimings(signer, [], parameters, [], [], [])
    for view in range(1, rounds + 1):
        bare = [Vote(1, view, block, i) for i in range(SIGNERS)]
        votes = [v._replace(signature=signer.sign(v.voter, v.signed_bytes())) for v in bare]
        collector = VoteCollector(parameters, view)
        earlier, timed = ([], votes) if way == "at once" else (votes[:-1], votes[-1:])
        for vote in earlier:
            _count(collector, vote, signer.verify(vote.voter, vote.signed_bytes(), vote.signature))
        wall_start = time.perf_counter_ns()
        start = _cpu_ns()
        valid = signer.verify_all([(v.voter, v.signed_bytes(), v.signature) for v in timed])
        found.verify_cpu_ns.append(_cpu_ns() - start)
        for vote in timed:
            _count(collector, vote, valid)
        found.cpu_ns.append(_cpu_ns() - start)
        found.times_ns.append(time.perf_counter_ns() - wall_start)
        assert collector.certificate is not None
        found.certificates.append(collector.certificate)
    signer.close()
    return found


def _count(collector: VoteCollector, vote: Vote, valid: bool) -> None:
    """Add a vote to the collector, raising RuntimeError unless it is accepted."""
    answer = collector.add(vote, valid)
    if not isinstance(answer, Accepted):
        raise RuntimeError(f"a valid vote was not counted: {answer}")


@dataclass(frozen=True, slots=True)
class ForkedTree:
    """The result of finding and resolving the forks in a tree of 1,000 blocks."""

    kinds: list[str]
    chosen_is_a_tip: bool
    orphaned: int
    conflict_found: bool
    reconciled: int
    elapsed_ns: int


def fork(width: int) -> ForkedTree:
    """Detect and resolve forks among 1,000 blocks in `width` branches, all live and certified.

    Then one branch becomes final, another is committed against it, and both are reconciled.
    """
    root, *blocks = map(VerifiedBlock, branches(width))
    tips = blocks[-width:]
    start = _cpu_ns()
    tree = BlockTree(root, lambda qc: qc.signers.bit_count(), keep=BLOCKS)
    forks = [found for block in blocks for found in tree.insert(block)]
    for block in tips:
        quorum = ((1 << _QUORUM) - 1) << (block.view % 50)
        forks += tree.certify(VerifiedQC(QC(1, block.view, block.id, quorum)))
    chosen = tree.fork_choice()
    done = tree.finalize(blocks[0].id)
    loser = next(b for b in tips if not tree.extends(b.id, blocks[0].id))
    conflict = tree.finalize(loser.id)
    result = tree.reconcile(loser.id)
    elapsed = _cpu_ns() - start
    return ForkedTree(
        [found.kind for found in forks],
        tree.get(chosen) in tips,
        len(done.orphaned),
        conflict.fork is not None,
        len(result.orphaned),
        elapsed,
    )


def branches(width: int) -> list[Block]:
    """Return a root and a thousand blocks in `width` interleaved branches, with justifications."""
    root = Block(1, 0, 0, 0, bytes(32), QC(1, 0, bytes(32), 0))
    tips = [root] * width
    made = [root]
    for view in range(1, BLOCKS + 1):
        parent = tips[view % width]
        quorum = ((1 << _QUORUM) - 1) << (view % 50)
        justify = QC(1, parent.view, parent.id, quorum if parent.view else 0)
        timeouts = tuple(Timeout(1, view - 1, parent.view, parent.id, s) for s in range(_QUORUM))
        tc = None if view == parent.view + 1 else TC(1, view - 1, timeouts)
        block = Block(1, view, parent.height + 1, view % VALIDATORS, parent.id, justify, tc)
        tips[view % width] = block
        made.append(block)
    return made


@dataclass(frozen=True, slots=True)
class QueryTimings:
    """Timed queries of a store with `records` records.

    For each query, `answers` counts the records returned and `matches` those that met its criteria.
    """

    records: int
    answers: list[int]
    matches: list[int]
    times_ns: list[int]


def query_audit(records: int = RECORDS, queries: int = QUERIES) -> QueryTimings:
    """Fill an audit log, and query it by actor, action, failure and time."""
    rng = Chance(1, 0).stream("limits/audit")
    actors = [f"operator/{i}" for i in range(_ACTORS)]
    actions = [f"action/{i}" for i in range(_ACTIONS)]
    who = rng.integers(0, _ACTORS, records).tolist()
    what = rng.integers(0, _ACTIONS, records).tolist()
    refused = (rng.random(records) < 0.02).tolist()
    log = AuditLogger()
    for place in range(records):
        outcome = Outcome.DENIED if refused[place] else Outcome.DONE
        log.append(place * _RECORD_NS, actors[who[place]], actions[what[place]], "", outcome)
    hour_ns = 3_600 * 10**9
    answers = []
    matches = []
    times = []
    for number, n in enumerate(rng.integers(0, records, queries).tolist()):
        actor = actors[n % _ACTORS]
        action = actions[n % _ACTIONS]
        since_ns = n * _RECORD_NS
        kinds: list[Criteria] = [
            {"actor": actor},
            {"action": action},
            {"outcome": Outcome.DENIED, "since_ns": since_ns},
            {"since_ns": since_ns, "until_ns": since_ns + hour_ns},
            {"actor": actor, "action": action},
        ]
        kind = number % len(kinds)
        start = _cpu_ns()
        found = log.query(limit=PAGE, newest_first=kind == 1, **kinds[kind])
        times.append(_cpu_ns() - start)
        answers.append(len(found))
        matches.append(log.count(**kinds[kind]))
    return QueryTimings(len(log), answers, matches, times)


def full_registry(agents: int = AGENTS) -> AgentRegistry:
    """Return an `AgentRegistry` with a shard on each validator, and a record for each agent."""
    rng = Chance(1, 0).stream("limits/registry")
    parameters = RegistryParameters(
        placement=tuple((node,) for node in range(VALIDATORS)),
        node_region=tuple(node % _REGIONS for node in range(VALIDATORS)),
        regions=_REGIONS,
    )
    home = rng.integers(0, VALIDATORS, agents)
    capability = rng.integers(0, parameters.capabilities, agents)
    columns = {"home": home, "region": home % _REGIONS, "capability": capability}
    frame = pl.DataFrame({"ident": np.arange(agents), **columns})
    return AgentRegistry.from_frame(
        frame.with_columns(lease_until_ns=NEVER_NS, version=1), parameters
    )


def register(registry: AgentRegistry, agents: int = REGISTRATIONS) -> int:
    """Register further agents, one by one, and return the time that all of them took."""
    first = len(registry)
    start = _cpu_ns()
    for agent in range(first, first + agents):
        home = agent % VALIDATORS
        registry.register(agent, home=home, region=home % _REGIONS, capability=0, now_ns=0)
    return _cpu_ns() - start


def query_registry(
    registry: AgentRegistry, queries: int = REGISTRY_QUERIES
) -> tuple[QueryTimings, QueryTimings]:
    """Query a registry by id and by capability, and time the store without network or queues."""
    rng = Chance(1, 0).stream("limits/registry/queries")
    by_id, by_capability = (QueryTimings(len(registry), [], [], []) for _ in range(2))
    for agent in rng.integers(0, len(registry), queries).tolist():
        wanted = agent % registry.parameters.capabilities
        start = _cpu_ns()
        answer = registry.read(agent, gateway=agent % VALIDATORS, now_ns=0)
        between = _cpu_ns()
        found = registry.find(wanted, alive_at_ns=0, turn=agent)
        by_capability.times_ns.append(_cpu_ns() - between)
        by_capability.answers.append(len(found))
        by_capability.matches.append(registry.count(wanted))
        by_id.times_ns.append(between - start)
        by_id.answers.append(int(answer.record is not None and answer.record.ident == agent))
        by_id.matches.append(1)
    return by_id, by_capability


def median_ns(times_ns: list[int]) -> int:
    """Return the median time."""
    return sorted(times_ns)[len(times_ns) // 2]


def p99_ns(times_ns: list[int]) -> int:
    """Return the 99th percentile of the times."""
    return int(np.sort(np.array(times_ns))[max(0, -(-99 * len(times_ns) // 100) - 1)])
