"""Spread a block as erasure-coded chunks through relays, as Rotor does.

The leader cuts the block into slices, codes each slice as chunks, and sends each chunk to one
relay, which verifies it and passes it on to everybody else. No bytes are really coded: any `needed`
distinct chunks rebuild a slice, as with a Reed-Solomon code, and a block needs all its slices.

The chunks that go from one validator to another travel as one ordinary message of the transport.
It waits for the same links and CPUs, meets the same link rules, and is counted in the same tables.
`relays` keeps the number of these messages linear in the number of validators.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

import numpy as np
from numpy.typing import NDArray

from sim.attacks.message_kinds import CODED_CHUNK, REPAIR_REQUEST
from sim.engine.transport.node import Node
from sim.engine.transport.relays import Forwarding, deal_chunks, plan_group
from sim.engine.transport.transmission import BAD_CODING, Transmission
from sim.engine.transport.verification_cost import NO_LOAD
from sim.protocol.messages import FIELD_BYTES, FRAME_BYTES, ID_BYTES, Sizes
from sim.scenario.sections.dissemination import Coded
from sim.world.chance import mix
from sim.world.network.dissemination import star_order
from sim.world.network.links import stopped

if TYPE_CHECKING:
    from sim.engine.transport.transport import Transport

TOO_FEW_CHUNKS: Final = "too_few_chunks"
"""The reason for giving up a block after the last repair."""
_MIB: Final = 1 << 20
_DECODER_SETUP_NS: Final = 200_000
"""The part of the decoding time of reed-solomon-simd 3.1 that does not grow with the data."""
_HEADER_BYTES: Final = FRAME_BYTES + 2 * FIELD_BYTES + ID_BYTES
"""The size of a frame, the place of a block or slice, and a Merkle root."""
_SINGLE_RELAYS: Final = 64
"""The most relays that forward each by itself, unless a slice has more chunks. More relays forward
in about so many groups."""


@dataclass(slots=True)
class Collected:
    """The chunks of one block that a validator has verified since it last started."""

    life: int
    held: int = 0
    """A bitmap of chunks."""
    is_complete: bool = False
    roots: int = 0
    """The number of signed roots that it has verified."""
    due_ns: int = 0
    """When it asks for a repair, unless another chunk comes before."""
    repairs: int = 0


@dataclass(slots=True)
class CodedBlock:
    """One broadcast that travels as chunks. It is freed with the last of them."""

    whole: Transmission
    key: int
    sent_ns: int
    slices: int
    chunk_bytes: int
    """The size of a chunk's data and index."""
    proof_bytes: int
    """The size of a header, a path in the Merkle tree and the signature of its root."""
    dealt: dict[int, int]
    """The chunks of each relay."""
    plans: dict[int, list[Forwarding]] = field(default_factory=dict)
    """What each relay sends. It is empty until the first of them has its chunks."""
    collected: dict[int, Collected] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class CodedPart:
    """The chunks in one message, as a bitmap. In a request, they are those that the sender has."""

    block: CodedBlock
    chunks: int
    is_for_relay: bool = False
    is_request: bool = False


