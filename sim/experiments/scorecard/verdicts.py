"""A measured figure, and the one rule that judges it by a limit."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Literal, TypeAlias

import polars as pl

from sim.experiments.scorecard.catalogue import TARGETS, DesignTarget, TargetLimits
from sim.world.network.links import FOREVER_NS

Verdict: TypeAlias = Literal["met", "missed", "open"]
Basis: TypeAlias = Literal["simulated", "benchmarked", "assumed"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Figure:
    """One measurement of the target `key`, in the variant `part`. `value` may be missing."""

    key: str
    part: str
    value: int | None
    note: str = ""
    """What was measured."""
    is_main: bool = True
    """Whether this is the reading by which the target is judged."""
    is_of_this_machine: bool = False
    """Whether it is the CPU time or the memory of our own code, and not a simulated figure."""
    is_assumed: bool = False
    """Whether it is sampled from delays that the scenario assumes, rather than simulated."""
    finding: str = ""
    """A simulated result that matters more than the value, such as a halt of the chain."""
    statistic: str = ""
    """How repeated measurements were summed up, such as p99."""
    share_ppm: int | None = None
    """The share of the target's lookups, signatures or records that the value covers."""
    bounds: tuple[float, float] | None = None
    """The range of the true value, if that is not known exactly."""
    failure: str = ""
    """Why the target is missed, whatever its limit."""
    doubt: str = ""
    """Why the value cannot show that the target is met."""
    cause: str = ""
    """What makes the value large. It is shown unless the target is met."""
    reservation: str = ""
    """What a reader must know even if the target is met."""
    agents: int | None = None
    """The agents of the run, if the target is stated for a number of them."""
    validators: int | None = None
    """The validators of the run, if the target is stated for a number of them."""
    headroom: float | None = None
    """For the agents served: how many times the load would fill the busiest resource."""
    light_ns: int = 0
    """The value if messages travelled in a straight line at the speed of light."""

    @property
    def basis(self) -> Basis:
        """What the value rests on."""
        if self.is_of_this_machine:
            return "benchmarked"
        return "assumed" if self.is_assumed else "simulated"


@dataclass(frozen=True, slots=True)
class JudgedFigure:
    """A figure with its limit and its verdict. `reason` explains a verdict, or qualifies it."""

    figure: Figure
    limit: int
    verdict: Verdict
    reason: str

    @property
    def target(self) -> DesignTarget:
        """The target that the figure measures."""
        return TARGETS[self.figure.key]

    @property
    def is_impossible(self) -> bool:
        """Whether light itself would miss the limit."""
        return self.figure.light_ns > self.limit

    @property
    def margin(self) -> float | None:
        """By what factor the figure is better than its limit. It is below 1 for a miss."""
        figure = self.figure
        if self.verdict == "open" or figure.failure:
            return None
        if self.target.unit == "agents":
            return figure.headroom
        return self.limit / figure.value if figure.value else None


def judge(figure: Figure, limits: TargetLimits) -> JudgedFigure:
    """Judge a figure. One from a network of another size can miss its target, but not meet it."""
    target = TARGETS[figure.key]
    limit = limits.by_key[figure.key]
    if figure.failure:
        return JudgedFigure(figure, limit, "missed", figure.failure)
    if figure.light_ns > limit:
        light = f"even light takes {target.text(figure.light_ns)} between these regions"
        return JudgedFigure(figure, limit, "missed", light)
    if figure.value is None:
        return JudgedFigure(figure, limit, "open", figure.doubt)
    least, most = figure.bounds or (figure.value, figure.value)
    is_ceiling = target.unit != "agents"
    if is_ceiling and least > limit:
        return JudgedFigure(figure, limit, "missed", figure.cause)
    if doubt := figure.doubt or _other_size(figure, limits):
        return JudgedFigure(figure, limit, "open", doubt)
    if is_ceiling and most > limit:
        low, high = target.text(int(least)), most < FOREVER_NS and target.text(int(most))
        span = f"between {low} and {high}" if high else f"at least {low}"
        span = f"the result is {'too close to the limit to decide' if low == high else span}"
        return JudgedFigure(figure, limit, "open", "; ".join(filter(None, [span, figure.cause])))
    return JudgedFigure(figure, limit, "met", figure.reservation)


def _other_size(figure: Figure, limits: TargetLimits) -> str:
    """Return why a run's size does not test a target, and the option that judges it as it is."""
    if figure.agents is not None and figure.agents < limits.by_key.get("agents", 0):
        count = figure.agents
        return f"the run has only {count:,} agents; use `--limit agents={count}` to check that size"
    if (count := figure.validators or limits.validators) == limits.validators:
        return ""
    # More validators have it easier to carry the agents, and fewer to agree.
    is_easier = (count > limits.validators) == (figure.key == "agents")
    advice = f"use `--limit validators={count}` to check that size"
    return f"the run has {count:,} validators; {advice}" if is_easier else ""


def judge_all(figures: Iterable[Figure], limits: TargetLimits) -> list[JudgedFigure]:
    """Judge the figures of the targets that are checked, in the order of the scorecard."""
    order = list(TARGETS)
    checked = (each for each in figures if each.key in limits.by_key)
    in_order = sorted(checked, key=lambda each: (order.index(each.key), not each.is_main))
    return [judge(each, limits) for each in in_order]


def best_first(figures: Iterable[Figure], limits: TargetLimits) -> list[JudgedFigure]:
    """Judge some figures, and order them by their verdicts and then by their margins."""
    order = ("met", "open", "missed")
    rows = judge_all(figures, limits)
    return sorted(rows, key=lambda row: (order.index(row.verdict), -(row.margin or 0)))


def checks_frame(rows: Iterable[JudgedFigure]) -> pl.DataFrame:
    """Return one row for each reading of each target."""
    values = [
        {
            "target": row.target.group,
            "part": row.figure.part,
            "limit": row.limit,
            "unit": row.target.unit,
            "value": row.figure.value,
            "kind": "measured" if row.figure.is_of_this_machine else "simulated",
            "verdict": row.verdict,
            "note": row.figure.note,
            "statistic": row.figure.statistic,
            "share_ppm": row.figure.share_ppm,
            "key": row.figure.key,
            "is_main": row.figure.is_main,
            "margin": row.margin,
            "is_impossible": row.is_impossible,
            "reason": row.reason,
            "basis": row.figure.basis,
        }
        for row in rows
    ]
    optional = {"value": pl.Int64, "share_ppm": pl.Int64, "margin": pl.Float64}
    return pl.DataFrame(values, schema_overrides=optional)
