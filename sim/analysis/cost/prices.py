"""Prices in US dollars with their source and date, from the built-in table and from a user's.

A row applies to a region, to a group of regions such as `az:europe`, to a provider, or to any
place. The most specific row wins, and any row of the user's table wins over the built-in ones.
"""

from __future__ import annotations

import csv
import os
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from itertools import islice, product
from pathlib import Path
from typing import TypeAlias

from sim.scenario.model import Scenario
from sim.scenario.sizing import runs_in
from sim.settings.spellings import hint
from sim.settings.table_files import CellTable, TableFile, read_table
from sim.world.cloud.machines import Machine, machine_types
from sim.world.network.regions import known_regions

UNITS = {
    "machine": "hour",
    "zone": "GiB",
    "region": "GiB",
    "internet": "GiB",
    "disk": "GiB-month",
    "backup": "GiB-month",
    "key": "key-month",
    "signature": "10,000 signatures",
}
"""The items of a price table, and the unit that each price is for."""
COLUMNS = ("item", "type", "from", "to", "above_gib", "usd", "source", "date", "note")
HOURS_PER_MONTH = 730
"""The month by which AWS and Azure convert hourly prices: 365 days divided by 12."""
_MOST_NAMED = 5
_BUILT_IN = Path(__file__).with_name("prices.csv")
_CONTINENTS = {"US": "north-america", "CA": "north-america", "EU": "europe"}
_ROLES = {
    "item": ("item",),
    "type": ("type", "machine", "instance_type", "name"),
    "from": ("from", "src", "source_region", "region"),
    "to": ("to", "dst", "destination", "destination_region"),
    "above_gib": ("above_gib", "above"),
    "usd": ("usd", "price", "cost", "usd_per_unit"),
    "source": ("source",),
    "date": ("date",),
    "note": ("note",),
}


@dataclass(frozen=True, slots=True)
class Price:
    """One row of a price table. It applies to the part of a month's amount above `above_gib`."""

    item: str
    type: str
    origin: str
    destination: str
    above_gib: float
    usd: float
    source: str = ""
    date: str = ""
    note: str = ""

    @property
    def is_assumed(self) -> bool:
        """Whether the price has no source."""
        return not self.source


Tiers: TypeAlias = tuple[Price, ...]
"""The rows that price one thing, by rising volume. It is empty if the price is missing."""
_Rows: TypeAlias = Mapping[tuple[str, str, str, str], Tiers]


@dataclass(frozen=True, slots=True)
class Prices:
    """Price tables in the order in which they are consulted."""

    tables: tuple[_Rows, ...]

    def find(self, item: str, region: str, to: str = "", type: str = "") -> Tiers:
        """Return the price of an item in a region. `to` is the region that receives a transfer."""
        for table in self.tables:
            for origin, destination in product(_places(region), _places(to)):
                if tiers := table.get((item, type.lower(), origin, destination)):
                    return tiers
        return ()

    def machine_hour(self, name: str, region: str) -> Price | None:
        """Return the hourly price of a machine type in a region, or None if it is missing."""
        return next(iter(self.find("machine", region, type=name.rpartition(":")[2])), None)


def _places(region: str) -> list[str]:
    """Return the names by which a row can cover a region, the most specific first."""
    provider, _, name = region.lower().partition(":")
    places = [region.lower(), name]
    if (known := known_regions().get(region)) is not None:
        places += [f"{provider}:government"] * known.government
        places += [f"{provider}:{_CONTINENTS[known.area]}"] if known.area in _CONTINENTS else []
    return [*filter(None, [*places, provider]), ""]


def unknown_names(prices: Prices, scenario: Scenario) -> list[str]:
    """Return the places and machine types of a user's table that are not known.

    Only the scenario's own places are suggested, because a provider's list has real regions that
    merely resemble other ones.
    """
    own = {place for region in scenario.validators.regions() for place in _places(region)}
    places = own.union(*map(_places, known_regions()))
    kinds = machine_types(scenario.validators.machine_types).values()
    types = {"", *(machine.type.lower() for machine in kinds)}
    unknown = {
        name: own if known is places else known
        for table in prices.tables[:-1]
        for _, kind, origin, destination in table
        for name, known in ((kind, types), (origin, places), (destination, places))
        if name not in known
    }
    named = [
        f"`{name}` ({hint(name, sorted(known), '', cutoff=0.8)})".removesuffix(" ()")
        for name, known in islice(unknown.items(), _MOST_NAMED)
    ]
    return named + ([f"{len(unknown) - len(named)} more"] if len(unknown) > len(named) else [])


