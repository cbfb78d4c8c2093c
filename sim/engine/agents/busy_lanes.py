"""Attribute the busy time of transaction batch lanes to the seconds in which they transmit."""

from __future__ import annotations

import numpy as np

from sim.protocol.units import SECOND_NS
from sim.world.agents.tables import NOT_MEASURED, STATION
from sim.world.chance import I64

Unfinished = dict[tuple[int, int], int]
"""The time that lanes still need for what they have begun, by class of station and validator."""


class BusyLanes:
    """Moves the work that a lane has begun, but not done, to later seconds.

    The agent model counts all copies of a batch when they begin to leave together. A full lane
    would otherwise seem to have too much work in some seconds, and room in others.
    """

    def __init__(self) -> None:
        self._before: Unfinished = {}

    def spread(self, rows: dict[str, I64], second: int, after: Unfinished) -> dict[str, I64]:
        """Return a second's lane rows, deferring the unfinished work `after` to later seconds."""
        before = self._before
        self._before = after
        if before == after:
            return rows
        idle = dict.fromkeys(STATION, 0) | {"second": second, "queue_max": NOT_MEASURED}
        lanes = {lane: idle | {"class": lane[0], "station": lane[1]} for lane in before}
        for values in zip(*(rows[name].tolist() for name in STATION), strict=True):
            row = dict(zip(STATION, values, strict=True))
            lanes[row["class"], row["station"]] = row
        for lane, row in lanes.items():
            done_ns = row["busy_ns"] + before.get(lane, 0) - after.get(lane, 0)
            # A crash ends unfinished work without doing it.
            row["busy_ns"] = min(done_ns, SECOND_NS) if lane in before else done_ns
        ordered = [lanes[lane] for lane in sorted(lanes)]
        return {name: np.array([row[name] for row in ordered], np.int64) for name in STATION}
