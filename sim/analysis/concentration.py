"""How voting weight is concentrated: by label, area, region, provider and single validator.

The fewest groups whose loss halts the chain are known as its Nakamoto coefficient.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import accumulate
from typing import NamedTuple

import numpy as np

from sim.analysis.bookkeeping import bookkeeping_in
from sim.engine.genesis import Census
from sim.settings.labels import fold_label, label_named
from sim.settings.spellings import hint
from sim.world.network.paths import NEARBY_KM, nearest
from sim.world.network.regions import CUSTOM, great_circle_km, known_regions, point_of, provider_of

AREA = "area"
REGION = "region"
PROVIDER = "provider"
VALIDATOR = "validator"
_FLAGS = ({"true", "false"}, {"yes", "no"})
_AS_FLAG = "yes or no"
_AS_UNDIVIDED = "no groups"
_AS_REPEATED = "same as region"


@dataclass(frozen=True, slots=True)
class Group:
    """Validators that can be lost together, such as those of one hoster."""

    name: str
    validators: tuple[int, ...]
    weight: int

    @property
    def key(self) -> object:
        """A key that is equal for groups whose outages are the same: their validators."""
        return self.validators


@dataclass(frozen=True, slots=True)
class Grouping:
    """The validators divided in one way, with the heaviest group first."""

    by: str
    """`area`, `region`, `provider`, `validator`, or the name of a label."""
    label: str | None
    """The label whose values are the groups, if it is one."""
    groups: tuple[Group, ...]
    halting: tuple[Group, ...]
    """The fewest groups whose loss leaves no quorum; none if even the loss of all leaves one."""
    unknown_weight: int
    """The weight of the validators that have no value for the label, and so are in no group."""
    worst_losses: tuple[tuple[Group, ...], ...] = ()
    """In a graph of peers: the 0, 1, 2 ... groups whose loss leaves the least weight connected."""
    bridges: tuple[Group, ...] = ()
    """The groups whose loss alone halts the chain only because it splits the graph."""
    at_least: int | None = None
    """If `halting` is only an upper bound: no fewer groups than this halt the chain."""

    def worst(self, count: int) -> tuple[Group, ...]:
        """Return the groups whose joint loss is the worst of this many."""
        return self.worst_losses[count] if count < len(self.worst_losses) else self.groups[:count]


class Groupings(NamedTuple):
    """The groupings to show, and for each label that is left out the reason in a few words."""

    shown: list[Grouping]
    left_out: dict[str, str]


def groupings(
    census: Census, quorum: int, by: Sequence[str] = (), unplaced: Sequence[int] = ()
) -> Groupings:
    """Divide the genesis validators in each way that `by` names, or in every way that is of use.

    `quorum` is the weight of a certificate. The `unplaced` validators count for no area, region
    or provider. Raises ValueError for a name that is not known.
    """
    count = len(census.stakes)
    regions = list(census.regions[:count])
    names = census.labels.get("name", [""] * count)
    for index in unplaced:
        regions[index] = ""
    built_in = {
        REGION: regions,
        PROVIDER: [region and provider_of(region) for region in regions],
        VALIDATOR: [name or str(index) for index, name in enumerate(names)],
    }
    if any(map(point_of, regions)) and label_named(AREA, census.labels) is None:
        built_in = {AREA: _areas(regions, census.weights), **built_in}
    labels = {f"{n} (label)" if n in built_in else n: n for n in census.labels}
    columns = {**{shown: census.labels[n] for shown, n in labels.items()}, **built_in}
    found = {
        name: _group_by_value(name, labels.get(name), columns[name], census.weights, quorum)
        for name in [_resolve_label(name, columns) for name in by] or columns
    }
    if by:
        return Groupings(list(found.values()), {})
    reasons = {each.label: _why_left_out(each, found) for each in found.values() if each.label}
    shown = [each for each in found.values() if _is_of_use(each, found)]
    return Groupings(shown, {label: why for label, why in reasons.items() if why})


def _areas(regions: Sequence[str], weights: Sequence[int]) -> list[str]:
    """Return the area of each validator, given its region.

    Databases of addresses give one city many coordinates, so a count of such regions overstates how
    widely validators are spread. The heaviest place that is in no area yet starts one, which takes
    all other such places within `NEARBY_KM`. A region without coordinates is an area of its own.
    """
    held = Counter[str]()
    for region, weight in zip(regions, weights, strict=False):
        held[region] += weight
    known = known_regions()
    places = [p for name, _ in held.most_common() if (p := point_of(name) or known.get(name))]
    north, east = np.array([(each.latitude_udeg, each.longitude_udeg) for each in places]).T
    clouds = list(known.values())
    is_free = np.ones(len(places), np.bool_)
    names = set[str]()
    areas = dict[str, str]()
    for at, cloud in enumerate(nearest(places, clouds).tolist()):
        if not is_free[at]:
            continue
        city = places[at].city or (clouds[cloud].city if cloud >= 0 else "")
        name = city if city and fold_label(city) not in names else places[at].name
        names.add(fold_label(city))
        is_near = is_free & (great_circle_km(north[at], east[at], north, east) <= NEARBY_KM)
        areas |= {places[index].name: name for index in np.flatnonzero(is_near).tolist()}
        is_free &= ~is_near
    return [areas.get(region, region) for region in regions]


def _group_by_value(
    by: str, label: str | None, values: Sequence[str], weights: Sequence[int], quorum: int
) -> Grouping:
    """Group validators by value, heaviest first, and find the fewest whose loss breaks a quorum."""
    members: dict[object, list[int]] = {}
    for index, value in enumerate(values):
        members.setdefault(index if by == VALIDATOR else fold_label(value), []).append(index)
    unknown = sum(weights[index] for index in members.pop("", ()))
    groups = sorted(
        (Group(values[m[0]], tuple(m), sum(weights[i] for i in m)) for m in members.values()),
        key=lambda group: -group.weight,
    )
    spare = sum(weights) - quorum
    lost = accumulate(group.weight for group in groups)
    fewest = next((number for number, weight in enumerate(lost, 1) if weight > spare), 0)
    return Grouping(by, label, tuple(groups), tuple(groups[:fewest]), unknown)


def _resolve_label(name: str, columns: Mapping[str, Sequence[str]]) -> str:
    """Return the column that `name` refers to, or raise ValueError with a suggestion."""
    found = label_named(name, columns)
    if found is None:
        raise ValueError(f"the validators cannot be grouped by `{name}`; {hint(name, columns)}")
    return found


def _is_of_use(grouping: Grouping, found: Mapping[str, Grouping]) -> bool:
    """Return whether a grouping is shown by default.

    Regions that are only coordinates give way to areas, and areas to the label `city` if it makes
    the same groups.
    """
    if grouping.label is not None:
        return _why_left_out(grouping, found) is None
    names = [group.name for group in grouping.groups]
    if grouping.by == PROVIDER:
        return names not in ([], [CUSTOM])
    if grouping.by == REGION:
        return not all(map(point_of, names))
    if grouping.by == AREA:
        city = found.get("city")
        return city is None or _members(grouping) != _members(city) or not _is_of_use(city, found)
    return True


def _why_left_out(labelled: Grouping, found: Mapping[str, Grouping]) -> str | None:
    """Return why the grouping by a label is not shown by default, or None if it is."""
    names = [group.name for group in labelled.groups]
    members = _members(labelled)
    if len(members) < 2 or all(len(each) == 1 for each in members):
        return _AS_UNDIVIDED
    if set(map(fold_label, names)) in _FLAGS:
        return _AS_FLAG
    if members == _members(found[REGION]) and _is_of_use(found[REGION], found):
        return _AS_REPEATED
    return bookkeeping_in(labelled.label or "", names)


def _members(grouping: Grouping) -> list[tuple[int, ...]]:
    return [group.validators for group in grouping.groups]
