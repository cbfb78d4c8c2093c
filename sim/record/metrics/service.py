"""Find the agents' outages, and the share of them that was served, from the outcomes of requests.

The requests that a region offers in a time step are a sample of how its agents fare at that time.
The tables `demand` and `setbacks` count them. `sim/docs/model/agents.md` has the definitions.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from itertools import pairwise, starmap
from math import comb
from typing import NamedTuple, TypeAlias

import numpy as np
import polars as pl
from numpy.typing import NDArray

from sim.protocol.units import SECOND_NS
from sim.record.folder.errors import NotRecorded
from sim.record.metrics.in_time import Prospect
from sim.record.metrics.outcomes import Tables, ended_ns, few
from sim.world.agents.kinds import GRID_NS
from sim.world.chance import I64

TOLERATED = 0.01
"""There is an outage while more than this share of a region's requests are not served."""
_SIGNIFICANCE = 0.05
"""An outage is over only if it would serve so many requests in a row at most this often."""
_CONVINCING_REQUESTS = 300
"""So many requests without a failure show that under 1 % fail, with a confidence of 95 %."""
_SHORTEST_BREAK_NS = SECOND_NS
"""Failures come in bursts with blocks and retries, so a shorter break does not end an outage."""
_LONGEST_BREAK_NS = 10 * SECOND_NS
"""A break of this length separates two outages even in a region that sends few requests."""
_FEW_ONLINE = 0.1
"""A region counts as offline while at most this share of its peak of agents is online."""
_LEFT_OUT = ("excused", "served_on_return", "missed_on_return", "waiting_on_return")
"""The time at which a message for an offline agent was offered says nothing about the service."""

Prospects: TypeAlias = Mapping[str, Prospect]
"""For each kind of request, what `in_time.py` expects of those that wait at the end."""


class ServiceOutage(NamedTuple):
    """A time in which users were not served. An open one lasts until the run ends."""

    begin_ns: int
    end_ns: int
    is_open: bool
    is_stray: bool = False
    """Whether it is so small that the time since the region's last outage counts as served."""


