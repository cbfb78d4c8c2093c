"""Prices in US dollars with their source and date, from the built-in table and from a user's.

A row applies to a region, to a group of regions such as `az:europe`, to a provider, or to any
place. The most specific row wins, and any row of the user's table wins over the built-in ones.
"""

from __future__ import annotations

import csv
import os
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cache
from itertools import islice, product
from pathlib import Path
from typing import Any, TypeAlias

import polars as pl

from sim.analysis.cost.price_rows import Price
from sim.inputs.errors import TableErrors
from sim.inputs.extracts import ExtractForm, extract_account, kept_file
from sim.inputs.source import TableFile
from sim.inputs.units import HOURS_PER_MONTH as HOURS_PER_MONTH
from sim.scenario.model import Scenario
from sim.scenario.sizing import runs_in
from sim.settings.errors import ScenarioError
from sim.settings.input_files import frame_input
from sim.settings.reading import read_fields
from sim.settings.spellings import hint
from sim.world.cloud.machine_types import machine_types
from sim.world.cloud.machines import Machine
from sim.world.network.regions import known_regions

COLUMNS = ("item", "type", "from", "to", "above_gib", "usd", "source", "date", "note")
_MOST_NAMED = 5
_BUILT_IN = Path(__file__).with_name("prices.csv")
_CONTINENTS = {"US": "north-america", "CA": "north-america", "EU": "europe"}
_CONTINENTS |= {"AP": "asia-pacific", "SA": "south-america"}


_EXTRACT = ExtractForm("prices", list[Price])
Tiers: TypeAlias = tuple[Price, ...]
"""The rows that price one thing, by rising volume. It is empty if the price is missing."""
_Rows: TypeAlias = Mapping[tuple[str, str, str, str], Tiers]


@dataclass(frozen=True, slots=True)
class Prices:
    """Price tables in the order in which they are consulted."""

    tables: tuple[_Rows, ...]
    account: tuple[str, ...] = ()
    """What was read from the user's table, in sentences."""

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


PriceSource: TypeAlias = Prices | str | os.PathLike[str] | pl.DataFrame | dict[str, Any] | None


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


def price_table(file: PriceSource = None) -> Prices:
    """Return the built-in prices, behind those of a table if one is given. Raises TableErrors."""
    if isinstance(file, Prices) or file is None:
        return file or Prices((_built_in_prices(),))
    own, account, _ = _own_prices(_price_table_file(file))
    return Prices((_index_prices(own), _built_in_prices()), account)


def kept_prices(file: PriceSource) -> PriceSource:
    """Return a table of prices as a search keeps it, without the data that is unused."""
    if isinstance(file, Prices) or file is None:
        return file
    own, _, is_whole = _own_prices(source := _price_table_file(file))
    kept = kept_file([_EXTRACT.reading(source, lambda _: own, is_whole=is_whole)])
    return (file if isinstance(file, dict) else {}) | {"file": kept}


def _price_table_file(file: PriceSource) -> TableFile:
    """Validate a price source and return it as a table file, or raise TableErrors."""
    keys: dict[str, Any] = file if isinstance(file, dict) else {"file": file}
    valid, findings = read_fields(TableFile, keys | {"file": "table"} if "file" in keys else keys)
    if findings:
        problems = (f"prices: {'.'.join(map(str, path))}: {why}" for path, why in findings)
        raise TableErrors([ScenarioError("prices", 0, 0, problem) for problem in problems])
    path = frame_input(keys["file"]) or os.fspath(keys["file"])
    return replace(TableFile(**valid), file=path)


def candidates(scenario: Scenario, region: str, prices: Prices | None = None) -> list[Machine]:
    """Return the machine types that have a price in a region, the cheapest first."""
    table = price_table(prices)
    provider = region.partition(":")[0]
    priced = [
        (price.usd, machine)
        for machine in machine_types(scenario.validators.machine_types).values()
        if runs_in(machine, provider) and (price := table.machine_hour(machine.name, region))
    ]
    return [machine for _, machine in sorted(priced, key=lambda pair: pair[0])]


def _index_prices(prices: Iterable[Price]) -> _Rows:
    """Map (item, lower-case type, origin, destination) to its price tiers, by rising volume."""
    rows: dict[tuple[str, str, str, str], Tiers] = {}
    for price in sorted(prices, key=lambda price: price.above_gib):
        key = (price.item, price.type.lower(), price.origin, price.destination)
        rows[key] = (*rows.get(key, ()), price)
    return rows


@cache
def _built_in_prices() -> _Rows:
    with _BUILT_IN.open(encoding="utf-8", newline="") as file:
        rows = list(csv.reader(file))[1:]
    return _index_prices(
        Price(item, kind, origin, to, float(above or 0), float(usd), *rest)
        for item, kind, origin, to, above, usd, *rest in rows
    )


def _own_prices(source: TableFile) -> tuple[list[Price], tuple[str, ...], bool]:
    """Return the prices in a user's table, its account, and whether it holds nothing else."""
    if (stored := _EXTRACT.stored(source)) is not None:
        return stored, extract_account(source), False
    from sim.analysis.cost.price_reading import parse_prices

    return parse_prices(source)
