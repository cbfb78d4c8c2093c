"""Rules for the machine types of validators: each must be known, and its place must be in use."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from sim.inputs.cache import table_findings
from sim.scenario.rules.rulebook import Finding, hint, needs
from sim.scenario.sections.validators import Validators
from sim.settings.errors import Key, Path
from sim.world.cloud.machine_types import machine_named, machine_types, own_types
from sim.world.cloud.machines import EVERYWHERE, Machine

_KEY = ("validators", "machine")


@needs("validators")
def _machines(validators: Validators) -> Iterator[Finding]:
    """Refuse an unreadable table of types, unknown types, and places without validators."""
    table = validators.machine_types
    if table is not None:
        broken = list(table_findings(("validators", "machine_types"), own_types, table))
        if broken:
            yield from broken
            return
    if validators.machine is None and validators.roster is None:
        return
    types = machine_types(table)
    regions = dict.fromkeys(validators.regions())
    places = [*regions, *dict.fromkeys(region.partition(":")[0] for region in regions)]
    for place, name in validators.machine or ():
        path: Path = _KEY if place == EVERYWHERE else (*_KEY, place)
        if machine_named(name, types) is None:
            yield path, _unknown(name, types)
        if place != EVERYWHERE and place not in places:
            meant = hint(place, places, "use a region or provider from `placement`")
            yield (*_KEY, Key(place)), f"there are no validators in `{place}`; {meant}"
    entries = validators.roster.entries if validators.roster else ()
    rows = {entry.machine: entry.row for entry in reversed(entries) if entry.machine}
    for name, row in rows.items():
        if machine_named(name, types) is None:
            yield ("validators", "file"), f"row {row}: {_unknown(name, types)}"


def _unknown(name: str, types: Mapping[str, Machine]) -> str:
    otherwise = "see `creto-sim machines` for the list, or add yours in `validators.machine_types`"
    return f"unknown machine type `{name}`; {hint(name, types, otherwise)}"
