"""The names by which a rule of an attack selects traffic: kinds of message, and groups of them.

A kind has the name that the table `traffic` gives it, such as `vote`. A group means the same in
every protocol.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, get_args

from sim.protocol.messages import (
    BlocksRequest,
    BlocksResponse,
    CoreMessage,
    TimeoutMessage,
    VoteMessage,
    kind_of,
    proposed_block,
)
from sim.protocol.packets import Packet
from sim.protocol.state_sync.messages import StateSyncMessage
from sim.protocol.words import YES, Again, Ballot, Missing, Word

CONSENSUS = "consensus"
"""All messages that the protocol itself sends."""
BALLOTS = "ballots"
"""The votes of the main protocol, and every `Ballot` of another, even if it is for no block."""
SUBJECTS = ("proposals", "votes", "timeouts")
BATCH = "batch"
"""Every copy of a batch of transactions that travels apart from the blocks."""
PULLED_BATCH = "pulled_batch"
PULL = "pull"
ACKNOWLEDGEMENT = "acknowledgement"
BATCH_CERTIFICATE = "batch_certificate"
OF_BATCHES = (BATCH, PULLED_BATCH, PULL, ACKNOWLEDGEMENT, BATCH_CERTIFICATE)
RELAYED = "relayed"
"""The messages of others that a validator passes on in a tree, by gossip, as chunks or as a hop."""
TRANSACTIONS = "transactions"
"""The transactions that a validator receives in order to propose them."""
CARRIED = (*OF_BATCHES, RELAYED)
"""The traffic that the simulator carries for a validator, without its protocol's doing."""
CODED_CHUNK = "coded_chunk"
REPAIR_REQUEST = "repair_request"
OF_CODING = (CODED_CHUNK, REPAIR_REQUEST)
"""The messages in which a coded block travels. A chunk also has the names of its block."""
GROUPS = (CONSENSUS, BALLOTS, *SUBJECTS)


def subject_of(message: Any) -> str:
    """Return which of "proposals", "votes" and "timeouts" a message counts as, or "".

    A signed message of a `Rules` protocol counts as a timeout unless it carries or names a block.
    """
    if isinstance(message, Packet):
        return ""
    if proposed_block(message) is not None:
        return "proposals"
    if isinstance(message, Word):
        return "votes" if type(message.value) is bytes and message.value != YES else "timeouts"
    kinds: dict[type, str] = {VoteMessage: "votes", TimeoutMessage: "timeouts"}
    return kinds.get(type(message), "")


def names_of(form: type, subject: str) -> tuple[str | None, ...]:
    """Return the names that select a class of messages, its kind first. None selects everything."""
    is_ballot = issubclass(form, Ballot | VoteMessage)
    return (kind_of(form), None, CONSENSUS, subject, *([BALLOTS] if is_ballot else []))


def names_of_carried(kind: str) -> tuple[str | None, ...]:
    """Return the names that select one of `CARRIED`, or `TRANSACTIONS`, its kind first."""
    if kind == TRANSACTIONS:
        return (kind,)
    return (kind, None, BATCH) if kind == PULLED_BATCH else (kind, None)


def names_of_hop(message: Any, part: str | None, *, is_sent: bool) -> tuple[str | None, ...]:
    """Return the names that select one hop of a message, or of a `part` that is in `OF_CODING`."""
    if part == REPAIR_REQUEST:
        return (part, None)
    return (*names_of(type(message), subject_of(message)), part, RELAYED if is_sent else None)


def kinds_of_protocol(phases: Iterable[type] | None) -> list[str]:
    """Return the kinds of message of a `Rules` protocol with some phases, or of the main one."""
    own: Iterable[type] = get_args(CoreMessage)
    if phases is not None:
        own = (*phases, Missing, Again, BlocksRequest, BlocksResponse)
    return [kind_of(form) for form in (*own, *get_args(StateSyncMessage))]
