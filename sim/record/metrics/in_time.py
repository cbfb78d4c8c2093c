"""How long users wait: latencies, and the share of their requests that are served by a deadline.

Both include the requests that still wait at the end. The `README.md` beside this module says how.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from functools import cached_property
from typing import NamedTuple

from sim.protocol.units import PPM, SECOND_NS
from sim.record.metrics.histogram import LatencyHistogram, bucket_edges, quantile_ns
from sim.record.metrics.outcomes import RequestCounts
from sim.settings.quantities import Approximate, AtLeast, Between, estimated, range_of

_USERS_OWN = frozenset(
    (
        *("not_registered", "unknown_target"),
        *("sender_offline", "requester_offline", "store_full", "expired", "withdrawn"),
    )
)
"""The reasons for which a request is dropped because an agent is unregistered or offline, or no
longer needs it."""
_CLEARLY = 1.2
"""A time is clearly longer than another if it is this many times as long."""
_MANY_PPM = 5_000
"""From this share of all requests on, unusual waits at the end leave the result open."""


class BlameSums(NamedTuple):
    """The sums of the table `blame` for one group of requests."""

    held_too_long: int = 0
    wrongly_refused: int = 0


class SetbackSums(NamedTuple):
    """The sums of the table `setbacks` for one group of requests, by outcome."""

    excused: int = 0
    failed: int = 0
    late: int = 0
    retrying: int = 0
    waiting: int = 0
    served_on_return: int = 0
    missed_on_return: int = 0
    waiting_on_return: int = 0
    late_at_departure: int = 0

    @property
    def set_apart(self) -> int:
        """The number of excused and offline-related requests, which are not judged by latency."""
        on_return = self.served_on_return + self.missed_on_return + self.waiting_on_return
        return self.excused + on_return + self.late_at_departure


class _Unserved(NamedTuple):
    """The judged requests of one group that were not served in time, or not yet."""

    late: int
    lost: int
    young: int
    """Those that still wait, and whose deadline has not passed."""


class Prospect(Enum):
    """What becomes of the requests of one group that wait at the end, within their deadline."""

    AS_EARLIER = auto()
    """Nothing suggests that most of them fare worse than earlier requests."""
    UNKNOWN = auto()
    """Any number of them may be late."""
    LATE = auto()
    """All of them will be late."""


class Timeliness(NamedTuple):
    """How many requests of one group were judged, and how many of them are served in time.

    `least` and `most` are equal unless the fate of the waiting requests cannot be estimated.
    """

    judged: int
    least: float
    most: float
    fewer: float = 0
    more: float = 0
    """How many fewer or more may be in time, because the deadline lies inside a bucket."""
    prospect: Prospect = Prospect.AS_EARLIER


@dataclass(frozen=True)
class Waits:
    """How long the requests of one group took, and how long the unserved ones have waited."""

    requests: RequestCounts
    served: Mapping[int, int]
    """The number of served requests in each latency bucket."""
    earlier_ns: int | None = None
    """The longest latency before the last quarter of the run; None if none was served by then."""
    has_halted: bool = False
    """Whether the waiting requests can never be served."""
    finer: LatencyHistogram | None = None
    """The latencies of `served`, if they are known more finely."""
    unexcused_ages: Mapping[int, int] | None = None
    """Upper bounds on the ages and the numbers of the waiting requests that count against the
    network. None if all count. A message for an offline agent may wait while the service is good.
    """
    has_stalled: bool = False
    """Whether the requests wait for a chain that has stopped, and may resume at any time."""

    @cached_property
    def _latencies(self) -> LatencyHistogram:
        return self.finer or LatencyHistogram.of_buckets(self.served)

    @cached_property
    def is_falling_behind(self) -> bool:
        """Whether waits grow at the end, so that the served requests do not predict the others."""
        if self.has_halted or self.has_stalled or self._has_growing_queue:
            return True
        if self.earlier_ns is None:
            return False
        record_ns = _CLEARLY * self.earlier_ns
        are_many = self._are_many(self._older_than(record_ns))
        return are_many and bucket_edges(max(self.served, default=0))[1] > record_ns

    @property
    def _has_growing_queue(self) -> bool:
        """Whether the backlog grows with requests that count, and these are served in order."""
        requests = self.requests
        if requests.behind_since_ns is None:
            return False
        if self.unexcused_ages is not None:
            offered_per_s = requests.count("offered") * SECOND_NS / requests.end_ns
            if sum(self.unexcused_ages.values()) <= offered_per_s:
                return False
        return not any(self._older_than(age_ns - 1) for age_ns in requests.stuck)

    def _older_than(self, age_ns: float) -> int:
        """Return how many of the waiting requests that count are older than `age_ns`."""
        waiting = self.requests.older_than(age_ns)
        if self.unexcused_ages is None:
            return waiting
        unexcused = sum(n for own_ns, n in self.unexcused_ages.items() if own_ns > age_ns)
        return min(waiting, unexcused)

    def latency_ns(self, ppm: int) -> int | None:
        """Return a latency quantile of the admitted requests; unanswered ones count as late."""
        found = self._estimate_ns(ppm)
        if not isinstance(found, AtLeast):
            return found
        # Whatever the estimate says, no request can take less than it has already waited.
        slowest_ns = self._latencies.longest_ns
        ages_ns = self.requests.least_ages_ns(slowest_ns)
        least_ns = self._latencies.if_all_ended(ppm, ages_ns)
        # The estimate is a bound only while waits grow. A stalled chain may serve them all at once.
        return AtLeast(least_ns if self.has_stalled else max(found, least_ns))

    def _estimate_ns(self, ppm: int) -> int | None:
        """Return the Kaplan-Meier estimate of a quantile, or a lower bound if there is none."""
        slowest_ns = self._latencies.longest_ns
        ages_ns = self.requests.unanswered_ages_ns(slowest_ns)
        found = self._latencies.quantile_ns(ppm, ages_ns)
        if found is None or not self.is_falling_behind:
            return found
        as_slowest = Counter[int]()
        for age_ns, count in ages_ns.items():
            as_slowest[max(age_ns, slowest_ns)] += count
        worst = self._latencies.quantile_ns(ppm, as_slowest) or 0
        if isinstance(worst, AtLeast) and self.has_halted:
            return worst
        if isinstance(worst, AtLeast) or worst > 1.05 * found:
            return AtLeast(range_of(found)[0])
        return found

    def timeliness(
        self, setbacks: SetbackSums, deadline_ns: int, *, has_failovers: bool = False
    ) -> Timeliness:
        """Judge the requests of agents, of which `setbacks` lists those that were not in time.

        With `has_failovers`, the excused requests that were in time are left out too, because no
        user has asked for them.

        In a period, `setbacks` lists all that wait at the end, and `requests` only those that were
        offered in it. The others do not count. The requests that a period serves from before it
        stand in for as many young ones, or else quick failures would weigh too little.
        """
        requests = self.requests
        dropped = sum(int(counts.sum()) for counts in requests.dropped.values())
        # Each dropped request is failed or set apart. `record.step` may cut some off a period.
        failed = min(setbacks.failed, dropped)
        other_drops = dropped - failed
        apart = setbacks.set_apart - other_drops
        listed_young = setbacks.retrying + setbacks.waiting
        not_young = max(0, sum(requests.recorded_ages.values()) - listed_young)
        young = min(listed_young, max(0, requests.count("waiting") - not_young))

        def judge(within: int) -> Timeliness:
            slow = sum(self.served.values()) - within + not_young
            slow_apart = min(apart, max(0, slow - setbacks.late))
            failovers = min(within, apart - slow_apart) if has_failovers else 0
            unserved = _Unserved(slow - slow_apart, failed, young)
            return self._timeliness(unserved, deadline_ns, within - failovers, failovers)

        return self._with_returns(self._with_error(judge, deadline_ns), setbacks)

    def _with_returns(self, others: Timeliness, setbacks: SetbackSums) -> Timeliness:
        """Add the messages that count although their receivers have been offline."""
        served = setbacks.served_on_return
        missed = setbacks.missed_on_return + setbacks.late_at_departure
        # A healthy network also has a few of them under way.
        unknown = setbacks.waiting_on_return if self._are_many(setbacks.waiting_on_return) else 0
        return others._replace(
            judged=others.judged + served + missed + unknown,
            least=others.least + served,
            most=others.most + served + unknown,
        )

    def _are_many(self, count: int) -> bool:
        return count * PPM >= _MANY_PPM * self.requests.count("offered")

    def timeliness_by_traffic(self, blame: BlameSums, deadline_ns: int) -> Timeliness:
        """Judge requests that `setbacks` does not cover, such as those of clients."""
        requests = self.requests
        overdue = requests.older_than(deadline_ns)
        lost = sum(int(n.sum()) for why, n in requests.dropped.items() if why not in _USERS_OWN)
        young = max(0, requests.count("waiting") - overdue)

        def judge(sure: int) -> Timeliness:
            # A message whose receiver came back after the deadline is late or still under way.
            late = max(0, sum(self.served.values()) - sure + overdue - blame.held_too_long)
            unserved = _Unserved(late, lost + blame.wrongly_refused, young)
            return self._timeliness(unserved, deadline_ns, sure)

        return self._with_error(judge, deadline_ns)

    def _with_error(self, judge: Callable[[int], Timeliness], deadline_ns: int) -> Timeliness:
        """Apply `judge` to the number of latencies within the deadline, and to its range."""
        within = self._latencies.count_within(deadline_ns)
        found = judge(within)
        if not isinstance(within, Approximate):
            return found
        fewer = found.least - judge(within.least).least
        more = judge(within.most).most - found.most
        return found._replace(fewer=max(0, fewer), more=max(0, more))

    def _fastest(self, count: int) -> dict[int, int]:
        """Return how many of the `count` fastest served requests are in each bucket."""
        buckets = {}
        for bucket in sorted(self.served):
            if taken := min(count, self.served[bucket]):
                buckets[bucket] = taken
                count -= taken
        return buckets

    def _timeliness(
        self, unserved: _Unserved, deadline_ns: int, sure: int, failovers: int = 0
    ) -> Timeliness:
        """Judge the requests, given that `sure` of the served ones were in time.

        A waiting request fares like the served ones that had waited as long (a Kaplan-Meier
        estimate). Where these predict nothing, it may or may not be in time until its deadline.
        The `failovers` that were in time too are taken to have had the same latencies as `sure`.
        """
        requests = self.requests
        in_time = self._fastest(sure + failovers) if sure else {}
        overdue = self._older_than(deadline_ns)
        missed = unserved.late
        young = unserved.young
        judge = sure + sum(unserved)
        if self.is_falling_behind:
            # In a queue that is clearly longer than the deadline, the newest will be late too.
            queue_ns = max(requests.backlog_ages_s[-1:], default=0) * SECOND_NS
            if self.unexcused_ages is not None:
                queue_ns = min(queue_ns, max(self.unexcused_ages, default=0))
            # The length of a stall does not tell how soon it will end.
            is_too_long = queue_ns > _CLEARLY * deadline_ns and not self.has_stalled
            if self.has_halted or is_too_long:
                return Timeliness(judge, sure, sure, prospect=Prospect.LATE)
            return Timeliness(judge, sure, sure + young, prospect=Prospect.UNKNOWN)
        # Without a margin, the oldest request of a healthy run could seem stuck.
        margin_ns = 0 if overdue else quantile_ns(in_time, PPM // 2) or 0
        # Excused messages have waited for their receivers, and so are among the oldest.
        not_young = max(overdue, requests.count("waiting") - young)
        left: float = sure + missed
        late = 1.0
        unmatched = young
        for bucket, with_failovers in in_time.items():
            count = with_failovers * sure / (sure + failovers)
            unmatched = max(0, requests.older_than(bucket_edges(bucket)[1] + margin_ns) - not_young)
            late *= 1 - count / (left + unmatched)
            left -= count
        estimate = (sure + missed + young) * (1 - late)
        if overdue or not unmatched:
            return Timeliness(judge, estimate, estimate)
        if unmatched <= young / 2:
            return Timeliness(judge, estimate, sure + young)
        # A run that ends before its first answer has shown no wait to be unusual.
        prospect = Prospect.UNKNOWN if sure else Prospect.AS_EARLIER
        return Timeliness(judge, sure, sure + young, prospect=prospect)


def in_time_ppm(groups: Iterable[Timeliness]) -> int | None:
    """Return the share of these groups' requests that was served in time; None without requests."""
    counts = ((each.judged, each.least, each.most, each.fewer, each.more) for each in groups)
    judge, least, most, fewer, more = map(sum, zip(*counts, strict=True))
    if not judge:
        return None
    least_ppm = max(0, round((least - fewer) * PPM / judge))
    most_ppm = min(PPM, round((most + more) * PPM / judge))
    estimate_ppm = round(least * PPM / judge)
    if estimate_ppm == round(most * PPM / judge):
        return estimated(estimate_ppm, least_ppm, most_ppm)
    return share_between(least_ppm, most_ppm)


def share_between(least_ppm: int, most_ppm: int) -> int:
    """Return a share as a `Between` range, or as a plain integer if both ends are equal."""
    return least_ppm if least_ppm == most_ppm else Between(least_ppm, most_ppm)
