"""The scorecard in words: its card, its picture, and the page that can be sent to others."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import get_args

import polars as pl

from sim.analysis.card import Card, TextTable, title_of
from sim.analysis.cost.bill import MonthlyCosts
from sim.analysis.formatting import capitalise, number_text
from sim.answers.answer import FAILED, INCONCLUSIVE, MET
from sim.experiments.base import PlainAnswer
from sim.experiments.scorecard.catalogue import TARGETS, DesignTarget, TargetLimits
from sim.experiments.scorecard.experience import AgentExperience
from sim.experiments.scorecard.verdicts import Basis, JudgedFigure, Verdict, checks_frame
from sim.plots.style import can_draw
from sim.plots.targets import MarginBar, margins
from sim.protocol.units import PPM
from sim.record.metrics.availability import LEFT_BEHIND
from sim.scenario.model import Scenario

_VERDICT_TEXTS: dict[Verdict, str] = {"met": "yes", "missed": "no", "open": "unclear"}
_HEADS = ("target", "met", "limit", "found", "margin", "basis")
_BASIS_TEXTS: dict[Basis, str] = {
    "simulated": "in simulation",
    "benchmarked": "in a benchmark",
    "assumed": "under the scenario's assumptions",
}
_FARTHEST = 10
"""A nearly idle resource says little about what fills first, so no larger headroom is named."""
_MACHINE_NOTE = "Benchmarks measure our Python code on this machine, not CretoAI's code."
_NO_AGENTS = AgentExperience()


@dataclass(frozen=True, slots=True)
class Scorecard:
    """All judged figures of a scenario. `bill` and `workload` come from its run, if it had one."""

    scenario: Scenario
    limits: TargetLimits
    rows: Sequence[JudgedFigure]
    bill: MonthlyCosts | None = None
    workload: Sequence[tuple[str, str]] = ()
    experience: AgentExperience = _NO_AGENTS

    @property
    def main(self) -> list[JudgedFigure]:
        """One row for each target that counts."""
        return [row for row in self.rows if row.figure.is_main and self.limits.counts(row.target)]

    @property
    def further(self) -> list[JudgedFigure]:
        """One row for each target that is checked, but does not count."""
        judged = (row for row in self.rows if row.figure.is_main)
        return [row for row in judged if not self.limits.counts(row.target)]

    def having(self, verdict: Verdict) -> list[JudgedFigure]:
        """Return the rows of `main` with a verdict."""
        return [row for row in self.main if row.verdict == verdict]

    @property
    def exit_code(self) -> int:
        """1 if a target that counts is missed, otherwise 3 if one is undecided, otherwise 0."""
        if self.having("missed"):
            return FAILED
        return INCONCLUSIVE if self.having("open") else MET

    @property
    def headline(self) -> str:
        """Any simulated halt, and the targets that are not met, by what their figures rest on."""
        sentences = [row.figure.finding for row in self.main if row.figure.finding]
        for basis, words in _BASIS_TEXTS.items():
            if titles := [r.target.title for r in self.having("missed") if r.figure.basis == basis]:
                sentences.append(f"Missed {words}: {', '.join(titles)}.")
        if titles := [row.target.title for row in self.having("open")]:
            sentences.append(f"Unclear: {', '.join(titles)}.")
        documented = (each for each in TARGETS.values() if each.is_documented)
        unchecked = [each.title for each in documented if each.key not in self.limits.by_key]
        if met := self.having("met"):
            which = "The" if unchecked else "All"
            which += " other" * (len(met) < len(self.main)) + " checked" * bool(unchecked)
            whose = "targets meet your limits" if self.limits.own else "Phase 7 targets are met"
            sentences.append(f"{which} {whose}.")
        if unchecked:
            sentences.append(f"Not checked: {', '.join(unchecked)}.")
        return " ".join(sentences)

    @property
    def experience_lines(self) -> list[tuple[str, str]]:
        """Labelled lines on what the agents experience."""
        queries = (row.figure for row in self.main if row.figure.key == "agent_query")
        gateway_ns = next((each.value for each in queries), None)
        return list(self.experience.lines(gateway_ns, self.scenario.deadline_ns))

    def card(self) -> Card:
        """Return what agents experience, the bill, the scorecard and the further targets."""
        is_marked = any(row.figure.is_of_this_machine for row in (*self.main, *self.further))
        notes = [*_reasons(self.main), *([_MACHINE_NOTE] if is_marked else [])]
        further = TextTable(
            _HEADS,
            [*map(self.cells, self.further)],
            labels=2,
            notes=_reasons([row for row in self.further if row.verdict != "met"]),
            title="Additional targets from CretoAI's scale tests (not counted in the result)",
        )
        bill = [] if self.bill is None else [self.bill.estimate, *self.bill.warnings]
        return Card(
            title=title_of(self.scenario),
            answer=self.headline,
            lines=[*self.experience_lines, *([("cost", "\n".join(bill))] if bill else [])],
            table=TextTable(_HEADS, [*map(self.cells, self.main)], labels=2, notes=notes),
            more_tables=[further] if further.rows else [],
        )

    def cells(self, row: JudgedFigure) -> list[str]:
        """Return the cells of a row under the heads of the scorecard."""
        target = row.target
        found = target.text(row.figure.value)
        figure = row.figure
        if target.unit == "agents" and row.verdict == "missed":
            # A short run can serve nearly everybody while its backlog grows.
            looks_met = (figure.value or 0) >= (1 - LEFT_BEHIND) * (figure.agents or 0)
            found = "fewer" if looks_met else found
        verdict = verdict_text(row.verdict, is_impossible=row.is_impossible)
        margin = margin_text(target, row.margin)
        return [target.title, verdict, target.text(row.limit), found, margin, row.figure.basis]

    def frame(self) -> pl.DataFrame:
        """Return the rows of `main` and `further`, with the column `counts`."""
        rows = [*self.main, *self.further]
        columns = ("key", "verdict", "limit", "value", "unit", "margin", "is_impossible", "reason")
        titles = pl.Series([row.target.title for row in rows])
        counts = pl.Series([self.limits.counts(row.target) for row in rows])
        named = (titles.alias("target"), *columns, counts.alias("counts"), "basis")
        return checks_frame(rows).select(named)


def verdict_text(verdict: Verdict, *, is_impossible: bool = False) -> str:
    """Return the answer to "Is it met?"."""
    return "impossible" if is_impossible else _VERDICT_TEXTS[verdict]


def margin_text(target: DesignTarget, margin: float | None) -> str:
    """Return by what factor a figure lies under or over its limit."""
    if margin is None:
        return "-"
    if target.unit == "agents":
        times = f"> {_FARTHEST}x" if margin > _FARTHEST else _factor(margin)
        return f"{times} the load"
    return f"{_factor(margin)} under" if margin >= 1 else f"{_factor(1 / margin)} over"


def _factor(value: float) -> str:
    """Format a factor of at least 1, with a third digit if it would otherwise read as 1."""
    return f"{number_text(value, 2 if value >= 1.1 else 3)}x"


def _reasons(rows: Sequence[JudgedFigure]) -> list[str]:
    """Return a line for each reason, with the targets that share it. Misses come first."""
    titles: dict[str, list[str]] = {}
    for row in sorted(rows, key=lambda row: row.verdict == "met"):
        if row.reason:
            titles.setdefault(row.reason, []).append(row.target.title)
    return [f"{', '.join(names)}: {reason}." for reason, names in titles.items()]


@dataclass(frozen=True, repr=False, kw_only=True)
class TargetsAnswer(PlainAnswer):
    """The answer of `targets`, whose report has the readings, the bill and all other checks."""

    scorecard: Scorecard

    def _page(self, more: Sequence[TextTable] = ()) -> str:
        """Render the scorecard as an HTML page, ignoring `more`."""
        from sim.export.report.page import render_template

        found = self.scorecard
        values = {
            "heading": f"{self.summary.title}: target scorecard",
            "title": self.summary.title,
            "headline": found.headline,
            "experience": found.experience_lines,
            "main": [_page_row(found, row) for row in found.main],
            "further": [_page_row(found, row) for row in found.further],
            "machine_note": _MACHINE_NOTE,
            "figure": self._figure_html() if can_draw() else "",
            "workload": found.workload,
            "bill": found.bill and found.bill.card(),
            "estimate": found.bill and capitalise(found.bill.estimate),
            "checks": _checks_table(found.rows),
            "scenario": found.scenario.to_yaml(),
        }
        return render_template("targets.html.j2", values)


def _page_row(found: Scorecard, row: JudgedFigure) -> dict[str, object]:
    """Return the template values for one row of the scorecard's HTML page."""
    return {
        "cells": found.cells(row),
        "look": "inconclusive" if row.verdict == "open" else row.verdict,
        "reason": f"{capitalise(row.reason)}." if row.reason else "",
        "title": row.target.title,
        "reading": row.target.reading,
    }


