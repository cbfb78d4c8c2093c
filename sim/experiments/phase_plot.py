"""Describe and draw the phase diagram: the outcome by Byzantine share and quorum."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import TYPE_CHECKING

import polars as pl

from sim.analysis.card import Card, TextTable
from sim.analysis.formatting import plural
from sim.answers.answer import FAILED, MET
from sim.experiments.base import PlainAnswer
from sim.experiments.phase_diagram import Outcome
from sim.plots.style import COLOURS, INK, new_figure, style

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

OUTCOMES: dict[Outcome, str] = {
    "safety_violated": "safety is violated",
    "halted": "the chain halts",
}
_STRATEGY: dict[Outcome, str] = {"safety_violated": "Twins across a partition", "halted": "Silence"}
QUORUMS = ("67 %", "75 %", "82 %")
_PROPERTY: dict[Outcome, str] = {"safety_violated": "safety", "halted": "liveness"}
_LEGEND = (
    "`limit` is the theoretical threshold, as a share of the voting weight. `predicted` and "
    "`observed` are the fewest Byzantine validators that always cause the outcome."
)
_LABELLED = 16
"""A row of up to this many cells has room to print their counts."""


def phase_answer(data: pl.DataFrame) -> PlainAnswer:
    """Return the answer for a frame of `measure_phase`. Its table has only complete levels."""
    validators = data["validators"][0]
    lines = []
    rows = []
    agrees = pl.col("hits") == pl.col("runs") * pl.col("expected")
    for cells in data.partition_by("outcome"):
        meaning = OUTCOMES[cells["outcome"][0]]
        count = len(cells.filter(agrees))
        text = f"{count} of {len(cells)} cases match the prediction"
        lines.append((_PROPERTY[cells["outcome"][0]], text))
        levels = (part for part in cells.partition_by("level") if len(part) == validators - 1)
        rows += [[meaning, *_level_cells(part.to_dict(as_series=False))] for part in levels]
    heads = ("outcome", "quorum", "limit", "predicted", "observed")
    notes = [_LEGEND, *_certainty(data)]
    title = f"Phase diagram for {validators} validators"
    card = Card(title=title, lines=lines, table=TextTable(heads, rows, notes=notes))
    values = {"cells": len(data), "cells_agreeing": len(data.filter(agrees))}
    code = MET if values["cells"] == values["cells_agreeing"] else FAILED
    return PlainAnswer("phase", card, {"phase": data}, partial(plot_phase, data), values, code)


def _level_cells(of: dict[str, list[int]]) -> list[str]:
    """Format one quorum level."""

    def certain_from(column: str, always: int) -> str:
        for place, count in enumerate(of["byzantine"]):
            if set(of[column][place:]) == {always}:
                return f"{count} ({of['share_ppm'][place] / 1e4:.0f} %)"
        return "never"

    firsts = certain_from("expected", 1), certain_from("hits", of["runs"][0])
    return [QUORUMS[of["level"][0]], f"{of['line_ppm'][0] / 1e4:.0f} %", *firsts]


def _certainty(data: pl.DataFrame) -> Iterator[str]:
    """Yield what so many runs show about an outcome that none of them had, or that all had."""
    runs = data["runs"][0]
    if never := data.filter(hits=0)["high_ppm"].to_list():
        yield (
            f"With {plural(runs, 'run')} per case, an outcome that never occurred has a "
            f"probability of at most {never[0] / 1e4:.1f} % (95 % confidence interval)."
        )
    if always := data.filter(hits=runs)["low_ppm"].to_list():
        least = f"{always[0] / 1e4:.1f} %"
        yield f"An outcome that always occurred has a probability of at least {least}."


def plot_phase(data: pl.DataFrame) -> Figure:
    """Plot the result of `measure_phase`, with one panel for safety and one for liveness."""
    return draw(data, data["seed"][0])


@style()
def draw(data: pl.DataFrame, seed: int) -> Figure:
    """Draw both diagrams from the frame of `phase_diagram.frame`, with one row per quorum.

    A cell is darker the more of its runs had the outcome, and hatched if a run contradicts the
    count of votes. A mark above each row shows its limit, 2q - 1 or 1 - q.
    """
    validators, runs = data.select("validators", "runs").row(0)
    caption = (
        f"{validators} validators, seed {seed}; cells count the outcomes in {plural(runs, 'run')}"
    )
    if (data["expected"] != data["expected_by_line"]).any():
        caption += "; cells beyond a limit can be safe because quorums count whole validators"
    if (data["hits"] != data["runs"] * data["expected"]).any():
        caption += "; hatched: contradicts the prediction"
    figure, panels = new_figure(caption, 1, 2, (9.5, 3.0), sharey=True)
    for axis, (outcome, label) in zip(panels, OUTCOMES.items(), strict=True):
        limit = "1 - q" if outcome == "halted" else "2q - 1"
        for part in data.filter(outcome=outcome).partition_by("level"):
            _draw_level(axis, part, limit)
        axis.set(xlabel="Byzantine share of the voting weight (%)", ylim=(-0.4, 2.7))
        axis.set_title(f"{_STRATEGY[outcome]}: {label}")
        axis.grid(visible=False)
    panels[0].set_yticks(range(len(QUORUMS)), QUORUMS)
    panels[0].set_ylabel("quorum q")
    return figure


def _draw_level(axis: Axes, part: pl.DataFrame, limit: str) -> None:
    """Draw one quorum level's row: a cell per Byzantine share, and a marker at the limit."""
    level, validators, line_ppm = part.select("level", "validators", "line_ppm").row(0)
    for ppm, hits, runs, expected in part.select("share_ppm", "hits", "runs", "expected").rows():
        colour = (COLOURS[1], 0.2 + 0.6 * hits / runs) if hits else (COLOURS[0], 0.15)
        hatch = None if hits == runs * expected else "////"
        axis.bar(ppm / 1e4, 0.56, 94 / validators, level - 0.28, facecolor=colour, hatch=hatch)
        if validators <= _LABELLED:
            axis.text(ppm / 1e4, level, f"{hits}/{runs}", ha="center", va="center", fontsize=7)
    at = line_ppm / 1e4
    axis.plot(at, level + 0.36, "v", ms=5, color=INK)
    axis.text(at, level + 0.36, f"  {limit} = {at:.0f} %", fontsize=7)
