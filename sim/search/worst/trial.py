"""Run one attack in memory, and measure how near it came to its goal.

A run ends as soon as the goal is reached, or when the chain has outlasted the attack. The damage is
a number from 0 to 1 that grows as the attacker comes nearer, so that the optimiser can learn from
attacks that fail. With a quorum of q, the damage short of the goal is:

- `halt`: half for the attacker's weight over 1 - q, and half for the weight that it withholds over
  1 - q, or for the longest stall if that is nearer.
- `fork`: half for its weight over 2q - 1, and half for the part of it that signs twice. If one side
  of a partition has raced ahead, the run waits for the other for ten more view timers.
- `censor`: half for its weight over 1 - q, and half for the victim's wait.
- `isolate`: how far the victim fell behind, or the share of the lookups for it that fail.
- `slow` and `deny`: the share of the blocks that is lost, or of the requests that are certainly
  late or lost.

A goal counts only if the same network does not reach it without the attack. Otherwise the run is
reported as failed, since the goal has no price there.
"""

from __future__ import annotations

import time
from bisect import bisect_right
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, cast

from sim.answers.errors import OutOfTime
from sim.engine.attacks.victims import burned_stake, weight_ppm
from sim.engine.build import Replicate
from sim.engine.judging.halts import chain_state
from sim.engine.probe import Probe
from sim.engine.transport.node import Chained
from sim.protocol.units import PPM, SECOND_NS
from sim.record.tables.recorder import NullRecorder
from sim.scenario.model import Scenario
from sim.scenario.sections.chain import OperationSettings
from sim.scenario.stakes import genesis_stakes
from sim.search.worst.halting import HALTING_VIEWS, counts_as_halt, halting_gap_ns
from sim.settings.quantities import DURATION, SHARE, share_at_best

_STALL = 10
"""After this many times `consensus.timer_max` without a commit, other goals are out of reach."""
PUNISHED = ("victims_jailed", "victim_stake_slashed")
"""The metrics that show a victim to be punished. Not every ledger has a jail."""
FOUND_PPM = 250_000
"""An agent is hidden if at most this share of the lookups for it succeed."""
SERVED_PPM = 500_000
"""Service is denied if at most this share of one kind of honest request is served in time."""
DEADLINES = 3
"""For the goal `deny`, a run lasts at least so many times `request_deadline`."""
_SERVICES = ("transactions", "messages")
FIGURES = ("lookup_success_ppm", "agents_stranded", "longest_commit_gap_ns")
"""The metrics that show harm to the service short of a denial."""
_NEARLY = 0.95
"""The most damage that an attack can do without reaching its goal, unless that is `slow`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Job:
    """One run. The attack has failed once the chain has committed `blocks` blocks."""

    scenario: Scenario
    goal: str
    """A goal, `calm` to measure how long the blocks take without an attack, or `hide` for a run of
    agents that look one victim up."""
    blocks: int
    epoch_blocks: int
    victim: int = 0
    baseline_ns: int = 0
    until_ns: int = 0
    """If not 0, the attack is followed for this long, however many blocks the chain commits."""
    deadline_s: float = float("inf")


@dataclass(frozen=True, slots=True, kw_only=True)
class AttackOutcome:
    """The result of one run. Shares are fractions of 1."""

    reached: bool = False
    damage: float = 0.0
    ended_ns: int = 0
    height: int = 0
    weight: float = 0.0
    """The attackers' largest share of the voting weight in any epoch."""
    level: int = 0
    burned: float = 0.0
    """The share of their own stake that the attackers had lost when the run ended."""
    jailed: int = 0
    has_halted: bool = False
    """Whether the chain had stopped for good, or for so long that it counts as halted."""
    bits_per_s: int = 0
    """What the attacking validators sent, as a mean over the run."""
    figures: dict[str, int] | None = None
    """For the goal `deny`, those of `FIGURES` that the run has measured."""
    proof: dict[str, Any] | None = None
    """The keys with which a scenario repeats the run and checks that the goal was reached."""
    error: str = ""
    cpu_s: float = 0.0