@dataclass(frozen=True)
class RegionService:
    """The requests of one region. The arrays have an entry for each time step that had any."""

    end_ns: int
    """When the run ended."""
    time_ns: I64
    online: I64
    online_ns: NDArray[np.float64]
    """The time that a step stands for, until the next one with requests, summed over the agents
    that were online in it."""
    offline_ns: I64
    """The time for which the region was offline between a step and the next one with requests."""
    requests: I64
    unserved: I64
    undecided: I64
    """The requests that could still be served in time when the run ended."""
    doubtful: I64
    """Those of the undecided requests whose fate earlier requests do not predict."""
    failures: pl.DataFrame
    """The rows of `setbacks` for the unserved requests."""

    @cached_property
    def outages(self) -> list[ServiceOutage]:
        """The outages, in the order of time. One that begins before another has ended joins it."""
        found: list[ServiceOutage] = []
        for outage in filter(None, starmap(self._outage, self._failing_spans)):
            if found and outage.begin_ns <= found[-1].end_ns:
                end_ns = max(found[-1].end_ns, outage.end_ns)
                found[-1] = ServiceOutage(found[-1].begin_ns, end_ns, outage.is_open)
            else:
                found.append(outage)
        return found[:1] + list(starmap(self._judged_after, pairwise(found)))

    @cached_property
    def observed_outages(self) -> list[ServiceOutage]:
        """The outages without the times in which the region was offline and sent no request.

        Service may have been back then, so the true outages lie between these and `outages`.
        """
        return [part for outage in self.outages for part in self._observed_parts(outage)]

    def _observed_parts(self, outage: ServiceOutage) -> Iterator[ServiceOutage]:
        """Yield the parts of an outage that remain once the region's offline periods are cut."""
        first, after = self.time_ns.searchsorted([outage.begin_ns, outage.end_ns]).tolist()
        is_last_before_absence = self.offline_ns[first:after] >= _SHORTEST_BREAK_NS
        begin_ns = outage.begin_ns
        for step in first + np.flatnonzero(is_last_before_absence):
            left_ns = int(self.time_ns[step]) + GRID_NS
            yield outage._replace(begin_ns=begin_ns, end_ns=left_ns, is_open=False)
            if step + 1 == after:
                return
            begin_ns = int(self.time_ns[step + 1])
        yield outage._replace(begin_ns=begin_ns)

    def _judged_after(self, earlier: ServiceOutage, outage: ServiceOutage) -> ServiceOutage:
        """Return an outage, marked as stray if few requests have failed since an earlier one."""
        first, after = self.time_ns.searchsorted([earlier.end_ns, outage.end_ns]).tolist()
        failed, decided = self._counts(first, after - 1)
        return outage._replace(is_stray=not outage.is_open and failed <= TOLERATED * decided)

    @cached_property
    def unserved_share(self) -> NDArray[np.float64]:
        """The share of each step's requests that were not served, without the doubtful ones.

        In an outage that lasts until the end, undecided requests fail as often as earlier ones.
        """
        unserved = self.unserved.astype(np.float64)
        if self.outages and self.outages[-1].is_open:
            first, last = self._failing_spans[-1]
            last = first + int(np.flatnonzero(self.unserved[first : last + 1])[-1])
            failed, decided = self._counts(first, last)
            expected = failed / decided * self.requests[first:]
            most = unserved[first:] + self.undecided[first:] - self.doubtful[first:]
            unserved[first:] = expected.clip(unserved[first:], most)
        return np.asarray(unserved / self.requests)

    @property
    def unserved_agents(self) -> NDArray[np.float64]:
        """The online agents of each step that were not served."""
        return self.online * self.unserved_share

    @property
    def lost_ns(self) -> float:
        """The time for which online agents were not served, summed over the agents."""
        return float(self.unserved_share @ self.online_ns)

    @property
    def doubtful_ns(self) -> float:
        """The further time that is lost if all doubtful requests are late."""
        return float(self.doubtful / self.requests @ self.online_ns)

    @property
    def possible_outage(self) -> ServiceOutage | None:
        """The outage that the doubtful requests make if they are late; None if they are too few."""
        times_ns = self.time_ns[self.doubtful > TOLERATED * self.requests]
        return ServiceOutage(int(times_ns[0]), self.end_ns, is_open=True) if len(times_ns) else None

    def unserved_since(self, from_ns: int) -> tuple[int, int]:
        """Return the unserved and the decided requests among those offered from a time on."""
        return self._counts(int(self.time_ns.searchsorted(from_ns)), len(self.time_ns) - 1)

    @cached_property
    def _sums(self) -> I64:
        """The unserved and the decided requests before each step, and then those of all steps."""
        counts = np.stack((self.unserved, self.requests - self.undecided))
        return np.pad(counts.cumsum(axis=1), ((0, 0), (1, 0)))

    def _counts(self, first: int, last: int) -> tuple[int, int]:
        """Return the unserved and the decided requests of the steps from `first` to `last`."""
        unserved, decided = (self._sums[:, last + 1] - self._sums[:, first]).tolist()
        return unserved, decided

    @cached_property
    def _failing_spans(self) -> list[tuple[int, int]]:
        """The first and the last step of each series of steps in which too many requests fail.

        Undecided requests begin no outage, since a healthy network has them too. But they are no
        sign of recovery either, so they prolong an outage whose end has not been shown.
        """
        tolerated = TOLERATED * self.requests
        spans: list[tuple[int, int]] = []
        for step in np.flatnonzero(self.unserved + self.undecided > tolerated).tolist():
            has_failed = self.unserved[step] > tolerated[step]
            is_over = not spans or self._is_served_again(*spans[-1], step)
            if spans and (not is_over or (has_failed and self._is_brief(spans[-1][1], step))):
                spans[-1] = spans[-1][0], step
            elif has_failed:
                spans.append((step, step))
        return spans

    def _is_served_again(self, first: int, last: int, before: int) -> bool:
        """Return whether the requests between a span and a later step show that the span ended."""
        failed, decided = self._counts(first, last)
        # Laplace's rule of succession, so that a single failure does not count as certainty.
        share = max(TOLERATED, (failed + 1) / (decided + 2))
        _, later = self._counts(last + 1, before - 1)
        return bool((1 - share) ** later <= _SIGNIFICANCE)

    def _is_brief(self, last: int, step: int) -> bool:
        """Return whether the break between two failing steps is too short to part two outages."""
        break_ns = self.time_ns[step] - self.time_ns[last] - GRID_NS
        _, requests = self._counts(last + 1, step - 1)
        is_sparse = requests < _CONVINCING_REQUESTS and break_ns < _LONGEST_BREAK_NS
        return bool(break_ns < _SHORTEST_BREAK_NS or is_sparse)

    def _outage(self, first: int, last: int) -> ServiceOutage | None:
        """Return the outage of a span of failing steps; None if its failures are few after all."""
        begin_ns = int(self.time_ns[first])
        is_open = not self._is_served_again(first, last, len(self.time_ns))
        end_ns = self.end_ns
        if not is_open:
            # A retry may have rescued the requests of the outage's last seconds. The attempts of
            # the unserved ones show that the failure went on.
            served_ns = max(int(self.time_ns[last + 1]), self._last_failure_ns(first, last))
            end_ns = min(end_ns, served_ns)
        failed, decided = self._counts(first, int(self.time_ns.searchsorted(end_ns)) - 1)
        # The last steps of a run have no later requests that could show a stray failure to be one.
        is_stray = is_open and self._was_served(first) and _may_be_noise(failed, decided)
        if is_stray or failed <= TOLERATED * decided:
            return None
        return ServiceOutage(begin_ns, end_ns, is_open)

    def _was_served(self, step: int) -> bool:
        """Return whether enough requests were decided since the last failing span before `step`."""
        earlier = max((last for _, last in self._failing_spans if last < step), default=-1)
        _, requests = self._counts(earlier + 1, step - 1)
        return requests >= _CONVINCING_REQUESTS

    def _last_failure_ns(self, first: int, last: int) -> int:
        """Return when all but the tolerated share of a span's unserved requests had last failed."""
        is_within = pl.col("offered_ns").is_between(self.time_ns[first], self.time_ns[last])
        rows = self.failures.filter(is_within).sort("until_ns")
        so_far = rows["count"].cum_sum().to_numpy()
        return int(rows["until_ns"][int(so_far.searchsorted((1 - TOLERATED) * so_far[-1]))])


