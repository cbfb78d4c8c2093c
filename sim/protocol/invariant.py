"""What a user may claim of any protocol, for a run to check: the base of `monitors`."""

from __future__ import annotations

from sim.protocol.messages import Message
from sim.protocol.types import Block


class Invariant:
    """Sees what honest validators do. A method returns a sentence if the invariant breaks.

    Annotated attributes of a subclass are its settings, and its name in snake case names it.
    """

    def start(self) -> None:
        """Create what it remembers."""

    def committed(self, node: int, now_ns: int, block: Block) -> str | None:
        """Judge that a validator commits a block."""

    def entered(self, node: int, now_ns: int, view: int) -> str | None:
        """Judge that a validator enters a view."""

    def signed(self, node: int, now_ns: int, message: Message) -> str | None:
        """Judge a word as it is signed; of the main protocol, a vote or a timeout."""

    def ended(self, now_ns: int) -> str | None:
        """Judge what only the end of the run can show."""
