"""One row of a price table, and the items that can have a price."""

from __future__ import annotations

from dataclasses import dataclass

from sim.inputs.units import HOURS_PER_MONTH as HOURS_PER_MONTH

UNITS = {
    "machine": "hour",
    "zone": "GiB",
    "region": "GiB",
    "internet": "GiB",
    "peering": "GiB",
    "tunnel": "hour",
    "attachment": "hour",
    "transit": "GiB",
    "cluster": "hour",
    "endpoint": "hour",
    "balancer": "hour",
    "balanced": "GiB",
    "throughput": "MiB/s-month",
    "disk": "GiB-month",
    "backup": "GiB-month",
    "object": "GiB-month",
    "write": "10,000 requests",
    "reserved": "dollar of a machine's list price",
    "key": "key-month",
    "signature": "10,000 signatures",
}
"""The items of a price table, and the unit that each price is for."""


@dataclass(frozen=True, slots=True)
class Price:
    """One row of a price table. It applies to the part of a month's amount above `above_gib`."""

    item: str
    type: str
    origin: str
    destination: str
    above_gib: float
    usd: float
    source: str = ""
    date: str = ""
    note: str = ""

    @property
    def is_assumed(self) -> bool:
        """Whether the price has no source."""
        return not self.source
