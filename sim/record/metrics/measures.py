"""The ways to measure a metric from the tables of a replicate.

A measure returns an integer, or None if there was nothing to measure: without a submitted
transaction there is no commit latency. An `AtLeast` is a lower bound, because what it measures was
still in progress when the run ended. An `Approximate` is an estimate, such as one from a
histogram, with the range of the true value. `catalogue` says which metric has which measure.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import cached_property, partial
from typing import TypeAlias

import polars as pl

from sim.protocol.units import SECOND_NS
from sim.record.metrics import unfinished
from sim.record.metrics.histogram import LatencyHistogram, bucket_edges
from sim.record.metrics.in_time import BlameSums, SetbackSums, Timeliness, Waits, in_time_ppm
from sim.record.metrics.latencies import latency_histogram, refined
from sim.record.metrics.outcomes import (
    Outcomes,
    RequestCounts,
    Tables,
    few,
    flows,
    has_rows,
    honest_tables,
    known_rows,
    summed,
)
from sim.record.metrics.service import Prospects, RegionService, recorded_service
from sim.scenario.sections.checks import DEADLINE_NS, HONEST
from sim.settings.quantities import AtLeast
from sim.world.agents.kinds import GRID_NS, GROUPS


@dataclass(frozen=True, slots=True)
class TableFigure:
    """An aggregate over one table. `metrics_of` computes all aggregates of a table in one query.

    `expression` gives one integer, or null where there is nothing to measure.
    """

    table: str
    expression: pl.Expr

    def __call__(self, tables: Tables) -> int | None:
        value = summed(tables, tables(self.table).select(self.expression)).item()
        return None if value is None else int(value)


def _last_quarter_s(requests: RequestCounts) -> int:
    return requests.end_ns * 3 // 4 // SECOND_NS


def _sums_of(kinds: tuple[str, ...], by_kind: pl.DataFrame) -> Iterator[int]:
    """Yield the sum of each column after the first, over the rows of some kinds."""
    return map(sum, zip(*(row[1:] for row in by_kind.rows() if row[0] in kinds), strict=True))


class SharedMetricData:
    """The data from which many metrics of a replicate are derived, so that it is read only once."""

    def __init__(
        self, tables: Tables, halted_since_ns: int | None = None, deadline_ns: int = DEADLINE_NS
    ) -> None:
        self.tables = tables
        self.deadline_ns = deadline_ns
        self.outcomes = Outcomes(tables)
        sums = tables("latency").group_by("kind", "bucket").agg(pl.sum("count"), pl.min("second"))
        self._latencies = summed(tables, sums).rows()
        self._halted_since_ns = halted_since_ns
        self._waits: dict[tuple[str, ...], Waits] = {}
        self._judged_waits: dict[tuple[str, ...], Waits] = {}
        self.blocks = unfinished.block_times(tables)
        has_halted = halted_since_ns is not None
        self.stalled_since_ns = None if has_halted else unfinished.stalled_since_ns(tables)
        self.stopped_since_ns = halted_since_ns or self.stalled_since_ns

    @cached_property
    def honest(self) -> SharedMetricData:
        """The same data without the requests that attacks sent."""
        tables = honest_tables(self.tables)
        return (
            self
            if tables is self.tables
            else SharedMetricData(tables, self._halted_since_ns, self.deadline_ns)
        )

    @cached_property
    def service(self) -> dict[str, RegionService] | None:
        """The service that the agents of each region got; None if the run lacks the outcomes."""
        return recorded_service(self.tables, self.prospects)

    @cached_property
    def prospects(self) -> Prospects:
        """The expected outcome, by kind, of the agents' honest requests that wait at the end."""
        if self._setbacks is None:
            return {}
        of_groups = {kinds: self.honest.timeliness(kinds).prospect for kinds in GROUPS.values()}
        return {kind: prospect for kinds, prospect in of_groups.items() for kind in kinds}

    def latency_ns(self, kinds: tuple[str, ...], ppm: int) -> int | None:
        """Return a latency quantile of the admitted requests of some kinds."""
        # Held messages must not hide that the waits of the others grow.
        judged = self._judged_waits_of(kinds)
        return (judged if judged.is_falling_behind else self._waits_of(kinds)).latency_ns(ppm)

    def timeliness(self, kinds: tuple[str, ...]) -> Timeliness:
        """Return how many requests of some kinds were served by the deadline."""
        waits = self._judged_waits_of(kinds)
        if (setbacks := self._setbacks_of(kinds)) is None:
            blame = BlameSums(*_sums_of(kinds, self._blame))
            return waits.timeliness_by_traffic(blame, self.deadline_ns)
        has_failovers = kinds == GROUPS["registrations"]
        return waits.timeliness(setbacks, self.deadline_ns, has_failovers=has_failovers)

    def _setbacks_of(self, kinds: tuple[str, ...]) -> SetbackSums | None:
        return None if self._setbacks is None else SetbackSums(*_sums_of(kinds, self._setbacks))

    def _judged_waits_of(self, kinds: tuple[str, ...]) -> Waits:
        """Return the waits, whose trend rests only on requests that count against the network."""
        if kinds not in self._judged_waits:
            waits = self._waits_of(kinds)
            setbacks = self._setbacks_of(kinds)
            if setbacks is not None and waits.requests.released:
                waits = replace(waits, earlier_ns=self._earlier_unheld_ns(waits.requests))
            if setbacks is not None and setbacks.set_apart:
                waits = replace(waits, unexcused_ages=self._unexcused_ages(kinds))
            self._judged_waits[kinds] = waits
        return self._judged_waits[kinds]

    def _earlier_unheld_ns(self, messages: RequestCounts) -> int | None:
        """Return `Waits.earlier_ns` without the held messages, which are taken to be the slowest.

        It is at least one time step, since `_unexcused_ages` is no finer.
        """
        is_earlier = (pl.col("kind") == "message") & (pl.col("second") < _last_quarter_s(messages))
        released = few(flows(self.tables).filter(is_earlier, outcome="released").select("messages"))
        served = self.tables("latency").filter(is_earlier).group_by("bucket").agg(pl.sum("count"))
        slowest_first = served.collect(engine="streaming").sort("bucket", descending=True)
        unheld = slowest_first.filter(pl.col("count").cum_sum() > released["messages"].sum())
        return max(GRID_NS, bucket_edges(unheld["bucket"][0])[1]) if unheld.height else None

    def _unexcused_ages(self, kinds: tuple[str, ...]) -> dict[int, int]:
        """Count by age the requests that are not excused, and may still wait at the end.

        `setbacks` does not tell the overdue ones from those that were late in its last second.
        """
        last = self.tables("setbacks").select(pl.max("second")).collect(engine="streaming").item()
        rows = self.tables("setbacks").filter(
            pl.col("second") == (last or 0),
            pl.col("kind").is_in(kinds),
            pl.col("outcome").is_in(["late", "retrying", "waiting"]),
        )
        age_ns = self.outcomes.of(*kinds).end_ns - pl.col("offered_ns")
        return dict(few(rows.group_by(age_ns=age_ns).agg(pl.sum("count"))).rows())

    @cached_property
    def _setbacks(self) -> pl.DataFrame | None:
        """The `SetbackSums` of each kind; None if the table does not cover the run's requests."""
        if not has_rows(self.tables, "demand"):
            return None
        counts = (
            pl.col("count").filter(outcome=name).sum().alias(name) for name in SetbackSums._fields
        )
        sums = self.tables("setbacks").group_by("kind", "outcome").agg(pl.sum("count"))
        return sums.collect(engine="streaming").group_by("kind").agg(counts)

    @cached_property
    def _blame(self) -> pl.DataFrame:
        """The `BlameSums` columns of the `blame` table, summed by kind of request."""
        return few(
            known_rows(self.tables, "blame").group_by("kind").agg(pl.col(BlameSums._fields).sum())
        )

    def _waits_of(self, kinds: tuple[str, ...]) -> Waits:
        """Return the outcomes and latencies of the requests of some kinds. The result is cached."""
        if kinds not in self._waits:
            requests = self.outcomes.of(*kinds)
            served = Counter[int]()
            earlier = []
            for kind, bucket, count, first_second in self._latencies:
                if kind in kinds:
                    served[bucket] += count
                    if first_second < _last_quarter_s(requests):
                        earlier.append(bucket_edges(bucket)[1])
            needs_chain = kinds == GROUPS["transactions"]
            coarse = LatencyHistogram.of_buckets(served)
            self._waits[kinds] = Waits(
                requests,
                served,
                earlier_ns=max(earlier, default=None),
                has_halted=needs_chain and self._halted_since_ns is not None,
                finer=refined(coarse, self.tables, "latency", pl.col("kind").is_in(kinds)),
                # A stall since 0 may only mean that the run ended before its first commit.
                has_stalled=needs_chain and self.stalled_since_ns not in (None, 0),
            )
        return self._waits[kinds]


