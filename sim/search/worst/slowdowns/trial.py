"""Run one list of rules in memory, and measure what honest users feel."""

from __future__ import annotations

import time
from collections import Counter
from dataclasses import dataclass

from sim.attacks.message_rules import MessageRules
from sim.engine.build import Replicate
from sim.engine.probe import Probe
from sim.monitor.base import NOBODY
from sim.protocol.types import Block
from sim.protocol.units import PPM
from sim.record.tables.recorder import NullRecorder
from sim.scenario.model import Scenario
from sim.search.worst.trial import sent_bits_per_s
from sim.settings.quantities import share_at_best

LOOKS = 48
"""How often a run is measured, and asked whether it may end."""
_PRIMARY_SHARE = 0.8
"""A validator that proposes this share of the blocks is a stable primary."""
_NO_LIMIT = 1 << 62


@dataclass(frozen=True, slots=True, kw_only=True)
class WaitJob:
    """One run, which ends at the scenario's duration or at the first of some limits."""

    scenario: Scenario
    rounds: int = _NO_LIMIT
    """The blocks of a chain, or the rounds of a DAG, after which the mean wait is known."""
    events: int = _NO_LIMIT
    """The events beyond which the run costs too much."""
    harmless_look: int = _NO_LIMIT
    harmless_service_ns: int = _NO_LIMIT
    """The attack has failed if the run's `service_ns` reaches this at `harmless_look`."""
    gap_ns: int = _NO_LIMIT
    """The time without a commit after which the chain counts as halted."""
    has_tables: bool = False
    """Whether the run records tables. That is slower, and only `served_ppm` needs them."""
    deadline_s: float = float("inf")


@dataclass(frozen=True, slots=True, kw_only=True)
class UserWaits:
    """What the users of honest validators got in one run."""

    mean_ns: int = 0
    """Their mean wait. It is 0 if the run ended early as harmless, or had no transactions."""
    committed: tuple[int, ...] = ()
    """The number of their committed transactions at each look."""
    service_ns: tuple[int, ...] = ()
    """At each look, the time since the commit of each of them, summed. What two runs with the same
    load differ in this, they differ in the sum of all waits so far."""
    served_ppm: int = PPM
    """The most that the metric `transactions_served_in_time` can be, as far as the run tells."""
    turns: int = 0
    """The series of committed blocks that have one proposer."""
    led_ns: tuple[int, ...] = ()
    """The time of the first commit in each such turn of an attacker."""
    blocks: int = 0
    longest_gap_ns: int = 0
    """The longest time between two commits."""
    last_gap_ns: int = 0
    """The time from the last commit to the end of the run."""
    ended_ns: int = 0
    events: int = 0
    bits_per_s: int = 0
    """What the attackers sent."""
    has_primary: bool = False
    sent: tuple[str, ...] = ()
    """The kinds of traffic that the attackers sent."""
    received: tuple[str, ...] = ()
    error: str = ""


class _WaitRun:
    """A running job, with the measurements that the engine does not keep."""

    def __init__(self, job: WaitJob) -> None:
        self._job = job
        self.probe = Probe(job.scenario, rows=None if job.has_tables else NullRecorder())
        self._chain = self.probe.world.chain_rows
        self._chain.first_commits.append(self._on_commit)
        waits = self.probe.world.victims.waits
        assert waits is not None
        self._waits = waits
        self._proposers = Counter[int]()
        self._commit_ns = self._longest_gap_ns = 0
        self._attackers = self.probe.world.resolved.validator_attacks
        self._proposer = NOBODY
        self._turns = 0
        self._led_ns: list[int] = []
        self._committed_counts: list[int] = []
        self._service_ns: list[int] = []
        self._is_harmless = self.is_late = False

    def _on_commit(self, block: Block, now_ns: int) -> None:
        """Update the proposer counts, leader changes and longest commit gap."""
        self._proposers[block.proposer] += 1
        if block.proposer != self._proposer:
            self._proposer = block.proposer
            self._turns += 1
            if block.proposer in self._attackers:
                self._led_ns.append(now_ns)
        if self._commit_ns:
            self._longest_gap_ns = max(self._longest_gap_ns, now_ns - self._commit_ns)
        self._commit_ns = now_ns

    def ends(self, replicate: Replicate) -> bool:
        """Sample progress, and return whether the run is late, harmless, long enough or halted."""
        job = self._job
        waits = self._waits
        now_ns = replicate.now_ns
        service_ns = waits.committed * now_ns - waits.waited_ns - waits.submitted_ns
        if len(self._service_ns) == job.harmless_look:
            self._is_harmless = service_ns >= job.harmless_service_ns
        self._committed_counts.append(waits.committed)
        self._service_ns.append(service_ns)
        self.is_late = time.time() > job.deadline_s
        rounds = self._chain.blocks_committed // self._chain.blocks_per_round
        is_enough = rounds >= job.rounds or replicate.env.queue.turns > job.events
        has_halted = now_ns - self._commit_ns >= job.gap_ns
        return self.is_late or self._is_harmless or is_enough or has_halted

    def _served_ppm(self) -> int:
        """Return the best-case share of transactions served on time, or 100 % if unmeasured."""
        metrics = self.probe.metrics if self._job.has_tables else {}
        share_ppm = metrics.get("transactions_served_in_time_ppm")
        return PPM if share_ppm is None else share_at_best(share_ppm)

    def outcome(self) -> UserWaits:
        """End the run, and return its users' latency, progress and any invariant violation."""
        replicate = self.probe.world
        broken = [violation.monitor for violation in self.probe.end()]
        attack = next(iter(replicate.resolved.validator_attacks.values()))[0].attack
        assert isinstance(attack, MessageRules)
        blocks = self._proposers.total()
        most = max((count for who, count in self._proposers.items() if who >= 0), default=0)
        return UserWaits(
            mean_ns=0 if self._is_harmless else self._waits.mean_ns(replicate.now_ns) or 0,
            committed=tuple(self._committed_counts),
            service_ns=tuple(self._service_ns),
            served_ppm=self._served_ppm(),
            turns=self._turns,
            led_ns=tuple(self._led_ns),
            blocks=self._chain.blocks_committed,
            longest_gap_ns=self._longest_gap_ns,
            last_gap_ns=replicate.now_ns - self._commit_ns,
            ended_ns=replicate.now_ns,
            events=replicate.env.queue.turns,
            bits_per_s=sent_bits_per_s(replicate, replicate.resolved.validator_attacks),
            has_primary=most > _PRIMARY_SHARE * blocks and blocks > 2 * len(replicate.nodes),
            sent=tuple(kind for is_sent, kind in attack.seen if is_sent),
            received=tuple(kind for is_sent, kind in attack.seen if not is_sent),
            error=f"the invariant `{broken[0]}` was violated" if broken else "",
        )


def measure_waits(job: WaitJob) -> UserWaits | None:
    """Run a job, and return honest users' latency and progress; None if its deadline passed."""
    run = _WaitRun(job)
    try:
        run.probe.run(run.ends, every_ns=max(1, job.scenario.duration_ns // LOOKS))
        return None if run.is_late else run.outcome()
    finally:
        run.probe.world.end_program()
