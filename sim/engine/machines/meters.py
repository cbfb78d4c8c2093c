"""Measure how much of each machine's link and cores the validator's lanes and workers use."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from sim.engine.links.lanes import Lane
from sim.engine.transport.node import Node
from sim.protocol.units import SECOND_NS
from sim.world.agents.kinds import GRID_NS
from sim.world.chance import I64


class Spread:
    """Spreads work that is counted at one instant over the time that its station needs for it."""

    def __init__(self) -> None:
        self._taken: I64 = np.zeros(1, np.int64)

    def take(self, totals: I64, most: I64, is_up: Sequence[bool]) -> I64:
        """Return by node what `totals` has grown by, up to `most`, and keep the rest for later.

        A node that is down has lost the rest.
        """
        work = np.clip(totals - self._taken, 0, most)
        self._taken = np.where(is_up, np.minimum(self._taken + work, totals), totals)
        return np.asarray(work)


def lane_bytes(lanes: Sequence[Lane], span_ns: int) -> I64:
    """Return how many bytes each of some lanes can carry in a time."""
    return np.array([lane.bits_per_s * span_ns // (8 * SECOND_NS) + 1 for lane in lanes], np.int64)


class ValidatorMeter:
    """The capacity of the machines, and what the lanes and consensus workers of `nodes` use.

    Results are indexed by [part, node]. `cores` is 0 for a machine whose cores are not stated.
    """

    def __init__(self, nodes: list[Node], cores: list[int]) -> None:
        self._nodes = nodes
        self._cores = np.array(cores, np.int64)
        self._link_bytes = [0] * len(nodes)
        self._lanes = [
            ([getattr(node.links[way], name) for node in nodes], way, Spread())
            for way in range(2)
            for name in ("consensus", "agents")
        ]
        self._workers = np.array([node.cpu.workers for node in nodes], np.int64)
        self._cpu = Spread()

    def step_capacity(self) -> I64:
        """Return the capacity of each uplink, downlink and CPU for one step, at current rates."""
        rates = [node.links[0].bits_per_s for node in self._nodes]
        link = [max(1, rate * GRID_NS // (8 * SECOND_NS)) for rate in rates]
        return np.array((link, link, self._cores * GRID_NS), np.int64)

    def take_capacity(self, now_ns: int, span_ns: int) -> I64:
        """Return the capacity of each uplink, downlink and CPU since the call `span_ns` ago."""
        totals = [node.links[0].capacity_bytes(now_ns) for node in self._nodes]
        link = [total - before for total, before in zip(totals, self._link_bytes, strict=True)]
        self._link_bytes = totals
        return np.array((link, link, self._cores * span_ns), np.int64)

    def take_work(self, span_ns: int, is_up: Sequence[bool]) -> I64:
        """Return the work that was done since the last call, `span_ns` ago."""
        links = np.zeros((2, len(self._nodes)), np.int64)
        for lanes, way, spread in self._lanes:
            totals = np.array([lane.passed_bytes(lane.queue.now_ns) for lane in lanes], np.int64)
            links[way] += spread.take(totals, lane_bytes(lanes, span_ns), is_up)
        busy_ns = np.array([node.cpu.busy_ns for node in self._nodes], np.int64)
        return np.array((*links, self._cpu.take(busy_ns, self._workers * span_ns, is_up)))
