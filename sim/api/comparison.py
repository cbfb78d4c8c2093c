"""The comparison of runs or studies, as an answer."""

from __future__ import annotations

from dataclasses import fields, replace
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis import compare as comparisons
from sim.analysis.card import TextTable
from sim.analysis.markup.tables import latex_table, markdown_table
from sim.analysis.results import point_labels
from sim.answers.answer import INCONCLUSIVE, MET, Answer
from sim.plots.simple import bars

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
        """Return the numbers of pairs, of differences and of equal metrics."""
        return {"pairs": self.pairs, "differences": len(self.differences), "equal": self.equal}

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the frame with one row for each point and metric."""
        return {"differences": comparisons.Comparison.frame(self)}

    def to_latex(self) -> str:
        """Return the differences as a LaTeX table with their intervals. It needs no package."""
        return latex_table(self._captioned())

    def to_markdown(self) -> str:
        """Return the differences as a Markdown table with their intervals."""
        return markdown_table(self._captioned())

    def _captioned(self) -> TextTable:
        card = self.card()
        return replace(self.whole_table(), title=card.title, notes=[*self.notes(), *self.caveats])

    def plot(self) -> Figure:
        """Draw the first differences as shares of the means of A, except those of lower bounds."""
        labels = point_labels(self.runs[0].settings)
        known = [row for row in self.differences if "> " not in row.marks]
        shares = {
            f"{row.side}: {row.metric.title} {labels[row.settings]}": 100 * share
            for row in known[:_DRAWN]
            if (share := row.relative) is not None
        }
        left_out = "" if len(known) == len(self.differences) else "\n(without lower bounds)"
        return bars(f"Differences from A{left_out}", "relative difference (%)", shares, "{:+.3g}")
