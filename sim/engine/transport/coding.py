"""Spread a block as erasure-coded chunks through relays, as Rotor does.

The leader cuts the block into slices, codes each slice as chunks, and sends each chunk to one
relay, which verifies it and passes it on to everybody else. No bytes are really coded: any `needed`
distinct chunks rebuild a slice, as with a Reed-Solomon code, and a block needs all its slices.

The chunks that go from one validator to another travel as one ordinary message of the transport.
It waits for the same links and CPUs, meets the same link rules, and is counted in the same tables.
`relays` keeps the number of these messages linear in the number of validators.
"""

from __future__ import annotations

from typing import Final

from sim.attacks.message_kinds import CODED_CHUNK, REPAIR_REQUEST
from sim.engine.events.event_queue import EventQueue
from sim.engine.transport.accounts import MessageAccounts
from sim.engine.transport.connections.repeats import Repeats
from sim.engine.transport.inbound import Inbound
from sim.engine.transport.node import Node
from sim.engine.transport.outbound import Outbound
from sim.engine.transport.paths import NetworkPaths
from sim.engine.transport.relays import CodedBlock, CodedPart, Collected, deal_chunks, plan_group
from sim.engine.transport.transmission import BAD_CODING, Transmission
from sim.engine.transport.verification_cost import NO_LOAD
from sim.protocol.messages import FIELD_BYTES, FRAME_BYTES, ID_BYTES, Sizes
from sim.scenario.sections.dissemination import Coded
from sim.world.chance import mix
from sim.world.network.dissemination import star_order
from sim.world.network.links import is_lost

TOO_FEW_CHUNKS: Final = "too_few_chunks"
"""The reason for giving up a block after the last repair."""
_MIB: Final = 1 << 20
_DECODER_SETUP_NS: Final = 200_000
"""The part of the decoding time of reed-solomon-simd 3.1 that does not grow with the data."""
_HEADER_BYTES: Final = FRAME_BYTES + 2 * FIELD_BYTES + ID_BYTES
"""The size of a frame, the place of a block or slice, and a Merkle root."""
_SINGLE_RELAYS: Final = 64
"""Beyond this many relays, or the chunks of a slice if more, relays forward in groups."""


