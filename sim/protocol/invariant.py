"""The base class of user-defined invariants, which a scenario lists under `monitors`."""

from __future__ import annotations

from sim.protocol.messages import Message
from sim.protocol.types import Block


class Invariant:
    """Observes honest validators. A method reports a violation by returning a description of it.

    The annotated attributes of a subclass are its settings. Results use its name in snake case.
    """

    def start(self) -> None:
        """Create the attributes that hold the invariant's state."""

    def committed(self, node: int, now_ns: int, block: Block) -> str | None:
        """Check a validator's commit of a block."""

    def entered(self, node: int, now_ns: int, view: int) -> str | None:
        """Check a validator's entry into a view."""

    def signed(self, node: int, now_ns: int, message: Message) -> str | None:
        """Check a message as it is signed: a `Word`, or the main protocol's vote or timeout."""

    def ended(self, now_ns: int) -> str | None:
        """Make the checks that are possible only at the end of the run."""
