"""What an adversary that sees the whole network knows about a schedule while it is played.

It tells proposals, votes and other messages apart by their form alone, so it works for any
protocol. A slot is a phase, a view and a height, in which each validator signs one message.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from sim.protocol.effects import Broadcast, Certified, Send
from sim.protocol.messages import Proposal, TimeoutMessage, VoteMessage
from sim.protocol.types import Block
from sim.protocol.words import Certificate, Word
from sim.search.explore.rounds.watched import WatchedNode

# The roles of messages. A vote names a block. A report is any other signed message, such as a
# timeout, a view change or a vote for no block.
PROPOSAL = "proposal"
VOTE = "vote"
REPORT = "report"

_ID_BYTES = 32
_WATCHED = 6
"""The number of recent certificates whose holders are kept up to date."""


class Slot(NamedTuple):
    phase: str
    view: int
    height: int


class SentMessage(NamedTuple):
    """A signed message, when its sender first sends it. `to` is None for a broadcast."""

    by: int
    to: int | None
    slot: Slot
    role: str
    value: Any
    message: Any
    round: int


@dataclass(slots=True)
class Support:
    """The votes for one block in one slot, and the validators that hold their certificate."""

    slot: Slot
    block: bytes
    voters: list[int] = field(default_factory=list)
    certificate: Any = None
    holders: list[int] = field(default_factory=list)


class History:
    """The signed messages, blocks and certificates of a schedule so far."""

    def __init__(self, nodes: Mapping[int, WatchedNode]) -> None:
        self.nodes = nodes
        self.size = len(nodes)
        self.has_rules = all(hasattr(node.core, "rules") for node in nodes.values())
        """Whether the protocol is written as `Rules`, and is not the main one."""
        self.round = self.last_news = 0
        self.messages: dict[Slot, dict[int, SentMessage]] = {}
        self.blocks: dict[bytes, Block] = {}
        self.proposals: dict[bytes, SentMessage] = {}
        """For each block that a validator's own rules proposed, its latest proposal."""
        self.support: dict[tuple[Slot, bytes], Support] = {}
        self.certified: list[Support] = []
        """The votes that have formed a certificate, in that order."""
        self.views: dict[tuple[int, int], int | None] = {}
        """Each height and view in which a message was signed, with its first proposer."""
        self.fresh: list[SentMessage] = []
        """The messages that were signed in this round."""
        self.opened: list[SentMessage] = []
        """Those of `fresh` that are the first of their slot and role."""
        self.entered: list[tuple[int, int]] = []
        """The heights and views that were added to `views` in this round."""
        self.formed: list[Support] = []
        """The certificates that were first formed in this round."""
        self._roles: set[tuple[Slot, str]] = set()

    def see(self, number: int, effects: Mapping[int, list[Any]]) -> None:
        """Take note of what the validators did in a round."""
        self.round = number
        self.fresh = []
        self.opened = []
        self.entered = []
        self.formed = []
        for me, out in effects.items():
            last = None
            for effect in reversed(out):  # A broadcast follows the copy that its sender keeps.
                kind = type(effect)
                if (kind is Broadcast or kind is Send) and effect.message is not last:
                    last = effect.message
                    self._on_send(me, effect.to if kind is Send else None, last)
                elif kind is Certificate and len(effect.value) == _ID_BYTES:
                    self._on_quorum(Slot(effect.phase.__name__, *effect[1:3]), effect.value, effect)
                elif kind is Certified:
                    qc = effect.qc
                    self._on_quorum(Slot("Vote", qc.view, qc.epoch), qc.block, qc)
        for each in self.certified[-_WATCHED:]:
            if len(each.holders) < self.size:
                lacking = [me for me in effects if me not in each.holders]
                each.holders += [me for me in lacking if _holds(self.nodes[me].core, each)]
        if self.fresh:
            self.last_news = number

    def _on_send(self, me: int, to: int | None, message: Any) -> None:
        if isinstance(message, Word):
            slot = Slot(type(message).__name__, message.view, message.height)
            value = message.value
        elif type(message) is Proposal:
            slot = Slot("Proposal", message.block.view, message.block.epoch)
            value = message.block
        elif type(message) is VoteMessage:
            slot = Slot("Vote", message.vote.view, message.vote.epoch)
            value = message.vote.block
        elif type(message) is TimeoutMessage:
            slot = Slot("Timeout", message.timeout.view, message.timeout.epoch)
            value = None
        else:
            return
        known = self.messages.setdefault(slot, {})
        if type(value) is Block:
            self.blocks[value.id] = value
        if me in known:
            return
        role = role_of(value)
        sent = known[me] = SentMessage(me, to, slot, role, value, message, self.round)
        self.fresh.append(sent)
        if (slot, role) not in self._roles:
            self._roles.add((slot, role))
            self.opened.append(sent)
        view = (slot.height, slot.view)
        if view not in self.views:
            self.views[view] = None
            self.entered.append(view)
        if type(value) is Block:
            self.proposals[value.id] = sent
            if self.views[view] is None:
                self.views[view] = me
        elif role == VOTE:
            self._support(slot, value).voters.append(me)
            if value not in self.blocks and isinstance(message, Word):
                # A script rule made this block, so no validator's own rules proposed it.
                held = self.nodes[me].core.blocks.held
                while value in held and value not in self.blocks and held[value].block.height:
                    self.blocks[value] = held[value].block
                    value = held[value].block.parent

    def _support(self, slot: Slot, block: bytes) -> Support:
        known = self.support.get((slot, block))
        if known is None:
            known = self.support[slot, block] = Support(slot, block)
        return known

    def _on_quorum(self, slot: Slot, block: bytes, certificate: Any) -> None:
        support = self._support(slot, block)
        if support.certificate is None:
            support.certificate = certificate
            self.certified.append(support)
            self.formed.append(support)

    def secret(self, most: int) -> Support | None:
        """Return the newest certificate that at most `most` validators hold, if it is recent."""
        recent = reversed(self.certified[-_WATCHED:])
        return next((each for each in recent if 0 < len(each.holders) <= most), None)

    def known_from(self, block_id: bytes) -> int:
        """Return the current round, or the next if the block was just proposed and is in flight."""
        proposal = self.proposals.get(block_id)
        return self.round + (proposal is not None and proposal.round == self.round)

    def extends(self, block_id: bytes, ancestor_id: bytes) -> bool:
        """Return whether a block is the given ancestor, or descends from it by first parents."""
        while block_id != ancestor_id and block_id in self.blocks:
            block_id = self.blocks[block_id].parent
        return block_id == ancestor_id


