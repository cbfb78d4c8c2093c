"""Find when the users, who are agents or clients, were served again after a fault or an attack."""

from __future__ import annotations

import polars as pl

from sim.protocol.units import SECOND_NS
from sim.record.metrics.in_time import Prospect
from sim.record.metrics.latencies import timeliness_by_second
from sim.record.metrics.measures import SharedMetricData
from sim.record.metrics.outcomes import RequestCounts, Tables, ended_ns, few
from sim.record.metrics.service import TOLERATED, ServiceOutage
from sim.settings.quantities import AtLeast
from sim.world.agents.kinds import GROUPS


def user_outages(shared: SharedMetricData) -> list[ServiceOutage]:
    """Return the times in which users were not served; none for a run that lacks the outcomes."""
    if (regions := shared.service) is None:
        return []
    if regions:
        return [outage for service in regions.values() for outage in service.outages]
    transactions = shared.outcomes.of("transaction")
    unserved = max(transactions.older_than(shared.deadline_ns), transactions.stuck.total())
    if _prospect_of_clients(shared) is Prospect.LATE:
        unserved = transactions.count("waiting")
    return _served_late(shared.tables, shared.deadline_ns) + _left_waiting(transactions, unserved)


def observed_outages(shared: SharedMetricData) -> list[ServiceOutage]:
    """Return the users' outages without the times in which they were offline. Clients never are."""
    if regions := shared.service:
        return [outage for service in regions.values() for outage in service.observed_outages]
    return user_outages(shared)


def possible_outages(shared: SharedMetricData) -> list[ServiceOutage]:
    """Return the open outages that requests of unknown fate make if they turn out to be late."""
    if (regions := shared.service) is None:
        return []
    if regions:
        return [outage for service in regions.values() if (outage := service.possible_outage)]
    if _prospect_of_clients(shared) is not Prospect.UNKNOWN:
        return []
    transactions = shared.outcomes.of("transaction")
    return _left_waiting(transactions, transactions.count("waiting"))


def _prospect_of_clients(shared: SharedMetricData) -> Prospect:
    return shared.honest.timeliness(GROUPS["transactions"]).prospect


def _served_late(tables: Tables, deadline_ns: int) -> list[ServiceOutage]:
    """Return an outage for each second in which too many of the clients' commits were late.

    A client never retries, so its transaction waits from its submission until service is back.
    That time is known only to the second, and is rounded down.
    """
    rows = timeliness_by_second(tables, deadline_ns, pl.col("kind") == "transaction")
    late_share = 1 - pl.sum("in_time") / pl.sum("count")
    seconds = rows.group_by("second").agg(pl.max("least_ns"), share=late_share)
    return [
        ServiceOutage(second * SECOND_NS - longest_ns, second * SECOND_NS, False)
        for second, longest_ns, _ in seconds.filter(pl.col("share") > TOLERATED).rows()
    ]


def _left_waiting(transactions: RequestCounts, unserved: int) -> list[ServiceOutage]:
    """Return an open outage if `unserved` of the transactions that still wait are too many."""
    begin_ns = transactions.end_ns - max(transactions.waiting_ages_ns, default=0)
    offered_since = int(transactions.offered[begin_ns // SECOND_NS :].sum())
    if unserved <= TOLERATED * offered_since:
        return []
    return [ServiceOutage(begin_ns, transactions.end_ns, is_open=True)]


def served_again_ns(outages: list[ServiceOutage], from_ns: int, until_ns: int) -> int | None:
    """Return when the last outage that overlaps a period ended, or None if it never did.

    Without such an outage, that is the start of the period. A stray one counts only as the first.
    """
    during = [each for each in outages if each.end_ns > from_ns and each.begin_ns < until_ns]
    if any(each.is_open for each in during):
        return None
    first = min(during, default=None)
    ends_ns = (each.end_ns for each in during if each is first or not each.is_stray)
    return max(ends_ns, default=from_ns)


def recovery_time(shared: SharedMetricData) -> int | None:
    """Return the longest time that the chain and its users took to recover from a lost region."""
    tables = shared.tables
    steps = few(tables("recovery").filter(pl.col("step").is_in(["back", "not_back"])))
    if steps.is_empty():
        return None
    outages = user_outages(shared)
    possible = possible_outages(shared)
    longest_ns = 0
    is_open = False
    for step, back_ns, taken_ns in steps.select("step", "time_ns", "value_ns").rows():
        lost_ns = back_ns - taken_ns
        # The first transaction to get stuck may be submitted after the chain is back.
        until_ns = back_ns + shared.deadline_ns
        served_ns = served_again_ns(outages, lost_ns, until_ns)
        is_doubtful = served_again_ns(possible, lost_ns, until_ns) is None
        is_open |= step == "not_back" or served_ns is None or is_doubtful
        end_ns = ended_ns(tables) if served_ns is None else served_ns
        longest_ns = max(longest_ns, taken_ns, (end_ns or back_ns) - lost_ns)
    return AtLeast(longest_ns) if is_open else longest_ns
