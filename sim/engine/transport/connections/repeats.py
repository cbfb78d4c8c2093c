"""Suppress retransmissions of data that is still in transit to the peer that requests it.

A sender knows what its own connection has not delivered. The repairs of `Rules` protocols stand for
reliable channels, so they also leave out what an honest third validator is sending. A message
counts as on its way if it had not arrived when the request was made. Only long ones are tracked.
A copy for an honest relay of a tree or of a coded block is also on its way to those behind it.
"""

from __future__ import annotations

from collections import deque
from itertools import takewhile
from typing import Any, Final

from sim.engine.events.event_queue import EventQueue
from sim.engine.transport.connections.outages import ConnectionOutages
from sim.engine.transport.copies import Departure
from sim.engine.transport.node import Node, state_machine_of
from sim.engine.transport.relays import CodedBlock
from sim.protocol.hosting.replica import Replica
from sim.protocol.messages import BlocksResponse, Message
from sim.protocol.types import Block
from sim.protocol.words import Again, Certificate, Word, parts
from sim.world.recent import Recent

_KEPT_PER_VALIDATOR: Final = 2
_KEPT_AT_LEAST: Final = 32
"""How many long messages are tracked per receiver. In a DAG, each validator may be sending one."""


def _name_of(part: Any) -> object:
    """Return the identity of a block, a certificate or a signed message, or else None."""
    if isinstance(part, Block):
        return part.id
    if isinstance(part, Certificate):
        return part.signed_bytes()
    return (part.by, part.signed_bytes()) if isinstance(part, Word) else None


def _is_whole(copy: Departure) -> bool:
    """Return whether a copy is a whole message of a kind that a sender might repeat."""
    sent = copy.sent
    return sent.part is None and isinstance(sent.message, (Word, Again, BlocksResponse))


def _is_from(copy: Departure, source: Node, name: object) -> bool:
    return copy.source is source and _is_whole(copy) and _name_of(copy.sent.message) == name


def _contents(message: Message) -> list[Any]:
    """Return the blocks or the signed parts that a message carries."""
    return list(message.blocks if isinstance(message, BlocksResponse) else parts(message))


class Repeats:
    """The long messages that are on their way to each validator."""

    def __init__(
        self, queue: EventQueue, nodes: list[Node], outages: ConnectionOutages | None
    ) -> None:
        self._queue = queue
        self._nodes = nodes
        self._outages = outages
        kept = _KEPT_AT_LEAST + _KEPT_PER_VALIDATOR * len(self._nodes)
        self._latest: list[deque[Departure]] = [deque(maxlen=kept) for _ in self._nodes]
        self._for_relays: deque[Departure] = deque(maxlen=kept)
        """The latest chunks that leaders have sent to relays, which pass them to everybody."""
        self._recently_sent = Recent(_KEPT_AT_LEAST * len(self._nodes))
        """The large signed messages that were sent lately, each with its sender."""
        self._asked_ns: dict[tuple[int, int], int] = {}
        """By the validator that answers and the one that asks: when the last request was made."""

    def track(self, copy: Departure) -> None:
        """Record that a single long copy is about to leave, so that it is not sent twice."""
        sent = copy.sent
        to = sent.way if isinstance(sent.way, int) else copy.targets[0]
        if sent.part is not None and sent.part.is_for_relay and self._is_honest(to):
            self._for_relays.append(copy)
        elif sent.part is not None:
            self._latest[to].append(copy)
        elif _is_whole(copy):
            for receiver in self._subtree(to, copy):
                self._latest[receiver].append(copy)

    def _is_honest(self, relay: int) -> bool:
        return self._nodes[relay].attacked is None

    def _subtree(self, to: int, copy: Departure) -> list[int]:
        """Return the receiver of a copy, and all to whom honest relays of its tree pass it."""
        found = [to]
        relay = copy.sent.relay
        if relay is not None and relay.children is not None:
            for each in found:  # The list grows while it is read.
                found += relay.children.get(each, []) if self._is_honest(each) else []
        return found

    def will_rebuild(self, block: CodedBlock, to: int, since_ns: int) -> bool:
        """Return whether honest senders' chunks in transit complete those that `to` holds."""
        chunks = 0
        for copy in (*self._latest[to], *self._for_relays):
            part = copy.sent.part
            is_of_block = part is not None and part.block is block and not part.is_request
            if is_of_block and copy.source.attacked is None and copy.arrives_after(since_ns):
                chunks |= part.chunks
        found = block.collected.get(to)
        held = found.held if found is not None and found.life == self._nodes[to].life else 0
        return bool(chunks) and block.can_rebuild(held | chunks)

    def on_request(self, node: int, peer: int, made_ns: int) -> None:
        """Note that a request reaches validator `node`, which `peer` made at `made_ns`."""
        self._asked_ns[node, peer] = made_ns

    def still_sending(self, source: Node, message: Word) -> list[int]:
        """Return the peers for which an honest validator still has this very message on its way."""
        name = _name_of(message)
        if source.attacked is not None or self._recently_sent.add((source.id, name)):
            return []
        now = self._queue.now_ns
        return [
            to
            for to, copies in enumerate(self._latest)
            if any(_is_from(copy, source, name) and copy.arrives_after(now) for copy in copies)
        ]

    def without_repeats(self, source: Node, to: int, reply: Message) -> Message | None:
        """Return a reply without what is on its way to its receiver, or None if nothing is left.

        An attacker could vary its requests, so nothing is spared where it asks or answers.
        """
        if source.attacked is not None or self._nodes[to].attacked is not None:
            return reply
        coming = self._copies_in_transit(source, to)
        names = {_name_of(part) for copy in coming for part in _contents(copy.sent.message)}
        names.discard(None)
        if not names:
            return reply
        if isinstance(reply, Again):
            kept = tuple([part for part in reply.proof if _name_of(part) not in names])
            return Again(kept) if kept else None
        blocks = _contents(reply)
        if isinstance(state_machine_of(source), Replica):
            # A block is accepted only behind the one that names it, so older ones are left out too.
            newest = list(takewhile(lambda block: block.id not in names, reversed(blocks)))
            return BlocksResponse(tuple(reversed(newest))) if newest else None
        return None if blocks and all(_name_of(block) in names for block in blocks) else reply

    def _copies_in_transit(self, source: Node, to: int) -> list[Departure]:
        """Return the copies for a receiver that a sender need not repeat."""
        asked_ns = self._asked_ns.get((source.id, to), self._queue.now_ns)
        trusts_others = isinstance(state_machine_of(source), Replica)
        coming = [
            copy
            for copy in (*self._latest[to], *self._for_relays)
            if (copy.source is source or (trusts_others and copy.source.attacked is None))
            and copy.arrives_after(asked_ns)
        ]
        coming = self._with_enough_chunks(coming, to, asked_ns)
        kept = [] if self._outages is None else self._outages.kept_copies(source.id, to)
        return coming + [copy for copy in kept if _is_whole(copy)]

    def _with_enough_chunks(
        self, copies: list[Departure], to: int, since_ns: int
    ) -> list[Departure]:
        """Return the whole copies, and one for each coded block that its receiver will rebuild."""
        coded = {id(copy.sent.part.block): copy for copy in copies if copy.sent.part is not None}
        whole = [copy for copy in copies if copy.sent.part is None]
        return whole + [
            copy for copy in coded.values() if self.will_rebuild(copy.sent.part.block, to, since_ns)
        ]
