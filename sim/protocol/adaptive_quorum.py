"""The adaptive quorum: its levels, and the rule that moves between them at the end of an epoch.

The level is a pure function of the committed chain. Raising the quorum share q trades liveness for
safety: two certificates overlap in at least 2q - 1 of the weight, but the chain advances only while
Byzantine and offline validators hold at most 1 - q.
"""

from __future__ import annotations

from bisect import bisect_right
from dataclasses import dataclass
from typing import NamedTuple

from sim.protocol.policies import QuorumRule, QuorumSignals
from sim.protocol.units import PPM

LEVELS = ((67, 100), (75, 100), (82, 100))
"""The default quorum share of each level, as an exact ratio (the Phase 7 design, "Adaptive Quorum
Thresholds": 67 %, 75 % and 82 %). A scenario's own are its `quorum.levels_ppm`."""
LEVELS_PPM = tuple(PPM * numerator // denominator for numerator, denominator in LEVELS)
TOP_LEVEL = len(LEVELS) - 1
MOST_LEVELS = 10

_LATENCY_SCORES_PPM = (PPM, 800_000, 500_000)
_LATENCY_STEPS_NS = (100_000_000, 500_000_000)
"""The mean latencies from which the next lower score applies (CretoAI's quorum module)."""


@dataclass(frozen=True, slots=True, kw_only=True)
class StabilityParameters:
    """The stability score: the mean of the members' uptime and of a score for `latency_ns`.

    A score below the first value of `below_ppm` calls for level 1, and below the second for level
    2. The latency is a constant, because the chain holds no times that validators agree on.
    """

    latency_ns: int = 100_000_000
    below_ppm: tuple[int, ...] = (900_000, 700_000)

    def level(self, uptime_ppm: int) -> int:
        """Return the level that a mean uptime calls for."""
        latency_ppm = _LATENCY_SCORES_PPM[bisect_right(_LATENCY_STEPS_NS, self.latency_ns)]
        return sum([1 for limit in self.below_ppm if uptime_ppm + latency_ppm < 2 * limit])


@dataclass(frozen=True, slots=True, kw_only=True)
class QuorumParameters:
    """The rules for changing the quorum level.

    Three signals are measured over the last `window_epochs`. Each has ascending thresholds in
    ppm, which call for level 1, level 2 and so on:

    - `byzantine_ppm`: the share of the weight that was convicted, summed over the window.
    - `timeouts_ppm`: timeouts per committed block.
    - `missed_ppm`: the mean share of the weight that did not vote.

    The level falls by one step when the window calls for a lower one and `cooldown_epochs` have
    passed since the last change. With `liveness_guard`, a level with quorum share q is used only if
    convicted and missing weight together were at most 1 - q - `guard_margin_ppm` in every epoch of
    the window. Without `adaptive`, the level stays at `initial_level`.

    With `distinct_offenders`, the first signal is the share of the members that offended within the
    window, each counted once. `stability` replaces the other two signals. With `direct_fall`, the
    level falls to the one called for, and not by one step. A `rule` replaces the thresholds, the
    cooldown and the guard.
    """

    levels_ppm: tuple[int, ...] = LEVELS_PPM
    rule: QuorumRule | None = None
    adaptive: bool = True
    initial_level: int = 0
    window_epochs: int = 2
    cooldown_epochs: int = 2
    byzantine_ppm: tuple[int, ...] = (10_000, 50_000)
    timeouts_ppm: tuple[int, ...] = (200_000, 500_000)
    missed_ppm: tuple[int, ...] = (100_000, 200_000)
    liveness_guard: bool = False
    guard_margin_ppm: int = 20_000
    distinct_offenders: bool = False
    stability: StabilityParameters | None = None
    direct_fall: bool = False

    def __post_init__(self) -> None:
        if not 0 <= self.initial_level <= (top := len(self.levels_ppm) - 1):
            raise ValueError(f"initial_level {self.initial_level} must be within 0..{top}")
        if self.window_epochs < 1 or self.cooldown_epochs < 1:
            raise ValueError("window_epochs and cooldown_epochs must be at least 1")
        for name in ("byzantine_ppm", "timeouts_ppm", "missed_ppm"):
            limits = getattr(self, name)
            if min(limits, default=1) <= 0 or list(limits) != sorted(limits):
                raise ValueError(f"{name} {limits} must be positive and ascending")
        if self.guard_margin_ppm < 0:
            raise ValueError(f"guard_margin_ppm {self.guard_margin_ppm} must not be negative")


class EpochSignals(NamedTuple):
    """The signals from one epoch's committed blocks. Weights are in that epoch's units."""

    proven_weight: int
    total_weight: int
    timeouts: int
    """Number of views of the epoch that have no block on the chain."""
    committed_blocks: int
    missed_weight: int


class LevelState(NamedTuple):
    level: int
    window: tuple[EpochSignals, ...] = ()
    """The signals of the last `window_epochs` epochs at most, newest last."""
    epochs_since_change: int = 0


def quorum_weight(total: int, level: int, levels_ppm: tuple[int, ...] = LEVELS_PPM) -> int:
    """Return the minimum weight of a certificate: ceil(q W), for quorum share q and total W."""
    return -(-total * levels_ppm[level] // PPM)


def next_level(
    state: LevelState,
    signals: EpochSignals,
    parameters: QuorumParameters,
    *,
    offenders_ppm: int = 0,
    uptime_ppm: int = PPM,
) -> tuple[LevelState, str]:
    """Return the quorum level that the rule chooses for the next epoch, and the reason for it.

    `offenders_ppm` is the signal of `distinct_offenders`, and `uptime_ppm` the members' mean
    uptime.
    """
    if not parameters.adaptive:
        return state, "steady"
    window = (*state.window, signals)[-parameters.window_epochs :]
    proven = sum(_share_ppm(s.proven_weight, s.total_weight) for s in window)
    blocks = sum(s.committed_blocks for s in window)
    seen = QuorumSignals(
        level=state.level,
        levels_ppm=parameters.levels_ppm,
        epochs_at_level=state.epochs_since_change + 1,
        byzantine_ppm=offenders_ppm if parameters.distinct_offenders else proven,
        timeouts_ppm=_share_ppm(sum(s.timeouts for s in window), max(1, blocks)),
        missed_ppm=sum(_share_ppm(s.missed_weight, s.total_weight) for s in window) // len(window),
        unavailable_ppm=max(
            _share_ppm(s.proven_weight + s.missed_weight, s.total_weight) for s in window
        ),
        uptime_ppm=uptime_ppm,
    )
    decision = (parameters.rule or Phase7Quorum(parameters)).next_level(seen)
    level, reason = decision if isinstance(decision, tuple) else (decision, "the custom rule")
    return LevelState(level, window, seen.epochs_at_level if level == state.level else 0), reason


class Phase7Quorum(QuorumRule):
    """The level rises at once to what the signals call for, and falls by one step per cooldown.

    The reason is up:byzantine, up:timeouts, up:missed, up:stability, down:calm, down:guard,
    hold:cooldown, hold:guard or steady.
    """

    def __init__(self, parameters: QuorumParameters) -> None:
        self._parameters = parameters

    def next_level(self, signals: QuorumSignals) -> tuple[int, str]:
        """Return the next epoch's quorum level and the reason, such as `hold:cooldown`."""
        parameters = self._parameters
        level = signals.level
        called, cause = self._called_for(signals)
        allowed = called
        if parameters.liveness_guard:
            # A quorum that the remaining validators cannot reach would halt the chain, and a halted
            # chain can never commit a lower level.
            reachable_ppm = PPM - signals.unavailable_ppm - parameters.guard_margin_ppm
            while allowed > 0 and signals.levels_ppm[allowed] > reachable_ppm:
                allowed -= 1
        if allowed > level:
            return allowed, f"up:{cause}"
        if allowed == level:
            return level, "hold:guard" if allowed < called else "steady"
        if signals.epochs_at_level < parameters.cooldown_epochs:
            # Lowering the level too soon would let it oscillate under an intermittent attack.
            return level, "hold:cooldown"
        reason = "down:guard" if called >= level else "down:calm"
        return allowed if parameters.direct_fall else level - 1, reason

    def _called_for(self, signals: QuorumSignals) -> tuple[int, str]:
        """Return the highest level that any signal calls for, and that signal."""
        parameters = self._parameters
        called = [(bisect_right(parameters.byzantine_ppm, signals.byzantine_ppm), "byzantine")]
        if parameters.stability is None:
            called.append((bisect_right(parameters.timeouts_ppm, signals.timeouts_ppm), "timeouts"))
            called.append((bisect_right(parameters.missed_ppm, signals.missed_ppm), "missed"))
        else:
            called.append((parameters.stability.level(signals.uptime_ppm), "stability"))
        level, cause = max(called, key=lambda each: each[0])
        return min(level, len(signals.levels_ppm) - 1), cause


def _share_ppm(part: int, whole: int) -> int:
    return part * PPM // whole if whole > 0 else 0
