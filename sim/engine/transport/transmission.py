"""What all copies of one message between validators have in common."""

from __future__ import annotations

from operator import is_
from typing import Any, Final

from sim.engine.transport.traffic import Flow
from sim.engine.transport.verification_cost import Load
from sim.protocol.messages import BlocksResponse, LateVotes, Message

BAD_CODING: Final = "bad_coding"
"""The reason for refusing a block whose chunks are not the code of one message."""


class BallotGroup:
    """The ballots that validators have broadcast for one tally, which `slot` names.

    It has at most one of each validator. Ballots of one form differ only in their signer and in the
    value that they vote for; timeouts that name different certificates have different forms.
    """

    __slots__ = ("ballots", "examples", "flow", "forms", "size_bytes", "slot")

    def __init__(self, slot: object, validators: int, flow: Flow, size_bytes: int) -> None:
        self.slot = slot
        self.flow = flow
        self.size_bytes = size_bytes
        self.ballots: list[Any] = [None] * validators
        self.forms: list[object] = []
        self.examples: list[Message] = []
        """One ballot of each form."""


class BroadcastRelay:
    """How one broadcast spreads beyond its origin: by a tree, or by gossip."""

    __slots__ = ("children", "fanout", "message")

    def __init__(self, message: int, children: dict[int, list[int]] | None, fanout: int) -> None:
        self.message = message
        self.children = children
        """The nodes to which each node forwards it; None for gossip, where peers are random."""
        self.fanout = fanout


class Transmission:
    """The data that all copies of one message share. `sender` is its origin.

    `work_ns` is the receiver's cost of decoding it and of verifying its single signatures, without
    certificates. `risk` is a threshold on the random bits for loss: at or above it, no packet is
    lost even on the worst path.
    """

    __slots__ = (
        "certificates",
        "connection",
        "event",
        "flow",
        "form",
        "group",
        "hop_delays_ns",
        "loose",
        "made_ns",
        "message",
        "part",
        "proven",
        "refusal",
        "relay",
        "risk",
        "sender",
        "size_bytes",
        "verified",
        "way",
        "work_ns",
    )

    def __init__(
        self,
        sender: int,
        message: Message,
        size_bytes: int,
        load: Load,
        work_ns: int,
        flow: Flow,
        risk: int = 0,
    ) -> None:
        self.sender = sender
        self.message = message
        self.size_bytes = size_bytes
        self.loose = load.loose
        self.certificates = load.certificates
        self.work_ns = work_ns
        self.flow = flow
        self.connection = 0
        """What is added to a peer's id to name the connection that carries it. A program's further
        connections are numbered after the validators."""
        self.relay: BroadcastRelay | None = None
        self.hop_delays_ns: dict[int, int] | None = None
        """How long its sender holds its own copy of a broadcast for some peers, or NEVER."""
        self.made_ns = 0
        """When its sender made it. This is known for any message but a single statement."""
        self.part: Any = None
        """The `CodedPart` of the message that it carries, or None if it carries the whole."""
        self.way: Any = None
        """The `Flooding` of a broadcast, or in a peer graph the one validator it is for."""
        self.refusal: str | None = None
        """The limit that the message exceeds, if any."""
        self.verified = True
        self.proven = False
        """Whether its signatures were in doubt, and a receiver has verified them."""
        self.risk = risk
        self.event: Any = None
        """The event for the receiving validators: the same for all, so it is made once."""
        self.group: BallotGroup | None = None
        """What the message votes on, if receivers may count it in bulk."""
        self.form = 0
        """The bit of its form among those of its group."""

    def carries(self, message: Message) -> bool:
        """Return whether `message` holds the very same late votes or blocks."""
        own = self.message
        if type(own) is BlocksResponse and type(message) is BlocksResponse:
            ends = own.proof is message.proof and own.certificate is message.certificate
            is_as_long = len(own.blocks) == len(message.blocks)
            return ends and is_as_long and all(map(is_, own.blocks, message.blocks))
        return own is message and type(own) is LateVotes

    def corrupted_copy(self) -> Transmission:
        """Return the transmission as it arrives after corruption, with invalid signatures."""
        twin = self.copy()
        twin.verified = False
        twin.risk = 0
        return twin

    def copy(self) -> Transmission:
        """Return an equal transmission that no receiver has seen."""
        load = Load(self.loose, self.certificates)
        twin = Transmission(
            self.sender, self.message, self.size_bytes, load, self.work_ns, self.flow, self.risk
        )
        twin.refusal = self.refusal
        twin.connection = self.connection
        twin.relay = self.relay
        twin.made_ns = self.made_ns
        twin.part = self.part
        twin.way = self.way
        return twin