def message_slot(message: Word | Certificate) -> Slot:
    """Return the phase, view and height by which a script names a message or certificate."""
    phase = message.phase if isinstance(message, Certificate) else type(message)
    return Slot(phase.__name__, message.view, message.height)


def role_of(value: Any) -> str:
    """Return the role of a signed message, given its value."""
    if type(value) is Block:
        return PROPOSAL
    return VOTE if type(value) is bytes and len(value) == _ID_BYTES else REPORT


def rival_phases(certificates: Iterable[Any]) -> list[str]:
    """Return the phases in which two blocks of one view and height are certified, but must not."""
    blocks: dict[tuple[Any, ...], set[bytes]] = {}
    for each in certificates:
        is_exclusive = type(each) is Certificate and getattr(each.phase, "exclusive", False)
        if is_exclusive and len(each.value) == _ID_BYTES:
            blocks.setdefault(each[:3], set()).add(each.value)
    return list(dict.fromkeys(slot[0].__name__ for slot, ids in blocks.items() if len(ids) > 1))


def _holds(state_machine: Any, support: Support) -> bool:
    certificate = support.certificate
    if type(certificate) is Certificate:
        return support.block in state_machine.heard.said(*certificate[:3]).certificates
    return bool(state_machine.chain.high_qc[:2] >= certificate[:2])
