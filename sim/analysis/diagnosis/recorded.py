"""The tables of one replicate, with what every part of a diagnosis derives from them."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any, Literal

import numpy as np
import polars as pl

from sim.analysis.replicate import RunData
from sim.analysis.stated_quorum import StatedQuorum
from sim.engine.recording.pauses import PAUSE_TIMERS
from sim.protocol.policies import Member, WeightRule
from sim.record.metrics.outcomes import few, known_rows
from sim.record.metrics.unfinished import CommitWaits, commit_waits
from sim.scenario.model import Scenario
from sim.scenario.names import Names
from sim.scenario.notes.stake_notes import knows_weights
from sim.scenario.sections.alerts import block_interval_ns

_PAUSE_GAPS = 5
"""A pause also lasts longer than this many usual intervals between commits."""
MOST_BRANCHES = 4
"""Later conflicting branches share the number of this one."""


def shortest_pause_ns(scenario: Scenario, usual_gap_ns: float) -> float:
    """Return the time without a commit above which a chain has paused.

    If there were too few commits for a usual gap, the configured block interval stands in for it.
    """
    gap_ns = usual_gap_ns or block_interval_ns(scenario.consensus, scenario.protocol)
    return max(PAUSE_TIMERS * scenario.consensus.timer_base_ns, _PAUSE_GAPS * gap_ns)


def stop_of(metrics: Mapping[str, int | None]) -> tuple[Literal["halt", "stall"], int | None]:
    """Return how a chain has stopped and the time of its last commit, or None if commits go on."""
    halted_ns = metrics.get("halted_since_ns")
    if halted_ns is None:
        return "stall", metrics.get("stalled_since_ns")
    return "halt", halted_ns


class Recorded:
    """One replicate of a stored run."""

    def __init__(self, data: RunData) -> None:
        self.data = data
        self.scenario = data.scenario
        self.names = Names(data.scenario)
        self.end_ns = data.scenario.duration_ns
        self.timer_ns = data.scenario.consensus.timer_base_ns

    def table(self, name: str) -> pl.LazyFrame:
        """Return the `known_rows` of a table. Raises DamagedRun if its file is unreadable."""
        return known_rows(self.data.table, name)

    @cached_property
    def epochs(self) -> pl.DataFrame:
        """The epochs in the order in which they began."""
        return few(self.table("epochs").sort("started_ns", "epoch"))

    def with_known_weights(self) -> Scenario:
        """Return the scenario, with the recorded weights in place of a rule that was not executed.

        Reading a run must not execute its code.
        """
        if knows_weights(self.scenario):
            return self.scenario
        first = few(self.table("validators").filter(epoch=1).select("validator", "weight"))
        rule: Any = _RecordedWeights(dict(first.rows()))
        return replace(self.scenario, weights=replace(self.scenario.weights, rule=rule))

    @cached_property
    def stated_quorum(self) -> StatedQuorum:
        """How the quorum of this run is stated."""
        return StatedQuorum.recorded(self.scenario.protocol, self.epochs.lazy())

    @cached_property
    def committed(self) -> pl.DataFrame:
        """The blocks that an honest validator committed, on any branch, in the order of time."""
        rows = self.table("blocks").filter(pl.col("committed_ns") >= 0)
        kept = ("committed_ns", "proposed_ns", "height", "status", "transactions")
        return few(rows.select(kept)).sort("committed_ns")

    @cached_property
    def rivals(self) -> pl.DataFrame:
        """Each committed `block` that is not on the main branch, with its `branch`, from 1."""
        lost = self.table("blocks").filter(pl.col("committed_ns") >= 0, status="orphaned")
        lost = lost.sort("height", "proposed_ns", "block").select("block", "parent")
        branches: dict[str, int] = {}
        continued = set[str]()
        count = 0
        for block, parent in few(lost).iter_rows():
            is_new = parent not in branches or parent in continued
            count += is_new
            branches[block] = min(count, MOST_BRANCHES) if is_new else branches[parent]
            continued.add(parent)
        schema = {"block": pl.String, "branch": pl.Int64}
        return pl.DataFrame(list(branches.items()), schema, orient="row")

    @cached_property
    def waits(self) -> CommitWaits:
        """The times in which the main branch waited for a commit, as the metrics count them."""
        return commit_waits(self.table)

    @cached_property
    def usual_gap_ns(self) -> float:
        """The median wait between two commits, or 0 if there were too few."""
        gaps = [to_ns - from_ns for from_ns, to_ns in self.waits.ended if from_ns]
        return float(np.median(gaps)) if len(gaps) > 2 else 0.0

    @cached_property
    def violations(self) -> dict[str, tuple[int, dict[str, Any]]]:
        """The time and the proof of the first violation of each invariant."""
        rows = few(self.table("violations").select("monitor", "time_ns", "proof"))
        ordered = rows.sort("time_ns", descending=True).iter_rows()
        return {monitor: (time_ns, json.loads(proof)) for monitor, time_ns, proof in ordered}

    @cached_property
    def punished_ns(self) -> dict[int, int]:
        """When each offender was first punished."""
        rows = self.table("evidence").filter(event="punished")
        return dict(few(rows.group_by("offender").agg(pl.col("time_ns").min())).rows())

    def accused_since(self, from_ns: int) -> tuple[int, ...]:
        """Return the validators against which evidence was presented from a time on."""
        rows = self.table("evidence").filter(pl.col("time_ns") >= from_ns, event="accused")
        return tuple(few(rows.select("offender")).to_series().unique().sort())

    @property
    def fork_ns(self) -> int | None:
        """When honest validators first committed conflicting blocks; None if they never did."""
        return self.violations["agreement"][0] if "agreement" in self.violations else None


class _RecordedWeights(WeightRule):
    def __init__(self, weights: Mapping[int, int]) -> None:
        self._weights = weights

    def weigh(self, members: Sequence[Member]) -> list[int]:
        return [self._weights.get(member.id, 0) for member in members]
