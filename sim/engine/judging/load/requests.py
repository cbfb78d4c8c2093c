"""Count the honest requests of one group that a limit refused, or that the network lost."""

from __future__ import annotations

from contextlib import suppress

import numpy as np
import polars as pl

from sim.engine.judging.load.judgement import LoadFinding
from sim.engine.judging.machine_use import MachineAccount
from sim.faults.kinds import Outage
from sim.faults.places import names_of
from sim.protocol.units import PPM, SECOND_NS
from sim.record.folder.runs import NotRecorded
from sim.record.metrics.outcomes import RequestCounts, few, outcome_of
from sim.scenario.model import Scenario
from sim.scenario.notes.offered import online_share
from sim.world.agents.kinds import GROUPS
from sim.world.chance import I64

LOST = 0.01
"""The largest share of a group of requests that may fail or be refused at a limit."""
FEW_LOST = 2
"""With little traffic, so many lost requests decide nothing."""
_REGISTRATION_LIMITS = "agents.directory.registration_limits"
_LIMITS = {
    "rate_limited": "agents.admission",
    "ingress_full": "agents.ingress",
    "gateway_registrations": _REGISTRATION_LIMITS,
    "all_registrations": _REGISTRATION_LIMITS,
}
"""The keys that set the limits at which agents' requests are refused, by the recorded reason."""
_REMEDIES = {
    "gateway_down": "agents.failover",
    "lookup_failed": "agents.directory.replicas",
    "unknown_target": "agents.directory.replicas",
}
"""The keys that bear most on a failure, by the recorded reason."""


def unreachable_share(scenario: Scenario, lost: str) -> float:
    """Return the share of all agents that are offline in a lost place, and so do not fail over."""
    if (agents := scenario.agents) is None:
        return 0.0
    region = lost.partition("/")[0]
    living = zip(agents.placement.regions, agents.placement.counts(PPM), strict=True)
    there = sum(count for home, count in living if region in (home, home.partition(":")[0]))
    return there / PPM * (1 - online_share(agents))


def out_of_reach(scenario: Scenario, group: str) -> float:
    """Return the share of a group that no network could serve after its scenario's outages."""
    if group != "messages":
        return 0.0
    outages = (fault for fault in scenario.faults if isinstance(fault, Outage))
    lasting = (each for each in outages if each.until_ns is None and each.lasting is None)
    return sum(unreachable_share(scenario, name) for each in lasting for name in names_of(each)[1])


class LostRequests:
    """The refused and the failed requests of one group, with one count per second."""

    def __init__(self, account: MachineAccount, group: str, requests: RequestCounts) -> None:
        self._scenario = account.scenario
        self._group = group
        self._requests = requests
        self._failed = {
            reason: counts
            for reason, counts in requests.dropped.items()
            if outcome_of(reason) == "failed"
        }
        self._failed["unknown_target"] = _wrongly_refused(account, group, requests)
        failed = sum(self._failed.values(), np.zeros_like(requests.offered))
        if group == "messages":
            failed = _to_online_agents(account, requests, failed)
        self.counts: I64 = failed + requests.over_a_limit

    def share(self, first: int, end: int) -> float:
        """Return the lost share of the requests between two seconds."""
        offered = int(self._requests.offered[first:end].sum())
        return min(1.0, float(self.counts[first:end].sum() / max(1, offered)))

    def are_many(self, first: int, end: int) -> bool:
        """Return whether the requests lost from second `first` to `end` exceed the tolerance."""
        return self._is_many(int(self.counts[first:end].sum()), first, end)

    def are_few_without(self, reasons: set[str], first: int, end: int) -> bool:
        """Return whether the losses in a period are tolerable without those for `reasons`."""
        apart = sum(self._failed[why][first:end].sum() for why in reasons & self._failed.keys())
        return not self._is_many(int(self.counts[first:end].sum() - apart), first, end)

    def _is_many(self, lost: int, first: int, end: int) -> bool:
        return bool(lost > max(FEW_LOST, LOST * self._requests.offered[first:end].sum()))

    def finding(self, first: int, end: int) -> LoadFinding:
        """Describe the losses between two seconds by their most common kind."""
        share = self.share(first, end)
        times_ns = first * SECOND_NS, self._requests.end_ns
        if 2 * self._requests.over_a_limit[first:end].sum() >= self.counts[first:end].sum():
            return LoadFinding("refusals", self._group, share, "", self._limit(), *times_ns)
        cause = max(self._failed, key=lambda reason: self._failed[reason][first:end].sum())
        setting = _REMEDIES.get(cause, "")
        return LoadFinding("failures", self._group, share, cause, setting, *times_ns)

    def many_refusals(self) -> list[LoadFinding]:
        """Describe the refusals of the whole run, if they are more than a carried load may have."""
        refused = self._requests.over_a_limit
        share = float(refused.sum() / max(1, self._requests.count("offered")))
        if share < LOST:
            return []
        seconds = refused.nonzero()[0].tolist()
        times_ns = seconds[0] * SECOND_NS, (seconds[-1] + 1) * SECOND_NS
        return [LoadFinding("refusals", self._group, share, "", self._limit(), *times_ns)]

    def _limit(self) -> str:
        """Return the key of the setting whose limit has dropped the most requests."""
        if self._scenario.agents is None:
            return "clients.mempool"
        return _LIMITS[max(_LIMITS, key=lambda each: sum(self._requests.dropped.get(each, ())))]


def _to_online_agents(account: MachineAccount, messages: RequestCounts, failed: I64) -> I64:
    """Return the failed messages per second, without those whose receivers were offline.

    Those count only if they overflow the egress, as the held messages of returning agents can.
    """
    try:
        rows = few(account.tables("setbacks").filter(kind="message"))
    except NotRecorded:
        # Their expected number is taken off instead.
        expected = out_of_reach(account.scenario, "messages") * messages.offered
        return np.asarray((failed - np.ceil(expected)).clip(min=0), np.int64)
    unexcused = np.zeros_like(failed)
    _add_by_second(unexcused, rows.filter(outcome="failed"), "count")
    on_return = np.zeros_like(failed)
    _add_by_second(on_return, rows.filter(outcome="missed_on_return"), "count")
    unexcused += on_return.clip(max=messages.dropped.get("egress_full", 0))
    return np.asarray(unexcused.clip(max=failed))


def _wrongly_refused(account: MachineAccount, group: str, requests: RequestCounts) -> I64:
    """Return the requests per second that were refused because the registry had failed."""
    counts = np.zeros_like(requests.offered)
    if not requests.count("refused"):
        return counts
    with suppress(NotRecorded):
        rows = few(account.tables("blame").filter(pl.col("kind").is_in(GROUPS[group])))
        _add_by_second(counts, rows, "wrongly_refused")
    return counts


def _add_by_second(counts: I64, rows: pl.DataFrame, column: str) -> None:
    """Add a column of some rows to the counts of their seconds. Later rows go to the last one."""
    seconds = rows["second"].to_numpy().clip(max=len(counts) - 1)
    np.add.at(counts, seconds, rows[column].to_numpy())
