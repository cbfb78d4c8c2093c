"""The evidence on unserved users: which requests wait, and at which absent validators."""

from __future__ import annotations

from collections.abc import Mapping

import numpy as np
import polars as pl

from sim.analysis.diagnosis.activity import ValidatorActivity
from sim.analysis.diagnosis.causes import Cause
from sim.analysis.diagnosis.course import RunCourse
from sim.analysis.diagnosis.effects import STRANDED, unserved_count
from sim.analysis.diagnosis.situation import ROUNDING, Situation
from sim.faults.effects import FaultEffect
from sim.record.metrics.outcomes import few
from sim.scenario.names import Names
from sim.world.agents.kinds import GROUPS


def worst_served(metrics: Mapping[str, int | None]) -> str:
    """Return `STRANDED` if agents are, or else the group with the largest share left unserved."""

    def share(group: str) -> float:
        return unserved_count(metrics, group) / (metrics.get(f"{group}_offered") or 1)

    return STRANDED if metrics.get(STRANDED) else max(GROUPS, key=share)


def absent_at_the_end(course: RunCourse) -> dict[Cause, tuple[str, list[int]]]:
    """Return the state and the validators of each entry that leaves some absent at the end."""
    last_ns = course.recorded.end_ns - 1
    end = Situation(course, last_ns, ValidatorActivity(course.size, 0, 0, ()))
    absent: dict[Cause, tuple[str, list[int]]] = {}
    for period in course.periods_between(last_ns, last_ns):
        if period.is_down and period.nodes:
            state = "down" if FaultEffect.DOWN in period.effects else "frozen"
            absent.setdefault(period.cause, (state, []))[1].extend(period.nodes)
    for cause, effect in end.links.items():
        is_cut_off = (effect.passes * effect.passes.T > 0) @ end.weights < end.quorum - ROUNDING
        if course.has_graph and end.groups and not effect.passes.all():
            is_cut_off = ~end.groups[0] & ~end.down
        if nodes := np.flatnonzero(is_cut_off).tolist():
            absent[cause] = "cut off", nodes
    return absent


def absence_text(state: str, nodes: list[int], names: Names) -> str:
    """Say that some validators are down, frozen or cut off."""
    who = f"{names.several(nodes)} are" if nodes[1:] else f"{names.validator(nodes[0])} is"
    return f"{who} {state}"


def waits_at_absent_validators(course: RunCourse) -> bool:
    """Return whether most of the waiting is done by transactions from their regions."""
    absent = absent_at_the_end(course)
    regions = [course.regions[node] for _, nodes in absent.values() for node in nodes]
    sign = pl.col("outcome").replace_strict({"offered": 1, "retried": 0}, default=-1)
    rows = course.recorded.table("traffic").filter(lane="agents", kind="transaction")
    waiting = sign * pl.col("messages")
    # A pause at the end makes everybody wait, but only briefly.
    aged = course.recorded.table("waiting").filter(kind="transaction")
    if few(aged.head(1)).height:
        rows = aged
        waiting = pl.col("age_ns").cast(pl.Float64) * pl.col("count")
    theirs = waiting.filter(pl.col("source_region").is_in(regions)).sum()
    return bool(absent and few(rows.select(2 * theirs > waiting.sum())).item())