def mean_usd(tiers: Tiers, amount: float) -> float | None:
    """Return the mean price of one unit if `amount` units are bought in a month, or None."""
    if not tiers or amount <= 0:
        return tiers[0].usd if tiers else None
    ends = [*(tier.above_gib for tier in tiers[1:]), amount]
    parts = zip(tiers, ends, strict=True)
    return sum(t.usd * max(0, min(end, amount) - t.above_gib) for t, end in parts) / amount


def price_table(file: Prices | str | os.PathLike[str] | None = None) -> Prices:
    """Return the built-in prices, behind those of a file if one is given. Raises TableErrors."""
    if isinstance(file, Prices):
        return file
    own = () if file is None else (_indexed(_own_prices(os.fspath(file))),)
    return Prices((*own, _built_in()))


def candidates(scenario: Scenario, region: str, prices: Prices | None = None) -> list[Machine]:
    """Return the machine types that have a price in a region, the cheapest first."""
    table, provider = price_table(prices), region.partition(":")[0]
    priced = [
        (price.usd, machine)
        for machine in machine_types(scenario.validators.machine_types).values()
        if runs_in(machine, provider) and (price := table.machine_hour(machine.name, region))
    ]
    return [machine for _, machine in sorted(priced, key=lambda pair: pair[0])]


def _indexed(prices: Iterable[Price]) -> _Rows:
    rows: dict[tuple[str, str, str, str], Tiers] = {}
    for price in sorted(prices, key=lambda price: price.above_gib):
        key = (price.item, price.type.lower(), price.origin, price.destination)
        rows[key] = (*rows.get(key, ()), price)
    return rows


@cache
def _built_in() -> _Rows:
    with _BUILT_IN.open(encoding="utf-8", newline="") as file:
        rows = list(csv.reader(file))[1:]
    return _indexed(
        Price(item, kind, origin, to, float(above or 0), float(usd), *rest)
        for item, kind, origin, to, above, usd, *rest in rows
    )


def _own_prices(file: str) -> list[Price]:
    """Return the rows of a user's table that have a price. Raises TableErrors."""
    table = read_table(TableFile(file=file), _ROLES)
    usd_column, above_column = table.need("usd"), table.find("above_gib")
    if not (table.find("type") or table.find("to")):
        table.need("item")
    texts = {role: _texts(table, role) for role in _ROLES}
    above = table.decimals(above_column) if above_column else [None] * len(table)
    found: dict[Price, tuple[int, Price]] = {}
    for row, usd in enumerate(table.decimals(usd_column)):
        if usd is None:
            continue
        kind, origin, to = (texts[role][row] for role in ("type", "from", "to"))
        # A list of machine prices, or of transfer prices by pair of places, needs no items.
        implied = "machine" if kind else "internet" if to.lower() == "internet" else "region"
        item = texts["item"][row].lower() or implied
        to = "" if to.lower() == "internet" else _place(to)
        key = Price(item, kind.rpartition(":")[2], _place(origin), to, float(above[row] or 0), 0)
        told = {role: texts[role][row] for role in ("source", "date", "note")}
        price = replace(key, usd=float(usd), **told)  # type: ignore[arg-type]
        for role, problem in _problems(price, found.get(key, (row, price))[1]):
            table.complain(row, table.find(role) or usd_column, problem)
        found[key] = row, price
    for key, (row, _) in found.items():
        if key.above_gib > 0 and replace(key, above_gib=0.0) not in found and above_column:
            table.complain(row, above_column, "a further row must give the price from 0 GiB on")
    table.check()
    return [price for _, price in found.values()]


def _place(text: str) -> str:
    """Return a place of a user's table in lower case, with `az` for `azure`."""
    return re.sub(r"^azure\b", "az", text.lower())


def _texts(table: CellTable, role: str) -> Sequence[str]:
    column = table.find(role)
    return [text or "" for text in table.texts(column)] if column else [""] * len(table)


def _problems(price: Price, earlier: Price) -> Iterable[tuple[str, str]]:
    """Yield the column and the cause of each mistake in a row."""
    if price.item not in UNITS:
        meant = hint(price.item, UNITS, f"expected one of {', '.join(UNITS)}")
        yield "item", f"`{price.item}` is not an item; {meant}"
    elif (price.item == "machine") != bool(price.type):
        yield "type", "a machine needs a `type`, and other items have none"
    elif price.destination and price.item != "region":
        yield "to", "only the item `region` has a destination"
    if price.usd < 0:
        yield "usd", "a price cannot be negative"
    if price.above_gib < 0 or (price.above_gib and price.item != "internet"):
        yield "above_gib", "only the item `internet` has tiers, and they start at 0 or more"
    if earlier.usd != price.usd:
        yield "usd", f"an earlier row gives the same thing the price {earlier.usd:g}"
