"""Checks of the weight formula, the quorum levels, and the custom rules that may replace them."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Any

from sim.attacks.patience import LevelThenSilence
from sim.attacks.triggers import ByLevel
from sim.protocol.adaptive_quorum import MOST_LEVELS
from sim.protocol.units import PPM
from sim.scenario.rules.rulebook import Finding, each, needs
from sim.scenario.sections.chain import Consensus, Quorum, Weights
from sim.scenario.sections.checks import Level
from sim.settings.errors import Path
from sim.settings.fields import yaml_key
from sim.settings.quantities import SHARE

_OF_THE_FORMULA = ("stake_ppm", "reputation_ppm", "uptime_ppm", "combine", "one_vote_each")
_THRESHOLDS = ("byzantine_ppm", "timeouts_per_block_ppm", "missed_ppm")
_OF_THE_POLICY = (
    *(*_THRESHOLDS, "cooldown_epochs", "cooldown_ns", "stability", "direct_fall"),
    *("liveness_guard", "guard_margin_ppm"),
)


def _without_effect(
    key: str, section: Weights | Quorum, names: tuple[str, ...], beside: str
) -> Iterator[Finding]:
    """Yield a finding for each of some settings that differs from its default."""
    for name in names:
        if (getattr(section, name) or 0) != (getattr(type(section)(), name) or 0):
            yield (key, yaml_key(name)), f"has no effect when `{beside}` is set: remove one of them"


@needs("weights")
def _weights_add_up(weights: Weights) -> Iterator[Finding]:
    """Refuse formula shares that do not sum to 100 %, or that a custom rule would ignore."""
    total = weights.stake_ppm + weights.reputation_ppm + weights.uptime_ppm
    if weights.rule is not None:
        yield from _without_effect("weights", weights, _OF_THE_FORMULA, "rule")
    elif total != PPM:
        message = f"stake, reputation and uptime add up to {SHARE.format(total)}, not 100 %"
        yield ("weights",), message


@needs("quorum")
def _thresholds_rise(quorum: Quorum) -> Iterator[Finding]:
    """Refuse quorum thresholds that are unordered, zero, ignored, or not one per level."""
    if quorum.rule is not None:
        yield from _without_effect("quorum", quorum, _OF_THE_POLICY, "rule")
        return
    lists: dict[Path, tuple[int, ...]] = {
        ("quorum", yaml_key(name)): getattr(quorum, name) for name in _THRESHOLDS
    }
    for path, limits in lists.items():
        for level, (low, high) in enumerate(pairwise(limits), 1):
            if low > high:
                yield path, f"the threshold of level {level} is above that of level {level + 1}"
        if 0 in limits:
            yield path, "thresholds must be above 0; for a fixed level, use `adaptive: false`"
    if quorum.stability is not None:
        path = ("quorum", "stability", "below")
        lists[path] = quorum.stability.below_ppm
        for level, (high, low) in enumerate(pairwise(lists[path]), 1):
            if high < low:
                yield path, f"the score of level {level} is below that of level {level + 1}"
        yield from _without_effect("quorum", quorum, _THRESHOLDS[1:], "stability")
        del lists["quorum", "timeouts_per_block"], lists["quorum", "missed"]
    needed = quorum.top_level
    for path, limits in lists.items() if quorum.adaptive is not False else ():
        if not needed <= len(limits) <= max(needed, 2):
            yield path, f"requires one value per level above 0; `levels` has {needed} of those"


@needs("quorum")
def _levels_rise(quorum: Quorum) -> Iterator[Finding]:
    """Refuse quorum levels that do not strictly increase, or are too few or too many."""
    if quorum.levels is not None and not 1 <= len(quorum.levels) <= MOST_LEVELS:
        yield ("quorum", "levels"), f"expected 1 to {MOST_LEVELS} shares, such as `[70 %, 80 %]`"
    elif any(low >= high for low, high in pairwise(quorum.levels_ppm)):
        yield ("quorum", "levels"), "each level must be above the one before it"


@needs("quorum", "expect", maybe=("adversaries",))
def _levels_exist(quorum: Quorum, expect: Any, adversaries: Any) -> Iterator[Finding]:
    """Refuse references to a quorum level above the highest."""
    named: dict[Path, int | None] = {("quorum", "initial_level"): quorum.initial_level}
    for path, check in each("expect", expect, Level):
        named |= {(*path, "level", k): getattr(check.level, k) for k in ("reached", "returned")}
    for path, attack in each("adversaries", adversaries):
        if isinstance(attack.when, ByLevel):
            named[*path, "when", "level", "at_least"] = attack.when.level.at_least
        if isinstance(attack, LevelThenSilence):
            named[*path, "level"] = attack.level
    for path, level in named.items():
        if level is not None and level > quorum.top_level:
            yield path, f"{level} exceeds the highest level in `quorum.levels` ({quorum.top_level})"


@needs("consensus")
def _fork_choice_is_used(consensus: Consensus) -> Iterator[Finding]:
    """Refuse fork choice settings without `on_safety_violation: reconcile`."""
    for key in ("fork_margin_ppm", "fork_choice"):
        if getattr(consensus, key) is not None and consensus.on_safety_violation != "reconcile":
            message = "has no effect without `on_safety_violation: reconcile`"
            yield ("consensus", yaml_key(key)), message
