"""Settings that select validators, agents, DHT nodes and the ends of links.

They only say how to choose. The engine makes the choice, since it has the stakes, the weights and
the random numbers.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Annotated, TypeAlias

from sim.settings.fields import ByKey, Count, Text, settings, share
from sim.settings.labels import Labels

MAX_VALIDATORS = 10_000
REGION_NAME = Text(maximum=64, what="the name of a region", place=True)
ZONE_NAME = Text(72, r"[^/]+/[1-9][0-9]*", "a zone (REGION/NUMBER, numbered from 1)", place=True)
PROVIDER_NAME = Text(maximum=32, what="the name of a provider", place=True)
ROLLOUT_NAME = Text(40, r"[a-z][a-z0-9_-]*", "a name of lower-case letters, digits, _ and -")
ValidatorIndex: TypeAlias = Annotated[int, Count(0, MAX_VALIDATORS - 1)]
Some: TypeAlias = Annotated[int, Count(1, MAX_VALIDATORS)]


@settings
class Ids:
    """Validators selected by id."""

    ids: tuple[ValidatorIndex, ...]
    """Validator ids, from 0. Candidates are numbered after the genesis validators."""


@settings
class Random:
    """Genesis validators sampled in each replicate."""

    random: Some
    """Number of validators."""


@settings
class ByCount:
    """A number of genesis validators, sampled in each replicate, exactly like `random`."""

    count: Some
    """Number of validators."""


@settings
class CountShare:
    """A share of the genesis validators by count, sampled in each replicate."""

    share_ppm: Annotated[int, share()]
    """Share of the validators by count, rounded down. The selection `all` is short for `{share:
    100 %}`."""


@settings
class StakeShare:
    """Genesis validators, sampled in each replicate, that hold up to a given share of stake."""

    stake_ppm: Annotated[int, share()]
    """Share of all stake at genesis. Validators are taken in a random order, skipping each one that
    would exceed the share."""


@settings
class WeightShare:
    """Genesis validators, sampled in each replicate, that hold up to a given share of weight."""

    weight_ppm: Annotated[int, share()]
    """Share of all voting weight at genesis. Validators are taken in a random order, skipping each
    one that would exceed the share."""


@settings
class ByStake:
    """Genesis validators with the largest stakes. Ties go to the lower id."""

    by_stake: Some
    """Number of validators."""


@settings
class ByWeight:
    """Genesis validators with the largest voting weights at genesis. Ties go to the lower id."""

    by_weight: Some
    """Number of validators."""


@settings
class Heaviest:
    """The heaviest genesis validators that together hold up to a given share of voting weight."""

    heaviest_ppm: Annotated[int, share()]
    """Share of all voting weight at genesis. Validators are added in order of weight until the next
    one would exceed it."""


@settings
class Lightest:
    """The lightest genesis validators that together hold up to a given share of voting weight."""

    lightest_ppm: Annotated[int, share()]
    """Share of all voting weight at genesis. Validators are added from the lightest up until the
    next one would exceed it. Ties go to the lower id."""


@settings
class InRegion:
    """Everything in one region: genesis validators, agents or DHT nodes."""

    region: Annotated[str, REGION_NAME]
    """Name of the region, such as `aws:us-gov-west-1`."""


@settings
class InZone:
    """Genesis validators of one zone. The validators of a region are assigned to its zones
    round-robin."""

    zone: Annotated[str, ZONE_NAME]
    """Name of the zone: the region's name, `/` and a number from 1."""


@settings
class OfProvider:
    """Genesis validators at one cloud provider."""

    provider: Annotated[str, PROVIDER_NAME]
    """Provider, as in the names of its regions: `aws`, `az`, `gcp`, or `custom` for regions that
    the scenario defines."""


@settings
class WithLabel:
    """Genesis validators selected by label. Labels are the extra columns of `validators.file`."""

    label: Labels
    """Labels and their values, such as `{hoster: OVH}`. A validator must match every label, and any
    one of a list of values. Matching is case-insensitive."""


DrawnShare: TypeAlias = CountShare | StakeShare | WeightShare
Ranked: TypeAlias = ByStake | ByWeight | Heaviest | Lightest
Located: TypeAlias = InRegion | InZone | OfProvider
Named: TypeAlias = Ids | Random | ByCount | DrawnShare | Ranked | Located | WithLabel
Selection: TypeAlias = Annotated[Named, ByKey("a selection of validators", takes_all=True)]


