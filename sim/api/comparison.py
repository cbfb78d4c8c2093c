"""The comparison of runs or studies, as an answer."""

from __future__ import annotations

from dataclasses import fields, replace
from math import isfinite, nan
from string import ascii_uppercase
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis import compare as comparisons
from sim.analysis.card import TextTable
from sim.analysis.formatting import join
from sim.analysis.markup.tables import latex_table, markdown_table
from sim.analysis.paired import Difference
from sim.analysis.results import point_labels
from sim.answers.answer import INCONCLUSIVE, MET, Answer
from sim.plots.simple import bars
from sim.plots.style import wrap_label

if TYPE_CHECKING:
    from matplotlib.figure import Figure

_DRAWN = 40


class ComparisonAnswer(Answer, comparisons.Comparison):
    """The paired differences of runs or studies B, C and so on from A. It displays as a card."""

    kind = "compare"
    path = None

    @classmethod
    def of(cls, found: comparisons.Comparison) -> ComparisonAnswer:
        """Return a comparison as an answer."""
        return cls(*(getattr(found, field.name) for field in fields(found)))

    @property
    def exit_code(self) -> int:
        """3 if the results have no measured metric in common, and otherwise 0."""
        return MET if self.differences or self.equal else INCONCLUSIVE

    def values(self) -> dict[str, Any]:
        """Return the counts of pairs, differing metrics and equal metrics."""
        return {"pairs": self.pairs, "differences": len(self.differences), "equal": self.equal}

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the frame with one row for each point and metric."""
        return {"differences": comparisons.Comparison.frame(self)}

    def to_latex(self) -> str:
        """Return the differences and their intervals as a LaTeX table that needs no packages."""
        return latex_table(self._captioned_table())

    def to_markdown(self) -> str:
        """Return the differences as a Markdown table with their intervals."""
        return markdown_table(self._captioned_table())

    def _captioned_table(self) -> TextTable:
        card = self.card()
        return replace(self.whole_table(), title=card.title, notes=[*self.notes(), *self.caveats])

    def plot(self) -> Figure:
        """Plot the first differences relative to A's means, skipping those of unknown size.

        The bar of a range ends at its smallest change, and its label gives the whole range.
        """
        labels = point_labels(self.runs[0])
        shares: dict[str, float] = {}
        for row in self.differences[:_DRAWN]:
            point = f"at {labels[row.settings]}" if row.settings else ""
            label = join(f"{row.side}:", row.metric.title, point, _remark(row), by=" ")
            smallest = nan if row.may_be_chance else min(row.shown_shares, key=abs, default=nan)
            shares[label] = float(f"{100 * smallest:.3g}")
        title = "Differences from A"
        if len(self.differences) > _DRAWN:
            title += f"\n(first {_DRAWN} of {len(self.differences):,})"
        for side, run in zip(ascii_uppercase, self.runs, strict=False):
            title += "".join(
                f"\n({wrap_label(text)})" for text in comparisons.grave_points(side, run)
            )
        return bars(title, "relative difference (%)", shares, "{:+,.10g}")


def _remark(row: Difference) -> str:
    """Return a note for the label of a difference that is unclear, has no bar, or is a range."""
    if row.may_be_chance and isfinite(row.difference.width):
        return "(no clear difference)"
    if not row.shown_shares:
        return f"(change: {row.change_text()})"
    return f"({row.relative_text()})" if len(row.shown_shares) > 1 else ""
