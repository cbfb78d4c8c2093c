"""Each validator has one account of its machine, and a machine over its capacity is overloaded."""

from __future__ import annotations

import polars as pl

from sim.engine.judging.machine_use import warm_up
from sim.protocol.units import SECOND_NS
from sim.search.draws import Rng
from sim.settings.quantities import SIZE
from tests.laws.capacities import BUFFERED, capacity_of
from tests.laws.case import Case
from tests.laws.cuts import ARRIVED
from tests.laws.lawbook import Claims, law

_ON_CORES = pl.col("class").is_in(("cpu", "execution", "ingress", "egress", "shard", "relay"))
_METERED = 0.9
"""The bytes of a lane with a backlog are divided among the seconds by time, which is inexact."""


@law()
def all_bytes_load_a_machine(case: Case, rng: Rng) -> Claims:
    """Whatever has arrived was counted on the link of its sender, and on that of its receiver."""
    rows = case.table("traffic").filter(ARRIVED)
    of_users = rows.filter(lane="agents")
    between = rows.filter(pl.col("lane") != "agents")["bytes"].sum()
    copies = case.table("messages").filter(ARRIVED).select("source", "destination", "departed_ns")
    arrived = {
        # The copies that a duplicating link adds have no sender.
        "sent_bytes": between if copies.is_unique().all() else 0,
        "received_bytes": between,
        "to_users_bytes": of_users.filter(kind="message")["bytes"].sum(),
        "from_users_bytes": of_users["bytes"].sum(),
    }
    for column, size in arrived.items():
        if size:
            counted = case.total("machines", column)
            yield counted >= _METERED * size, f"{size:,} bytes arrived, but {column} is {counted:,}"


def _with_waiting(case: Case, node: int, part: str, done: pl.DataFrame) -> pl.Series:
    """Return the `work` of some seconds, with what began to wait for the part after the warm-up."""
    first, _ = warm_up(case.probe.world.scenario, case.draft.end_ns)
    queues = case.table("machine_queues").filter(pl.col("second") >= first, node=node, part=part)
    rows = done.join(queues, on="second", how="left").fill_null(0)
    return rows["work"] + rows["grown"] - rows["shrunk"]


def _shares(case: Case, node: int) -> dict[str, list[float]]:
    """Return the share of each part of a machine that was asked for in each second with any use."""
    capacity, rows = capacity_of(case, node), case.table("machines").filter(node=node)
    ways = {
        "uplink": pl.col("sent_bytes") + pl.col("to_users_bytes"),
        "downlink": pl.col("received_bytes") + pl.col("from_users_bytes"),
    }
    parts = {
        way: _with_waiting(case, node, way, rows.select("second", work=size)) / capacity.bytes_per_s
        for way, size in ways.items()
    }
    if capacity.cores:
        work = case.table("stations").filter(_ON_CORES, station=node).group_by("second")
        asked_ns = _with_waiting(case, node, "cpu", work.agg(work=pl.sum("busy_ns")))
        parts["cores"] = asked_ns / (capacity.cores * SECOND_NS)
    if most := case.draft.get("validators.max_connections"):
        parts["connections"] = (rows["agents"] + len(case.regions) - 1) / most
    if most := case.draft.get("validators.disk.write_per_second"):
        blocks = case.table("blocks").filter(status="committed")
        written = pl.max_horizontal("size_bytes", "payload_bytes").sum().alias("written")
        by_second = blocks.group_by(pl.col("committed_ns") // SECOND_NS).agg(written)
        parts["disk"] = by_second["written"] / SIZE.parse(most)
    edges = case.table("edges").filter(source=node)
    edges = edges.group_by("destination", "second").agg(pl.sum("busy_ns"))
    for (peer,), own in edges.partition_by("destination", as_dict=True).items():
        parts[f"edge to {peer}"] = own["busy_ns"] / SECOND_NS
    return {part: shares.to_list() for part, shares in parts.items()}


@law()
def a_machine_over_its_capacity_is_overloaded(case: Case, rng: Rng) -> Claims:
    """A run in which a part of a machine is asked for more than it has says so."""
    seconds = case.draft.end_ns // SECOND_NS
    is_declared = case.metrics["machine_overloaded_since_ns"] is not None
    for node in range(len(case.regions)):
        for part, shares in _shares(case, node).items():
            if (mean := sum(shares) / seconds) > BUFFERED:
                yield (
                    is_declared,
                    f"{mean:.0%} of the {part} of {node} is used, without an overload",
                )


@law()
def a_machine_within_its_capacity_is_not_overloaded(case: Case, rng: Rng) -> Claims:
    """A run that declares an overload has a second in which some part of a machine was over."""
    if any(fault["kind"] == "throttle" for fault in case.draft.get("faults", ())):
        return
    parts = (part for node in range(len(case.regions)) for part in _shares(case, node).values())
    # The bytes that `_shares` counts for a disk are at least half of those that are written.
    limit = 0.5 if case.draft.get("validators.disk") else 1
    if (most := max(share for part in parts for share in part)) < limit:
        since_ns = case.metrics["machine_overloaded_since_ns"]
        yield since_ns is None, f"a machine is overloaded, but none is used above {most:.0%}"
