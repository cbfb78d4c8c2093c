"""Monitors of an epoch's fixed parameters: quorum intersection and the weight cap.

Once per second they read the weights and the quorum by which each honest validator checks
certificates. The arithmetic is written here independently of the protocol's own.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from sim.monitor.base import NOBODY, Monitor, MonitorContext, remember
from sim.protocol.chain import Chain
from sim.protocol.types import EpochParameters, WeightTable
from sim.protocol.units import PPM

_EPOCHS_KEPT = 64
_JUDGEMENTS_KEPT = 8
"""Maximum number of distinct (weight table, quorum) pairs that are compared within an epoch."""


def drift(one: WeightTable, other: WeightTable) -> tuple[int, int]:
    """Return the share of the total weight that moves between two weight tables.

    This is half the sum of the differences in shares, as (numerator, denominator).
    """
    pairs = zip(one.weights, other.weights, strict=True)
    moved = sum(abs(a * other.total - b * one.total) for a, b in pairs)
    return moved, 2 * one.total * other.total


def overlap_exceeds_third(one: EpochParameters, other: EpochParameters) -> bool:
    """Return whether any two quorums, one from each table, share over a third of the weight.

    With equal tables this is Q1 + Q2 - W > W / 3, for quorum weights Q and total weight W. With
    unequal tables, the weight that moves between them may be in the second quorum only, so it is
    subtracted. The test is exact.
    """
    (q1, w1), (q2, w2) = ((p.quorum, p.weights.total) for p in (one, other))
    moved, whole = drift(one.weights, other.weights)
    # Over the common denominator w1 * w2 * whole: q1/w1 + q2/w2 - 1 - moved/whole > 1/3.
    left = (q1 * w2 + q2 * w1 - w1 * w2) * whole - moved * w1 * w2
    return 3 * left > w1 * w2 * whole


class QuorumOverlap(Monitor):
    """Any two quorums that honest validators may accept at a height share over 1/3 of the weight.

    All heights of an epoch are decided by that epoch's parameters, because the empty blocks that
    follow its last block can commit only that block. The monitor therefore compares every two
    (weights, quorum) pairs that honest validators use in an epoch, and each pair with itself.
    Different epoch roots are conflicting commits, which `agreement` reports.
    """

    name = "quorum_overlap"

    def __init__(self, context: MonitorContext) -> None:
        super().__init__(context)
        self._of: dict[int, list[tuple[EpochParameters, WeightTable, int]]] = {}

    def each_second(self, now_ns: int, chains: Mapping[int, Chain]) -> None:
        for node, chain in chains.items():
            self._check_parameters(node, now_ns, chain.epoch)

    def _check_parameters(self, node: int, now_ns: int, parameters: EpochParameters) -> None:
        """Compare the parameters that validator `node` uses now with those seen in its epoch."""
        known = self._of.setdefault(parameters.epoch, [])
        for seen, weights, _ in known:
            same = seen is parameters and weights is parameters.weights
            if same or (weights, seen.quorum) == (parameters.weights, parameters.quorum):
                return
        if len(known) >= _JUDGEMENTS_KEPT:
            return
        known.append((parameters, parameters.weights, now_ns))
        if len(self._of) > _EPOCHS_KEPT:
            del self._of[next(iter(self._of))]
        for seen, weights, since_ns in known:
            if seen.root != parameters.root and self._context.conflict_ns is not None:
                continue
            other = replace(seen, weights=weights)  # The weights as they were when first seen.
            if not overlap_exceeds_third(parameters, other):
                moved, whole = drift(parameters.weights, weights)
                self._fire(
                    node,
                    now_ns,
                    since_ns,
                    epoch=parameters.epoch,
                    quorum=parameters.quorum,
                    total=parameters.weights.total,
                    other_quorum=other.quorum,
                    other_total=weights.total,
                    drift_ppm=moved * PPM // whole,
                )


class WeightCap(Monitor):
    """No validator's voting weight exceeds the cap, or an equal share if that is larger.

    Weights are rounded down, so the check allows for the n units that the total may lose.
    """

    name = "weight_cap"

    def each_second(self, now_ns: int, chains: Mapping[int, Chain]) -> None:
        """Check the cap on each table of epoch weights that has not been checked yet."""
        for node, chain in chains.items():
            if self._shown.get(chain.epoch.epoch) is not chain.epoch.weights:
                remember(self._shown, chain.epoch.epoch, chain.epoch.weights, _EPOCHS_KEPT)
                self._check_cap(node, now_ns, chain.epoch.epoch, chain.epoch.weights)

    def _check_cap(self, node: int, now_ns: int, epoch: int, table: WeightTable) -> None:
        """Report a violation if a validator has more of an epoch's weight than the cap allows."""
        members = sum(1 for weight in table.weights if weight)
        cap_ppm = max(self._context.cap_ppm, -(-PPM // max(1, members)))
        most = (table.total + len(table.weights)) * cap_ppm // PPM + 1
        heaviest = max(table.weights)
        if heaviest > most:
            self._fire(
                NOBODY,
                now_ns,
                now_ns,
                epoch=epoch,
                validator=table.weights.index(heaviest),
                weight=heaviest,
                total=table.total,
                cap_ppm=cap_ppm,
                judged_by=node,
            )
