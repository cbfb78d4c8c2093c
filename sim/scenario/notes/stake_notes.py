"""Says what was read from a file of validators, and where a scenario changes a real stake table.

The design's defaults suit equal stakes: a minimum stake, a cap, and weight for each identity. They
distort the stakes of a real network, so `check` and `run` say so.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import accumulate

from sim.inputs.errors import some
from sim.protocol.units import PPM
from sim.scenario.files.roster import Roster, RosterPlacement
from sim.scenario.model import Scenario
from sim.scenario.notes.notable import is_notable, is_reweighted
from sim.scenario.sections.chain import Weights
from sim.scenario.sections.validators import ListedStake, Validators
from sim.scenario.stakes import WeightRules, genesis_stakes, voting_weights
from sim.settings.labels import fold_label
from sim.settings.quantities import SHARE, plural

BY_STAKE = "weights: {stake: 100 %, reputation: 0 %, uptime: 0 %, cap: 100 %}"
"""The setting with which voting weight is stake and nothing else."""


def knows_weights(scenario: Scenario) -> bool:
    """Return whether `voting_weights` would execute no further file, so that a note may use it."""
    return WeightRules(scenario.weights, scenario.ledger).are_known(scenario.validators)


def over_a_third(amounts: Sequence[int]) -> int:
    """Return the fewest validators that together hold more than a third of `amounts`."""
    total = sum(amounts)
    return 1 + sum(3 * held <= total for held in accumulate(sorted(amounts, reverse=True)))


def file_notes(scenario: Scenario) -> list[str]:
    """Return what was read from `validators.file`, in a few lines; none without a file."""
    validators = scenario.validators
    roster = scenario.validators.roster
    if roster is None:
        return []
    notes = []
    stakes = genesis_stakes(validators)
    if roster.stake_column is not None:
        scale = f", scaled by 10^{roster.stake_exponent}" if roster.stake_exponent else ""
        notes.append(
            f"stakes come from the `{roster.stake_column}` column of {validators.file}{scale}; it "
            f"takes {plural(over_a_third(stakes), 'validator')} to exceed a third of the stake"
        )
        if knows_weights(scenario):
            fewest = over_a_third(voting_weights(scenario, stakes))
            notes[0] += f", and {fewest} to exceed a third of the voting weight"
    notes += roster.account
    counts = {
        label: len(set(map(fold_label, values)) - {""}) for label, values in roster.labels.items()
    }
    labels = [f"{label} ({plural(count, 'value')})" for label, count in counts.items()]
    return [*notes, f"labels: {', '.join(labels) or 'none'}"]


def stake_warnings(scenario: Scenario) -> list[str]:
    """Warn where the stakes or the places of a run may not be those that its author has in mind."""
    validators = scenario.validators
    placement = scenario.validators.placement
    if not isinstance(placement, RosterPlacement):
        return list(_listed_by_region(validators))
    stakes = genesis_stakes(validators)
    found = [*_unplaced_warnings(validators, placement, stakes), *_roster_doubts(placement.roster)]
    if scenario.protocol.has_weight_formula:
        found += _weight_warnings(scenario, stakes)
    return found


def _listed_by_region(validators: Validators) -> Iterator[str]:
    """Warn that a list of stakes fills one region after the other, if that favours a region."""
    if not isinstance(validators.stake, ListedStake) or len(set(validators.stake.amounts)) == 1:
        return
    stakes = validators.stake.amounts
    regions = validators.placement.each(validators.count)
    first = regions.count(regions[0])
    held = Counter[str]()
    for region, stake in zip(regions, stakes, strict=False):
        held[region] += stake
    if is_reweighted(list(held.values()), [regions.count(region) for region in held]):
        yield (
            f"validators.stake: listed stakes are assigned region by region, so {regions[0]} gets "
            f"the first {first}, or {_share(stakes[:first], stakes)} of the total stake; use "
            "`validators.file` to place each validator individually"
        )


def _unplaced_warnings(
    validators: Validators, placement: RosterPlacement, stakes: Sequence[int]
) -> Iterator[str]:
    """Warn if the file has no location for a notable part of the validators or their stake."""
    if not placement.unplaced or validators.unplaced:
        return
    if not _matter([stakes[index] for index in placement.unplaced], stakes):
        return
    if len(placement.unplaced) == validators.count:
        what = "has no locations, so validators are spread evenly over the five default regions"
        if placement.roster.labels.keys() - {"name"}:
            what += "; set coordinates with `columns: {latitude: HEADER, longitude: HEADER}`"
    else:
        held = _share([stakes[index] for index in placement.unplaced], stakes)
        what = (
            f"has no location for {plural(len(placement.unplaced), 'validator')} with {held} of "
            "the stake, so they are placed alongside the others"
        )
    yield f"validators.file: {what}; set `validators.unplaced` to choose the regions"


def _roster_doubts(roster: Roster) -> Iterator[str]:
    """Warn of doubtful readings and duplicate names in `validators.file`."""
    yield from (f"validators.file: {doubt}" for doubt in roster.doubts)
    names = Counter(filter(None, roster.labels.get("name", ())))
    if twice := [f"`{name}`" for name, count in names.items() if count > 1]:
        yield f"validators.file: several rows share the name {some(twice)}; each is a validator"


def _weight_warnings(scenario: Scenario, stakes: Sequence[int]) -> Iterator[str]:
    """Warn of validators without a vote, and of default weights that differ from the stakes."""
    least = scenario.ledger.min_stake
    weights = scenario.weights
    if _matter(small := [stake for stake in stakes if stake < least], stakes):
        yield (
            f"ledger.min_stake: {plural(len(small), 'validator')} with {_share(small, stakes)} of "
            f"the stake cannot vote, as the minimum is {least:,} stake units; add "
            "`ledger: {min_stake: 1}` to admit every validator"
        )
    if weights.rule is not None:
        return
    voting = voting_weights(scenario, stakes)
    largest = f"{_share([max(stakes)], stakes)} of the stake"
    has = f"the largest validator has {largest} and {_share([max(voting)], voting)} of the weight"
    voters = [stake if stake >= least else 0 for stake in stakes]
    if not is_reweighted(voters, voting):
        return
    if weights.one_vote_each or weights.combine == "raw_scores":
        yield f"weights: voting weight depends more on validator count than on stake, so {has}"
    elif weights.combine == "additive" and weights.stake_ppm == Weights().stake_ppm:
        flat = SHARE.format(PPM - weights.stake_ppm)
        yield (
            f"weights: {flat} of the voting weight is shared equally, regardless of stake, so "
            f"{has}; to weight by stake alone, add `{BY_STAKE}`"
        )
    elif weights.cap_ppm == Weights().cap_ppm and max(stakes) * PPM > weights.cap_ppm * sum(stakes):
        yield f"weights.cap: {has}; set `cap: 100 %` to remove the cap"


def _matter(part: Sequence[int], stakes: Sequence[int]) -> bool:
    """Return whether some validators are notable by their stake, or by their number.

    Their number sets the traffic, and the weight that they get for each identity.
    """
    return is_notable(sum(part), sum(stakes)) or is_notable(len(part), len(stakes))


def _share(part: Sequence[int], whole: Sequence[int]) -> str:
    percent = 100 * sum(part) / sum(whole)
    return "less than 0.01 %" if percent < 0.01 else f"{percent:.3g} %"