@dataclass(frozen=True, slots=True)
class SharedFigure:
    """A metric that needs no query of its own: all of them share one `SharedMetricData`."""

    derive: Callable[[SharedMetricData], int | None]

    def __call__(self, tables: Tables, deadline_ns: int = DEADLINE_NS) -> int | None:
        return self.derive(SharedMetricData(tables, deadline_ns=deadline_ns))


Measure: TypeAlias = Callable[[Tables], int | None]
"""A `TableFigure`, a `SharedFigure`, or a function of several tables."""
TIMED = {
    "commit_latency": GROUPS["transactions"],
    "delivery_latency": GROUPS["messages"],
    "lookup_latency": ("lookup_id",),
    "registration_latency": GROUPS["registrations"],
}
"""The kinds of requests that each latency covers."""
_TAKEN = pl.col("done_ns") - pl.col("asked_ns")
CONTAINED_CAUSES = ("tampering", "erasure_evasion", "offence", "denials", "breach")
"""The causes of incidents whose playbook has a step that contains them."""
Labels: TypeAlias = str | list[str]
"""The value that a column must have, or a list of the allowed values."""


def _where(conditions: tuple[pl.Expr, ...], labels: dict[str, Labels]) -> list[pl.Expr]:
    """Return `conditions`, followed by one condition for each `column=value` in `labels`."""
    named = (
        pl.col(name).is_in(label) if isinstance(label, list) else pl.col(name) == label
        for name, label in labels.items()
    )
    return [*conditions, *named]


