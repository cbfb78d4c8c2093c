"""Reduces a table of validators to its active set, step by step, and gives their stakes."""

from __future__ import annotations

import re
from collections.abc import Sequence
from decimal import Decimal
from typing import NamedTuple

from sim.readers.table.files import CellTable
from sim.readers.table.numbers import NO_VALUE
from sim.readers.table.rows import TOTAL_WORDS, flow_text
from sim.readers.table.totals import total_rows
from sim.readers.validators.exports import ChainExport
from sim.scenario.files.active_set import (
    change_doubts,
    check_listed_once,
    check_no_heading,
    check_one_metric,
    check_roles,
    check_unmarked,
    commented_rows,
    footnote_rows,
    header_doubts,
    inactive_rows,
    leave_out_unseated,
    missing_status_doubts,
    other_periods,
    repeat_doubts,
    status_doubts,
    unvoting_rows,
)
from sim.scenario.files.stake_amounts import amount_text, exact_sum, stakes_if_any, summed_stakes
from sim.scenario.files.stake_columns import check_one_stake
from sim.scenario.files.stated_totals import compare_totals, totals_around
from sim.settings.selection import MAX_VALIDATORS
from sim.settings.spellings import folded

_IDENTITY = re.compile(
    r".*(?:addr|address|pubkey|publickey|account|accountid|nodeid)|id|identity|index"
)
_OUTSIDE = "outside the active set"


class ActiveStakes(NamedTuple):
    """The stake of each row that is left, and any warnings."""

    amounts: list[Decimal]
    doubts: tuple[str, ...]


def active_stakes(
    table: CellTable, export: ChainExport | None, parts: Sequence[str], name: str | None
) -> ActiveStakes:
    """Leave out all rows but active validators. `parts` are the columns that add up to a stake."""
    check_one_metric(table)
    free = table.others()
    rows = _StakeRows(table, parts, name)
    if export is None:
        rows.leave_out_totals()
        table.leave_out(commented_rows(table, rows.amounts), "commented out")
        table.leave_out(footnote_rows(table), "of notes")
    else:
        table.leave_out(other_periods(table, export), "from other periods")
    whole = exact_sum(rows.amounts)
    rows.leave_out_inactive(export, free)
    _check_stakes_known(table, () if table.source.is_stored else parts)
    if not any(rows.amounts):
        table.fail(f"no validator has stake; expected 1 to {MAX_VALIDATORS:,} with stake")
    table.leave_out((row for row, stake in enumerate(rows.amounts) if not stake), "without stake")
    check_listed_once(table, _identities(table, name, free), free)
    if export is None or not export.all_seated:
        leave_out_unseated(table, rows.amounts)
    if rows.unit == "%" and whole < 95 and not (table.source.partial or table.source.where):
        table.complain_of_file(
            f"the shares add up to {amount_text(whole)} %, so rows are missing; add them, "
            "or add `partial: true`"
        )
    rows.describe()
    doubts = [*compare_totals(table, rows.stated, rows.totals(export, whole))]
    doubts += missing_status_doubts(table, export, free)
    if export is None:
        if parts:
            check_one_stake(table, parts[0], rows.amounts)
        check_roles(table, free, rows.amounts if parts else None)
        doubts += status_doubts(table, free, rows.amounts if parts else None)
        doubts += header_doubts(table) if name is None or not parts else ()
    else:
        doubts += (*repeat_doubts(table, export), *change_doubts(table, export))
    return ActiveStakes(rows.amounts, tuple(doubts))


def _check_stakes_known(table: CellTable, parts: Sequence[str]) -> None:
    """Note an error in each row whose stake is empty, or has a part that says `n/a` or the like."""
    for row, cells in enumerate(zip(*map(table.texts, parts), strict=True)):
        for column, cell in zip(parts, cells, strict=True):
            if cell and cell.lower() in NO_VALUE:
                without = f"where: {{{flow_text(column)}: {flow_text(f'not {cell}')}}}"
                advice = f"fill it in, or exclude such rows with `{without}`"
                table.complain(row, column, f"the stake `{cell}` is unknown; {advice}")
        if not any(cells):
            without = f"{flow_text(parts[0])}: not empty"
            without = table.line(row).replace(" ", ": not ") if parts[1:] else without
            advice = f"fill it in, or exclude the row with `where: {{{without}}}`"
            table.complain(row, parts[0], f"the stake is empty; {advice}")


