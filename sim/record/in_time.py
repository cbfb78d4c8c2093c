"""Availability as users feel it: the share of their requests that are served by a deadline.

`sim/docs/model/outcomes.md` defines which requests are judged.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

import numpy as np

from sim.protocol.units import PPM, SECOND_NS
from sim.record.histogram import bucket_edges, quantile_ns
from sim.record.outcomes import RequestCounts
from sim.settings.quantities import AtLeast

_USERS_OWN = frozenset(
    (
        *("not_registered", "unknown_target"),
        *("sender_offline", "requester_offline", "store_full", "expired"),
    )
)
"""The reasons for which a request is dropped because an agent is unregistered or offline."""


class BlameSums(NamedTuple):
    """The sums of the table `blame` for one group of requests."""

    held_too_long: int = 0
    wrongly_refused: int = 0


class Timeliness(NamedTuple):
    """How many requests of one group were judged, and how many of them were served in time."""

    judged: int
    in_time: float
    """An estimate, since it includes the share of the waiting requests that will be in time."""
    is_lower_bound: bool
    """Whether requests count as late that have not reached their deadline yet."""


def timeliness(
    requests: RequestCounts, served: Mapping[int, int], blame: BlameSums, deadline_ns: int
) -> Timeliness:
    """Judge a group's requests. `served` maps latency buckets to the number of served requests.

    A waiting request fares like the served ones that had waited as long (a Kaplan-Meier estimate),
    so it is late if it has waited longer than all of them.
    """
    in_time = {b: served[b] for b in sorted(served) if bucket_edges(b)[1] <= deadline_ns}
    waiting = max(0, requests.count("waiting"))
    left = max(sum(in_time.values()), sum(served.values()) - blame.held_too_long)
    admitted = left + waiting
    # Ages are estimates. Without a margin, the oldest request of a healthy run could seem stuck.
    margin_ns = quantile_ns(in_time, PPM // 2) or 0
    ages_ns = [min(bucket_edges(bucket)[1] + margin_ns, deadline_ns) for bucket in in_time]
    slowest_ns = bucket_edges(max(served, default=0))[1] + margin_ns
    *older, overdue = _waiting_longer(requests, [*ages_ns, deadline_ns], margin_ns, slowest_ns)
    late = 1.0
    for count, still_waiting in zip(in_time.values(), older, strict=True):
        late *= 1 - count / (left + still_waiting)
        left -= count
    lost = sum(int(n.sum()) for reason, n in requests.dropped.items() if reason not in _USERS_OWN)
    is_open = not overdue and bool(older[-1] if older else waiting)
    judged = admitted + lost + blame.wrongly_refused
    if requests.behind_since_ns is not None:
        # The served requests predict nothing about those that wait ever longer.
        return Timeliness(judged, sum(in_time.values()), not overdue)
    return Timeliness(judged, admitted * (1 - late), is_open)


def in_time_ppm(groups: Iterable[Timeliness]) -> int | None:
    """Return the share of these groups' requests that was served in time; None without requests."""
    judged, in_time, is_lower_bound = map(sum, zip(*groups, strict=True))
    if not judged:
        return None
    share_ppm = round(in_time * PPM / judged)
    return AtLeast(share_ppm) if is_lower_bound else share_ppm


def _waiting_longer(
    requests: RequestCounts, ages_ns: list[int], usual_ns: int, slowest_ns: int
) -> list[int]:
    """Return for each age how many of the requests that wait at the end are older.

    Where their ages are not recorded, they count as the newest requests, and those of one second as
    evenly spread over it. If some would then have waited longer than any served one, they are stuck
    while others pass them. What has been in the backlog since some time, beyond its usual size, is
    then at least so old.
    """
    if stuck := requests.stuck:
        return [sum(count for own, count in stuck.items() if own >= age) for age in ages_ns]
    admitted = (requests.offered - requests.entered["refused"]).clip(min=0)
    so_far = np.concatenate(([0], admitted.cumsum()))
    edges_ns = np.minimum(np.arange(len(so_far)) * SECOND_NS, requests.end_ns)
    since_ns = requests.end_ns - np.array([*ages_ns, usual_ns, slowest_ns])
    newer = so_far[-1] - np.interp(since_ns, edges_ns, so_far)
    older = requests.count("waiting") - newer
    if older[-1] > 0:
        backlog = np.concatenate(([0], requests.entered["waiting"].cumsum()))
        never_left = np.minimum.accumulate(backlog[::-1])[::-1]
        older = np.maximum(older, np.interp(since_ns, edges_ns, never_left) - newer[-2])
    return list(older[:-2].clip(min=0).astype(np.int64).tolist())
