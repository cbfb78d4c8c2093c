"""Parse a user's table of prices."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from decimal import Decimal
from fractions import Fraction

from sim.analysis.cost.price_rows import UNITS, Price
from sim.inputs.source import TableFile
from sim.inputs.units import BRACKETS, UNSURE, Notation, notation, size_of
from sim.inputs.units import HOURS_PER_MONTH as HOURS_PER_MONTH
from sim.readers.table.files import CellTable, read_table
from sim.readers.table.numbers import NO_VALUE
from sim.readers.table.rows import flow_text
from sim.settings.quantities import DURATION, SIZE
from sim.settings.spellings import hint
from sim.world.cloud.machine_reading import type_column

_BITS_OR_BYTES = ("Mb", "Gb", "Tb")
"""These are the symbols of bits, but people also write them for bytes."""
_AS_BILLED = (
    *(("GB", "GiB"), ("gb", "GiB"), ("TB", "TiB"), ("MB", "MiB")),
    *((word, UNSURE) for word in _BITS_OR_BYTES),
)
"""Providers call 2**30 bytes a GB in their price lists."""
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


def parse_prices(source: TableFile) -> tuple[list[Price], tuple[str, ...], bool]:
    """Return the prices in a file, its account, and whether it holds nothing else."""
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
