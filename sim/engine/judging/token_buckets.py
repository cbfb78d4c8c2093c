"""Compute the utilisation of the gateways' token buckets.

A bucket starts full, and may refuse nothing for longer than a run lasts. Its work is therefore the
time in which it earns the tokens that it has spent, whatever it had saved.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

import numpy as np
import polars as pl

from sim.engine.stations.servers import Servers
from sim.protocol.units import PPM, SECOND_NS
from sim.scenario.demand import request_sizes
from sim.scenario.model import Scenario
from sim.world.agents.settings import QUOTA_BUCKETS, AgentQuota, TransactionBudget

ADMISSION = "admission"
QUOTA = "quota"
BUDGET = "budget"
GATEWAY_REGISTRATIONS = "gateway registrations"
ALL_REGISTRATIONS = "all registrations"
BUCKETS = (ADMISSION, QUOTA, BUDGET, GATEWAY_REGISTRATIONS, ALL_REGISTRATIONS)
"""The classes under which the account of a run lists the token buckets."""
_REFUSED_BY_HEADER = ("rate_limited", "not_registered")


@dataclass(frozen=True, slots=True)
class TokenBuckets:
    """The buckets of one replicate. `ingress` has the requests that each gateway has admitted."""

    scenario: Scenario
    tables: Callable[[str], pl.LazyFrame]
    ingress: pl.LazyFrame
    regions: Sequence[str]
    servers: Servers

    def work(self) -> Iterator[tuple[str, str, pl.LazyFrame]]:
        """Yield each bucket's class and lane, and rows with `second`, `station` and `busy_ns`."""
        if (agents := self.scenario.agents) is None:
            return
        admission = agents.admission
        yield ADMISSION, "agents", _refill(self.ingress, pl.col("served"), admission.rate_nhz)
        if admission.per_agent is not None:
            yield QUOTA, "agents", self._quotas(admission.per_agent)
        if admission.transactions is not None:
            yield BUDGET, "batches", self._budgets(admission.transactions)
        limits = agents.directory.registration_limits
        if limits and limits.gateway_rate_nhz:
            yield GATEWAY_REGISTRATIONS, "agents", self._per_gateway(limits.gateway_rate_nhz)
        if limits and limits.rate_nhz:
            # The one bucket of the whole registry is listed at the first validator.
            steps = self._registrations().group_by("second").agg(pl.sum("lookups"))
            shared = steps.with_columns(station=0)
            yield ALL_REGISTRATIONS, "agents", _refill(shared, pl.col("lookups"), limits.rate_nhz)

    def _registrations(self) -> pl.LazyFrame:
        """Return the registrations that passed the limits, by step and their gateway's region."""
        queries = self.tables("lookups").filter(kind="registration")
        region = pl.col("source_region").cast(pl.String)
        return queries.group_by("second", region=region).agg(pl.sum("lookups"))

    def _per_gateway(self, rate_nhz: int) -> pl.LazyFrame:
        """Split a region's registrations among its gateways, in proportion to their requests."""
        regions = dict(enumerate(self.regions))
        region = pl.col("station").replace_strict(regions, return_dtype=pl.String)
        gateways = self.ingress.filter(pl.col("served") > 0).with_columns(region=region)
        rows = gateways.join(self._registrations(), on=["second", "region"])
        share = pl.col("served") / pl.sum("served").over("second", "region")
        return _refill(rows, share * pl.col("lookups"), rate_nhz)

    def _quotas(self, quota: AgentQuota) -> pl.LazyFrame:
        """Pool the quotas of each gateway's agents with its spare, as if all sent equally much."""
        connected = self.tables("machines").select("second", "agents", station="node")
        rows = self.ingress.join(connected, on=["second", "station"])
        buckets = pl.col("agents").clip(upper_bound=QUOTA_BUCKETS) + quota.spare
        tokens = pl.col("served") * self._tokens_per_request(quota)
        return _refill(rows, tokens / buckets, quota.rate_nhz)

    def _tokens_per_request(self, quota: AgentQuota) -> float:
        """Return the mean cost of the workload's requests, in the mixture that was admitted."""
        traffic = self.tables("traffic").filter(lane="agents")
        by_kind = traffic.group_by("kind").agg(_sum_admitted(pl.col("bytes"))).collect()
        admitted_bytes = dict(by_kind.iter_rows())
        requests = tokens = 0.0
        for kind, (least, most) in request_sizes(self.scenario).items():
            sizes = np.arange(least, most + 1)
            count = admitted_bytes.get(kind, 0) / sizes.mean()
            factor = quota.transaction_factor if kind == "transaction" else 1
            requests += count
            tokens += count * factor * np.ceil(sizes / quota.token_size_bytes).mean()
        return float(tokens / requests) if requests else 1.0

    def _budgets(self, budget: TransactionBudget) -> pl.LazyFrame:
        """Return the gateways' rows with `busy_ns`, the refill time of the budget they spent.

        No table has the transactions of one gateway, so it gets its share of all admitted requests.
        """
        traffic = self.tables("traffic").filter(lane="agents", kind="transaction")
        size = pl.max_horizontal("bytes", pl.col("messages") * budget.least_size_bytes)
        steps = traffic.group_by("second").agg(bits=8 * _sum_admitted(size))
        nodes = range(len(self.regions))
        copies = max(1, self.scenario.validators.count - 1)
        of_lane = budget.link_share_ppm / PPM / copies
        rates = {n: of_lane * self.servers.bits_per_s("uplink", "batches", n) for n in nodes}
        bits_per_s = pl.col("station").replace_strict(rates, return_dtype=pl.Float64)
        share = pl.col("served") / pl.sum("served").over("second")
        gateways = self.ingress.filter(pl.col("served") > 0).join(steps, on="second")
        return gateways.with_columns(busy_ns=share * pl.col("bits") / bits_per_s * SECOND_NS)


def _sum_admitted(size: pl.Expr) -> pl.Expr:
    """Sum a size over the offered requests of `traffic`, without those that a gateway refused."""
    reason = pl.col("reason").cast(pl.String)
    is_refused = (pl.col("outcome") == "dropped") & reason.is_in(_REFUSED_BY_HEADER)
    offered = size.filter(pl.col("outcome") == "offered").sum()
    return (offered - size.filter(is_refused).sum()).clip(0)


def _refill(rows: pl.LazyFrame, tokens: pl.Expr, rate_nhz: int) -> pl.LazyFrame:
    """Add the column `busy_ns`: the time that a bucket needs to refill each row's tokens."""
    return rows.with_columns(busy_ns=tokens / (rate_nhz / SECOND_NS) * SECOND_NS)