class Coding:
    """Cuts broadcasts into chunks, relays and collects these, and repairs what is missing.

    With `signs_slices`, each slice has a signed root, which each of its chunks repeats. Otherwise
    the block has one, which comes once with all the chunks of a relay.
    """

    def __init__(
        self,
        transport: Transport,
        code: Coded,
        stakes: Sequence[int],
        sizes: Sizes,
        key: int,
        *,
        signs_slices: bool,
    ) -> None:
        self._transport = transport
        self._queue = transport.queue
        self._code = code
        self._key = key
        self._needed = code.needed
        self._signs_slices = signs_slices
        self._nodes = transport.nodes
        self._signature_bytes = sizes.signature
        count = len(self._nodes)
        by_stake = [*stakes, *[0] * (count - len(stakes))]
        self._weights = [1] * count if code.relays == "evenly" else by_stake
        self._chunks = transport.traffic.named_flow(CODED_CHUNK)
        self._requests = transport.traffic.named_flow(REPAIR_REQUEST)

    def spread(self, leader: Node, whole: Transmission, number: int, ready_ns: int) -> None:
        """Encode a message that is signed at `ready_ns`, and send each relay its chunks."""
        transport = self._transport
        code = self._code
        now = self._queue.now_ns
        costs = transport.costs
        key = mix(self._key, number)
        slices = code.slices_of(whole.size_bytes)
        data_bytes = -(-whole.size_bytes // (slices * self._needed))
        dealt = deal_chunks(self._weights, leader.id, slices=slices, chunks=code.chunks, key=key)
        leaves = code.chunks if self._signs_slices else len(dealt)
        proof_bytes = _HEADER_BYTES + ID_BYTES * (leaves - 1).bit_length() + self._signature_bytes
        block = CodedBlock(whole, key, now, slices, data_bytes + FIELD_BYTES, proof_bytes, dealt)
        block.collected[leader.id] = Collected(leader.life, is_complete=True)

        coded_bytes = slices * code.chunks * data_bytes
        encode_ns = code.encode_ns * coded_bytes // _MIB + costs.hash_ns(coded_bytes)
        work_ns = encode_ns
        if not leader.keys_elsewhere:
            work_ns += sum([costs.sign_ns(mix(key, i, 1)) for i in range(self._roots(block))])
        ready_ns = max(leader.cpu.serve(now, work_ns), ready_ns + work_ns)
        decode_ns = slices * _DECODER_SETUP_NS + code.decode_ns * coded_bytes // _MIB
        # A receiver encodes the block again, and so finds out whether the root commits to it.
        whole.work_ns += decode_ns + encode_ns
        whole.size_bytes = 0
        if leader.attacked is not None and leader.attacked.miscodes(now):
            whole.refusal = BAD_CODING

        for relay, chunks in dealt.items():
            sent = self._message(leader.id, CodedPart(block, chunks, is_for_relay=True))
            sent.hop_delays_ns = whole.hop_delays_ns
            transport.outbound.first_hops(leader, sent, [relay], ready_ns)

    def _roots(self, block: CodedBlock) -> int:
        """Return the number of roots that the leader signs for a block."""
        return block.slices if self._signs_slices else 1

    def _relay(self, node: Node, block: CodedBlock) -> None:
        """Pass on the chunks that a relay has got from the leader."""
        leader = self._nodes[block.whole.sender]
        if not block.plans:
            for group in self._groups(leader, block):
                everybody = star_order(range(len(self._nodes)), 0, mix(block.key, group[0], 2))
                everybody.remove(leader.id)
                block.plans |= plan_group(group, block.dealt, everybody)
        for chunks, relays, receivers in block.plans[node.id]:
            sent = self._message(leader.id, CodedPart(block, chunks), relays)
            self._transport.outbound.forward(
                node, sent, node.relays_to(receivers, self._queue.now_ns)
            )

    def _groups(self, leader: Node, block: CodedBlock) -> list[list[int]]:
        """Divide relays into groups whose members fare alike, and can stand in for one another.

        Those that work never share a group with those that do not, whose chunks must be missing.
        """
        relays = list(block.dealt)
        key = block.key
        held = block.whole.hop_delays_ns or {}
        size = -(-len(relays) // max(_SINGLE_RELAYS, self._code.chunks))
        if size == 1:
            return [[relay] for relay in relays]
        working: list[int] = []
        failing: list[int] = []
        for relay in sorted(relays, key=lambda each: self._nodes[each].region):
            works = relay not in held and self._works(self._nodes[relay], leader, key)
            (working if works else failing).append(relay)
        return [
            alike[start : start + size]
            for alike in (working, failing)
            for start in range(0, len(alike), size)
        ]

    def _works(self, relay: Node, leader: Node, key: int) -> bool:
        """Return whether a relay runs, forwards, and can exchange messages with the leader now."""
        now = self._queue.now_ns
        if not (relay.up and relay.relays_to([leader.id], now)):
            return False
        paths = self._transport.paths
        bits = mix(key, relay.id, 3)
        inward = paths.ruled(leader.id, relay.id, now, bits)
        outward = paths.ruled(relay.id, leader.id, now, bits)
        return not (stopped(inward) or stopped(outward))

    def _message(self, sender: int, part: CodedPart, relays: int = 1) -> Transmission:
        """Return a message with the chunks of some relays and their proofs, or a request."""
        transport = self._transport
        block = part.block
        if part.is_request:
            size_bytes = _HEADER_BYTES + -(-block.slices * self._code.chunks // 8)
            flow = self._requests
        else:
            chunks = part.chunks.bit_count()
            proofs = chunks if self._signs_slices else relays
            size_bytes = chunks * block.chunk_bytes + proofs * block.proof_bytes
            flow = self._chunks
        work_ns = transport.costs.hash_ns(size_bytes)
        risk = transport.outbound.risk(size_bytes)
        message = block.whole.message
        sent = Transmission(sender, message, size_bytes, NO_LOAD, work_ns, flow, risk)
        sent.part = part
        return sent

    def further_ns(self, node: Node, part: CodedPart) -> int | None:
        """Return the CPU time to verify the roots that are new, or None for surplus chunks."""
        if part.is_request:
            return 0
        block = part.block
        found = block.collected.get(node.id)
        if found is None or found.life != node.life:
            found = block.collected[node.id] = Collected(node.life)
        if found.is_complete and not part.is_for_relay:
            return None
        unverified = self._roots(block) - found.roots
        if not unverified:
            return 0
        # Each chunk is taken to bring a new root, until the validator has those of all slices.
        new_roots = min(unverified, part.chunks.bit_count())
        found.roots += new_roots
        return new_roots * self._transport.costs.verify_ns

    def take(self, node: Node, sent: Transmission, part: CodedPart) -> None:
        """Act on a verified message: answer a request, or relay, keep and decode chunks."""
        transport = self._transport
        block = part.block
        now = self._queue.now_ns
        if part.is_request:
            self._answer(node, sent.sender, part)
            return
        found = block.collected[node.id]
        before = found.held
        found.held |= part.chunks
        if found.held == before:
            return
        if part.is_for_relay:
            self._relay(node, block)
        found.due_ns = now + self._code.repair_after_ns
        if not found.is_complete and self._is_enough(block, found.held):
            found.is_complete = True
            transport.inbound.admit(transport.inbound.rebuilt(node, block.whole, block.sent_ns))
        elif not before:
            self._queue.at(found.due_ns, self._repair, (node, block, found))

    def _is_enough(self, block: CodedBlock, chunks: int) -> bool:
        """Return whether some chunks rebuild every slice of a block."""
        if chunks.bit_count() < block.slices * self._needed:
            return False
        return bool(self._by_slice(block, chunks).sum(axis=1).min() >= self._needed)

    def is_coming(self, block: CodedBlock, to: int, since_ns: int) -> bool:
        """Return whether the chunks on their way to a validator complete those that it holds."""
        coming = self._transport.repeats.coming_chunks(block, to, since_ns)
        found = block.collected.get(to)
        held = found.held if found is not None and found.life == self._nodes[to].life else 0
        return bool(coming) and self._is_enough(block, held | coming)

    def _by_slice(self, block: CodedBlock, chunks: int) -> NDArray[np.bool_]:
        """Return a bitmap of chunks as a matrix with one row for each slice."""
        count = block.slices * self._code.chunks
        octets = np.frombuffer(chunks.to_bytes(-(-count // 8), "little"), np.uint8)
        bits = np.unpackbits(octets, count=count, bitorder="little")
        return bits.view(np.bool_).reshape(block.slices, -1)

    def _repair(self, waiting: tuple[Node, CodedBlock, Collected]) -> None:
        """Ask for missing chunks: first the leader, then peers at random. Then give up."""
        (node, block, found) = waiting
        transport = self._transport
        now = self._queue.now_ns
        if found.is_complete or found.life != node.life or not node.up:
            return
        if node.is_frozen:
            node.postpone(self._repair, waiting)
            return
        if found.due_ns <= now and self.is_coming(block, node.id, now):
            # One message stands for many chunks, each of which would restart the timer.
            found.due_ns = now + self._code.repair_after_ns
        if found.due_ns <= now:
            if found.repairs == self._code.repairs:
                transport.lose(
                    transport.inbound.rebuilt(node, block.whole, block.sent_ns), TOO_FEW_CHUNKS
                )
                return
            step = 1 + mix(block.key, node.id, found.repairs) % (len(self._nodes) - 1)
            peer = (node.id + step) % len(self._nodes) if found.repairs else block.whole.sender
            request = self._message(node.id, CodedPart(block, found.held, is_request=True))
            peers = transport.paths.relayed_now(node, request, [peer])
            transport.outbound.fan_out(node, request, peers, now)
            found.repairs += 1
            found.due_ns = now + self._code.repair_after_ns
        self._queue.at(found.due_ns, self._repair, waiting)

    def _answer(self, node: Node, peer: int, request: CodedPart) -> None:
        """Send as many chunks as a peer still needs, if this validator holds the whole block."""
        block = request.block
        found = block.collected.get(node.id)
        if found is None or found.life != node.life or not found.is_complete:
            return
        held = block.whole.hop_delays_ns or {}
        if node.id == block.whole.sender and block.sent_ns + held.get(peer, 0) > self._queue.now_ns:
            return
        if block.whole.refusal is None and node.relays_to([peer], self._queue.now_ns):
            sent = self._message(node.id, CodedPart(block, self._lacking(block, request.chunks)))
            if self._transport.paths.relayed_now(node, sent, [peer]):
                self._transport.outbound.reply(node, peer, sent, self._queue.now_ns)

    def _lacking(self, block: CodedBlock, chunks: int) -> int:
        """Return the first further chunks of each slice that complete it."""
        held = self._by_slice(block, chunks)
        shortfall = self._needed - held.sum(axis=1, keepdims=True)
        missing = ~held
        chosen = missing & (missing.cumsum(axis=1) <= shortfall)
        return int.from_bytes(np.packbits(chosen, bitorder="little").tobytes(), "little")