class Coding:
    """Cuts broadcasts into chunks, relays and collects these, and repairs what is missing.

    With `signs_slices`, each slice has a signed root, which each of its chunks repeats. Otherwise
    the block has one, which comes once with all the chunks of a relay.
    """

    def __init__(
        self,
        queue: EventQueue,
        paths: NetworkPaths,
        accounts: MessageAccounts,
        outbound: Outbound,
        repeats: Repeats,
        inbound: Inbound,
        code: Coded,
        stakes: list[int],
        sizes: Sizes,
        key: int,
        signs_slices: bool,
    ) -> None:
        self._queue = queue
        self._paths = paths
        self._accounts = accounts
        self._outbound = outbound
        self._repeats = repeats
        self._inbound = inbound
        self._code = code
        self._key = key
        self._signs_slices = signs_slices
        self._nodes = paths.nodes
        self._costs = outbound.costs
        self._signature_bytes = sizes.signature
        self._weights = [1] * len(stakes) if code.relays == "evenly" else stakes
        self._chunks = self._accounts.traffic.named_flow(CODED_CHUNK)
        self._requests = self._accounts.traffic.named_flow(REPAIR_REQUEST)

    def spread(self, leader: Node, whole: Transmission, number: int, ready_ns: int) -> None:
        """Encode a message that is signed at `ready_ns`, and send each relay its chunks."""
        code = self._code
        now = self._queue.now_ns
        costs = self._costs
        key = mix(self._key, number)
        slices = code.slices_of(whole.size_bytes)
        data_bytes = -(-whole.size_bytes // (slices * code.needed))
        dealt = deal_chunks(self._weights, leader.id, slices=slices, chunks=code.chunks, key=key)
        leaves = code.chunks if self._signs_slices else len(dealt)
        proof_bytes = _HEADER_BYTES + ID_BYTES * (leaves - 1).bit_length() + self._signature_bytes
        chunk_bytes = data_bytes + FIELD_BYTES
        block = CodedBlock(
            whole, key, now, slices, code.chunks, code.needed, chunk_bytes, proof_bytes, dealt
        )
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
            self._outbound.send_first_hops(leader, sent, [relay], ready_ns)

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
            self._outbound.forward(node, sent, receivers)

    def _groups(self, leader: Node, block: CodedBlock) -> list[list[int]]:
        """Divide relays into groups of interchangeable members, by region and by health.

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
            works = relay not in held and self._is_working(self._nodes[relay], leader, key)
            (working if works else failing).append(relay)
        return [
            alike[start : start + size]
            for alike in (working, failing)
            for start in range(0, len(alike), size)
        ]

    def _is_working(self, relay: Node, leader: Node, key: int) -> bool:
        """Return whether a relay runs, forwards, and can exchange messages with the leader now."""
        now = self._queue.now_ns
        if not (relay.up and relay.relays_to([leader.id], now)):
            return False
        paths = self._paths
        bits = mix(key, relay.id, 3)
        inward = paths.link_verdict(leader.id, relay.id, now, bits)
        outward = paths.link_verdict(relay.id, leader.id, now, bits)
        return not (is_lost(inward) or is_lost(outward))

    def _message(self, sender: int, part: CodedPart, relays: int = 1) -> Transmission:
        """Return a message with the chunks of some relays and their proofs, or a request."""
        block = part.block
        if part.is_request:
            size_bytes = _HEADER_BYTES + -(-block.slices * self._code.chunks // 8)
            flow = self._requests
        else:
            chunks = part.chunks.bit_count()
            proofs = chunks if self._signs_slices else relays
            size_bytes = chunks * block.chunk_bytes + proofs * block.proof_bytes
            flow = self._chunks
        work_ns = self._costs.hash_ns(size_bytes)
        risk = self._outbound.loss_threshold(size_bytes)
        message = block.whole.message
        sent = Transmission(sender, message, size_bytes, NO_LOAD, work_ns, flow, risk)
        sent.part = part
        return sent

    def verify_roots(self, node: Node, part: CodedPart) -> int | None:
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
        self._inbound.signature_checks += new_roots
        return new_roots * self._costs.verify_ns

    def on_chunks(self, node: Node, sent: Transmission, part: CodedPart) -> None:
        """Act on a verified message: answer a request, or relay, keep and decode chunks."""
        block = part.block
        now = self._queue.now_ns
        if part.is_request:
            self._serve_repair(node, sent.sender, part)
            return
        found = block.collected[node.id]
        before = found.held
        found.held |= part.chunks
        if found.held == before:
            return
        if part.is_for_relay:
            self._relay(node, block)
        found.due_ns = now + self._code.repair_after_ns
        if not found.is_complete and block.can_rebuild(found.held):
            found.is_complete = True
            self._inbound.admit(self._inbound.decoded_copy(node, block.whole, block.sent_ns))
        elif not before:
            self._queue.at(found.due_ns, self._repair, (node, block, found))

    def _repair(self, waiting: tuple[Node, CodedBlock, Collected]) -> None:
        """Ask for missing chunks: first the leader, then peers at random. Then give up."""
        (node, block, found) = waiting
        now = self._queue.now_ns
        if found.is_complete or found.life != node.life or not node.up:
            return
        if node.is_frozen:
            node.postpone(self._repair, waiting)
            return
        if found.due_ns <= now and self._repeats.will_rebuild(block, node.id, now):
            # One message stands for many chunks, each of which would restart the timer.
            found.due_ns = now + self._code.repair_after_ns
        if found.due_ns <= now:
            if found.repairs == self._code.repairs:
                self._accounts.count_loss(
                    self._inbound.decoded_copy(node, block.whole, block.sent_ns), TOO_FEW_CHUNKS
                )
                return
            step = 1 + mix(block.key, node.id, found.repairs) % (len(self._nodes) - 1)
            peer = (node.id + step) % len(self._nodes) if found.repairs else block.whole.sender
            request = self._message(node.id, CodedPart(block, found.held, is_request=True))
            peers = self._paths.filter_relay_targets(node, request, [peer])
            self._outbound.fan_out(node, request, peers, now)
            found.repairs += 1
            found.due_ns = now + self._code.repair_after_ns
        self._queue.at(found.due_ns, self._repair, waiting)

    def _serve_repair(self, node: Node, peer: int, request: CodedPart) -> None:
        """Send as many chunks as a peer still needs, if this validator holds the whole block."""
        block = request.block
        found = block.collected.get(node.id)
        if found is None or found.life != node.life or not found.is_complete:
            return
        held = block.whole.hop_delays_ns or {}
        if node.id == block.whole.sender and block.sent_ns + held.get(peer, 0) > self._queue.now_ns:
            return
        if block.whole.refusal is None and node.relays_to([peer], self._queue.now_ns):
            sent = self._message(node.id, CodedPart(block, block.missing_chunks(request.chunks)))
            if self._paths.filter_relay_targets(node, sent, [peer]):
                self._outbound.reply(node, peer, sent, self._queue.now_ns)
