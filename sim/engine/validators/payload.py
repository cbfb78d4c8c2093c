"""The agent plane as the validators' source of transactions.

Owns: which references a validator has been given back, and the answers that all voters of one block
share. The plane is advanced to the present before any question: the clock belongs to the loop.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from sim.protocol.types import Block, PayloadRef
from sim.world.agents.kinds import NEVER, UNDER_WAY

if TYPE_CHECKING:
    from sim.world.agents.plane import AgentPlane


class PlanePayload:
    """The agent plane as the validators' source of transactions.

    `horizon(now_ns)`: time before which no fault touches the plane; it may be solved that far.
    """

    def __init__(self, plane: AgentPlane, horizon: Callable[[int], int]) -> None:
        self._plane = plane
        self._horizon = horizon
        self._returned: dict[int, list[PayloadRef]] = {}
        self._held: dict[int, tuple[tuple[PayloadRef, ...], list[int] | None]] = {}
        """By reference list: when each validator holds all of it; None if some is made up."""
        self._solved_ns = 0
        """How far the plane was solved when those were computed."""
        self._ended: dict[int, int] = {}
        """By gateway: the transactions below this number are committed."""

    def _advance(self, now_ns: int) -> None:
        if self._plane.now_ns < now_ns:
            self._plane.advance(now_ns, self._horizon(now_ns))

    def new_refs(self, validator: int, now_ns: int) -> tuple[PayloadRef, ...]:
        self._advance(now_ns)
        fresh = self._plane.new_refs(validator, now_ns)
        again = self._returned.pop(validator, None)
        return fresh if again is None else (*again, *fresh)

    def ready_ns(self, validator: int, refs: tuple[PayloadRef, ...], now_ns: int) -> int:
        self._advance(now_ns)
        known = self._all_held(refs)
        if known is None:
            return NEVER
        held = known[validator]
        if held < UNDER_WAY:
            return held
        if held == NEVER:
            self._plane.pull(validator, refs)
        # The rest arrives after the time up to which the plane is solved.
        return self._plane.now_ns + 1

    def _all_held(self, refs: tuple[PayloadRef, ...]) -> list[int] | None:
        """Return when each validator holds all of `refs`: computed per block, not per voter.

        None if a member made some of them up: nobody will ever hold those.
        """
        if self._plane.now_ns != self._solved_ns:
            self._solved_ns = self._plane.now_ns
            self._held.clear()
        found = self._held.get(id(refs))
        if found is None or found[0] is not refs:
            made = len(self._plane.made(refs)) == len(refs)
            found = (refs, self._plane.held_by_all(refs).tolist() if made else None)
            self._held[id(refs)] = found
        return found[1]

    def give_back(self, validator: int, refs: tuple[PayloadRef, ...]) -> None:
        self._returned.setdefault(validator, []).extend(self._plane.made(refs))

    def commit(self, block: Block, now_ns: int) -> None:
        """End the transactions of a block, but for those that a rival block has ended already.

        Each branch commits a gateway's ranges in order and without gap. Two branches that were both
        committed (safety is violated) end each transaction once, at its first commit.
        """
        ended = self._ended
        new = [ref for ref in block.payload if ref.first >= ended.get(ref.gateway, 0)]
        refs = self._plane.made(tuple(new))
        if refs:
            ended.update((ref.gateway, ref.last + 1) for ref in refs)
            self._advance(now_ns)
            self._plane.commit(refs, now_ns)
