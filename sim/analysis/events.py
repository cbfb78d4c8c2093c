"""What happened when in a replicate: faults, attacks, forks, level changes and alerts."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

import polars as pl

from sim.analysis.frames import in_real_units
from sim.analysis.replicate import RunData

FORK_LABELS = {
    "view_change": "block skipped",
    "equivocation": "two blocks in one view",
    "partition": "competing blocks certified",
    "amnesia": "voting rule broken",
    "finality": "conflicting commits",
}
"""Labels for the kinds in the `forks` table. Only conflicting commits are a fork to the user."""


@dataclass(frozen=True, slots=True)
class EventLane:
    """One row of a timeline. `spans` are (from, to) in nanoseconds; an instant has equal ends.

    `group` is `faults`, `attacks`, `chain` or `alerts`. `nature` is `fault`, `attack`, `fork`,
    `reaction`, `violation`, or the severity of an alert.
    """

    group: str
    name: str
    nature: str
    spans: tuple[tuple[int, int], ...]
    title: str = ""

    @property
    def first_ns(self) -> int:
        return self.spans[0][0]

    @property
    def label(self) -> str:
        """The text that a chart shows: the title, or else the name."""
        return (self.title or self.name).replace("_", " ")


def lanes(data: RunData) -> list[EventLane]:
    """Return the rows of a replicate's timeline, by group and then by their first time."""
    found = [*disturbances(data), *_chain_events(data), *_alert_lanes(data)]
    order = list(dict.fromkeys(lane.group for lane in found))
    return sorted(found, key=lambda lane: (order.index(lane.group), lane.first_ns, lane.name))


def event_spans(data: RunData) -> pl.DataFrame:
    """Return one row for each span of a replicate's timeline."""
    rows = [(e.group, e.name, e.nature, *span) for e in lanes(data) for span in e.spans]
    text_columns = dict.fromkeys(("group", "name", "nature"), pl.String)
    schema = {**text_columns, "from_ns": pl.Int64, "to_ns": pl.Int64}
    return in_real_units(pl.DataFrame(rows, schema=schema, orient="row"))


def disturbances(data: RunData) -> Iterator[EventLane]:
    """Yield the faults, attacks and link rules of a replicate, each named by its kind and index.

    A bare index would read as a validator, so titles give a scenario path, and only where needed.
    """
    rows = data.table("faults").sort("time_ns", "source", "index").collect()
    for (source, index), rows_of_one in rows.group_by(["source", "index"], maintain_order=True):
        nature = "fault" if source == "fault" else "attack"
        if spans := active_spans(rows_of_one, data.scenario.duration_ns):
            kind = rows_of_one["kind"][0]
            is_alone = rows.filter(source=source, kind=kind).height == rows_of_one.height
            title = kind if is_alone else f"{kind} ({scenario_path(source, index)})"
            yield EventLane(f"{nature}s", f"{kind} {index}", nature, tuple(spans), title)
    end_ns = data.scenario.duration_ns
    for index, rule in enumerate(data.scenario.network.rules):
        if rule.start_ns < end_ns:
            span = (rule.start_ns, min(rule.end_ns or end_ns, end_ns))
            title = f"{rule.kind} (network.rules.{index})"
            yield EventLane("faults", f"{rule.kind} rule {index}", "fault", (span,), title)


def scenario_path(source: str, index: int) -> str:
    """Return where the scenario lists a fault or attack, such as `faults.2`."""
    return f"{'faults' if source == 'fault' else 'adversaries'}.{index}"


def active_spans(rows: pl.DataFrame, end_ns: int) -> list[tuple[int, int]]:
    """Return when a fault was active on any validator, from its rows of the table `faults`."""
    spans: list[tuple[int, int]] = []
    for _, group in rows.group_by(["node", "target"], maintain_order=True):
        begins, ends = (
            group.filter(event=event)["time_ns"].unique().sort().to_list()
            for event in ("begin", "end")
        )
        spans += [
            (at, ends[i] if (i := bisect_right(ends, at)) < len(ends) else end_ns) for at in begins
        ]
    return merge_spans(spans)


def merge_spans(spans: Iterable[tuple[int, int]]) -> list[tuple[int, int]]:
    """Return spans of time in order, with overlapping ones merged."""
    found: list[tuple[int, int]] = []
    for at, until in sorted(spans):
        if found and at < found[-1][1]:
            found[-1] = (found[-1][0], max(until, found[-1][1]))
        else:
            found.append((at, until))
    return found


def forks(data: RunData) -> pl.DataFrame:
    """Return one row for each fork: its kind, when it was first seen, and by how many."""
    return (
        data.table("forks")
        .filter(event="forked")
        .group_by("kind", "parent", "first", "second")
        .agg(
            first_ns=pl.col("time_ns").min(),
            validators=pl.col("node").n_unique(),
            branches=pl.col("branches").max(),
        )
        .sort("first_ns", "kind", "first", "second")
        .collect()
    )


def _chain_events(data: RunData) -> Iterator[EventLane]:
    """Yield the instants of forks, level changes, punishments and broken invariants."""
    instants: dict[str, tuple[str, str, pl.Series]] = {}
    if data.has("forks"):
        for (kind,), rows in forks(data).sort("kind").group_by("kind", maintain_order=True):
            instants[f"fork: {kind}"] = "fork", FORK_LABELS[kind], rows["first_ns"]
    rest: tuple[tuple[str, str, str, str, Mapping[str, str]], ...] = (
        ("forks", "reconciled", "branches reconciled", "reaction", {"event": "reconciled"}),
        ("levels", "level changes", "quorum changed", "reaction", {}),
        ("violations", "invariant broken", "invariant violated", "violation", {}),
        ("evidence", "punished", "validator penalised", "reaction", {"event": "punished"}),
    )
    for table, name, title, nature, those in rest:
        if data.has(table):
            instants[name] = nature, title, data.table(table).filter(**those).collect()["time_ns"]
    for name, (nature, title, times_ns) in instants.items():
        if len(times_ns):
            spans = tuple((at, at) for at in times_ns.unique().sort())
            yield EventLane("chain", name, nature, spans, title)


def _alert_lanes(data: RunData) -> Iterator[EventLane]:
    """Yield a timeline lane for each alert rule and severity, with the spans in which it fired."""
    if not data.has("alerts"):
        return
    end = data.scenario.duration_ns
    rows = data.table("alerts").sort("fired_ns", "rule", "series").collect()
    for (rule, severity), group in rows.group_by(["rule", "severity"], maintain_order=True):
        ends = [end if at < 0 else at for at in group["resolved_ns"]]
        spans = tuple(zip(group["fired_ns"].to_list(), ends, strict=True))
        yield EventLane("alerts", str(rule), str(severity), spans)
