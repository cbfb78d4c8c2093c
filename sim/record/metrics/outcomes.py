"""The outcomes of the agents' and clients' requests, second by second, read from the tables.

At any time, each offered request has exactly one of the `OUTCOMES`, which
`sim/docs/model/measures.md` defines. The tables count per second, so start times have a
resolution of one second.
"""

from __future__ import annotations

from bisect import insort
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import cached_property, partial
from itertools import pairwise
from typing import TypeAlias

import numpy as np
import polars as pl

from sim.protocol.units import PPM, SECOND_NS
from sim.record.folder.errors import NotRecorded
from sim.record.tables.closed import ClosedTables
from sim.record.tables.definitions import table_of
from sim.world.chance import I64

Tables: TypeAlias = Callable[[str], pl.LazyFrame]
"""Returns a table by name: `lambda name: run.table(name, point=0, replicate=0)`."""

OUTCOMES = ("served", "waiting", "held", "refused", "expired", "failed")
_OVER_A_LIMIT = frozenset(
    ("rate_limited", "ingress_full", "gateway_registrations", "all_registrations")
)
"""Reasons for a refusal that mean too much load."""
_REFUSED = _OVER_A_LIMIT | {"not_registered", "unknown_target", "store_full"}
_EXPIRED = frozenset(("expired", "requester_offline", "withdrawn"))
FLOODS = ("agent_spam", "registration_flood")
"""The attacks that send requests of their own."""
_WITH_ATTACKS = ("traffic", "flows", "latency")
"""The tables of requests. A table `attack_NAME` holds the attackers' part of each."""
_PARTS = 4
"""An overload's backlog grows through each of this many parts of the second half of a run."""
_GROWS_PPM = 50_000
"""The backlog must grow by at least this share of the requests offered in that half."""

# A run of under 8 s needs this length and this growth, since single blocks move its backlog.
_FEWEST_SECONDS = 3
_GROWS_BRIEFLY_PPM = 250_000


def outcome_of(reason: str) -> str:
    """Return the outcome of a request that was dropped for a reason."""
    return "refused" if reason in _REFUSED else "expired" if reason in _EXPIRED else "failed"


def few(query: pl.LazyFrame) -> pl.DataFrame:
    """Collect a query that reads few rows or keeps most of them, for which streaming is slower."""
    return query.collect(engine="in-memory")


def summed(tables: Tables, query: pl.LazyFrame) -> pl.DataFrame:
    """Collect a query that reduces tables of any size. It streams unless all of them are small."""
    is_small = isinstance(tables, ClosedTables) and not tables.files
    return few(query) if is_small else query.collect(engine="streaming")


def known_rows(tables: Tables, name: str) -> pl.LazyFrame:
    """Return a table; if it was not recorded, the rows that others imply, which are often none.

    This is for tables that only refine an answer, since no rows do not mean that nothing happened.
    """
    try:
        return tables(name)
    except NotRecorded as lacking:
        rows = lacking.estimate() if lacking.estimate else None
        return pl.LazyFrame(schema=table_of(name).schema) if rows is None else rows


def ended_ns(tables: Tables) -> int | None:
    """Return when the run ended; None where that is not recorded."""
    return max(few(known_rows(tables, "ending"))["time_ns"].to_list(), default=None)


def flows(tables: Tables) -> pl.LazyFrame:
    """Return the agents' traffic per second. A run with `record.step` keeps it in `flows`."""
    return tables("flows") if has_rows(tables, "flows") else tables("traffic").filter(lane="agents")


def has_attack_traffic(tables: Tables) -> bool:
    """Return whether attacks sent requests of their own.

    Raises NotRecorded if they did, but the run has no table of those requests.
    """
    if has_rows(tables, "attack_traffic"):
        return True
    if has_rows(tables, "faults", kind=FLOODS):
        tables("attack_traffic")  # It is empty only if it was recorded.
    return False


