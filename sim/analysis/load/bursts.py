"""Find the key services that sign faster than their quotas, by spending their initial bursts.

Consensus slows down once such a burst is spent, so only a longer run shows what is carried then.
"""

from __future__ import annotations

from collections.abc import Iterator

import polars as pl

from sim.analysis.load.judgement import LoadFinding
from sim.engine.judging.machine_use import MachineAccount
from sim.protocol.units import SECOND_NS
from sim.record.folder.runs import NotRecorded
from sim.world.cloud.custody import custody_of

_WAITING_PER_VALIDATOR = 3
"""A validator may wait for a proposal, a vote and a timeout to be signed when a period ends."""


def beyond_quotas(account: MachineAccount, first: int) -> Iterator[LoadFinding]:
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
