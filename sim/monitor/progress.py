"""Monitors of liveness, and of the conservation of messages, bytes, registrations and stake.

No observation carries the totals that the conservation monitors need, so the engine passes them in.
"""

from __future__ import annotations

from collections.abc import Mapping

from sim.monitor.base import NOBODY, Monitor, MonitorContext, Violation
from sim.protocol.effects import Committed


class Liveness(Monitor):
    """The time between commits of new heights stays within a bound.

    The clock starts at `start_ns`, and restarts whenever an honest validator is the first to commit
    a new height. Time during a fault counts, and the end of a fault does not restart the clock.
    Otherwise recurring faults would hide a chain that never commits. If a fault ended during the
    wait, the proof says when. The worst violation is the longest wait. The clock stops while a
    chain without empty blocks is idle, and restarts afterwards.
    """

    name = "liveness"

    def __init__(self, context: MonitorContext) -> None:
        super().__init__(context)
        self._bound_ns = context.commit_within_ns or 0
        self._start_ns = self._since_ns = context.start_ns
        self._height = 0
        self._healed_ns = 0
        self._is_idle = False

    @classmethod
    def applies(cls, context: MonitorContext) -> bool:
        return context.commit_within_ns is not None

    def on_healed(self, now_ns: int) -> None:
        self._healed_ns = now_ns

    def set_idle(self, now_ns: int, is_idle: bool) -> None:
        """End the present wait, because an idle period begins or ends."""
        self._check_commit_gap(NOBODY, now_ns)
        self._since_ns = max(now_ns, self._start_ns)
        self._is_idle = is_idle

    def open_heal_ns(self, now_ns: int) -> int | None:
        """Return when the last fault ended, if that was before `now_ns` and no commit followed."""
        return self._healed_ns if self._since_ns < self._healed_ns < now_ns else None

    def _on_committed(self, node: int, now_ns: int, seen: Committed) -> None:
        """At a new greatest height, check the gap since the previous one and start the next."""
        if seen.height <= self._height:
            return
        self._height = seen.height
        self._check_commit_gap(node, now_ns)
        self._since_ns = max(now_ns, self._start_ns)

    def finish(self, now_ns: int) -> None:
        self._check_commit_gap(NOBODY, now_ns)

    def _check_commit_gap(self, node: int, now_ns: int) -> None:
        """Report a commit gap above the bound, unless the chain is idle, and keep the longest."""
        waited_ns = now_ns - self._since_ns
        if waited_ns <= self._bound_ns or self._is_idle:
            return
        proof = {"height": self._height, "waited_ns": waited_ns, "bound_ns": self._bound_ns}
        if self._healed_ns > self._since_ns:
            proof["healed_ns"] = self._healed_ns
        self._fire(node, now_ns, self._since_ns, **proof)
        if self._worst is None or waited_ns > self._worst.proof["waited_ns"]:
            self._worst = Violation(self.name, now_ns, node, proof, self._since_ns, now_ns)


class NoLostMessage(Monitor):
    """Every message offered is delivered, stored, in flight, or dropped for a stated reason."""

    name = "no_lost_message"

    def __init__(self, context: MonitorContext) -> None:
        super().__init__(context)
        self.lost: int | None = None
        """Messages unaccounted for at the last check. It is negative if some were counted twice."""

    def compare(
        self, now_ns: int, *, offered: int, dropped: Mapping[str, int], **held: int
    ) -> None:
        """Check that the agent model's message counters add up.

        `dropped` counts by reason, and no reason may be empty. `held` counts the messages that are
        delivered, stored or in flight.
        """
        self.lost = offered - sum(held.values()) - sum(dropped.values())
        nameless = dropped.get("", 0)
        if self.lost or nameless:
            self._fire(
                NOBODY,
                now_ns,
                self._since_ns,
                lost=self.lost,
                dropped_without_reason=nameless,
                offered=offered,
                dropped=dict(sorted(dropped.items())),
                **held,
            )
        self._since_ns = now_ns


class ByteConservation(Monitor):
    """Every byte that an uplink has sent is recorded in the table `traffic`, exactly once."""

    name = "byte_conservation"

    def compare(self, now_ns: int, *, sent: int, recorded: int) -> None:
        """Compare the bytes sent by all uplinks with the bytes recorded, both since the start."""
        if sent != recorded:
            self._fire(NOBODY, now_ns, self._since_ns, sent_bytes=sent, recorded_bytes=recorded)
        self._since_ns = now_ns


class NoLostRegistration(Monitor):
    """A write that the agent registry has acknowledged survives the crash of a host."""

    name = "no_lost_registration"

    def __init__(self, context: MonitorContext | None = None) -> None:
        super().__init__(context)
        self._lost: dict[int, int] = {}

    def compare(self, now_ns: int, lost: Mapping[int, int]) -> None:
        """Report new losses. `lost` counts the acknowledged writes lost so far, by failed host."""
        for node, count in sorted(lost.items()):
            fresh = count - self._lost.get(node, 0)
            if fresh:
                self._lost[node] = count
                self._fire(node, now_ns, self._since_ns, lost=fresh, host=node)
        self._since_ns = now_ns


class SupplyConservation(Monitor):
    """Stake is neither created nor lost: all holdings add up to the amount that was minted."""

    name = "supply_conservation"

    def compare(self, now_ns: int, node: int, *, minted: int, held: Mapping[str, int]) -> None:
        """Check a ledger's totals. `held` has the bonded, unbonding, free and burned stake."""
        total = sum(held.values())
        negative = sorted(name for name, amount in held.items() if amount < 0)
        if total != minted or negative:
            self._fire(
                node,
                now_ns,
                self._since_ns,
                minted=minted,
                held=dict(sorted(held.items())),
                surplus=total - minted,
                negative=negative,
            )
        self._since_ns = now_ns
