"""Reads the stakes in one column or in the sum of several, and adds them up without rounding."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from decimal import Decimal
from functools import reduce
from itertools import permutations

from sim.inputs.errors import TableErrors
from sim.inputs.units import BRACKETS
from sim.readers.table.files import CellTable, choose
from sim.readers.table.rows import flow_text
from sim.scenario.files.stake_units import EXACT
from sim.settings.quantities import plural
from sim.settings.spellings import folded

_BILLIONS = (("B", "billion"),)
_FRACTIONS = {"u": "1e-6", **dict.fromkeys(("n", "lamports", "gwei", "mist"), "1e-9")}
"""The parts of a coin, by their name or their prefix."""
HEXADECIMAL = re.compile(r"0[xX][0-9a-fA-F]{1,32}")
"""A quantity as Ethereum writes it. Addresses and hashes are longer."""
_LISTED = re.compile(r"[0-9]{1,60}(?:\.[0-9]{1,30})?(?:, [0-9]{1,60}(?:\.[0-9]{1,30})?)*")


def exact_sum(amounts: Iterable[Decimal]) -> Decimal:
    """Return a sum with up to 100 digits. Python's own has 28, and NEAR's stakes have over 30."""
    return reduce(EXACT.add, amounts, Decimal(0))


def amount_text(amount: Decimal) -> str:
    """Return an amount with all its digits."""
    return f"{amount.normalize(EXACT):,f}"


def rows_text(amounts: Sequence[Decimal]) -> str:
    """Return the number of some stakes and their total."""
    return f"{plural(len(amounts), 'row')}, {amount_text(exact_sum(amounts))} in total"


def summed_stakes(table: CellTable, columns: Sequence[str]) -> tuple[list[Decimal], str]:
    """Return each row's sum of some columns, and their denomination. The first takes the role."""
    _check_same_denomination(table, columns)
    parts = []
    units = dict[str, str]()
    for column in reversed(columns):
        # Each takes the role for a moment, so that `units: {stake: ...}` applies to it.
        amounts, unit = _stakes(table, table.take("stake", column))
        parts.append(amounts)
        units |= {unit: column} if any(amounts) else {}
    if len(units) > 1:
        named = " and ".join(f"`{column}` in {unit or 'no unit'}" for unit, column in units.items())
        table.fail(f"cannot add stakes in different units ({named}); set one unit with `units`")
    return list(map(exact_sum, zip(*parts, strict=True))), next(iter(units), "")


def _check_same_denomination(table: CellTable, columns: Sequence[str]) -> None:
    """Refuse a sum whose headers name a coin and its part, such as `(ATOM)` and `(uatom)`."""
    coins = {
        column: folded("".join(BRACKETS.findall(column)))
        for column in columns
        if table.stated_unit(column) is None
    }
    for (column, part), (other, coin) in permutations(coins.items(), 2):
        if coin and part != coin and (factor := _FRACTIONS.get(part.removesuffix(coin))):
            table.fail(
                f"cannot add the stakes, because `{column}` is in a smaller denomination than "
                f"`{other}`; multiply it by {factor}, and give both headers the same unit"
            )


def stakes_if_any(table: CellTable, column: str) -> list[Decimal] | None:
    """Return what a column would give as stakes, or None if it holds none. Notes no error."""
    trial = table.trial_copy()
    try:
        amounts, _ = _stakes(trial, column)
        trial.check()
    except TableErrors:
        return None
    return amounts if any(amounts) else None


def holds_lists(table: CellTable, column: str) -> bool:
    """Return whether a column has the amounts of lists inside the rows, such as delegations."""
    if table.has_lines or "." not in column:
        return False
    cells = list(filter(None, table.texts(column)))
    return any(", " in cell for cell in cells) and all(map(_LISTED.fullmatch, cells))


def _stakes(table: CellTable, column: str) -> tuple[list[Decimal], str]:
    """Return the stakes, with 0 for an empty or bad cell, and their common denomination."""
    if holds_lists(table, column):
        lists = ((cell or "0").split(", ") for cell in table.texts(column))
        return [exact_sum(map(Decimal, each)) for each in lists], ""
    texts = table.texts(column)
    if any(texts) and all(map(HEXADECIMAL.fullmatch, filter(None, texts))):
        return [Decimal(int(cell or "0", 16)) for cell in texts], ""
    return _written_stakes(table, column)


def _written_stakes(table: CellTable, column: str) -> tuple[list[Decimal], str]:
    """Return the stakes of a column of decimal numbers, which may have units."""
    amounts = [Decimal(0)] * len(table)
    units = dict[str, int]()
    header = table.heading(column, _BILLIONS)
    if {"cumulative", "cum", "cumul"} & set(header.nouns):
        table.fail(f"`{column}` is a cumulative total over several rows; {choose('stake')}")
    cells = table.written(column, lambda stated: stated.nouns or stated.multiple != 1, _BILLIONS)
    for row, cell in enumerate(cells):
        if not cell or not cell[0]:
            continue
        amount, stated = cell
        # A word after `per` in the header, as in `stake per node`, changes no stake.
        is_divided = any(term not in header.per or term[1] != 1 for term in stated.per)
        if stated.unclear or is_divided or any(kind != "share" for kind, _ in stated.of):
            remedy = "m: million" if stated.unclear == "m" else "stake: tokens"
            advice = f"write the amount in full, or define the unit, as in `units: {{{remedy}}}`"
            table.complain(row, column, f"the unit of this stake is ambiguous; {advice}")
        elif amount < 0:
            table.complain(row, column, f"a stake cannot be negative, got {amount}")
        else:
            amounts[row] = amount * Decimal(f"{100.0 * stated.of[0][1]:g}") if stated.of else amount
            units.setdefault("%" if stated.of else " ".join(stated.nouns) or stated.currency, row)
    if len(units) > 1 and any(each in header.nouns for each in units):
        units.pop("", None)
    if len(units) > 1:
        usual, other = sorted(units, key=lambda each: (not each, len(each)))[:2]
        factor = _FRACTIONS.get(other.removesuffix(usual), "FACTOR")
        remedy = f"{flow_text(other)}: {factor} {usual}" if other else f"stake: {flow_text(usual)}"
        problem = f"this stake is in {other or 'no unit'}, but others are in {usual}"
        table.complain(units[other], column, f"{problem}; convert it, as in `units: {{{remedy}}}`")
    return amounts, next(iter(units), "")
