"""Find the validators in the regions, zones, providers or labels that outages and link ends name.

A link end is the group of validators on one side of the links that a fault or a rule affects.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, TypeAlias

from sim.settings.labels import LabelColumns, ids_with_labels, labels_text
from sim.settings.selection import InRegion, InZone, OfProvider, WithLabel
from sim.world.network.regions import provider_of, spread_over_zones

Place: TypeAlias = InRegion | InZone | OfProvider
PLACES: dict[str, Callable[[str], Place]] = {
    "regions": lambda name: InRegion(region=name),
    "zones": lambda name: InZone(zone=name),
    "providers": lambda name: OfProvider(provider=name),
}
"""For each key that lists locations, the function that turns a name into a selection."""


def names_of(end: Any) -> tuple[str, tuple[Any, ...]]:
    """Return a selection's key, such as `ids` or `label`, and the values listed under it."""
    if isinstance(end, WithLabel):
        return "label", (labels_text(end.label),)
    key = next(key for key in ("ids", *PLACES) if hasattr(end, key))
    return key, getattr(end, key)


def places_of(end: Any) -> list[Place]:
    """Return the regions, zones or providers that a selection names; none for other keys."""
    key, names = names_of(end)
    return [PLACES[key](name) for name in names] if key in PLACES else []


def in_place(place: Place, regions: Sequence[str]) -> list[int]:
    """Return the validators in a location, ascending. `regions` holds each validator's region."""
    if isinstance(place, InRegion):
        homes = regions
        name = place.region
    elif isinstance(place, InZone):
        homes = spread_over_zones(regions)
        name = place.zone
    else:
        homes = [provider_of(region) for region in regions]
        name = place.provider
    return [index for index, home in enumerate(homes) if home == name]


def members(
    end: Any, regions: Sequence[str], labels: LabelColumns | None = None
) -> tuple[int, ...]:
    """Return the validators that a selection names, ascending. `regions` has each one's region."""
    if isinstance(end, WithLabel):
        return tuple(ids_with_labels(end.label, labels or {}))
    if hasattr(end, "ids"):
        return tuple(sorted(end.ids))
    found = {index for place in places_of(end) for index in in_place(place, regions)}
    return tuple(sorted(found))
