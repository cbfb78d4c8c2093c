"""Monitors for user-defined code: user-defined invariants, and double signing after a restart."""

from __future__ import annotations

from dataclasses import replace

from sim.monitor.base import NOBODY, Monitor, MonitorContext, Violation, first, kind_of
from sim.protocol.effects import Committed, ViewChanged
from sim.protocol.invariant import Invariant
from sim.protocol.messages import Message
from sim.protocol.words import Word


class SaidOnce(Monitor):
    """No honest validator contradicts a signed message that it forgot in a restart.

    A validator that has lost all its data is exempt, since no protocol can prevent that.
    """

    name = "said_once"

    @classmethod
    def applies(cls, context: MonitorContext) -> bool:
        return context.baseline

    def _on_word(self, node: int, now_ns: int, message: Word) -> None:
        """Report a non-durable message that contradicts its honest sender's earlier one."""
        if message.durable or not self._context.accountable >> node & 1:
            return
        slot = (node, type(message), message.view, message.height)
        content = message.signed_bytes()
        before, since_ns = first(self._shown, slot, (content, now_ns))
        if before != content:
            why = f"a second {type(message).__name__}, for something else"
            self._fire(node, now_ns, since_ns, view=message.view, height=message.height, why=why)


class InvariantMonitor(Monitor):
    """Passes events to a user-defined `Invariant` and reports the violations that it returns."""

    name = "own"
    every_commit = True

    def __init__(self, context: MonitorContext, invariant: Invariant) -> None:
        super().__init__(context)
        self._invariant = invariant
        invariant.start()

    @classmethod
    def applies(cls, context: MonitorContext) -> bool:
        return False  # It is created only for the invariants that a scenario names.

    def _on_committed(self, node: int, now_ns: int, seen: Committed) -> None:
        """Pass a committed block to the invariant, and report any violation that it returns."""
        block = self._context.block(seen.block)
        if block is not None:
            self._report(node, now_ns, self._invariant.committed(node, now_ns, block))

    def _on_view_changed(self, node: int, now_ns: int, seen: ViewChanged) -> None:
        self._report(node, now_ns, self._invariant.entered(node, now_ns, seen.view))

    def _on_word(self, node: int, now_ns: int, message: Message) -> None:
        self._report(node, now_ns, self._invariant.signed(node, now_ns, message))

    def _on_vote(self, node: int, now_ns: int, message: Message) -> None:
        self._on_word(node, now_ns, message)

    def _on_timeout(self, node: int, now_ns: int, message: Message) -> None:
        self._on_word(node, now_ns, message)

    def finish(self, now_ns: int) -> None:
        self._report(NOBODY, now_ns, self._invariant.ended(now_ns))

    def _report(self, node: int, now_ns: int, why: str | None) -> None:
        """Report a violation if the user's invariant has returned a reason, `why`."""
        if why:
            self._fire(node, now_ns, max(0, now_ns - 1_000_000_000), why=str(why))

    @property
    def violation(self) -> Violation | None:
        """The first violation, with the invariant's name and the total count, or None."""
        if self._first is None:
            return None
        return replace(self._first, monitor=kind_of(type(self._invariant)), count=self._count)