def _may_be_noise(failed: int, decided: int) -> bool:
    """Return whether a few failures are statistically consistent with the tolerated rate."""
    if failed > TOLERATED * _CONVINCING_REQUESTS:
        return False
    fewer = sum(
        comb(decided, count) * TOLERATED**count * (1 - TOLERATED) ** (decided - count)
        for count in range(failed)
    )
    return 1 - fewer > _SIGNIFICANCE


def service_by_region(
    tables: Tables, prospects: Prospects | None = None
) -> dict[str, RegionService]:
    """Return the service of each region whose agents sent a request that can be judged.

    Without `prospects`, all requests that wait at the end fare like earlier ones.
    Raises NotRecorded for a run that did not record the outcomes by time step.
    """
    demand = few(tables("demand").select("source_region", "time_ns", "online", "requests"))
    if demand.is_empty():
        return {}
    setbacks = _setbacks(tables)
    end_ns = ended_ns(tables) or int(demand["time_ns"].to_numpy().max()) + GRID_NS
    regions = demand.sort("source_region", "time_ns").partition_by("source_region", as_dict=True)
    found = {
        str(region): _region_service(
            rows, setbacks.filter(source_region=region), end_ns, prospects or {}
        )
        for (region,), rows in regions.items()
    }
    return {region: service for region, service in found.items() if len(service.time_ns)}