def has_rows(tables: Tables, name: str, **among: tuple[str, ...]) -> bool:
    """Return whether a table was recorded and has a row with one of the values in each column."""
    if isinstance(tables, ClosedTables) and not (among and tables.has_rows(name)):
        return tables.has_rows(name)
    conditions = [pl.col(column).is_in(values) for column, values in among.items()]
    try:
        return bool(few(tables(name).filter(True, *conditions).head(1)).height)
    except NotRecorded:
        return False


def honest_tables(tables: Tables) -> Tables:
    """Return the tables without the requests that attacks sent; `tables` itself if none did.

    Any measure of requests that is given these tables describes the honest users. Raises
    NotRecorded as `has_attack_traffic` does.
    """
    return partial(_without_attacks, tables) if has_attack_traffic(tables) else tables


def _without_attacks(tables: Tables, name: str) -> pl.LazyFrame:
    """Return a table, from whose sums those of the attackers have been subtracted."""
    if name == "waiting":
        return tables(name).filter(origin="workload")
    if name == "fine_latency":
        return _fine_without_attacks(tables(name))
    if name not in _WITH_ATTACKS:
        return tables(name)
    whole = tables(name)
    table = table_of(name)
    schema = whole.collect_schema()
    sums = [n for n in table.names if n not in table.keys]
    attacks = tables(f"attack_{name}").with_columns(-pl.col(sums), lane=pl.lit("agents"))
    both = pl.concat([whole, attacks.select(pl.col(n).cast(kind) for n, kind in schema.items())])
    left = both.group_by(n for n in schema if n not in sums).agg(pl.col(sums).sum())
    return left.filter(pl.col(sums[0]) > 0).select(*schema)


def _fine_without_attacks(whole: pl.LazyFrame) -> pl.LazyFrame:
    """Subtract the attackers' rows of `fine_latency` from those of all requests."""
    sign = pl.when(histogram="attack_latency").then(-1).otherwise(1)
    both = whole.with_columns(
        pl.col("histogram").replace("attack_latency", "latency"), pl.col("count") * sign
    )
    left = both.group_by(pl.exclude("count")).agg(pl.sum("count"))
    return left.filter(pl.col("count") > 0)


