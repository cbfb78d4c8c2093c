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
from decimal import Decimal
from fractions import Fraction
from functools import cache
from itertools import islice, product
from pathlib import Path
from typing import Any, TypeAlias

import polars as pl

from sim.readers.table.extracts import ExtractForm, extract_account, kept_file
from sim.readers.table.files import CellTable, TableErrors, TableFile, read_table
from sim.readers.table.numbers import NO_VALUE
from sim.readers.table.rows import flow_text
from sim.readers.table.units import BRACKETS, UNSURE, Notation, notation, size_of
from sim.readers.table.units import HOURS_PER_MONTH as HOURS_PER_MONTH
from sim.scenario.model import Scenario
from sim.scenario.sizing import runs_in
from sim.settings.errors import ScenarioError
from sim.settings.input_files import frame_input
from sim.settings.quantities import DURATION, SIZE
from sim.settings.reading import read_fields
from sim.settings.spellings import hint
from sim.world.cloud.machines import Machine, machine_types, type_column
from sim.world.network.regions import known_regions

UNITS = {
    "machine": "hour",
    "zone": "GiB",
    "region": "GiB",
    "internet": "GiB",
    "peering": "GiB",
    "tunnel": "hour",
    "attachment": "hour",
    "transit": "GiB",
    "cluster": "hour",
    "endpoint": "hour",
    "balancer": "hour",
    "balanced": "GiB",
    "throughput": "MiB/s-month",
    "disk": "GiB-month",
    "backup": "GiB-month",
    "object": "GiB-month",
    "write": "10,000 requests",
    "reserved": "dollar of a machine's list price",
    "key": "key-month",
    "signature": "10,000 signatures",
}
"""The items of a price table, and the unit that each price is for."""
COLUMNS = ("item", "type", "from", "to", "above_gib", "usd", "source", "date", "note")
_BITS_OR_BYTES = ("Mb", "Gb", "Tb")
"""These are the symbols of bits, but people also write them for bytes."""
_AS_BILLED = (
    *(("GB", "GiB"), ("gb", "GiB"), ("TB", "TiB"), ("MB", "MiB")),
    *((word, UNSURE) for word in _BITS_OR_BYTES),
)
"""Providers call 2**30 bytes a GB in their price lists."""
_MOST_NAMED = 5
_BUILT_IN = Path(__file__).with_name("prices.csv")
_CONTINENTS = {"US": "north-america", "CA": "north-america", "EU": "europe"}
_CONTINENTS |= {"AP": "asia-pacific", "SA": "south-america"}
_ROLES = {
    "item": ("item",),
    "type": ("type", "machine", "instance_type", "name"),
    "from": (
        "from",
        "src",
        "source_region",
        "region",
        "region_code",
        "arm_region_name",
        "location",
        "provider",
        "cloud",
        "vendor",
    ),
    "to": ("to", "dst", "destination", "destination_region"),
    "above_gib": ("above_gib", "above"),
    "usd": (
        "usd",
        "price",
        "cost",
        "usd_per_unit",
        "price_per_unit",
        "retail_price",
        "unit_price",
        "on_demand",
        "linux_on_demand_cost",
    ),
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
    table = read_table(source, _ROLES)
    priced = [each for each in table.headers if notation(each, is_header=True).currency]
    only = priced[0] if len(priced) == 1 else None
    usd_column = table.find("usd") or (only and table.take("usd", only)) or table.need("usd")
    above_column = table.find("above_gib")
    kinds = type_column(table, "type")
    if not (kinds or table.find("to")):
        table.need("item")
    texts = {role: _texts_or_blanks(table, role) for role in _ROLES if role != "type"}
    texts["type"] = [text or "" for text in table.texts(kinds)] if kinds else [""] * len(table)
    above = _volumes_gib(table, above_column) if above_column else [0.0] * len(table)
    found: dict[Price, tuple[int, Price]] = {}
    cells = table.written(usd_column, None, _AS_BILLED)
    advice = ""
    for row, cell in enumerate(cells):
        if cell is None:
            continue
        kind, origin, to = (texts[role][row] for role in ("type", "from", "to"))
        # A list of machine prices, or of transfer prices by pair of places, needs no items.
        implied = "machine" if kind else "internet" if to.lower() == "internet" else "region"
        item = texts["item"][row].lower() or implied
        to = "" if to.lower() == "internet" else _place(to)
        key = Price(item, kind.rpartition(":")[2], _place(origin), to, above[row], 0)
        provenance = {role: texts[role][row] for role in ("source", "date", "note")}
        if provenance["source"].lower() in (*NO_VALUE, "assumed", "assumption", "guess", "tbd"):
            provenance["source"] = ""
        if (usd := _usd(table, row, usd_column, item, *cell)) is None:
            continue
        price = replace(key, usd=usd, **provenance)  # type: ignore[arg-type]
        for role, problem in _problems(price):
            table.complain(row, table.find(role) or usd_column, problem)
        if key in found and abs(found[key][1].usd - usd) > 1e-9 * abs(usd):
            problem = f"conflicts with an earlier row's price of {found[key][1].usd:g}"
            advice = advice or _filter_advice(table, found[key][0], row)
            table.complain(row, usd_column, problem + advice)
        found[key] = row, price
    for key, (row, _) in found.items():
        if key.above_gib > 0 and replace(key, above_gib=0.0) not in found and above_column:
            table.complain(row, above_column, "the tier that starts at 0 GiB is missing; add it")
    for each in () if table.stated_unit(usd_column) else table.others():
        is_factor = re.fullmatch("(?i)qty|quantity|hours|days|months", each)
        if is_factor and set(table.texts(each)) - {None, "1"}:
            advice = "specify the billing period, as in `units: {usd: USD per PERIOD}`"
            table.complain_of_file(f"the prices may be for the amounts in `{each}`; {advice}")
    table.check()
    prices = [price for _, price in found.values()]
    spans = [
        f"{it}: {' to '.join(dict.fromkeys(f'${end(of):,g}' for end in (min, max)))} per {unit}"
        for it, unit in UNITS.items()
        if (of := [each.usd for each in prices if each.item == it])
    ]
    table.describe(usd_column, ", ".join(spans))
    if prices:
        table.leave_out((row for row, cell in enumerate(cells) if cell is None), "without a price")
    return prices, table.account(*table.unused()), table.is_whole()


def _usd(
    table: CellTable, row: int, column: str, item: str, amount: Decimal, stated: Notation
) -> float | None:
    """Return a price in dollars for the unit of its item, or note an error."""
    hour = DURATION.units["h"]
    gib = SIZE.units["GiB"]
    usual = {"time": hour * (1 if item == "machine" else HOURS_PER_MONTH), "data": gib}
    has = {
        "time": re.search("hour|month", UNITS.get(item, "")),
        "data": "GiB" in UNITS.get(item, ""),
    }
    usual = {kind: size for kind, size in usual.items() if has[kind]}
    usual |= dict.fromkeys((item, "unit", *(["instance"] * (item == "machine"))), Fraction(1))
    is_counted = item in ("signature", "write")
    usual |= dict.fromkeys((item, "request"), Fraction(10**4)) if is_counted else {}
    terms = (*stated.of, *stated.per)
    kinds = [kind for kind, _ in terms if kind]
    # `price (NOK)` and `price (3 year term)` say something that is not understood.
    remarks = "" if table.stated_unit(column) else " ".join(BRACKETS.findall(column))
    is_clear = not (
        stated.unclear
        or stated.nouns
        or notation(remarks).nouns
        or (stated.of and re.search("[0-9]", column))
    )
    is_clear &= len(kinds) == len(set(kinds)) and set(kinds) <= usual.keys()
    is_clear &= not is_counted or not terms or bool({item, "request"} & set(kinds))
    if stated.currency not in ("", "$", "USD"):
        advice = f"add an exchange rate, as in `units: {{{stated.currency}: RATE USD}}`"
        table.complain(row, column, f"the price is in {stated.currency}; {advice}")
    elif (word := stated.unclear or table.heading(column, _AS_BILLED).unclear) in _BITS_OR_BYTES:
        advice = f"`units: {{{word}: {word[0]}iB}}` or `units: {{{word}: 0.125 {word[0]}B}}`"
        table.complain(row, column, f"`{word}` may mean bytes or bits; add {advice}")
    elif not is_clear and item in UNITS:
        advice = f"add `units: {{usd: CURRENCY per UNIT}}`, such as USD per {UNITS[item]}"
        if stated.nouns:
            advice = f"define the unit, as in `units: {{{stated.nouns[0]}: RATE USD}}`"
        table.complain(row, column, f"ambiguous unit for the price of `{item}`; {advice}")
    else:
        sizes = size_of(tuple((kind, usual.get(kind, Fraction(1))) for kind in kinds))
        return float(Fraction(amount) * sizes / size_of(terms))
    return None


def _volumes_gib(table: CellTable, column: str) -> list[float]:
    """Return the volumes at which tiers begin. They are in GiB unless another unit is written."""
    volumes = [0.0] * len(table)
    for row, cell in enumerate(table.written(column, lambda stated: False, _AS_BILLED)):
        if cell and (cell[1].nouns or cell[1].unclear or any(k != "data" for k, _ in cell[1].of)):
            table.complain(row, column, "expected a volume, such as `10 TiB`")
        elif cell:
            volumes[row] = float(cell[0]) * float(size_of(cell[1].of) / 2**30 if cell[1].of else 1)
    return volumes


def _filter_advice(table: CellTable, earlier: int, row: int) -> str:
    """Return the advice to choose between two rows by the unused column with the fewest values."""
    columns = {each: table.texts(each) for each in table.others()}
    apart = [each for each, cells in columns.items() if cells[earlier] not in (None, cells[row])]
    if not apart:
        return "; remove one of them"
    column = min(apart, key=lambda each: len(set(columns[each])))
    value = flow_text(columns[column][earlier] or "")
    return f"; choose rows, as in `where: {{{flow_text(column)}: {value}}}`"


def _place(text: str) -> str:
    """Return a place of a user's table in lower case, with `az` for `azure`."""
    return re.sub(r"^azure\b", "az", text.lower())


def _texts_or_blanks(table: CellTable, role: str) -> Sequence[str]:
    column = table.find(role)
    return [text or "" for text in table.texts(column)] if column else [""] * len(table)


def _problems(price: Price) -> Iterable[tuple[str, str]]:
    """Yield the column and the cause of each mistake in a row."""
    if price.item not in UNITS:
        meant = hint(price.item, UNITS, f"expected one of {', '.join(UNITS)}")
        yield "item", f"unknown item `{price.item}`; {meant}"
    elif (price.item == "machine") != bool(price.type):
        yield "type", "`type` is required for machines and not allowed for other items"
    elif price.destination and price.item != "region":
        yield "to", "only `region` rows can have a destination"
    if price.usd < 0:
        yield "usd", "a price cannot be negative"
    if price.above_gib < 0 or (price.above_gib and price.item != "internet"):
        yield "above_gib", "only `internet` rows can have tiers, which must not be negative"