def _setbacks(tables: Tables) -> pl.DataFrame:
    """Return the `setbacks` table, with the many rows of excluded outcomes summed by step."""
    is_left_out = pl.col("outcome").cast(pl.String).is_in(_LEFT_OUT)
    steps = (
        tables("setbacks").filter(is_left_out).group_by("source_region", "offered_ns", "outcome")
    )
    parts = (tables("setbacks").filter(~is_left_out), steps.agg(pl.sum("count")))
    return pl.concat((each.collect(engine="streaming") for each in parts), how="diagonal")


def recorded_service(
    tables: Tables, prospects: Prospects | None = None
) -> dict[str, RegionService] | None:
    """Return the service of each region, or None for a run that did not record the outcomes."""
    try:
        return service_by_region(tables, prospects)
    except NotRecorded:
        return None


def _region_service(
    demand: pl.DataFrame, setbacks: pl.DataFrame, end_ns: int, prospects: Prospects
) -> RegionService:
    """Count one region's requests per time step as unserved or undecided, from `setbacks`."""
    time_ns = demand["time_ns"].to_numpy()
    steps = time_ns.searchsorted(setbacks["offered_ns"].to_numpy())
    counts = setbacks["count"].to_numpy()

    def by_step(is_counted: NDArray[np.bool_]) -> I64:
        sums = np.zeros(len(time_ns), np.int64)
        np.add.at(sums, steps[is_counted], counts[is_counted])
        return sums

    def has_outcome(*outcomes: str) -> NDArray[np.bool_]:
        return setbacks["outcome"].cast(pl.String).is_in(outcomes).to_numpy()

    def has_prospect(prospect: Prospect) -> NDArray[np.bool_]:
        kinds = [kind for kind, own in prospects.items() if own is prospect]
        return setbacks["kind"].cast(pl.String).is_in(kinds).fill_null(False).to_numpy()

    # A failed attempt counts at once, unless retries have proved to help in this region.
    retries_help = counts[has_outcome("recovered")].sum() >= counts[has_outcome("retrying")].sum()
    is_under_way = has_outcome("waiting", "retrying")
    may_be_in_time = is_under_way if retries_help else has_outcome("waiting")
    is_undecided = may_be_in_time & ~has_prospect(Prospect.LATE)
    is_missed = has_outcome("failed", "late", "late_at_departure")
    is_unserved = is_missed | (is_under_way & ~is_undecided)
    requests = demand["requests"].to_numpy() - by_step(has_outcome(*_LEFT_OUT))
    judged = np.flatnonzero(requests > 0)
    return RegionService(
        end_ns=end_ns,
        time_ns=time_ns[judged],
        online=demand["online"].to_numpy().clip(min=1)[judged],
        online_ns=np.add.reduceat(_online_ns(demand, end_ns), judged),
        offline_ns=np.add.reduceat(_offline_ns(demand, end_ns), judged),
        requests=requests[judged],
        unserved=by_step(is_unserved)[judged],
        undecided=by_step(is_undecided)[judged],
        doubtful=by_step(is_undecided & has_prospect(Prospect.UNKNOWN))[judged],
        failures=setbacks.filter(is_unserved),
    )


def _online_ns(demand: pl.DataFrame, end_ns: int) -> NDArray[np.float64]:
    """Return the time from each row of a region until its next, summed over the online agents."""
    online = demand["online"].to_numpy().astype(np.float64)
    spans_ns = np.diff(demand["time_ns"].to_numpy(), append=end_ns)
    # The sender of a request was online in its step, even if nobody is when the step ends.
    senders_ns = spans_ns.clip(max=GRID_NS) * (demand["requests"].to_numpy() > 0)
    return np.asarray(np.maximum(online * spans_ns, senders_ns))


def _offline_ns(demand: pl.DataFrame, end_ns: int) -> I64:
    """Return the time from each row of a region until its next, or 0 if it was not offline."""
    online = demand["online"].to_numpy()
    spans_ns = np.diff(demand["time_ns"].to_numpy(), append=end_ns)
    return np.where(online <= _FEW_ONLINE * online.max(), spans_ns, 0)