def _checks_table(rows: Sequence[JudgedFigure]) -> TextTable:
    """Tabulate every measured variant of each target, with its basis and verdict."""
    cells = []
    for row in rows:
        figure = row.figure
        covers = "" if figure.share_ppm is None else f"{figure.share_ppm * 1_000 // PPM / 10:g} %"
        part = f"{figure.part} (main)" if figure.is_main else figure.part
        found = row.target.text(figure.value)
        verdict = verdict_text(row.verdict, is_impossible=row.is_impossible)
        texts = (row.target.title, part, figure.note, verdict)
        cells.append((*texts, figure.basis, figure.statistic, found, covers))
    heads = ("target", "variant", "measured on", "met", "basis", "statistic", "found", "covers")
    return TextTable(heads, cells, labels=6)


def _margin_bar(row: JudgedFigure) -> MarginBar:
    """Return the chart bar for a target's headroom, or for its verdict if it has no margin."""
    if (margin := row.margin) is None:
        return MarginBar(row.target.title, 1, verdict_text(row.verdict), row.verdict == "met")
    label = margin_text(row.target, margin)
    shown = min(margin, _FARTHEST) if row.target.unit == "agents" else margin
    return MarginBar(row.target.title, shown, label, row.verdict == "met")


def targets_answer(found: Scorecard) -> TargetsAnswer:
    """Return the answer for a scorecard. Its main frame has every reading of every target."""
    values: dict[str, object] = {name: len(found.having(name)) for name in get_args(Verdict)}
    is_priced = found.bill is not None and found.bill.is_complete
    values["monthly_usd"] = found.bill.total_usd if found.bill and is_priced else None
    values |= found.experience._asdict()
    frames = {"targets": checks_frame(found.rows), "scorecard": found.frame()}
    draw = partial(margins, [*map(_margin_bar, found.main)])
    return TargetsAnswer(
        "targets", found.card(), frames, draw, values, found.exit_code, scorecard=found
    )