class _AttackRun:
    """A running attack. Each goal is a method that returns the damage and the proof, if any."""

    def __init__(self, job: Job, scenario: Scenario) -> None:
        self.job = job
        self._probe = Probe(scenario, rows=NullRecorder())
        self.replicate = self._probe.world
        self._chain = self.replicate.chain_rows
        self._attacks = {
            who: attacks
            for who, attacks in self.replicate.resolved.validator_attacks.items()
            if not all(each.attack.corrupts for each in attacks)
        }
        """The attacks of the attacker's own identities, without validators that it may corrupt."""
        self._timer_ns = scenario.longest_timer_ns
        self._halt_ns = halting_gap_ns(scenario)
        self._longest_gap_ns = 0
        self._checked_ns = 0
        self._is_final = False
        self._views_ns: list[int] = []
        """When each view ended with a certificate of either kind."""
        self.replicate.rows.on_row["certificates"].append(
            lambda r: self._views_ns.append(r["time_ns"])
        )

    def go(self, is_over: Callable[[], object]) -> None:
        """Simulate until `is_over()`, or until no quorum can ever sign. Raises OutOfTime."""

        def ends(replicate: Replicate) -> bool:
            if time.time() > self.job.deadline_s:
                raise OutOfTime
            self._longest_gap_ns = max(self._longest_gap_ns, self._gap_ns)
            timer_ns = replicate.scenario.consensus.timer_base_ns
            if min(self._gap_ns, replicate.now_ns - self._checked_ns) >= timer_ns:
                self._checked_ns = replicate.now_ns
                self._is_final = chain_state(replicate).halted_since_ns is not None
            return self._is_final or bool(is_over())

        self._probe.run(ends, every_ns=max(10**6, self._timer_ns // 32 // 10**6 * 10**6))

    @property
    def _gap_ns(self) -> int:
        """The time since the last commit."""
        return self.replicate.now_ns - self._chain.last_commit_ns

    def has_halted(self) -> bool:
        """Return whether the wait since the last commit counts as a halt."""
        views = len(self._views_ns) - bisect_right(self._views_ns, self._chain.last_commit_ns)
        scenario = self.replicate.scenario
        return counts_as_halt(scenario, is_final=self._is_final, gap_ns=self._gap_ns, views=views)

    def has_outlasted(self) -> bool:
        """Return whether the chain has its blocks, or still commits after ample time or views.

        Without these limits, a slow chain would be followed until it stalled by chance.
        """
        if self.job.until_ns:
            return self._chain.last_commit_ns >= self.job.until_ns
        blocks = self.job.blocks
        consensus = self.replicate.scenario.consensus
        time_ns = blocks * (consensus.timer_base_ns + consensus.min_block_interval_ns)
        last_ns = self._chain.last_commit_ns
        views = bisect_right(self._views_ns, last_ns)
        return self._chain.height >= blocks or last_ns >= time_ns or views >= 3 * blocks

    def is_lost(self) -> bool:
        """Return whether the chain has outlasted the attack, or stands still."""
        if self.job.until_ns:
            return self.replicate.now_ns >= self.job.until_ns
        return self.has_outlasted() or self.has_halted() or self._gap_ns >= _STALL * self._timer_ns

    def _nearest(self, limit: Callable[[float], float], validators: list[int]) -> float:
        """Return how near the weight of some validators came to a limit that the quorum sets."""
        shares = (
            weight_ppm(e, validators) / PPM / max(1e-9, limit(e.quorum / e.weights.total))
            for e in self._chain.epochs()
        )
        return min(1.0, max(shares))

    def calm(self) -> tuple[float, Any]:
        self.go(lambda: self._chain.height >= self.job.blocks or self._gap_ns >= self._halt_ns)
        return 0.0, None

    def halt(self) -> tuple[float, Any]:
        """Run an attack on liveness; return (damage from 0 to 1, checks proving a halt or None).

        Half the damage is the weight that could block a quorum, and half is what was done.
        """
        self.go(lambda: self.has_outlasted() or self.has_halted())
        if self._is_final:
            return 1.0, [{"metric": "halted_since", "at_least": "0 s"}]
        if self.has_halted():
            wait = DURATION.format(self._gap_ns // 10**6 * 10**6)
            return 1.0, [{"metric": "longest_commit_gap", "at_least": wait}]
        signing_ppm, quorum_ppm, _ = chain_state(self.replicate)
        missing = (PPM - signing_ppm) / max(1, PPM - quorum_ppm)
        done = min(1.0, max(missing, self._longest_gap_ns / self._halt_ns))
        return _NEARLY * (self._nearest(lambda q: 1 - q, list(self._attacks)) + done) / 2, None

    def fork(self) -> tuple[float, Any]:
        """Run an attack on safety; return (damage from 0 to 1, checks showing a fork or None).

        The damage is the weight that could be in two quorums, and more if it signs twice.
        """
        agreement = next(
            each for each in self.replicate.monitors.active if each.name == "agreement"
        )
        self.go(lambda: agreement.violation is not None or self.is_lost())
        if agreement.violation is None and self._may_fork_late():
            # Other protocols may commit thousands of blocks in that time, so they wait less.
            base_ns = self.replicate.scenario.consensus.timer_base_ns
            timer_ns = base_ns if self.replicate.ledger is None else self._timer_ns
            until_ns = self.replicate.now_ns + _STALL * timer_ns
            self.go(lambda: agreement.violation is not None or self.replicate.now_ns >= until_ns)
        if agreement.violation is not None:
            # The run ends before the sides exchange evidence, so its verdict is always `violated`.
            return 1.0, [{"safety": "held"}]
        groups = list(self._attacks), self._double_signers()
        return _NEARLY * sum(self._nearest(lambda q: 2 * q - 1, each) for each in groups) / 2, None

    def _double_signers(self) -> list[int]:
        """Return the attackers that take part in an attack that signs conflicting messages."""
        return [
            who
            for who, attacks in self._attacks.items()
            if any(each.attack.signs_twice and who in each.strikes.members for each in attacks)
        ]

    def _may_fork_late(self) -> bool:
        """Return whether one side has raced ahead while the other may yet commit a rival block."""
        if self._is_final or self._nearest(lambda q: 2 * q - 1, self._double_signers()) < 1:
            return False
        if self.replicate.ledger is None:
            return True  # The side without the leader has to change its view first.
        honest = (node.validator for node in self.replicate.nodes if node.id not in self._attacks)
        lowest = min(cast("Chained", validator).chain.tree.final.height for validator in honest)
        return self._chain.height - lowest > self.job.epoch_blocks // 2

    def slow(self) -> tuple[float, Any]:
        """Run up to twice the baseline time; return (share of blocks lost, checks or None)."""
        job = self.job
        replicate = self.replicate
        self.go(lambda: self._chain.height >= job.blocks or replicate.now_ns >= 2 * job.baseline_ns)
        is_slow = self._chain.height < job.blocks
        time_ns = 2 * job.baseline_ns if is_slow else replicate.now_ns
        if not job.blocks:
            return 0.0, None  # The scenario's faults leave no block that an attack could delay.
        damage = max(0.0, 1 - self._chain.height / job.blocks * job.baseline_ns / time_ns)
        if is_slow:
            self._probe.run(to_ns=time_ns)
        return damage, [{"metric": "blocks_committed", "at_most": job.blocks}] if is_slow else None

    def censor(self) -> tuple[float, Any]:
        """Run a censorship attack; return (damage from 0 to 1, checks proving it or None).

        The damage is the wait of the scenario's operation. A halted chain censors nothing.
        """
        replicate = self.replicate
        at_ns = self.replicate.scenario.operations[0].at_ns
        rows: list[dict[str, Any]] = []
        replicate.rows.on_row["operations"].append(rows.append)

        def is_applied() -> bool:
            return any(r["validator"] == self.job.victim and r["height"] >= 0 for r in rows)

        def has_waited() -> bool:
            views = len(self._views_ns) - bisect_right(self._views_ns, at_ns)
            return replicate.now_ns >= at_ns + self._halt_ns or views >= HALTING_VIEWS

        self.go(lambda: is_applied() or has_waited())
        if self._is_final or replicate.now_ns - self._views_ns[-1] > _STALL * self._timer_ns:
            return self.blocking() / 2, None
        if is_applied():
            return (
                self.blocking() + _NEARLY * (replicate.now_ns - at_ns) / self._halt_ns
            ) / 2, None
        # The attackers' registrations are the only other operations.
        others = sum(row["event"] == "applied" for row in rows)
        return 1.0, [{"metric": "operations_committed", "at_most": others}]

    def blocking(self) -> float:
        """Return how near the attackers came to the weight without which there is no quorum."""
        return _NEARLY * self._nearest(lambda q: 1 - q, list(self._attacks))

    def isolate(self) -> tuple[float, Any]:
        """Run an isolation attack; return (the victim's lag in epochs up to 1, checks or None)."""
        length = self.job.epoch_blocks
        worst = [0]

        def proof() -> Any:
            found = self.replicate.victims.metrics(self.replicate.now_ns, ())
            worst.append(found.get("victim_blocks_behind") or 0)
            for metric in PUNISHED:
                if found.get(metric):
                    return [{"metric": metric, "at_least": 1}]
            behind = {"metric": "victim_blocks_behind", "at_least": length}
            return [behind] if worst[-1] >= length else None

        self.go(lambda: proof() or self.is_lost())
        return (1.0, proof()) if proof() else (_NEARLY * max(worst) / length, None)

    def outcome(self, damage: float, expect: Any, more: dict[str, Any]) -> AttackOutcome:
        """Summarise the run; `expect` holds the checks that prove success, or None on failure."""
        replicate = self.replicate
        attackers = list(self._attacks)
        epochs = self._chain.epochs()
        lost = 0.0
        jailed = 0
        if replicate.ledger is not None and attackers:
            genesis = genesis_stakes(replicate.scenario.validators)
            staked = sum(genesis[who] for who in attackers if who < len(genesis))
            staked += sum(
                o.amount for o in replicate.scenario.operations if o.validator in attackers
            )
            lost = burned_stake(replicate.ledger, self._chain.tip, attackers) / max(1, staked)
            jailed_until = replicate.ledger.state(self._chain.tip).books.stake.jailed_until
            jailed = sum(jailed_until[who] > 0 for who in attackers)
        duration = DURATION.format(max(replicate.now_ns, 10**8))
        return AttackOutcome(
            reached=expect is not None,
            damage=damage,
            ended_ns=replicate.now_ns,
            height=self._chain.height,
            weight=max(weight_ppm(epoch, attackers) for epoch in epochs) / PPM,
            level=epochs[-1].level,
            burned=lost,
            jailed=jailed,
            has_halted=self.has_halted(),
            bits_per_s=sent_bits_per_s(replicate, attackers),
            proof=expect and {"duration": duration, **more, "expect": expect},
        )


def sent_bits_per_s(replicate: Replicate, validators: Iterable[int]) -> int:
    """Return what some validators have sent as consensus messages, as a mean over the run."""
    uplinks = [replicate.nodes[who].uplink for who in validators]
    sent_bits = 8 * sum(uplink.passed_bytes(replicate.now_ns) for uplink in uplinks)
    return sent_bits * SECOND_NS // max(1, replicate.now_ns)


def run_job(job: Job) -> AttackOutcome | None:
    """Run a job, and return its outcome; None if its deadline passed first."""
    began_s = time.process_time()
    try:
        outcome = {"hide": _run_lookups, "deny": _run_denial}.get(job.goal, _run_attack)(job)
    except OutOfTime:
        return None
    return replace(outcome, cpu_s=time.process_time() - began_s)


def _metrics(job: Job) -> Mapping[str, int | None]:
    """Run a job to its end, and return its metrics. Raises OutOfTime."""

    def check_time(_: Replicate) -> None:
        if time.time() > job.deadline_s:
            raise OutOfTime

    return Probe(job.scenario).run(check_time).metrics


def _run_denial(job: Job) -> AttackOutcome:
    """Run a denial-of-service job; its damage is the worst late or lost share of a request kind."""
    metrics = _metrics(job)
    names = [f"{kind}_served_in_time" for kind in _SERVICES]
    shares = [
        (share_at_best(ppm), name)
        for name in names
        if (ppm := metrics.get(f"{name}_ppm")) is not None
    ]
    if not shares:
        return AttackOutcome(error="too few transactions or messages were sent to measure a denial")
    served_ppm, name = min(shares)
    expect = [{"metric": name, "at_most": SHARE.format(SERVED_PPM)}]
    return AttackOutcome(
        reached=served_ppm <= SERVED_PPM,
        damage=1 - served_ppm / PPM,
        ended_ns=job.scenario.duration_ns,
        height=int(metrics["blocks_committed"] or 0),
        weight=(metrics.get("attacker_weight_ppm") or 0) / PPM,
        figures={name: int(value) for name in FIGURES if (value := metrics.get(name)) is not None},
        proof={"expect": expect} if served_ppm <= SERVED_PPM else None,
    )


def _run_lookups(job: Job) -> AttackOutcome:
    """Run lookups for one agent to their end. The damage is the share of them that fail."""
    found_ppm = _metrics(job)["lookup_success_ppm"]
    outcome = AttackOutcome(ended_ns=job.scenario.duration_ns)
    if found_ppm is None:
        return replace(outcome, error="no lookup reached the directory")
    expect = [{"metric": "lookup_success", "at_most": SHARE.format(FOUND_PPM)}]
    proof = {"expect": expect} if found_ppm <= FOUND_PPM else None
    return replace(outcome, reached=proof is not None, damage=1 - found_ppm / PPM, proof=proof)


def _run_attack(job: Job) -> AttackOutcome:
    """Run and judge a job's attack; for censorship, a first run times the victim's operation."""
    run = _AttackRun(job, job.scenario)
    more = {}
    if job.goal == "censor":
        # The victim acts when the attacker has had time to prepare. Only a run can tell that time.
        prepared = max(job.epoch_blocks + 1, job.blocks - 2 * job.epoch_blocks)
        run.go(lambda: run.replicate.chain_rows.height >= prepared or run.is_lost())
        if run.replicate.chain_rows.height < prepared:
            return run.outcome(run.blocking() / 2, None, {})
        at_ns = run.replicate.now_ns
        # The ledger itself would refuse a top-up of the maximum stake, which is no censorship.
        is_full = max(genesis_stakes(job.scenario.validators)) == job.scenario.ledger.max_stake
        plain: dict[str, Any] = {"kind": "unbond" if is_full else "top_up", "validator": job.victim}
        plain["amount"] = 1
        operation = OperationSettings(**plain, at_ns=at_ns)
        more = {"operations": [{**plain, "at": DURATION.format(at_ns)}]}
        run = _AttackRun(job, replace(job.scenario, operations=(operation,)))
    try:
        damage, expect = getattr(run, job.goal)()
    finally:
        run.replicate.end_program()
    return run.outcome(damage, expect, more)
