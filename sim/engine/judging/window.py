"""Measure the backlogs and the resources of a run in its window, which is its second half."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cached_property
from math import sqrt

import numpy as np
import polars as pl

from sim.engine.judging.limits import ResourceLimits
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.judging.requests import Counts, ServiceCounts, service_counts
from sim.engine.judging.token_buckets import BUCKETS
from sim.engine.judging.utilisation import MEMPOOL, longest_usual_gap_ns, resource_name
from sim.faults.of_machines import KmsThrottle
from sim.protocol.units import PPM, SECOND_NS
from sim.record.metrics.outcomes import Outcomes, RequestCounts, few, has_attack_traffic, has_rows
from sim.record.metrics.unfinished import CommitWaits, commit_waits
from sim.scenario import demand
from sim.scenario.sections.service import DEFAULT_LEVEL_PPM
from sim.scenario.spikes import spikes_of
from sim.world.agents.kinds import GROUPS
from sim.world.cloud.custody import custody_of

_SLACK_S = 0.1
"""A backlog that moves by less than this many seconds of arrivals is steady."""
_NOISE = 3
"""Chance moves a count by this many standard deviations, and a backlog by this many requests."""
_TIPPING_PPM = 800_000
"""Consensus that is this busy can tip into an overload once a view times out."""
_OVERDRAWN = 1.02
"""An empty token bucket spends what it earns, which rounding can raise by this factor."""


def _backlog_ages_s(requests: RequestCounts) -> Counts:
    """Return the age of the backlog in each second; 0 where there is none."""
    return np.where(requests.backlog, requests.backlog_ages_s, 0)


def trend(requests: RequestCounts, first: int, swing_s: float = 0) -> int:
    """Return 1 if a backlog grows from the second `first` on, -1 if it drains, and else 0.

    Its mean age in the later half of that period must lie beyond all ages of the earlier half, or
    of as long a time before. Unlike a backlog's size, its age does not follow a changing load.
    `swing_s` is how far the age moves between two ordinary commits.
    """
    ages_s = _backlog_ages_s(requests)
    half = (len(ages_s) - first) // 2
    if half < 1 or not (offered := requests.count("offered")):
        return 0
    slack_s = max(_SLACK_S, swing_s, _NOISE * len(ages_s) / offered)
    last_s = ages_s[-half:].mean()
    earlier = [ages_s[first:-half]]
    earlier += [ages_s[first - half : first]] if 2 * first >= len(ages_s) - 1 > 2 * half else []
    if any(last_s > each.max() + slack_s for each in earlier):
        return 1
    return -any(last_s < each.min() - slack_s for each in earlier)


class RunWindow:
    """What the checks read of a run. The window begins at the second `first`, if that is given."""

    def __init__(
        self, account: MachineAccount, metrics: Mapping[str, int | None], first: int | None = None
    ) -> None:
        self.account = account
        self.scenario = scenario = account.scenario
        self.metrics = metrics
        self.first = account.ended_ns // SECOND_NS // 2 if first is None else first
        self.limits = ResourceLimits(account, self.first)
        self.is_paced = bool(demand.closed_loop_kinds(scenario)) or has_attack_traffic(
            account.tables
        )
        """Whether a closed loop or a flood takes whatever capacity there is."""

    @cached_property
    def outcomes(self) -> Outcomes:
        """The outcomes of the honest requests."""
        agents = self.scenario.agents
        delay_ns = 0 if agents is None else agents.store.release_delay_ns
        account = self.account
        return Outcomes(
            account.tables, honest=True, end_ns=account.ended_ns, release_delay_ns=delay_ns
        )

    @cached_property
    def services(self) -> dict[str, ServiceCounts]:
        """The requests of each `service` check that applies."""
        if self.scenario.agents is None and self.scenario.clients is None:
            return {}
        return dict(service_counts(self.account, self.outcomes, self.metrics))

    @cached_property
    def trends(self) -> dict[str, int]:
        """The `trend` of each group's backlog, unless it is steady."""
        groups = GROUPS.items() if self.services else ()
        swings_s = {"transactions": float(np.median(self.waits.lengths_ns() or 0)) / SECOND_NS}
        signs = {
            group: trend(self.outcomes.of(*kinds), self.first, swings_s.get(group, 0))
            for group, kinds in groups
        }
        return {group: sign for group, sign in signs.items() if sign}

    def usual_wait_ns(self, group: str) -> float:
        """Return the median age of a group's backlog in the window."""
        ages_s = _backlog_ages_s(self.outcomes.of(*GROUPS[group]))[self.first :]
        return float(np.median(ages_s)) * SECOND_NS if len(ages_s) else 0.0

    @property
    def piles_up(self) -> bool:
        """Whether a backlog grows by more than chance allows, under a load that stays as it is."""
        scenario = self.scenario
        lasting = [each for each in spikes_of(scenario) if each.lasts_until(self.account.ended_ns)]
        if len(scenario.faults) > len(lasting) or scenario.adversaries or scenario.network.rules:
            return False
        growing = (self.outcomes.of(*GROUPS[g]) for g, sign in self.trends.items() if sign > 0)
        return not demand.varying(scenario) and any(
            each.backlog[-1] - max(each.backlog[: self.first + 1])
            > _NOISE * sqrt(each.offered[self.first :].sum())
            for each in growing
        )

    @cached_property
    def busiest(self) -> tuple[float, str]:
        """The highest utilisation among the resources whose work grows with the load, and which."""
        if not self.services and not self.limits.overloads:
            return 0.0, ""
        # A mempool counts as full in each second with a refusal, so `service` judges it instead.
        loads = (e for e in self.limits.loads if e.follows_load and e.lane != MEMPOOL)
        uses = [(each.sustained_ppm / PPM, each.located) for each in loads]
        uses.append((self._retry_budget_use(), "agents' retry budget"))
        return max(uses, key=lambda use: use[0])

    def _retry_budget_use(self) -> float:
        """Return the agents' retries as a share of those that their requests earn."""
        agents = self.scenario.agents
        if agents is None or (budget := agents.retries.budget) is None:
            return 0.0
        rows = self.account.tables("traffic").filter(pl.col("second") >= self.first, lane="agents")
        sums = few(rows.group_by("outcome", "reason").agg(pl.sum("messages")))

        def count(**where: str) -> int:
            return int(sums.filter(**where)["messages"].sum())

        offered, ratio = count(outcome="offered"), budget.ratio_ppm / PPM
        # Each agent has its own budget, and one that stays at a lost gateway retries everything.
        rescued = count(outcome="retried", reason="gateway_down")
        rescued -= agents.retries.limit * count(outcome="dropped", reason="gateway_down")
        if agents.failover is None and rescued * PPM > (PPM - DEFAULT_LEVEL_PPM) * offered:
            return 1 / max(ratio, 0.01)
        return count(outcome="retried") / max(ratio * offered, _NOISE**2)

    @property
    def overdrawn(self) -> str:
        """The token bucket that lives on its savings and paces its users once they are spent."""
        uses = list(self._key_quotas())
        if self.is_paced:
            buckets = (each for each in self.account.uses(self.first) if each.station in BUCKETS)
            uses += ((e.used_ppm / PPM, resource_name(e.station, e.lane)) for e in buckets)
        use, name = max(uses, default=(0.0, ""))
        return name if use > _OVERDRAWN else ""

    def _key_quotas(self) -> Iterator[tuple[float, str]]:
        """Yield the use of each key service's quota. Each signer may have some requests open."""
        account, clouds = self.account, self.scenario.clouds
        inside, span_ns = account.seconds(self.first)
        if clouds is not None and clouds.custody:
            rows = account.tables("signatures").filter(inside)
            sums = few(rows.group_by(pl.col("region").cast(pl.String)).agg(pl.sum("asked")))
            for region, asked in sums.iter_rows():
                if custody := custody_of(clouds, region):
                    granted = custody.rate_nhz * span_ns / SECOND_NS**2
                    granted += _NOISE * account.regions.count(region)
                    yield asked / granted, f"quota of the key service in {region}"
        for index, fault in enumerate(self.scenario.faults):
            is_throttle = isinstance(fault, KmsThrottle) and fault.lasts_until(account.ended_ns)
            if is_throttle and isinstance(fault, KmsThrottle) and fault.quota_nhz:
                most = max(map(account.regions.count, account.regions))
                votes = len(self.waits.lengths_ns(max(fault.at_ns, self.first * SECOND_NS)))
                asked = (votes - 1) * (most if fault.per == "region" else 1)
                granted = fault.quota_nhz * span_ns / SECOND_NS**2
                yield asked / granted, f"quota of faults.{index}"

    @cached_property
    def waits(self) -> CommitWaits:
        """The chain's waits for a commit, in the whole run."""
        return commit_waits(self.account.tables)

    @property
    def may_tip(self) -> bool:
        """Whether consensus is busy, and an unusually slow view has taken half of its timer."""
        gaps_ns = self.waits.lengths_ns(self.account.first * SECOND_NS)
        if not self.services or not gaps_ns:
            return False
        loads = (each for each in self.limits.loads if each.lane == "consensus" and each.has_series)
        is_slow = gaps_ns[-1] > longest_usual_gap_ns(self.scenario, gaps_ns, 0.5)
        return is_slow and any(each.sustained_ppm >= _TIPPING_PPM for each in loads)

    @cached_property
    def has_new_fault(self) -> bool:
        """Whether a fault, an attack or a link rule began in the window and is still active."""
        from_ns, end_ns = self.first * SECOND_NS, self.account.ended_ns
        rules = self.scenario.network.rules
        if any(0 < e.start_ns >= from_ns and (e.end_ns or end_ns) >= end_ns for e in rules):
            return True
        if not has_rows(self.account.tables, "faults"):
            return False
        turns = self.account.tables("faults").sort("time_ns", pl.col("event") == "begin")
        last = turns.group_by("source", "index", "node", "target").last()
        return not few(last.filter(pl.col("time_ns") >= from_ns, event="begin")).is_empty()
