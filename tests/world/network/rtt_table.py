"""The regions whose round-trip times are tabulated."""

from __future__ import annotations

from sim.world.network.regions import tabled_round_trips


def matrix_regions() -> tuple[str, ...]:
    """Return the regions of the RTT table, in its order."""
    return tuple(dict.fromkeys(a for a, _ in tabled_round_trips()))
