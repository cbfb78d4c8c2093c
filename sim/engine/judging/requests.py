"""Count the honest requests of each `service` check, by the second in which they were offered."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple, TypeAlias

import numpy as np
import polars as pl
from numpy.typing import ArrayLike, NDArray

from sim.engine.judging.machine_use import MachineAccount
from sim.engine.judging.slow_state import held_loss, lapse_loss
from sim.protocol.units import PPM, SECOND_NS
from sim.record.metrics.latencies import timeliness_by_second
from sim.record.metrics.outcomes import Outcomes, RequestCounts, few
from sim.scenario.demand import closed_loop_kinds
from sim.scenario.model import Scenario
from sim.world.agents.kinds import GROUPS

Counts: TypeAlias = NDArray[np.float64]

HELD, REGISTERED = "service.held", "service.registered"
_UNSERVED = ("failed", "late", "missed_on_return", "late_at_departure")
_UNDECIDED = ("retrying", "waiting", "waiting_on_return")
_OF_STORES = ("expired", "store_full")
_OF_RECORDS = ("not_registered", "unknown_target")
_KEYS = {
    "rate_limited": "agents.admission",
    "ingress_full": "agents.ingress",
    "gateway_registrations": "agents.directory.registration_limits",
    "all_registrations": "agents.directory.registration_limits",
    "gateway_down": "agents.failover",
    "lookup_failed": "agents.directory.replicas",
}
"""The setting that bears most on a request's loss, by the recorded reason."""


class ServiceCounts(NamedTuple):
    """The requests of one check, with one value per second."""

    offered: Counts
    unserved: Counts
    undecided: Counts
    """Those that were within their deadline when the run ended."""
    served_how: str
    """What became of the others, in words."""
    setting: str = ""
    """The key that bears most on the losses, if the requests `are_lost`."""
    long_run_loss: float = 0.0
    """The share that is unserved once slow state has settled, by calculation."""
    are_lost: bool = False
    """Whether failed and refused requests alone, without the late ones, miss the level."""

    def served(self, first: int = 0, end: int | None = None) -> float:
        """Return the served share of the decided requests in a period; 1 if there are none."""
        decided = (self.offered - self.undecided)[first:end].sum()
        return float(max(0, 1 - self.unserved[first:end].sum() / max(1, decided)))


def service_counts(
    account: MachineAccount, outcomes: Outcomes, metrics: Mapping[str, int | None]
) -> Iterator[tuple[str, ServiceCounts]]:
    """Yield the name and the requests of each check that applies. `outcomes` are honest ones."""
    scenario = account.scenario
    for group, kinds in GROUPS.items():
        if (requests := outcomes.of(*kinds)).count("offered"):
            has_agents = scenario.agents is not None
            counts = (
                _of_agents(account, requests, kinds)
                if has_agents
                else _of_clients(account, requests)
            )
            how = "in time"
            if not set(kinds).isdisjoint(closed_loop_kinds(scenario)):
                counts, how = _by_time(*counts), "in time (closed loop, weighted by time)"
            dropped = {
                k: n for k, n in requests.dropped.items() if k not in _OF_STORES + _OF_RECORDS
            }
            lost = min(sum(map(np.sum, dropped.values())), counts[1].sum())
            is_lost = (
                lost * PPM
                > (PPM - scenario.service_level_ppm(f"service.{group}")) * counts[0].sum()
            )
            setting = key_of_losses(scenario, dropped) if is_lost else ""
            if counts[0].sum():
                yield (
                    f"service.{group}",
                    ServiceCounts(*counts, how, setting, are_lost=bool(is_lost)),
                )
    none = _by_second(account, [], [])
    messages = outcomes.of("message")
    lost = sum(int(np.sum(messages.dropped.get(why, 0))) for why in _OF_STORES)
    if messages.count("offered") and (
        (steady := held_loss(scenario)) or lost or messages.count("held")
    ):
        # The agents' times of return are drawn already, so it is known what will expire.
        expiring = (metrics.get("messages_expiring") or 0) / (metrics.get("messages_offered") or 1)
        offered = _padded(account, messages.offered)
        unserved = offered * (lost / offered.sum() + expiring)
        how = "neither expire nor find a full store"
        yield HELD, ServiceCounts(offered, unserved, none, how, "agents.store", steady)
    every = outcomes.of(*(kind for kinds in GROUPS.values() for kind in kinds))
    refused = sum((_padded(account, every.dropped.get(why, [])) for why in _OF_RECORDS), none)
    if every.count("offered") and ((lapsing := lapse_loss(scenario)) or refused.any()):
        counts = _padded(account, every.offered), refused, none
        how = "find their agents registered"
        key = "agents.directory.lease" if lapsing else "agents.directory"
        yield REGISTERED, ServiceCounts(*counts, how, key, lapsing)


