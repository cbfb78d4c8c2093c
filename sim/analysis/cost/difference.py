"""The difference between two monthly bills, B - A, by item, region or kind of traffic."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import polars as pl

from sim.analysis.card import Card, Displayed, TextTable
from sim.analysis.compare import changed_settings
from sim.analysis.cost.bill import MonthlyCosts, amount_text, dollars, priced_usd
from sim.analysis.cost.lines import ITEMS, BillLine
from sim.inputs.extracts import source_digest
from sim.scenario.loading.inputs import code_files, data_files
from sim.scenario.names import place_texts


def _whole_usd(lines: Sequence[BillLine]) -> float | None:
    """Return the sum of some lines, or None if any of them has no price."""
    return None if any(line.usd is None for line in lines) else priced_usd(lines)


def _change(before: float | None, after: float | None) -> tuple[str, str]:
    """Format a difference in dollars and in per cent."""
    if before is None or after is None:
        return "unknown", ""
    if abs(after - before) < 0.005:
        return "$0", ""
    percent = round(100 * (after / before - 1)) if before else 0
    share = f"{percent:+,} %" if percent else ""
    return ("+" if after > before else "") + dollars(after - before), share


@dataclass(frozen=True, slots=True, repr=False)
class CostDifference(Displayed):
    """Two bills side by side. A difference is unknown where either lacks a price."""

    a: MonthlyCosts
    b: MonthlyCosts

    @property
    def usd(self) -> float | None:
        """What B costs more than A per month, or None if a price is missing."""
        is_known = self.a.is_complete and self.b.is_complete
        return self.b.total_usd - self.a.total_usd if is_known else None

    @property
    def changes(self) -> str:
        """The settings and files in which the two scenarios differ, one on each line."""
        a, b = (code_files(each.scenario) | data_files(each.scenario) for each in (self.a, self.b))
        both = {name: {source_digest(of[name][1]) for of in (a, b)} for name in a if name in b}
        edited = [f"{name} differs in B" for name, digests in both.items() if len(digests) > 1]
        return "\n".join(
            filter(None, [changed_settings(self.a.scenario, self.b.scenario), *edited])
        )

    def _paired_lines(self, by: str) -> dict[str, tuple[list[BillLine], list[BillLine]]]:
        """Map each group name under `by` to its line items in bill A and in bill B."""
        a, b = self.a.grouped(by), self.b.grouped(by)
        names = sorted(a | b, key=ITEMS.index) if by == "item" else list(a | b)
        return {name: (a.get(name, []), b.get(name, [])) for name in names}

    def frame(self, by: str = "item") -> pl.DataFrame:
        """Return both amounts and their difference by `item`, `region` or `traffic`."""
        rows = [(name, *map(_whole_usd, pair)) for name, pair in self._paired_lines(by).items()]
        schema = {by: pl.String, "a_usd": pl.Float64, "b_usd": pl.Float64}
        both = pl.DataFrame(rows, schema, orient="row")
        return both.with_columns(difference_usd=pl.col("b_usd") - pl.col("a_usd"))

    def table(self, by: str = "item") -> TextTable:
        """Return both amounts and their difference as text, with the totals."""
        pairs = self._paired_lines(by) | {"total": (list(self.a.lines), list(self.b.lines))}
        places = place_texts(pairs)
        rows = [
            (places[name], amount_text(a), amount_text(b), *_change(_whole_usd(a), _whole_usd(b)))
            for name, (a, b) in pairs.items()
        ]
        return TextTable((by, "A", "B", "B - A", "change"), rows)

    def card(self) -> Card:
        """Return both totals and machines, and the differences by item."""
        sides = (("A", self.a), ("B", self.b))
        totals = [(side, "\n".join([each.headline, *each.fleet_lines])) for side, each in sides]
        shared = [note for note in self.a.notes if note in self.b.notes]
        own = [f"{side}: {x}" for side, each in sides for x in each.notes if x not in shared]
        return Card(
            title="Monthly cost comparison",
            warnings=[(f"warning {side}", text) for side, each in sides for text in each.warnings],
            lines=[("changes", self.changes or "none: the settings are the same"), *totals],
            table=self.table(),
            footer=" ".join([*own, *(["Both:"] if own and shared else []), *shared]),
        )
