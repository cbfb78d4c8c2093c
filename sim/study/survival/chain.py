"""Follow the chain through one loss, until it has halted or its quorum has settled.

The run has no load. Arithmetic only decides when it may end: as soon as the weight that is left
would hold the highest quorum that can still come.
"""

from __future__ import annotations

from dataclasses import replace
from math import isqrt

from sim.engine.build import Replicate
from sim.engine.judging.halts import chain_state
from sim.engine.probe import Probe
from sim.engine.protocol_parameters import level_by_stability, quorum_parameters
from sim.protocol.adaptive_quorum import LevelState, next_level
from sim.protocol.types import Block
from sim.protocol.units import PPM, SECOND_NS
from sim.record.metrics.summary import ChainState
from sim.record.tables.recorder import NullRecorder
from sim.scenario.model import Scenario
from sim.study.survival.budget import Budget
from sim.study.survival.losses import Loss
from sim.study.survival.outcomes import (
    BY_ARITHMETIC,
    BY_RUN,
    GOES_ON,
    HALTS,
    MAY_HALT,
    RECOVERS,
    STALLS,
    LossSurvival,
)

_STANDBY_TIMEOUT_NS = 3 * 3_600 * SECOND_NS
"""How long a run waits for a standby site: longer than operators take to decide."""
_STALL_TIMERS = 200
"""A quorum that commits nothing for this many of the longest view timers has stalled."""
_BLOCKS = 5
"""The chain goes on once it has committed this many blocks that were proposed after the loss."""
_MOST_EPOCHS = 12
"""A quorum that can still rise too far after this many epochs is not followed any further."""
_SIGMAS = 4
"""An unlucky epoch has this many times the square root of its timeouts more. They come in pairs and
clusters, so this is about two standard deviations."""
_STEP_NS = 100_000_000
_FOREVER_NS = 365 * 86_400 * SECOND_NS