def _of(values: pl.Expr, where: list[pl.Expr]) -> pl.Expr:
    """Return the values of the rows that meet all conditions."""
    return values.filter(*where) if where else values


def row_count(table: str, *conditions: pl.Expr, **labels: Labels) -> TableFigure:
    """Return the number of rows that meet all conditions."""
    return TableFigure(table, _of(pl.first(), _where(conditions, labels)).len())


def distinct(table: str, columns: list[str], **labels: Labels) -> TableFigure:
    """Return the number of distinct values of some columns."""
    return TableFigure(table, _of(pl.struct(columns), _where((), labels)).n_unique())


def total(table: str, column: str, *conditions: pl.Expr, **labels: Labels) -> TableFigure:
    """Return the sum of a column over the rows that meet all conditions."""
    return TableFigure(table, _of(pl.col(column), _where(conditions, labels)).sum())


def largest(table: str, values: pl.Expr, *conditions: pl.Expr, **labels: Labels) -> TableFigure:
    """Return the largest of some values over the rows that meet all conditions."""
    return TableFigure(table, _of(values, _where(conditions, labels)).max())


def share_of(table: str, column: str, part: pl.Expr, whole: pl.Expr) -> TableFigure:
    """Return the share of `part` in `whole`, in parts per million, or null if `whole` is 0."""
    amount = pl.col(column).cast(pl.Int64)
    return TableFigure(table, amount.filter(part).sum() * 1_000_000 // amount.filter(whole).sum())


def quantile(ppm: int, table: str, *conditions: pl.Expr, **labels: Labels) -> Measure:
    """Return a quantile of the latencies in a histogram table."""
    where = _where(conditions, labels)
    return lambda tables: latency_histogram(tables, table, *where).quantile_ns(ppm)


def of_requests(group: str, value: Callable[[RequestCounts], int | None]) -> SharedFigure:
    """Return a metric of the requests of one group."""
    return SharedFigure(lambda shared: value(shared.outcomes.of(*GROUPS[group])))


def pending(requests: RequestCounts) -> int:
    return requests.count("waiting") + requests.count("held")


def honest_only(figure: Measure | None) -> SharedFigure:
    """Return the measure that leaves the attackers' requests out of a metric of requests."""
    assert isinstance(figure, SharedFigure)
    return SharedFigure(lambda shared: figure.derive(shared.honest))


def in_time(*groups: str) -> SharedFigure:
    """Return the share of the honest requests of some groups that was served by the deadline."""
    return honest_only(
        SharedFigure(lambda shared: in_time_ppm(shared.timeliness(GROUPS[g]) for g in groups))
    )


def _request_latency(kinds: tuple[str, ...], ppm: int, shared: SharedMetricData) -> int | None:
    return shared.latency_ns(kinds, ppm)


def _block_latency(ppm: int, shared: SharedMetricData) -> int | None:
    """Return a quantile of the latencies of all proposed blocks; None until a quorum commits.

    A stalled or halted chain is still waiting for a block. If its waits cover a larger share of the
    run than the quantile's tail (1 % for p99), the result is a lower bound. That of a halted chain
    includes the wait, however many blocks were committed before.
    """
    ended, waiting = shared.blocks
    if not ended:
        return None
    latencies = LatencyHistogram.of_values(ended)
    found = latencies.quantile_ns(ppm, waiting)
    since_ns = shared.stopped_since_ns
    owed_ns = unfinished.owed_ns(shared.tables, since_ns, 1_000_000 - ppm) if since_ns else 0
    if not owed_ns:
        return found
    may_resume = shared.stalled_since_ns is not None
    return AtLeast(latencies.if_all_ended(ppm, waiting) if may_resume else max(found or 0, owed_ns))


def direct_messages(outcome: str) -> TableFigure:
    """Return the number of direct messages between agents with an outcome."""
    return total("traffic", "messages", lane="agents", kind="message", outcome=outcome)


def ratio(part: Measure, whole: Measure) -> Measure:
    """Return a measure of `part` / `whole` in parts per million, which is None if `whole` is 0."""

    def measure(tables: Tables) -> int | None:
        amount = whole(tables)
        return (part(tables) or 0) * 1_000_000 // amount if amount else None

    return measure


def transactions_committed(tables: Tables) -> int:
    """Return the transactions in committed blocks, without those that were committed before."""
    in_blocks = total("blocks", "transactions", status="committed")(tables) or 0
    return in_blocks - (total("duplicates", "count", kind="transaction")(tables) or 0)


def lookup_success(tables: Tables) -> int | None:
    """Return the share of the directory queries that found their host, in parts per million.

    Without a DHT, each query goes straight to its host, so this is the share that was answered.
    Queries still in flight at the end are then left out: unanswered queries count as failed only
    up to the number of messages that were retried or dropped because of a failed lookup. The
    sender's own timer may run out first, so timeouts count too.
    """
    sums = pl.col("lookups", "messages", "rounds").sum()
    asked, sent, rounds = tables("lookups").select(sums).collect().row(0)
    if not asked:
        return None
    found = total("lookups", "lookups", outcome="found")(tables) or 0
    if sent != rounds:  # Without a DHT, each round is exactly one message.
        return int(found * 1_000_000 // asked)
    answered = total("lookup_latency", "count")(tables) or 0
    lost = {"outcome": ["retried", "dropped"], "reason": ["lookup_failed", "timed_out"]}
    reported = total("traffic", "messages", lane="agents", **lost)(tables)
    settled = answered + max(asked - found, min(asked - answered, reported or 0))
    return answered * 1_000_000 // settled if settled else None


def hops_quantile(ppm: int) -> Measure:
    """Return a measure of a quantile of the hop counts of DHT lookups."""

    def measure(tables: Tables) -> int | None:
        counts = few(tables("lookup_hops").group_by("hops").agg(pl.sum("count"))).sort("hops")
        reached = counts.filter(pl.col("count").cum_sum() * 1_000_000 >= pl.sum("count") * ppm)
        return int(reached["hops"][0]) if reached.height else None

    return measure


def longest_unreachable(tables: Tables) -> int | None:
    """Return the longest time that a DHT's record was unreachable; a bound if one still is."""
    is_last = pl.col("second") == pl.max("second")
    longest = pl.max("longest_ns"), pl.col("unreachable").filter(is_last).sum()
    longest_ns, still = few(tables("dht_records").select(longest)).row(0)
    return AtLeast(longest_ns) if still else longest_ns


def replicas_bytes(tables: Tables) -> int | None:
    """Return the most memory that all replicas in a DHT took at once."""
    by_second = tables("dht_records").group_by("second").agg(pl.sum("stored_bytes"))
    most: int | None = few(by_second.select(pl.max("stored_bytes"))).item()
    return most


def rejoin_time(tables: Tables) -> int | None:
    """Return the longest time that a validator took to rejoin."""
    taken = pl.col("ended_ns") - pl.col("started_ns")
    is_open = pl.col("outcome") == "behind"
    longest, behind = tables("rejoins").select(taken.max(), is_open.any()).collect().row(0)
    return AtLeast(longest) if behind else longest


def stake_slashed(tables: Tables) -> int | None:
    """Return the stake that was burned by blocks that remained committed."""
    lasted = tables("blocks").filter(status="committed").select("block")
    burned = tables("slashes").join(lasted, on="block", how="semi").select(pl.col("burned").sum())
    return int(few(burned).item())


def acts_unrecorded(tables: Tables) -> int:
    """Count the actions that were refused or went unrecorded while the audit log was unwritable."""
    refused = total("access", "acts", decision="refused")(tables)
    went_on = total("audit", "acts", action="gap")(tables)
    return (refused or 0) + (went_on or 0)


def containment_time(tables: Tables) -> int | None:
    """Return the longest time from the detection of an incident to its containment."""
    steps = tables("incidents")
    begun = steps.filter(step="detect").select("incident", "cause", begun="time_ns")
    done = steps.filter(step="contain", outcome="done").select("incident", "time_ns")
    both = begun.join(done, on="incident", how="left")
    longest_ns = few(both.select((pl.col("time_ns") - pl.col("begun")).max())).item()
    waiting = both.filter(pl.col("time_ns").is_null(), pl.col("cause").is_in(CONTAINED_CAUSES))
    since_ns = few(waiting.select(pl.col("begun").min())).item()
    end_ns = unfinished.ended_ns(tables) or 0
    return unfinished.longest_of(longest_ns, None if since_ns is None else end_ns - since_ns)


def longest_request(*kinds: str) -> Measure:
    """Return a measure of the longest time that a request of a data subject took or has waited."""
    done, waiting = (_where((), {"kind": list(kinds), "outcome": o}) for o in ("done", "open"))
    since_ns = pl.col("asked_ns").filter(*waiting)
    return unfinished.longest_wait_ns("requests", _TAKEN.filter(*done), since_ns)


def failed_queries(tables: Tables) -> int:
    """Count the directory queries that found no replica."""
    return total("lookups", "lookups", pl.col("outcome") != "found")(tables) or 0


def _directory_latency(ppm: int, tables: Tables) -> int | None:
    """Return a quantile in which lookups that found no replica are slower than all others."""
    answered = latency_histogram(tables, "lookup_latency")
    failed = failed_queries(tables)
    return answered.quantile_ns(ppm, {answered.longest_ns + 1: failed} if failed else None)


def latency_measure(name: str, ppm: int) -> Measure:
    """Return the measure of any quantile of a latency, such as `commit_latency`."""
    if name.startswith(HONEST):
        return honest_only(latency_measure(name.removeprefix(HONEST), ppm))
    if name == "directory_latency":
        return partial(_directory_latency, ppm)
    if name == "block_latency":
        return SharedFigure(partial(_block_latency, ppm))
    return SharedFigure(partial(_request_latency, TIMED[name], ppm))


def completed_latencies(name: str, tables: Tables) -> LatencyHistogram:
    """Return the waits that have ended, among those of a latency such as `commit_latency`."""
    if name.startswith(HONEST):
        return completed_latencies(name.removeprefix(HONEST), honest_tables(tables))
    if name == "directory_latency":
        return latency_histogram(tables, "lookup_latency")
    if name == "block_latency":
        return LatencyHistogram.of_values(unfinished.block_latencies(tables))
    return latency_histogram(tables, "latency", pl.col("kind").is_in(TIMED[name]))