@dataclass(frozen=True)
class RequestCounts:
    """The requests of some kinds in one replicate. Each array has one count per second."""

    end_ns: int
    offered: I64
    entered: Mapping[str, I64]
    """For each outcome, the requests that entered it in each second, minus those that left it."""
    dropped: Mapping[str, I64]
    """For each reason, the number of requests that were dropped."""
    released: int
    """Messages that left a store because their receivers came back."""
    recorded_ages: Mapping[int, int] = field(default_factory=dict)
    """The number of waiting requests by age in nanoseconds, or nothing if it is not recorded."""

    def count(self, outcome: str) -> int:
        """Return how many requests had an outcome when the run ended, or were `offered`."""
        return int((self.offered if outcome == "offered" else self.entered[outcome]).sum())

    def share_ppm(self, outcome: str) -> int | None:
        """Return the share of the offered requests with an outcome; None if none was offered."""
        offered = self.count("offered")
        return self.count(outcome) * 1_000_000 // offered if offered else None

    @property
    def backlog(self) -> list[int]:
        """The number of requests that were waiting in the network at the end of each second."""
        waiting = self.entered["waiting"].cumsum()[: self.end_ns // SECOND_NS]
        # Without rows for `released` messages, the sum is too low.
        return list(waiting.clip(min=0).tolist())

    @property
    def over_a_limit(self) -> I64:
        """The number of requests that were refused at a limit in each second."""
        counts = (each for reason, each in self.dropped.items() if reason in _OVER_A_LIMIT)
        return sum(counts, np.zeros_like(self.offered))

    @cached_property
    def _admissions(self) -> I64:
        """The number of requests that were offered and not refused in each second."""
        return (self.offered - self.entered["refused"]).clip(min=0)

    @cached_property
    def backlog_ages_s(self) -> list[float]:
        """For each `backlog`, the seconds in which that many requests had last been admitted.

        That is the age of the oldest one if they are served in order. Unlike the backlog, it does
        not rise with the load of a network that keeps up.
        """
        so_far = np.concatenate(([0], self._admissions.cumsum()))
        seconds = np.arange(len(so_far))
        ends = slice(1, len(self.backlog) + 1)
        return list(seconds[ends] - np.interp(so_far[ends] - self.backlog, so_far, seconds))

    @cached_property
    def stuck(self) -> Counter[int]:
        """The waiting requests that newer ones have passed by more than a second, by age."""
        newest_s = int(np.searchsorted(self._admissions[::-1].cumsum(), self.count("waiting"))) + 1
        ages = self.recorded_ages.items()
        return Counter({age_ns: n for age_ns, n in ages if age_ns > (newest_s + 1) * SECOND_NS})

    def older_than(self, age_ns: float) -> int:
        """Return how many of the waiting requests have waited longer than `age_ns`."""
        return sum(count for own_ns, count in self.waiting_ages_ns.items() if own_ns > age_ns)

    @cached_property
    def waiting_ages_ns(self) -> Mapping[int, int]:
        """The number of waiting requests by age."""
        # Requests without a recorded age are taken to be the newest possible ones.
        none = [0] * len(self.offered)
        recorded = Counter(self.recorded_ages)
        everyone, newer = (self._newest(n, none) for n in (self.count("waiting"), recorded.total()))
        return recorded + (everyone - newer)

    def unanswered_ages_ns(self, failed_at_least_ns: int = 0) -> dict[int, int]:
        """Count the admitted requests that are waiting or have failed, by age.

        Those that are not `stuck` have their ages in whole seconds, as `traffic` gives them.
        Failed ones count as at least `failed_at_least_ns` old, such as the longest latency.
        """
        waiting = self.count("waiting") - self.stuck.total()
        others = self._newest(waiting, self.entered["failed"].tolist(), failed_at_least_ns)
        return dict(others + self.stuck)

    def least_ages_ns(self, failed_at_least_ns: int) -> Counter[int]:
        """Return `unanswered_ages_ns`, but with every age that is recorded."""
        waiting = self.count("waiting")
        unanswered = self._newest(waiting, self.entered["failed"].tolist(), failed_at_least_ns)
        failed = unanswered - self._newest(waiting, [0] * len(self.offered))
        return Counter(self.waiting_ages_ns) + failed

    def _newest(
        self, waiting: int, failures: list[int], failed_at_least_ns: int = 0
    ) -> Counter[int]:
        """Count requests by age as the newest possible ones, since a gateway serves in order."""
        admitted = self._admissions.tolist()
        ages = Counter[int]()
        waiting = max(0, waiting)
        failed = 0
        failed_since = next((s for s, count in enumerate(failures) if count), len(admitted))
        for second in reversed(range(len(admitted))):
            if not waiting and not failed and second < failed_since:
                break
            age_ns = max(0, self.end_ns - (second + 1) * SECOND_NS)
            failed += failures[second]
            of_waiting = min(waiting, admitted[second])
            of_failed = min(failed, admitted[second] - of_waiting)
            waiting = waiting - of_waiting
            failed = failed - of_failed
            ages[age_ns] += of_waiting
            ages[max(age_ns, failed_at_least_ns)] += of_failed
        return +ages

    @property
    def overloaded_since_ns(self) -> int | None:
        """`behind_since_ns` of a run that is long enough for its start not to matter."""
        return self.behind_since_ns if self.end_ns >= 2 * _PARTS * SECOND_NS else None

    @cached_property
    def behind_since_ns(self) -> int | None:
        """The time from which the backlog grows until the end of the run, or None.

        The backlog must grow throughout the second half of the run, and its age with it.
        """
        waiting = self.backlog
        seconds = len(waiting)
        if seconds < _FEWEST_SECONDS:
            return None
        half = waiting[seconds // 2 - 1 :]
        parts = min(_PARTS, len(half) - 1)
        marks = [half[(len(half) - 1) * part // parts] for part in range(parts + 1)]
        share = (_GROWS_PPM if seconds >= 2 * _PARTS else _GROWS_BRIEFLY_PPM) / PPM
        least = share * int(self.offered[seconds // 2 : seconds].sum())
        if any(b <= a for a, b in pairwise(marks)) or marks[-1] - marks[0] < least:
            return None
        # A backlog that swings with the blocks may rise from mark to mark by chance.
        part = (len(half) - 1) // parts
        if min(half[-part:]) <= max(half[:part]):
            return None
        ages_s = self.backlog_ages_s[seconds // 2 - 1 :]
        if ages_s[-1] - ages_s[0] < share / 2 * (len(ages_s) - 1):
            return None
        usual = self.count("offered") // seconds
        if waiting[-1] <= usual:
            return None
        return self._last_normal_ns(usual)

    def _last_normal_ns(self, offered_per_s: int) -> int:
        """Return the end of the last second with a normal backlog, or 0 if there was none.

        A backlog is normal if it is no more than the requests of one second, or if its age is no
        more than the median until then. A network that keeps up may well take several seconds.
        """
        earlier_s: list[float] = []
        last = 0
        for second, waiting in enumerate(self.backlog):
            age_s = self.backlog_ages_s[second]
            is_usual_age = bool(earlier_s) and age_s <= earlier_s[len(earlier_s) // 2]
            if waiting <= offered_per_s or is_usual_age:
                last = second + 1
            insort(earlier_s, age_s)
        return last * SECOND_NS


class Outcomes:
    """All requests of one replicate, from one grouped query over its traffic.

    With `honest`, the requests that attacks sent are left out; see `honest_tables`. A caller that
    knows when the run ended gives `end_ns`, and needs no table `ending` then. With
    `release_delay_ns`, released messages count as held for the whole seconds of that delay.
    """

    def __init__(
        self, tables: Tables, *, honest: bool = False, end_ns: int = 0, release_delay_ns: int = 0
    ) -> None:
        self._release_delay_s = release_delay_ns // SECOND_NS
        tables = honest_tables(tables) if honest else tables
        keys = ("kind", "outcome", "reason")
        sums = flows(tables).group_by("second", *keys).agg(pl.col("messages").sum())
        rows = summed(tables, sums)
        seconds = int(rows["second"].to_numpy().max(initial=-1)) + 1
        self._end_ns = end_ns or ended_ns(tables) or seconds * SECOND_NS
        self._seconds = max(seconds, self._end_ns // SECOND_NS)
        self._rows = rows.partition_by(keys, as_dict=True)
        self._requests: dict[tuple[str, ...], RequestCounts] = {}
        self._ages = few(known_rows(tables, "waiting").select("kind", "age_ns", "count")).rows()

    def of(self, *kinds: str) -> RequestCounts:
        """Return the requests of these kinds together."""
        if kinds not in self._requests:
            self._requests[kinds] = self._count_requests(kinds)
        return self._requests[kinds]

    def _count_requests(self, kinds: tuple[str, ...]) -> RequestCounts:
        """Sum the requests of some kinds into counts per second, by outcome and by drop reason."""
        none = np.zeros(self._seconds, np.int64)
        events = dict.fromkeys(("offered", "delivered", "stored", "released"), none)
        dropped: dict[str, I64] = {}
        for (kind, event, reason), rows in self._rows.items():
            if kind in kinds and event != "retried":
                sums, key = (dropped, reason) if event == "dropped" else (events, event)
                sums[key] = sums.get(key, none).copy()
                sums[key][rows["second"].to_numpy()] += rows["messages"].to_numpy()
        entered = dict.fromkeys(OUTCOMES, none)
        entered["served"] = events["delivered"]
        sent_on = np.pad(events["released"], (self._release_delay_s, 0))[: self._seconds]
        entered["held"] = events["stored"] - sent_on - dropped.get("expired", none)
        for reason, counts in dropped.items():
            entered[outcome_of(reason)] = entered[outcome_of(reason)] + counts
        entered["waiting"] = events["offered"] - sum(entered.values())
        released = int(events["released"].sum())
        ages = Counter[int]()
        for kind, age_ns, count in self._ages:
            if kind in kinds:
                ages[age_ns] += count
        return RequestCounts(self._end_ns, events["offered"], entered, dropped, released, ages)