def highest_level(scenario: Scenario, absent: int) -> int:
    """Return the highest level that the quorum can reach while so many validators are absent.

    A custom rule may choose any level.
    """
    start = scenario.quorum.initial_level
    if not scenario.protocol.has_quorum_levels or scenario.quorum.adaptive is False:
        return start
    if scenario.quorum.stability is None:
        return scenario.quorum.top_level
    absent_ppm = min(PPM, -(-absent * PPM // scenario.validators.count))
    return max(start, level_by_stability(scenario, absent_ppm))


def follow_chain(
    scenario: Scenario, loss: Loss, budget: Budget, *, at_ns: int, cut_off: bool
) -> LossSurvival | None:
    """Run one loss, and return what the chain did. Return None if the budget ends too early."""
    probe = _probe_with_loss(scenario, loss, at_ns, cut_off=cut_off)
    watch = _SurvivalWatch(probe.world, loss, at_ns)
    probe.run(lambda state: watch.has_outcome() or budget.is_spent_by(state), every_ns=_STEP_NS)
    budget.charge(probe.world)
    probe.world.end_program()
    return watch.outcome


def next_commit_ns(scenario: Scenario, loss: Loss, at_ns: int) -> int:
    """Run one loss, and return the time to the next commit, or -1 if the chain stops before it."""
    probe = _probe_with_loss(scenario, loss, at_ns, cut_off=False)
    watch = _SurvivalWatch(probe.world, loss, at_ns)
    later = CommitsAfter(probe.world, at_ns)
    step_ns = scenario.consensus.timer_base_ns
    probe.run(lambda state: later.has_any(state) or watch.has_outcome(), every_ns=step_ns)
    probe.world.end_program()
    return later.first_ns


def _probe_with_loss(scenario: Scenario, loss: Loss, at_ns: int, *, cut_off: bool) -> Probe:
    faults = loss.faults(at_ns, cut_off=cut_off)
    return Probe(replace(scenario, faults=faults, duration_ns=_FOREVER_NS), rows=NullRecorder())


def time_within_epoch_ns(scenario: Scenario, budget: Budget) -> int:
    """Return about when a third of the first epoch has passed, by the pace of the first blocks."""
    probe = Probe(replace(scenario, duration_ns=_FOREVER_NS), rows=NullRecorder())
    rows = probe.world.chain_rows
    commits_ns = list[int]()
    rows.first_commits.append(lambda _, now_ns: commits_ns.append(now_ns))
    probe.run(lambda state: rows.height >= _BLOCKS or budget.is_spent_by(state), every_ns=_STEP_NS)
    budget.charge(probe.world)
    if len(commits_ns) < 2:
        return 0
    block_ns = (commits_ns[-1] - commits_ns[0]) // (len(commits_ns) - 1)
    return block_ns * scenario.consensus.epoch_blocks // 3


class CommitsAfter:
    """Counts the committed blocks that were proposed from some time on.

    Earlier blocks show no recovery, since validators can commit them without a quorum.
    """

    def __init__(self, replicate: Replicate, since_ns: int) -> None:
        self.since_ns = since_ns
        self.blocks = 0
        self.first_ns = -1
        """The time from `since_ns` to the first such commit, or -1 before it."""
        self._rows = replicate.chain_rows
        self._rows.first_commits.append(self._on_commit)

    def _on_commit(self, block: Block, now_ns: int) -> None:
        """Count a block proposed since `since_ns`, and record the delay of the first one."""
        if self._rows.blocks.proposed_ns(block.id) >= self.since_ns:
            self.first_ns = self.first_ns if self.blocks else now_ns - self.since_ns
            self.blocks += 1

    def has_any(self, _: Replicate) -> bool:
        """Return whether any such block has been committed, as a stop condition for a `Probe`."""
        return self.blocks > 0


class _SurvivalWatch:
    """Looks at a run after each step, until it has an `outcome`."""

    def __init__(self, replicate: Replicate, loss: Loss, at_ns: int) -> None:
        self.outcome: LossSurvival | None = None
        self._replicate = replicate
        self._loss = loss
        self._at_ns = at_ns
        self._commits = CommitsAfter(replicate, at_ns)
        """The commits after the loss, or after a standby came up."""
        self._state: ChainState | None = None
        self._epoch = 0
        self._first_epoch = 0
        self._risk: LossSurvival | None = None
        """The first time that an unlucky epoch would have halted the chain."""
        self._stop: LossSurvival | None = None
        """The stop that a standby site has ended."""

    def has_outcome(self) -> bool:
        """Update `outcome` once the outage has begun, and return whether it is decided."""
        if self._replicate.now_ns > self._at_ns:
            self.outcome = self._outcome_if_decided()
        return self.outcome is not None

    def _outcome_if_decided(self) -> LossSurvival | None:
        """Update the chain's state, and return the outcome of the outage, or None if undecided."""
        replicate = self._replicate
        epoch = replicate.chain_rows.epochs()[-1].epoch
        is_new = epoch != self._epoch
        self._epoch = epoch
        self._first_epoch = self._first_epoch or epoch
        # Finding who can reach whom takes n² steps, so it is repeated only if it may have changed.
        if self._state is None or is_new or self._state.signing_ppm < self._state.quorum_ppm:
            self._state = chain_state(replicate)
        if self._state.halted_since_ns is not None:
            return self._stop_outcome(HALTS)
        if self._stop is None and self._is_promoted:
            self._stop = self._stop_outcome(RECOVERS)
            self._commits = CommitsAfter(replicate, replicate.now_ns)
        since_ns = max(self._commits.since_ns, replicate.chain_rows.last_commit_ns)
        waited_ns = replicate.now_ns - since_ns
        timeout_ns = _STALL_TIMERS * replicate.scenario.longest_timer_ns
        if self._left_ppm < self._state.quorum_ppm and self._stop is None:
            if replicate.standby is not None:
                return self._stop_outcome(HALTS) if waited_ns > _STANDBY_TIMEOUT_NS else None
            return self._stop_outcome(HALTS) if waited_ns > timeout_ns else None
        if waited_ns > timeout_ns:
            return self._stop_outcome(STALLS)
        if self._commits.blocks < _BLOCKS:
            return None
        return self._stop or self._steady_outcome()

    def _steady_outcome(self) -> LossSurvival | None:
        """Return the outcome for a chain that commits, or None while its quorum may still rise."""
        scenario = self._replicate.scenario
        top = highest_level(scenario, len(self._loss.validators))
        levels_ppm = scenario.quorum.levels_ppm
        if self._replicate.ledger is None or self._left_ppm >= levels_ppm[top]:
            return self._risk or self._outcome(GOES_ON)
        whole_epochs = self._epoch - self._first_epoch - (self._at_ns > 0)
        if self._epoch == self._first_epoch:
            return None
        level = self._unlucky_level(is_partial=whole_epochs < 1)
        quorum_ppm = levels_ppm[min(top, level)]
        if self._left_ppm >= quorum_ppm:
            is_steady = whole_epochs >= quorum_parameters(scenario).window_epochs
            return (self._risk or self._outcome(GOES_ON)) if is_steady else None
        if self._risk is None:
            found = self._outcome(MAY_HALT)
            self._risk = replace(found, basis=BY_ARITHMETIC, quorum_ppm=quorum_ppm, has_risen=True)
        return self._risk if whole_epochs >= _MOST_EPOCHS else None

    def _unlucky_level(self, *, is_partial: bool) -> int:
        """Return the next quorum level if the last epoch had had improbably many timeouts.

        An epoch within which the loss came follows calm ones, as in a network that has long run.
        """
        replicate = self._replicate
        assert replicate.ledger is not None
        rules = replicate.ledger.parameters.quorum
        if rules.stability is not None or rules.rule is not None:
            # Uptimes keep falling for many epochs, and a custom rule may wait for any number.
            return replicate.scenario.quorum.top_level
        state = replicate.ledger.state(replicate.chain_rows.tip).books.level
        last = state.window[-1]
        unlucky = last._replace(timeouts=last.timeouts + isqrt(_SIGMAS**2 * last.timeouts))
        fault_free = last._replace(timeouts=0, missed_weight=0)
        window = (fault_free,) * rules.window_epochs if is_partial else ()
        after, _ = next_level(LevelState(state.level, window), unlucky, rules)
        return after.level

    @property
    def _is_promoted(self) -> bool:
        """Whether a lost validator runs at a standby site."""
        replicate = self._replicate
        if replicate.standby is None:
            return False
        lost = (replicate.nodes[each] for each in self._loss.validators)
        return any(
            n.up and n.region != replicate.tables.index(replicate.regions[n.id]) for n in lost
        )

    @property
    def _left_ppm(self) -> int:
        """The weight that can sign together, without that which a standby site may restore."""
        assert self._state is not None
        weights = self._replicate.chain_rows.epochs()[-1].weights
        lost = sum(weights.weights[node.id] for node in self._replicate.nodes if not node.up)
        return min(self._state.signing_ppm, (weights.total - lost) * PPM // weights.total)

    def _outcome(self, chain: str) -> LossSurvival:
        """Return the simulated outcome `chain`, with the surviving weight and the quorum."""
        assert self._state is not None
        quorum_ppm = self._state.quorum_ppm
        return LossSurvival(
            down=chain, basis=BY_RUN, left_ppm=self._left_ppm, quorum_ppm=quorum_ppm
        )

    def _stop_outcome(self, chain: str) -> LossSurvival:
        """Return a stopped chain's outcome, with its stop time and whether the quorum had risen."""
        replicate = self._replicate
        found = self._outcome(chain)
        first = replicate.resolved.first
        has_risen = replicate.chain_rows.epochs()[-1].level > first.level
        was_enough = found.left_ppm * first.weights.total >= first.quorum * PPM
        stopped_ns = max(0, replicate.chain_rows.last_commit_ns - self._at_ns)
        return replace(found, stopped_ns=stopped_ns, has_risen=has_risen and was_enough)
