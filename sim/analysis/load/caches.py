"""Decide whether a busy directory may only be filling the gateways' caches, which start empty."""

from __future__ import annotations

from contextlib import suppress

import polars as pl

from sim.analysis.load.trend import CALM
from sim.analysis.utilisation import ClassLoad
from sim.engine.judging.machine_use import MachineAccount
from sim.protocol.units import PPM, SECOND_NS
from sim.record.folder.runs import NotRecorded

_DIRECTORY = "shard"
"""The class of the directory's servers."""
_CACHED = ("message", "lookup_id", "lookup_capability")
_ANSWERS_PER_SLOT = 3
"""After so many answers for each of its slots, a direct-mapped cache is 95 % full."""


def is_busy_directory(load: ClassLoad) -> bool:
    """Return whether a load is that of a directory which may hold requests back."""
    return load.station == _DIRECTORY and load.sustained_ppm >= CALM * PPM


def is_filling_caches(account: MachineAccount, load: ClassLoad, first: int) -> bool:
    """Return whether a load is that of a busy directory, with cold caches for half of a period.

    The period begins with the second `first`. Caches are warm once their first entries have
    expired, or once they have no free slots.
    """
    agents = account.scenario.agents
    if agents is None or not is_busy_directory(load):
        return False
    middle_ns = (first * SECOND_NS + account.ended_ns) // 2
    if middle_ns >= agents.directory.cache_ttl_ns:
        return False
    gateways = sum(use.station == "ingress" for use in account.uses(first))
    slots = gateways * agents.directory.cache_slots
    return 0 < _cached_queries(account, middle_ns) < _ANSWERS_PER_SLOT * slots


def _cached_queries(account: MachineAccount, until_ns: int) -> int:
    """Return the number of queries up to a time whose answers a gateway may keep."""
    with suppress(NotRecorded):
        is_cached = pl.col("kind").cast(pl.String).is_in(_CACHED)
        is_early = pl.col("second") * SECOND_NS < until_ns
        queries = account.tables("lookups").filter(is_cached, is_early)
        return int(queries.select(pl.sum("lookups")).collect().item())
    return 0
