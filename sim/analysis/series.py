"""The data of a replicate's plots, as frames in real units.

Each function returns an empty frame if the replicate has no such data. Figures of requests are
those of honest users, and the requests that attacks sent have columns or rows of their own.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import lru_cache

import numpy as np
import polars as pl

from sim.analysis.directory import hot_hosts
from sim.analysis.frames import in_real_units
from sim.analysis.replicate import RunData
from sim.analysis.stated_quorum import StatedQuorum
from sim.analysis.stats.intervals import F64
from sim.engine.judging.utilisation import per_server, station_loads
from sim.engine.stations.servers import Servers
from sim.protocol.units import PPM, SECOND_NS
from sim.record.folder.runs import NotRecorded
from sim.record.metrics.asked import metric_named
from sim.record.metrics.histogram import LatencyHistogram, quantile_ns
from sim.record.metrics.latencies import latencies_of_kind
from sim.record.metrics.outcomes import Outcomes, Tables, has_attack_traffic, honest_tables
from sim.settings.quantities import AtLeast
from sim.world.chance import I64

OF_ATTACKERS = " of attackers"
"""The ending of a kind of request that attacks sent."""
_DISTRIBUTION_STEPS = 10_000
"""The most rows of a distribution. Its plot reaches the 99.99th percentile."""
_LANE_NAMES = {"batches": "transaction batches", "gateways": "messages, directory"}
REGISTRY_EVENTS = {
    "read": "reads",
    "write": "writes",
    "limited": "registrations over a limit",
    "stale": "stale answers",
    "no_quorum": "no quorum",
    "lost_write": "lost writes",
}
"""The events of the agent registry that are plotted, in words: requests served, then failures."""


def _steps(data: RunData, **columns: F64 | str) -> pl.DataFrame:
    """Return one row for each time step of a replicate, with the given columns."""
    return pl.DataFrame({"from_s": data.edges[:-1], "to_s": data.edges[1:], **columns})


def _stack_frames(frames: Iterable[pl.DataFrame]) -> pl.DataFrame:
    return pl.concat([pl.DataFrame(), *frames], how="diagonal")


def whose_requests(data: RunData) -> str:
    """Return the words by which a title says whose requests it shows; empty if all are honest."""
    try:
        return ", honest users" if has_attack_traffic(data.table) else ""
    except NotRecorded:
        return ", attackers included"


def _honest(data: RunData) -> Tables:
    """Return the honest users' tables, or everybody's if the run does not tell them apart."""
    try:
        return honest_tables(data.table)
    except NotRecorded:
        return data.table


def throughput(data: RunData) -> pl.DataFrame:
    """Return honest messages delivered and transactions committed per second, for each time step.

    `lowest_per_s` is the rate in the worst second of the step. If attacks sent requests,
    `offered_per_s` is the rate that honest users offered, and `attack_per_s` the rate at which the
    attackers' requests were served.
    """
    if not data.has("traffic"):
        return pl.DataFrame()
    end_ns = data.scenario.duration_ns
    honest = Outcomes(_honest(data), end_ns=end_ns)
    everybody = Outcomes(data.table, end_ns=end_ns) if data.has("attack_traffic") else None
    starts = data.edges[:-1].astype(int)
    lengths = np.diff(data.edges)
    seconds_s = np.diff(np.append(np.arange(data.seconds), data.edges[-1]))

    def per_second(counts: I64) -> F64:
        return np.asarray(np.bincount(np.arange(len(counts)), counts, data.seconds))

    def rates(counts: I64) -> F64:
        return np.asarray(np.add.reduceat(per_second(counts), starts) / lengths)

    frames = []
    for kind in ("message", "transaction"):
        requests = honest.of(kind)
        served = requests.entered["served"]
        lowest = np.minimum.reduceat(per_second(served) / seconds_s, starts)
        columns = {"per_s": rates(served), "lowest_per_s": lowest}
        if everybody is not None:
            columns["offered_per_s"] = rates(requests.offered)
            columns["attack_per_s"] = rates(everybody.of(kind).entered["served"]) - rates(served)
        if any(column.any() for column in columns.values()):
            frames.append(_steps(data, kind=kind, **columns))
    return _stack_frames(frames)


def quorums(data: RunData) -> pl.DataFrame:
    """Return when each epoch started, and its quorum as a share of the voting weight."""
    stated = StatedQuorum.recorded(data.scenario.protocol, data.table("epochs")).share
    needed = pl.col("quorum") / pl.col("total_weight")
    share = 100 * (needed if stated is None else pl.lit(stated))
    rows = data.table("epochs").sort("epoch").select("epoch", "started_ns", quorum_percent=share)
    return in_real_units(rows.collect())


def block_latencies(data: RunData) -> pl.DataFrame:
    """Return one row for each committed block: its latencies, and the quorum of its epoch."""
    if not data.has("blocks"):
        return pl.DataFrame()
    proposed = pl.col("proposed_ns")
    certified = pl.col("certified_ns")
    blocks = (
        data.table("blocks")
        .filter(
            pl.col("quorum_committed_ns") >= 0,
            pl.col("proposer").ne_missing(-1),
            status="committed",
        )
        .select(
            "height",
            "epoch",
            proposed,
            until_certified_ns=pl.when(certified >= 0).then(certified - proposed),
            until_committed_ns=pl.col("quorum_committed_ns") - proposed,
        )
        .collect()
    )
    needed = quorums(data).select("epoch", "quorum_percent").unique("epoch", keep="first")
    return in_real_units(blocks).join(needed, on="epoch", how="left").sort("height")


def latency_distribution(data: RunData) -> pl.DataFrame:
    """Return the cumulative distribution of latency for each kind of message.

    A row has the `count` of the messages that took from `least_s` to `latency_s`, as finely as the
    run knows that. `within_percent` is the share of that kind which took no longer. The attackers'
    requests come last, under kinds such as `transaction of attackers`.
    """
    if not data.has("latency"):
        return pl.DataFrame()
    sources = [(_honest(data), "latency", "")]
    if data.has("attack_latency"):
        sources.append((data.table, "attack_latency", OF_ATTACKERS))
    parts = []
    for tables, table, ending in sources:
        kinds = tables(table).select("kind").unique().collect(engine="streaming")["kind"]
        for kind in sorted(kinds):
            latencies = latencies_of_kind(tables, table, kind)
            parts.append(_cumulative(latencies).select(pl.lit(kind + ending).alias("kind"), "*"))
    return pl.concat(parts) if parts else pl.DataFrame()


def _cumulative(latencies: LatencyHistogram) -> pl.DataFrame:
    """Return the rows of `latency_distribution` for one kind."""
    ends_ns = {"least_s": latencies.least_ns, "latency_s": latencies.most_ns}
    rows = pl.DataFrame({name: ns / SECOND_NS for name, ns in ends_ns.items()})
    count = pl.col("count")
    step = (count.cum_sum() * _DISTRIBUTION_STEPS - 1) // count.sum()
    steps = rows.with_columns(count=latencies.counts).group_by(step=step, maintain_order=True)
    merged = steps.agg(pl.min("least_s"), pl.max("latency_s"), count.sum()).drop("step")
    return merged.with_columns(within_percent=count.cum_sum() / count.sum() * 100)


def metrics_of(data: RunData) -> Mapping[str, int | None]:
    """Return the metrics of a replicate, or none if it has not ended."""
    stored = data.run.stored_result(data.point, data.replicate)
    return {} if stored is None else stored.result.metrics


def unanswered_messages(data: RunData) -> int:
    """Count the honest messages that latency metrics include, but that were never delivered."""
    messages = Outcomes(_honest(data), end_ns=data.scenario.duration_ns).of("message")
    return max(0, messages.count("waiting")) + messages.count("failed")


def has_open_waits(data: RunData) -> bool:
    """Return True if a latency metric is a lower bound, because waits outlasted the run."""
    metrics = metrics_of(data)
    bounds = (metric_named(name) for name in metrics if isinstance(metrics[name], AtLeast))
    return any(each.traits.is_timed and each.traits.is_wait for each in filter(None, bounds))


@lru_cache(maxsize=1)
def _pair_latencies(data: RunData) -> pl.DataFrame:
    """Return the latency buckets of direct messages, summed over time. Two plots share them."""
    rows = _honest(data)("latency").filter(kind="message")
    by_bucket = rows.group_by("source_region", "destination_region", "bucket")
    return by_bucket.agg(pl.col("count").sum()).collect(engine="streaming")


def pair_quantiles(data: RunData, percent: int) -> pl.DataFrame:
    """Return a quantile of the latency of honest direct messages for each pair of regions.

    The quantile is interpolated within its bucket, which is at most 3.2 % wide.
    """
    if not data.has("latency"):
        return pl.DataFrame()
    pair = ("source_region", "destination_region")
    rows = _pair_latencies(data).group_by(*pair).agg("bucket", "count").sort(*pair)
    latencies_ns = [
        quantile_ns(dict(zip(buckets, counts, strict=True)), percent * PPM // 100)
        for buckets, counts in rows.select("bucket", "count").rows()
    ]
    return rows.select(*pair, latency_s=pl.Series(latencies_ns, dtype=pl.Int64) / SECOND_NS)


def voting_weights(data: RunData) -> pl.DataFrame:
    """Return each member's share of the voting weight in the first and the last epoch.

    `rank` is 1 for the largest share. `is_attacker` marks validators that attacked at some time.
    """
    if not data.has("validators"):
        return pl.DataFrame()
    rows = data.table("faults").filter(source="adversary").collect()
    attackers = rows["node"].unique().to_list()
    epoch = pl.col("epoch")
    weight = pl.col("weight")
    return (
        data.table("validators")
        .filter(weight > 0)
        .filter((epoch == epoch.min()) | (epoch == epoch.max()))
        .sort("epoch", "weight", "validator", descending=[False, True, False])
        .select(
            "epoch",
            "validator",
            rank=pl.int_range(1, pl.len() + 1).over("epoch"),
            weight_percent=(weight / weight.sum() * 100).over("epoch"),
            is_attacker=pl.col("validator").is_in(attackers),
        )
        .collect()
    )


def resource_loads(data: RunData) -> pl.DataFrame:
    """Return the utilisation of each kind of resource, with the validator where it is highest.

    `sustained_percent` is the utilisation there and `mean_percent` the mean over all validators,
    both after the warm-up. `peak_percent` is that of the busiest recorded step of any validator.
    """
    if not data.has("stations"):
        return pl.DataFrame()
    loads = station_loads(data.run, data.scenario, data.point, data.replicate)
    shares = ("sustained_ppm", "mean_ppm", "peak_ppm")
    names = ("resource", "lane", "node", "region", *shares)
    rows = pl.DataFrame([{name: getattr(load, name) for name in names} for load in loads])
    return in_real_units(rows.rename({"node": "validator"}, strict=False))


def utilisation(data: RunData) -> pl.DataFrame:
    """Return the utilisation of each class of station over the whole run, in per cent.

    The columns are class, lane, mean, p99 and largest (over stations and recorded steps), the
    station and second of the largest, waited_ms (the mean wait of a job) and dropped.
    """
    servers = Servers(data.scenario)
    rows = data.table("stations").collect()
    lasted_s = data.scenario.duration_ns / SECOND_NS
    parts = []
    for (name, lane), group in rows.group_by(["class", "lane"], maintain_order=True):
        busy = per_server(group, str(name), str(lane), servers)["busy_ns"].to_numpy()
        busy = busy / SECOND_NS * 100
        share = np.minimum(100, busy / min(lasted_s, data.scenario.record.step_s))
        top = int(share.argmax())
        waited, served = (int(group[column].sum()) for column in ("waited_ns", "served"))
        parts.append(
            {
                "class": str(name),
                "lane": str(lane),
                "mean": float(busy.sum() / (group["station"].n_unique() * lasted_s)),
                "p99": float(np.quantile(share, 0.99)),
                "largest": float(share[top]),
                "station": int(group["station"][top]),
                "second": int(group["second"][top]),
                "waited_ms": waited / max(1, served) / 1e6,
                "dropped": int(group["dropped"].sum()),
            }
        )
    return pl.DataFrame(parts).sort("largest", descending=True)


def bit_rates(data: RunData) -> pl.DataFrame:
    """Return the bits sent per second for each time step and kind of traffic.

    `scope` is `validators` for traffic between validators, and `requests` for the requests of
    agents and clients. The two must not be added: a request crosses an access link at its own size,
    and travels on between validators inside a batch.
    """
    if not data.has("traffic"):
        return pl.DataFrame()
    lane = pl.col("lane").cast(pl.String)
    kind = pl.col("kind").str.replace_all("_", " ")
    name = (
        pl.when(lane == "agents")
        .then(kind)
        .when(lane == "consensus")
        .then("consensus: " + kind)
        .otherwise(lane.replace(_LANE_NAMES))
    )
    scope = pl.when(lane == "agents").then(pl.lit("requests")).otherwise(pl.lit("validators"))
    parts = [(_honest(data)("traffic"), scope, name)]
    if data.has("attack_traffic"):
        parts.append((data.table("attack_traffic"), pl.lit("requests"), kind + OF_ATTACKERS))
    rows = pl.concat(
        table.filter(pl.col("bytes") > 0, outcome="offered")
        .select("second", "bytes", scope=its_scope, name=its_name)
        .group_by("second", "scope", "name")
        .sum()
        .collect()
        for table, its_scope, its_name in parts
    )
    return _stack_frames(
        _steps(data, scope=key[0], name=key[1], bit_per_s=8 * data.by_second(part, "bytes"))
        for key, part in rows.sort("scope", "name").group_by("scope", "name", maintain_order=True)
    )


def registry_load(data: RunData) -> pl.DataFrame:
    """Return the load of the agent registry: by time step and event, then by host.

    Rows with an `event` have its rate `per_s`. Rows with a `host` have that validator's share of
    all reads and writes, the busiest first.
    """
    if not data.has("registry"):
        return pl.DataFrame()
    rows = data.table("registry").collect()
    hosts = hot_hosts(data.run, data.point, data.replicate, len(rows))
    if not hosts:
        return pl.DataFrame()
    rates = [
        _steps(data, event=event, per_s=data.by_second(chosen, "count"))
        for event in REGISTRY_EVENTS
        if (chosen := rows.filter(event=event))["count"].sum()
    ]
    shares = {"host": [each.node for each in hosts], "share_ppm": [e.share_ppm for e in hosts]}
    return _stack_frames([*rates, in_real_units(pl.DataFrame(shares))])
