"""Find when the users, who are agents or clients, were served again after a fault or an attack."""

from __future__ import annotations

import polars as pl

from sim.protocol.units import SECOND_NS
from sim.record.metrics.latencies import timeliness_by_second
from sim.record.metrics.outcomes import Outcomes, RequestCounts, Tables, ended_ns, few
from sim.record.metrics.service import TOLERATED, ServiceOutage, recorded_service
from sim.settings.quantities import AtLeast


def user_outages(tables: Tables, deadline_ns: int) -> list[ServiceOutage]:
    """Return the times in which users were not served; none for a run that lacks the outcomes."""
    if (regions := recorded_service(tables)) is None:
        return []
    if regions:
        return [outage for service in regions.values() for outage in service.outages]
    transactions = Outcomes(tables).of("transaction")
    return _served_late(tables, deadline_ns) + _left_waiting(transactions, deadline_ns)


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


def _left_waiting(transactions: RequestCounts, deadline_ns: int) -> list[ServiceOutage]:
    """Return an open outage if too many transactions are overdue or stuck when the run ends."""
    unserved = max(transactions.older_than(deadline_ns), transactions.stuck.total())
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


def recovery_time(tables: Tables, deadline_ns: int) -> int | None:
    """Return the longest time that the chain and its users took to recover from a lost region."""
    steps = few(tables("recovery").filter(pl.col("step").is_in(["back", "not_back"])))
    if steps.is_empty():
        return None
    outages = user_outages(tables, deadline_ns)
    longest_ns = 0
    is_open = False
    for step, back_ns, taken_ns in steps.select("step", "time_ns", "value_ns").rows():
        lost_ns = back_ns - taken_ns
        # The first transaction to get stuck may be submitted after the chain is back.
        served_ns = served_again_ns(outages, lost_ns, back_ns + deadline_ns)
        is_open |= step == "not_back" or served_ns is None
        end_ns = ended_ns(tables) if served_ns is None else served_ns
        longest_ns = max(longest_ns, taken_ns, (end_ns or back_ns) - lost_ns)
    return AtLeast(longest_ns) if is_open else longest_ns
