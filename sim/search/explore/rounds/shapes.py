"""The networks on which a search plays its drawn schedules, and their shares of the time."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from sim.protocol.rules import FaultModel
from sim.scenario.formats.filling import leave_out_defaults
from sim.scenario.model import Scenario
from sim.search.explore.rounds.custom_rules import searched_sections
from sim.search.explore.rounds.stakes import (
    Changes,
    Weights,
    changes_of,
    has_sole_quorum,
    lopsided_stakes,
    ratio_text,
    weights_of,
)
from sim.search.protocols import custom_rules, scenario_of
from sim.settings.fields import to_plain

SIZES = range(4, 14)
"""The numbers of validators that a search can be asked for."""
MAIN = 11.0
"""The share of the time for a network that gets most of it."""
MINOR = 1.0
"""The share of the time for any other network."""
_OF_TWO_FAULTS = 3.5
_OF_MORE_FAULTS = 0.6
_HEADINGS = ("schema", "name", "title", "question", "protocol")
_SECTIONS = ("validators", "consensus")
"""The sections whose unused keys are listed one by one."""


class NetworkShape(NamedTuple):
    """What tells one network of a search from the others."""

    size: int
    weights: Weights = ()
    has_long_timers: bool = False
    """Whether the timers have room for messages that take more than one round."""
    changes: Changes = ()
    has_heavy_faulty: bool = False
    """Whether the heaviest validators that f allows are faulty, and not the most."""
    has_short_rounds: bool = False
    """Whether the first timer lasts so many rounds that the adversary can order messages freely."""
    has_batches: bool = False
    """Whether each validator receives a few batches of transactions."""

    def __str__(self) -> str:
        stakes = f" with stakes {ratio_text(self.weights)}" if self.weights else ""
        later = (f", {ratio_text(each)} from height {height}" for height, each in self.changes)
        return (
            f"{self.size} validators{stakes}{''.join(later)}" + " with batches" * self.has_batches
        )


def sizes_of(model: FaultModel) -> tuple[int, ...]:
    """Return the smallest sizes that tolerate a fault, and the smallest that tolerate more."""
    least = max(SIZES[0], model.resilience + 1)
    tight = _tight(model, SIZES)
    more = [size for size in tight if model.tolerated(size) > 1]
    sizes = {least, least + 1, least + 2, *more[:2], *more[-1:], *_with_crashes(model, SIZES)[:1]}
    return tuple(sorted(sizes))


def share_of(size: int, sizes: Sequence[int], model: FaultModel) -> float:
    """Return the share of the time of one of a search's `sizes`, with equal stakes.

    Most flaws show in the smallest network without a spare validator, whose schedules are cheapest.
    """
    tight = _tight(model, sizes)
    if size in (sizes[0], *tight[:1], *_with_crashes(model, sizes)[:1]):
        return MAIN
    if size not in tight:
        return MINOR
    return _OF_TWO_FAULTS if model.tolerated(size) == 2 else _OF_MORE_FAULTS


def changing_shapes(least: int, model: FaultModel) -> list[NetworkShape]:
    """Return networks that begin with `least` validators, and whose sets then change.

    In one, a validator is replaced, then one joins, the stakes shift, and one leaves. In the other,
    the set grows until it tolerates another fault, and then most of its first members leave.
    """
    first, last = (1,) * least + (0,), (0,) + (1,) * least
    sets = last, (1,) * (least + 1), lopsided_stakes(least + 1, model.resilience), first
    shifts = NetworkShape(least + 1, first, changes=(*enumerate(sets, 2),))
    members = (1,) * least
    others = (0,) * model.resilience
    size = least + model.resilience
    grows = NetworkShape(size, members + others, changes=((2, (1,) * size), (5, others + members)))
    return [each for each in (shifts, grows) if each.size in SIZES]


def simpler_shapes(
    shape: NetworkShape, sizes: Sequence[int], model: FaultModel
) -> dict[NetworkShape, float]:
    """Return the networks with equal stakes up to the size of another, with shares of the time.

    A schedule's cost grows with the square of the size. Sizes without a spare validator get three
    times as many schedules as the others, because their quorums overlap least.
    """
    smaller = sorted({shape.size, *(size for size in sizes if size < shape.size)})
    shares = {NetworkShape(n): n**2 * (3 if n in _tight(model, smaller) else 1) for n in smaller}
    same = shape._replace(has_short_rounds=False)
    return {each: share for each, share in shares.items() if each != same}


def own_shape(scenario: Scenario, model: FaultModel, *, has_rules: bool) -> NetworkShape | None:
    """Return the network of a scenario's validators, or None if it cannot be searched."""
    size = scenario.validators.count
    weights = weights_of(scenario) if has_rules or scenario.weights.rule else ()
    if size not in SIZES:
        return None
    changes = changes_of(scenario)
    if any(has_sole_quorum(each, model) for each in (weights, *dict(changes).values()) if each):
        return NetworkShape(size)
    return NetworkShape(size, weights or (1,) * size * bool(changes), changes=changes)


def unused_keys(
    scenario: Scenario, own: NetworkShape | None, sizes: Sequence[int]
) -> tuple[str, ...]:
    """Return the keys that a scenario sets and a search does not follow, given its `own` shape."""
    given = to_plain(scenario)
    leave_out_defaults(scenario, given, ())
    usual = to_plain(blank := scenario_of("creto"))
    leave_out_defaults(blank, usual, ())
    used = [*_HEADINGS, "duration", *searched_sections(custom_rules(scenario))]
    if (own and own.weights) or not weights_of(scenario):
        used.append("validators.stake")
    heights = {each.height for each in scenario.validators.changes or ()}
    if own and len(own.changes) == len(heights):
        used.append("validators.changes")
    for name in _SECTIONS:
        for plain in (given, usual):
            plain |= {f"{name}.{key}": value for key, value in plain.pop(name).items()}
    given["protocol.overrides"] = given["protocol"].get("overrides")
    count = scenario.validators.count
    usual["validators.count"] = count if own or count in sizes else None
    return tuple(sorted(k for k, value in given.items() if k not in used and value != usual.get(k)))


def _tight(model: FaultModel, sizes: Sequence[int]) -> list[int]:
    """Return the sizes that tolerate more faulty validators than any smaller one."""
    return [n for n in sizes if model.tolerated(n) > max(map(model.tolerated, range(n)))]


def _with_crashes(model: FaultModel, sizes: Sequence[int]) -> list[int]:
    return [size for size in sizes if model.tolerated(size) and model.crashes(size)]
