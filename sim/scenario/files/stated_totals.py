"""Compares the total stake that a file states with the total of the rows that were read."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from decimal import Decimal

from sim.inputs.units import notation
from sim.readers.table.files import CellTable
from sim.readers.table.numbers import NO_VALUE
from sim.scenario.files.stake_amounts import HEXADECIMAL, amount_text
from sim.scenario.files.stake_units import EXACT
from sim.settings.spellings import folded

_TOTAL_KEY = re.compile(
    r"(?:last)?total(?:active|activated|bonded|voting|validator)?(?:staked?|power|weight|tokens)"
    r"|(?:stake|power|weight)total|totalbonded|bondedtokens"
)
_AMOUNT = re.compile(
    r"(?P<whole>[0-9]{1,3}(?:[,'_ ][0-9]{3}){1,20}|[0-9]{1,3}(?:\.[0-9]{3}){2,20}|[0-9]{1,60})"
    r"(?P<rest>(?:\.[0-9]{1,30})?(?:[eE][-+]?[0-9]{1,2})?) ?(?P<unit>[^\W\d_][\w/ ]*)?"
)
_DEEPEST = 3
"""A total under more keys belongs to something else, such as another module of a genesis."""
_COUNT_DIGITS = 7
"""A bare `total` with at most so many digits counts rows."""


def totals_around(table: CellTable) -> dict[str, Decimal]:
    """Return the totals that stand around the rows of a JSON file, by how a message names them."""
    # If the rows are an object, their own cells are among the values around them.
    columns = {folded(each.rpartition(".")[2]) for each in table.headers}
    found = {}
    for path, value in table.around.items():
        # A total may be a coin, such as `{amount: 5, denom: uatom}`.
        owner = path.removesuffix(".amount")
        key = folded(owner.rpartition(".")[2])
        amount = _amount(value)
        is_count = amount == len(table) or (value.isdecimal() and len(value) <= _COUNT_DIGITS)
        may_count_rows = owner == path and is_count
        is_total = _TOTAL_KEY.fullmatch(key) or (key == "total" and not may_count_rows)
        is_near = owner.count(".") < _DEEPEST and key not in columns
        if is_total and is_near and amount:
            found[f"`{path}`"] = amount
        elif is_total and is_near and amount is None and value.lower() not in NO_VALUE:
            table.remarks.append(f"`{path}` is not compared: `{value:.60}` is not an amount")
    return found


def _amount(text: str) -> Decimal | None:
    """Return the number in a text such as `5,000`, `0x1388`, `5000uatom` or `5k ATOM`, or None."""
    if HEXADECIMAL.fullmatch(text):
        return Decimal(int(text, 16))
    found = _AMOUNT.fullmatch(text.strip())
    if found is None:
        return None
    number = Decimal(re.sub("[^0-9]", "", found["whole"]) + found["rest"])
    multiple = notation((found["unit"] or "").partition("/")[0]).multiple
    return EXACT.multiply(number, int(multiple))


def compare_totals(
    table: CellTable, stated: Mapping[str, Decimal], ours: Mapping[str, Decimal]
) -> Sequence[str]:
    """Let the account say which stated total agrees with one of ours. If none does, warn.

    `ours` has the total of the active set first, and each by how a message names it.
    """
    pairs = [(place, what) for what in ours for place in stated]
    for place, what in pairs:
        if stated[place] == ours[what]:
            table.remarks.append(f"{place} matches {what}")
            return ()
    for place, what in pairs:
        if _agree_roughly(stated[place], ours[what], len(table)):
            table.remarks.append(f"{place} matches {what}, apart from its unit or rounding")
            return ()
    if not pairs:
        return ()
    place, what = pairs[0]
    text = (
        f"{place} states a total of {amount_text(stated[place])}, but {what} is "
        f"{amount_text(ours[what])}"
    )
    if table.source.where or table.source.partial:
        table.remarks.append(text)
        return ()
    return [f"{text}; check `sheet` and `columns`, or add `partial: true` if rows are missing"]


def _agree_roughly(stated: Decimal, ours: Decimal, rows: int) -> bool:
    """Return whether two totals differ only by a power of a thousand and by rounded rows."""
    if not ours:
        return False
    scaled = stated.scaleb(3 * round((ours / stated).log10() / 3), EXACT)
    step = Decimal(1).scaleb(max(0, int(scaled.as_tuple().exponent)))
    return abs(ours - scaled) <= min(rows * step, ours / 1_000)
