"""Work out which faults the validators tolerate, and whether a lost place halts the chain."""

from __future__ import annotations

from collections import Counter
from math import ceil, sqrt
from statistics import pstdev
from typing import NamedTuple

from sim.protocol.units import PPM
from sim.scenario.model import Scenario
from sim.scenario.notes.fault_model import fault_model_of
from sim.scenario.notes.fault_model import fault_tolerance as fault_tolerance
from sim.scenario.sections.validators import DEALT_STAKES
from sim.scenario.stakes import genesis_stakes, voting_weights
from sim.search.plan import obstacles
from sim.search.plan.records import Survive
from sim.settings.quantities import SHARE
from sim.study.survival import losses
from sim.study.survival.chain import highest_level
from sim.study.survival.outcomes import GOES_ON, UNCONFIRMED
from sim.study.survival.trials import Trials

_SIGMAS = 2.5
"""If stakes are dealt at random, a place is taken to be this many standard deviations heavier than
on average, which about one seed in a hundred exceeds."""


def places(scenario: Scenario, survive: Survive) -> dict[str, float]:
    """Return the places that may be lost with their share of the weight, the heaviest first.

    Among equally heavy ones, a region with more agents comes first. Each region is represented by
    its heaviest zone.
    """
    if survive == "none" or scenario.agents is None:
        return {}
    validators = scenario.validators
    agents = scenario.agents
    voting = voting_weights(scenario, genesis_stakes(validators))
    total = sum(voting)
    weights = [weight / total for weight in voting]
    shares = {}
    for place in losses.places(scenario, survive):
        name = place.name
        members = sorted(place.validators)
        shares[name] = sum(weights[node] for node in members)
        if isinstance(validators.stake, DEALT_STAKES):
            count = len(members)
            n = len(weights)
            spread = pstdev(weights) * sqrt(count * (n - count) / (n - 1))
            shares[name] = min(count / n + _SIGMAS * spread, sum(sorted(weights)[-count:]))
    living = Counter(dict(zip(agents.placement.regions, agents.placement.counts(PPM), strict=True)))
    heaviest: dict[str, str] = {}
    for name in sorted(shares, key=lambda name: (-round(shares[name], 6), -living[name])):
        heaviest.setdefault(name.partition("/")[0], name)
    return {name: shares[name] for name in heaviest.values()}


class HaltingLoss(NamedTuple):
    """A place whose loss the chain does not survive, and the reason."""

    place: str
    reason: str
    setting: str
    """The key of the scenario that stands in the way."""
    is_confirmed: bool


def worst_halt(
    scenario: Scenario, survive: Survive, *, only_if_expected: bool = False
) -> HaltingLoss | None:
    """Return the heaviest loss of a place through which the chain does not go on, or None.

    With `only_if_expected`, there is no run unless arithmetic expects a halt. The load is left out,
    because the plan's own runs judge it.
    """
    if survive == "none":
        return None
    trials = Trials(scenario)
    some = losses.places(scenario, survive)
    if only_if_expected:
        some = [each for each in some if trials.prediction(each).chain != GOES_ON]
    if stopping := trials.first_to_stop(some):
        place, found = stopping
        advice = "; `quorum.adaptive: false` avoids this, but changes the design"
        reason = f"the chain {found.verb}: {found.reason()}"
        if found.has_risen:
            return HaltingLoss(
                place.name, reason + advice, obstacles.ADAPTIVE_QUORUM, found.is_confirmed
            )
        return HaltingLoss(place.name, reason, obstacles.PLACEMENT, found.is_confirmed)
    return _halt_with_another_deal(scenario, survive)


def _halt_with_another_deal(scenario: Scenario, survive: Survive) -> HaltingLoss | None:
    """Return the place whose outage may halt the chain under another seed's stakes, or None."""
    if not isinstance(scenario.validators.stake, DEALT_STAKES):
        return None
    place, share = next(iter(places(scenario, survive).items()))
    level = highest_level(scenario, ceil(share * scenario.validators.count))
    level = level if may_rise(scenario) else scenario.quorum.initial_level
    if share * PPM <= fault_model_of(scenario, level).liveness_limit():
        return None
    reason = (
        f"the chain may halt: another seed can place {share * 100:.0f} % of the voting weight "
        f"there, which is too much for a {quorum_text(scenario, level)} quorum ({UNCONFIRMED})"
    )
    return HaltingLoss(place, reason, obstacles.STAKE, is_confirmed=False)


def quorum_caveat(scenario: Scenario, share: float) -> str:
    """Return what the adaptive quorum means for the loss of a share of the weight, if anything."""
    top = scenario.quorum.top_level
    if not scenario.quorum_adapts:
        return ""
    room = fault_model_of(scenario, top).liveness_limit() / PPM - share
    cause = "`quorum.rule` may" if scenario.quorum.rule else "an attack or an outage can"
    start = f"The quorum is adaptive: {cause} raise it to {quorum_text(scenario, top)}."
    if room < 0:
        return (
            f"{start} The largest failure domain has up to {share * 100:.0f} % of the voting "
            "weight. If it fails while the quorum is that high, the chain stalls until it recovers."
        )
    return (
        f"{start} With the largest failure domain down, the chain may halt if another "
        f"{room * 100:.0f} % of the voting weight fails."
    )


def may_rise(scenario: Scenario) -> bool:
    """Return True if the quorum is adaptive, and no liveness guard holds it back."""
    return scenario.quorum_adapts and not scenario.quorum.liveness_guard


def quorum_text(scenario: Scenario, level: int) -> str:
    """Return the quorum share of a level."""
    return SHARE.format(fault_model_of(scenario, level).quorum(PPM))
