"""The form of an experiment's answer."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis.card import Card
from sim.answers.answer import MET, Answer
from sim.plots.simple import note

if TYPE_CHECKING:
    from matplotlib.figure import Figure


@dataclass(frozen=True, repr=False)
class PlainAnswer(Answer):
    """An answer that consists of a card, frames by name, a drawing function and named findings."""

    kind: str
    summary: Card
    data: Mapping[str, pl.DataFrame]
    draw: Callable[[], Figure] = field(default=partial(note, "This answer has no figure."))
    findings: Mapping[str, Any] = field(default_factory=dict)
    exit_code: int = MET
    path: Path | None = None

    def card(self) -> Card:
        """Return the summary that the command prints."""
        return self.summary

    def values(self) -> dict[str, Any]:
        """Return the main findings by name."""
        return dict(self.findings)

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return all data by name, the main frame first."""
        return dict(self.data)

    def plot(self) -> Figure:
        """Draw the answer, and return the figure."""
        return self.draw()
