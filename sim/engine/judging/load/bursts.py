"""Find the token buckets that spend more than they earn, and those that have paid for a burst.

A bucket starts full. Once it is empty, requests are refused or consensus slows down, so only a
longer run shows what is carried then.
"""

from __future__ import annotations

from collections.abc import Iterator

import polars as pl

from sim.engine.judging.load.judgement import LoadFinding
from sim.engine.judging.load.requests import LOST
from sim.engine.judging.machine_use import MachineAccount, ResourceUse
from sim.engine.judging.token_buckets import BUCKETS
from sim.engine.judging.utilisation import resource_name
from sim.faults.of_machines import KmsThrottle
from sim.protocol.units import PPM, SECOND_NS
from sim.record.folder.runs import NotRecorded
from sim.record.metrics.outcomes import Outcomes, few
from sim.world.agents.kinds import GROUPS
from sim.world.cloud.custody import custody_of

_REFILLING = 0.5
"""A token bucket that uses less of its rate than this is saving again, whatever chance adds."""
_OVERSPENT = 1.02
"""An empty bucket spends what it earns. It can exceed that by this factor through rounding."""
_WAITING_PER_VALIDATOR = 3
"""A validator may wait for a proposal, a vote and a timeout to be signed when a period ends."""


def last_third(account: MachineAccount, first: int) -> int:
    """Return the second with which the last third of a period begins."""
    return first + 2 * (account.ended_ns // SECOND_NS - first) // 3


def lasting_uses(account: MachineAccount, first: int) -> list[ResourceUse]:
    """Return resource usage from second `first` on; for `refilling` buckets, its last third."""
    late = _late_buckets(account, first)
    paid = _mostly_idle(late)
    whole = [use for use in account.uses(first) if use.station not in paid]
    return whole + [use for use in late if use.station in paid]


def refilling(account: MachineAccount, first: int) -> set[str]:
    """Return the kinds of bucket that are mostly idle by the last third of a period.

    Whatever they spent before that has paid for a burst.
    """
    return _mostly_idle(_late_buckets(account, first))


def _mostly_idle(buckets: list[ResourceUse]) -> set[str]:
    busy = (use for use in buckets if use.used_ppm >= _REFILLING * PPM)
    return set(BUCKETS) - {use.station for use in busy}


def overspent(account: MachineAccount, first: int) -> Iterator[LoadFinding]:
    """Yield a doubt if a gateway's token bucket drains faster than it refills at a period's end."""
    use = max(_late_buckets(account, first), key=lambda each: each.used_ppm, default=None)
    if use is not None and use.used_ppm > _OVERSPENT * PPM:
        name = resource_name(use.station, use.lane)
        yield LoadFinding("full", detail=f"the {name} is drained faster than it refills")


def _late_buckets(account: MachineAccount, first: int) -> list[ResourceUse]:
    return [use for use in account.uses(last_third(account, first)) if use.station in BUCKETS]


def other_bursts(account: MachineAccount, first: int) -> Iterator[LoadFinding]:
    """Yield a doubt for each key service and retry budget that relies on its burst allowance."""
    yield from _beyond_quotas(account, first)
    yield from _beyond_throttles(account, first)
    yield from _beyond_retry_budget(account, last_third(account, first))


def _beyond_quotas(account: MachineAccount, first: int) -> Iterator[LoadFinding]:
    """Yield a doubt for each key service that is asked for too much from the second `first` on."""
    clouds = account.scenario.clouds
    if clouds is None or not clouds.custody:
        return
    inside, span_ns = account.seconds(first)
    try:
        signatures = account.tables("signatures").filter(inside)
    except NotRecorded:
        return
    by_region = signatures.group_by(pl.col("region").cast(pl.String)).agg(pl.sum("asked"))
    for region, asked in by_region.sort("region").collect().iter_rows():
        if (custody := custody_of(clouds, region)) is None:
            continue
        granted = custody.rate_nhz / SECOND_NS * span_ns / SECOND_NS
        if asked > granted + _WAITING_PER_VALIDATOR * account.regions.count(region):
            times = f"{asked / granted:.1f} times"
            detail = f"the key service of {region} is asked for {times} its quota"
            yield LoadFinding("full", detail=detail, setting="clouds.custody")


def _beyond_throttles(account: MachineAccount, first: int) -> Iterator[LoadFinding]:
    """Yield a doubt for each `kms_throttle` fault whose quota only its burst allowance hides."""
    for index, fault in enumerate(account.scenario.faults):
        if not isinstance(fault, KmsThrottle) or fault.quota_nhz is None:
            continue
        if not fault.lasts_until(account.ended_ns):
            continue
        most_in_a_region = max(map(account.regions.count, set(account.regions)))
        voters = most_in_a_region if fault.per == "region" else 1
        late_ns = max(fault.at_ns, last_third(account, first) * SECOND_NS)
        is_too_fast = _excess(account, late_ns, voters, fault.quota_nhz) > voters
        if is_too_fast and _excess(account, fault.at_ns, voters, fault.quota_nhz) < fault.burst:
            detail = "a throttled key service signs more than its quota"
            yield LoadFinding("full", detail=detail, setting=f"faults.{index}.quota")


def _excess(account: MachineAccount, from_ns: int, voters: int, quota_nhz: int) -> float:
    """Return by how many signatures the votes of some validators exceed a quota from a time on."""
    proposed = account.tables("blocks").filter(pl.col("proposed_ns") >= from_ns)
    blocks = int(few(proposed.select(pl.len())).item())
    granted = quota_nhz / SECOND_NS * max(0, account.ended_ns - from_ns) / SECOND_NS
    return voters * blocks - granted


def _beyond_retry_budget(account: MachineAccount, late: int) -> Iterator[LoadFinding]:
    """Yield a doubt if agents retry more from the second `late` on than their requests earn.

    An agent that stays at a lost gateway needs a retry for each request. Requests that no retry
    rescues, such as messages to a lost region's offline agents, are no sign of that.
    """
    agents = account.scenario.agents
    if agents is None or (budget := agents.retries.budget) is None:
        return
    kinds = (kind for group in GROUPS.values() for kind in group)
    offered = int(Outcomes(account.tables, end_ns=account.ended_ns).of(*kinds).offered[late:].sum())
    traffic = account.tables("traffic").filter(pl.col("second") >= late, lane="agents")
    counts = few(traffic.group_by("outcome", "reason").agg(pl.sum("messages")))
    per_request = counts.filter(outcome="retried")["messages"].sum() / max(1, offered)
    at_lost_gateways = counts.filter(reason="gateway_down")
    retried = int(at_lost_gateways.filter(outcome="retried")["messages"].sum())
    given_up = int(at_lost_gateways.filter(outcome="dropped")["messages"].sum())
    are_cut_off = retried - agents.retries.limit * given_up > LOST * offered
    if max(per_request, 1 if are_cut_off else 0) > budget.ratio_ppm / PPM:
        detail = "agents retry more often than their budgets allow in the long run"
        yield LoadFinding("full", detail=detail, setting="agents.retries.budget")