def key_of_losses(scenario: Scenario, dropped: Mapping[str, NDArray[np.int64]]) -> str:
    """Return the setting that bears on the commonest reason for a loss, or "" if none does."""
    reason = max(sorted(dropped), key=lambda why: dropped[why].sum(), default="")
    if scenario.agents is None:
        return "clients.mempool" if reason == "ingress_full" else ""
    return _KEYS.get(reason, "")


def _by_second(account: MachineAccount, seconds: ArrayLike, counts: ArrayLike) -> Counts:
    """Sum counts by their seconds. One outside the run counts for its first or last second."""
    length = max(1, -(-account.ended_ns // SECOND_NS))
    places = np.asarray(seconds).clip(0, length - 1).astype(np.int64)
    return np.bincount(places, np.asarray(counts, np.float64), length).astype(np.float64)


def _padded(account: MachineAccount, counts: ArrayLike) -> Counts:
    return _by_second(account, np.arange(np.size(counts)), counts)


def _of_agents(
    account: MachineAccount, requests: RequestCounts, kinds: tuple[str, ...]
) -> tuple[Counts, Counts, Counts]:
    """Return the judged, the unserved and the undecided requests, from the table `setbacks`."""
    keys = pl.col("outcome").cast(pl.String), (pl.col("offered_ns") // SECOND_NS).alias("at")
    sums = account.tables("setbacks").filter(pl.col("kind").is_in(kinds)).group_by(keys)
    outcome, at, count = (each.to_numpy() for each in few(sums.agg(pl.sum("count"))))
    unserved, undecided, excused = (
        _by_second(account, at, count * np.isin(outcome, names))
        for names in (_UNSERVED, _UNDECIDED, ("excused",))
    )
    return (_padded(account, requests.offered) - excused).clip(min=0), unserved, undecided


def _of_clients(account: MachineAccount, requests: RequestCounts) -> tuple[Counts, Counts, Counts]:
    """Return the same for clients, whose transactions are dated by their latency or age."""
    deadline_ns = account.scenario.deadline_ns
    unserved = _padded(account, requests.entered["refused"] + requests.entered["failed"])
    if account.ended_ns > deadline_ns:
        rows = timeliness_by_second(account.tables, deadline_ns, pl.col("kind") == "transaction")
        began = rows["second"] + account.step_s / 2 - rows["least_ns"] / SECOND_NS
        unserved += _by_second(account, began, rows["count"] - rows["in_time"])
    ages_ns, waiting = np.array([*requests.waiting_ages_ns.items()]).reshape(-1, 2).T
    seconds = (account.ended_ns - ages_ns - 1) // SECOND_NS
    unserved += _by_second(account, seconds, waiting * (ages_ns > deadline_ns))
    undecided = _by_second(account, seconds, waiting * (ages_ns <= deadline_ns))
    return _padded(account, requests.offered), unserved, undecided


def _by_time(offered: Counts, unserved: Counts, undecided: Counts) -> tuple[Counts, Counts, Counts]:
    """Give every second the same weight. One without requests fares like the last that had any.

    A closed loop sends nothing while it waits, so its requests alone would hide a stall.
    """
    last = np.maximum.accumulate(np.where(offered > 0, np.arange(len(offered)), 0))
    weight = offered.mean() / offered[last].clip(min=1)
    return offered[last] * weight, unserved[last] * weight, undecided[last] * weight
