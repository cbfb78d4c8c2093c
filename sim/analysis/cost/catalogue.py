"""The built-in machine types as a table, with their prices in a region."""

from __future__ import annotations

import polars as pl

from sim.analysis.card import TextTable
from sim.analysis.cost.bill import PriceSource, dollars
from sim.analysis.cost.prices import HOURS_PER_MONTH, price_table
from sim.settings.spellings import hint
from sim.world.cloud.machine_types import machine_types
from sim.world.cloud.machines import GIB
from sim.world.network.regions import known_regions


def machine_frame(region: str | None = None, prices: PriceSource = None) -> pl.DataFrame:
    """Return all built-in types, or those of one region with their prices there.

    Raises LookupError for a region that is not known or has no types.
    """
    provider = (region or "").partition(":")[0]
    table = price_table(prices)
    rows = []
    if region is not None and region not in known_regions():
        meant = hint(region, known_regions(), "expected a name such as aws:us-east-1")
        raise LookupError(f"{region}: unknown region; {meant}")
    for machine in machine_types().values():
        row: dict[str, object] = {
            "name": machine.name,
            "vcpus": machine.vcpus,
            "cores": machine.cores,
            "memory (GiB)": (machine.memory_bytes or 0) // GIB,
            "bandwidth (Gbit/s)": (machine.bandwidth_bits_per_s or 0) / 1e9,
            "disk (GB)": machine.disk_bytes // 10**9,
            "source": machine.source,
            "date": machine.date,
        }
        if region is None:
            rows.append(row)
        elif machine.provider == provider and (price := table.machine_hour(machine.name, region)):
            rows.append(row | {"usd_per_hour": price.usd, "price_is_assumed": price.is_assumed})
    if not rows:
        raise LookupError(f"{region}: only AWS and Azure regions have built-in instance types")
    return pl.DataFrame(rows)


def machine_table(frame: pl.DataFrame) -> TextTable:
    """Return a frame of machine types as text, with its sources as notes."""
    heads = ["type", "vCPUs", "cores", "memory\n(GiB)", "sustained\nGbit/s", "local disk\n(GB)"]
    rows = []
    for name, *figures, _, _ in frame.select(frame.columns[:8]).iter_rows():
        rows.append([name, *(f"{figure:,g}" if figure else "" for figure in figures)])
    sources = frame.group_by("source", maintain_order=True).agg(pl.col("date").min()).rows()
    notes = [f"Sources: {'; '.join(f'{source}, {date}' for source, date in sources)}."]
    if "usd_per_hour" in frame.columns:
        heads.append("per month")
        for row, (usd, is_assumed) in zip(rows, frame[:, -2:].iter_rows(), strict=True):
            row.append(dollars(round(usd * HOURS_PER_MONTH, 2)) + (" *" if is_assumed else ""))
        notes += ["* Assumed price."] * frame["price_is_assumed"].any()
    return TextTable(heads, rows, notes=notes)