@settings
class RunningVersion:
    """The validators that run the new version of a rollout, for as long as they run it."""

    rollout: Annotated[str, ROLLOUT_NAME]
    """The `name` of a fault of kind `rollout`."""


@settings
class RegionEnd:
    """All validators in some regions."""

    regions: tuple[Annotated[str, REGION_NAME], ...]
    """Names of the regions."""


@settings
class ZoneEnd:
    """All validators in some zones."""

    zones: tuple[Annotated[str, ZONE_NAME], ...]
    """Names of the zones, such as `aws:us-gov-west-1/2`."""


@settings
class ProviderEnd:
    """All validators at some cloud providers."""

    providers: tuple[Annotated[str, PROVIDER_NAME], ...]
    """Names of the providers: `aws`, `az`, `gcp` or `custom`."""


@settings
class IdsEnd:
    """Validators selected by id."""

    ids: tuple[ValidatorIndex, ...]
    """Validator ids, from 0."""


AnyEnd: TypeAlias = RegionEnd | ZoneEnd | ProviderEnd | IdsEnd | WithLabel
End: TypeAlias = Annotated[AnyEnd, ByKey("a link endpoint")]
AgentNumber: TypeAlias = Annotated[int, Count(0, 100_000_000 - 1)]
SomeAgents: TypeAlias = Annotated[int, Count(1, 100_000_000)]


@settings
class AgentIds:
    """Agents selected by id."""

    ids: tuple[AgentNumber, ...]
    """Agent ids, from 0. Agents are numbered region by region."""


@settings
class RandomAgents:
    """Agents or DHT nodes sampled in each replicate."""

    random: SomeAgents
    """Number of agents or nodes."""


@settings
class AgentShare:
    """Share of all agents or DHT nodes, sampled in each replicate. A larger share contains the
    smaller ones."""

    share_ppm: Annotated[int, share("0.0001 %", "100 %")]
    """Share of all agents, or of all DHT nodes."""


@settings
class AtGateways:
    """The agents whose home gateway is listed, or the DHT nodes that those gateways host."""

    gateways: tuple[ValidatorIndex, ...]
    """Validator ids of the gateways."""


@settings
class NearKey:
    """DHT nodes nearest to an agent's key, excluding the agent's own node."""

    near: AgentNumber
    """Id of the agent, counted from 0."""
    nodes: SomeAgents
    """Number of DHT nodes to select."""


AgentSelection: TypeAlias = Annotated[
    AgentIds | RandomAgents | AgentShare | InRegion | AtGateways,
    ByKey("a selection of agents", takes_all=True),
]
NodeSelection: TypeAlias = Annotated[
    RandomAgents | AgentShare | InRegion | AtGateways | NearKey,
    ByKey("a selection of DHT nodes", takes_all=True),
]


def measured_by(
    selection: DrawnShare, stakes: Sequence[int], weights: Sequence[int]
) -> tuple[Sequence[int], int]:
    """Return each validator's amount of what a selection takes a share of, and the share in ppm."""
    if isinstance(selection, StakeShare):
        return stakes, selection.stake_ppm
    if isinstance(selection, WeightShare):
        return weights, selection.weight_ppm
    return [1] * len(stakes), selection.share_ppm


def fill_share(amounts: Sequence[int], share_ppm: int, order: Iterable[int]) -> tuple[int, ...]:
    """Return the validators, ascending, that fit into a share when they are taken in `order`."""
    chosen = list[int]()
    room = sum(amounts) * share_ppm // 1_000_000
    for index in order:
        if 0 < amounts[index] <= room:
            room -= amounts[index]
            chosen.append(index)
    return tuple(sorted(chosen))


def up_to_share(weights: Sequence[int], share_ppm: int, *, heaviest: bool) -> tuple[int, ...]:
    """Return the heaviest or lightest validators that fit into a share, in ascending order.

    Validators are added in order of weight until the next one would exceed the share. Ties go to
    the lower identity, and a validator without weight is never chosen.
    """
    order = sorted(range(len(weights)), key=lambda i: (-weights[i] if heaviest else weights[i], i))
    chosen = list[int]()
    limit = sum(weights) * share_ppm // 1_000_000
    held = 0
    for index in order:
        if not weights[index]:
            continue
        held += weights[index]
        if held > limit:
            break
        chosen.append(index)
    return tuple(sorted(chosen))