def _identities(table: CellTable, name: str | None, free: Sequence[str]) -> list[str]:
    """Return the columns that tell validators apart."""
    own = [each for each in free if _IDENTITY.fullmatch(folded(each))]
    if name:
        return [name, *own]
    if {"series", "time"} <= set(free):
        # A Prometheus range query has a row for each sample of a validator.
        return [*own, "series"]
    # Lists inside the items of another list are often the same validators at different times.
    return own if table.is_gathered and "name" not in (table.source.columns or {}) else []


class _StakeRows:
    """The stakes of a table's rows, which follow as rows are left out."""

    def __init__(self, table: CellTable, parts: Sequence[str], name: str | None) -> None:
        self._table = table
        self._parts = parts
        self._name = name
        equal = [Decimal(1)] * len(table), ""
        amounts, self.unit = summed_stakes(table, parts) if parts else equal
        self._by_line = {table.line(row): amount for row, amount in enumerate(amounts)}
        self.stated = totals_around(table)
        """The totals that the file states, by their places."""

    @property
    def amounts(self) -> list[Decimal]:
        """The stakes of the rows that are left."""
        return [self._by_line[self._table.line(row)] for row in range(len(self._table))]

    def leave_out_totals(self) -> None:
        """Leave out the rows of totals, and note what a single one states."""
        table = self._table
        if not self._parts:
            table.leave_out_summaries()
            return
        amounts = self.amounts
        totals = total_rows(table, self._parts[0], amounts, self._name)
        labels = table.texts(self._name or table.headers[0]) if totals else []
        named = [at for at in totals if re.fullmatch(TOTAL_WORDS, folded(labels[at] or ""))]
        if len(named) == 1 and amounts[named[0]]:
            self.stated[table.line(named[0])] = amounts[named[0]]
        table.leave_out(totals, "of totals")

    def leave_out_inactive(self, export: ChainExport | None, free: Sequence[str]) -> None:
        """Leave out the rows that do not vote."""
        table = self._table
        count = len(table)
        if export is not None:
            table.leave_out(unvoting_rows(table, export), _OUTSIDE)
            settled = list(map(table.header, export.voting))
            free = [each for each in free if each not in settled]
        # A flag that marks the rows of a joined list is no reason to leave them out again.
        free = [each for each in free if each not in table.joined_lists]
        stakes = self.amounts if self._parts else None
        table.leave_out(inactive_rows(table, free, stakes), _OUTSIDE)
        if export is None:
            # People write the other marks, and a chain's own export has none.
            check_unmarked(table, free)
            if self._parts and len(table) < count:
                self.leave_out_totals()
            check_no_heading(table, self.amounts)

    def describe(self) -> None:
        """Let the account give the range and the total of the stakes."""
        if not self._parts:
            return
        amounts = self.amounts
        notes = [f"plus `{each}`" for each in self._parts[1:]]
        notes += [f"in {self.unit}"] if self.unit else []
        low, high = (amount_text(_round_amount(end(amounts))) for end in (min, max))
        figures = f"{low} to {high}, {amount_text(exact_sum(amounts))} in total"
        self._table.describe(self._parts[0], f"{', '.join(notes)}: {figures}" if notes else figures)

    def totals(self, export: ChainExport | None, whole: Decimal) -> dict[str, Decimal]:
        """Return the totals that the file may state. Show that of a stake beside the weight."""
        table = self._table
        found = {}
        beside = table.header(export.stake) if export and export.stake else None
        if beside and beside not in self._parts and (stakes := stakes_if_any(table, beside)):
            found[f"the total of `{beside}`"] = total = exact_sum(stakes)
            table.remarks.append(
                f"`{beside}` ({amount_text(total)} in total) is not used as the voting weight; to "
                f"use it, add `columns: {{stake: {beside}}}`"
            )
        if self._parts:
            found["the total of the active set"] = exact_sum(self.amounts)
            found["the total of all rows"] = whole
        return found


def _round_amount(amount: Decimal) -> Decimal:
    """Return an amount without the noise of floating point, as in 106.67999999999999."""
    return Decimal(f"{amount:.0f}" if amount >= 10**9 else f"{amount:.10g}")
