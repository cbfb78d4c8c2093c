"""The receiving side of the transport: downlink, limits, relaying and verification.

A receiver first applies the limits of `sim.protocol.limits`. It reads no further than the length of
a message that is too large, so only that much is transmitted. Relays of a tree or of gossip then
forward a message before they verify it.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from sim.engine.transport.ballots import buffer_for
from sim.engine.transport.copies import ARRIVING, VERIFIED, QueuedCopy, Reception
from sim.engine.transport.node import Node
from sim.engine.transport.outbound import NO_HOP
from sim.engine.transport.overlay import Flooding, is_under_way
from sim.engine.transport.pacing import Pacing
from sim.engine.transport.transmission import BAD_CODING, Transmission
from sim.protocol.limits import OVER_SHARE
from sim.protocol.peer_defences import SHUT_OUT, ShutOuts
from sim.protocol.units import PPM
from sim.world.recent import RecentOfEach

if TYPE_CHECKING:
    from sim.engine.transport.transport import Transport

_VERIFIED_KEPT: Final = 256
"""Certificates that a node remembers as verified; an older one is verified again."""


class Inbound:
    """What all validators do to a copy between its arrival and their state machine."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._queue = transport.queue
        self._nodes = transport.nodes
        limits = transport.limits
        cpus = [node.cpu.workers for node in self._nodes]
        self._verify_ns: int = transport.costs.verify_ns
        self._received = Pacing(self._queue, limits, cpus, self._resume_received)
        self._shut_outs = [ShutOuts(limits.shut_out_ns) for _ in self._nodes if limits.shut_out_ns]
        self._spare: QueuedCopy | None = None
        """A copy that has gone into a buffer, and whose object can serve the next one."""
        self._verified = RecentOfEach(len(self._nodes), _VERIFIED_KEPT)
        """Certificates that each node has verified."""

    def copy(
        self, to: int, life: int, pair: int, sent: Transmission, stage: int = ARRIVING
    ) -> QueuedCopy:
        """Return a copy that was sent earlier, when its receiver was in the given `life`."""
        event = self._spare
        self._spare = None
        if event is None:
            event = QueuedCopy(self._transport, self._nodes[to], pair, sent, stage)
        else:
            event.receiver = self._nodes[to]
            event.pair = pair
            event.transmission = sent
            event.stage = stage
            event.reception = None
        event.life = life
        return event

    def rebuilt(self, node: Node, whole: Transmission, sent_ns: int) -> QueuedCopy:
        """Return the copy of a message that `node` makes from its chunks. It has no bytes."""
        transport = self._transport
        source = self._nodes[whole.sender]
        pair = transport.pair_of(source, node)
        whole.flow.offer(pair, 0)
        event = QueuedCopy(transport, node, pair, whole, VERIFIED)
        if transport.trace is not None:
            transport.trace.sent(event, source, sent_ns, sent_ns)
        return event

    def announce(self, reception: Reception) -> None:
        """Begin to receive a long message, whose first bit is here now."""
        node = reception.node
        if reception.has_entered or reception.loss is not None:
            return
        if reception.life != node.life or not node.up:
            reception.abandon("receiver_down")
        elif self.is_shut_out(node, reception.sent):
            reception.abandon(SHUT_OUT)
        elif not self._transport.fair_queues:
            node.downlink.announce(reception)
        else:
            self._transport.fair_queues[node.id].downlink.take(reception)

    def arrive(self, event: QueuedCopy) -> None:
        """Take the last bit of a message, which is admitted once it has passed the downlink."""
        transport = self._transport
        node = event.receiver
        reception = event.reception
        life = event.life if reception is None else reception.life
        if life != node.life or not node.up:
            transport.lose(event, "receiver_down")
            return
        sent = event.transmission
        if self._shut_outs and self.is_shut_out(node, sent):
            if reception is not None:
                reception.abandon(SHUT_OUT)
            transport.lose(event, SHUT_OUT)
            return
        first_bit_ns = self._queue.now_ns - event.span_ns
        if reception is None:
            if node.downlink.passes(sent.size_bytes, first_bit_ns):
                self.take_in(event)
                return
            reception = Reception(transport, node, sent, event.hop)
        reception.copy = event
        if transport.fair_queues and not reception.has_entered and reception.loss is None:
            node.downlink.use_idle_time(reception, first_bit_ns)
            reception.is_awaited = True
            transport.fair_queues[node.id].downlink.take(reception)
        else:
            node.downlink.complete(reception, first_bit_ns)

    def is_shut_out(self, node: Node, sent: Transmission) -> bool:
        """Return whether a message comes over a connection that `node` has closed."""
        if not self._shut_outs or sent.relay is not None:
            return False
        return self._shut_outs[node.id].holds(sent.sender, self._queue.now_ns)

    def blame(self, node: Node, sent: Transmission) -> None:
        """Shut out the sender of a forged or malformed message, if validators do that.

        Relays forward a broadcast unverified, so its receiver cannot tell whom to blame.
        """
        is_direct = bool(self._shut_outs) and sent.relay is None
        if is_direct and self._shut_outs[node.id].blame(sent.sender, self._queue.now_ns):
            self._transport.receiver.suspect(node, sent.sender, SHUT_OUT)

    def take_in(self, event: QueuedCopy) -> None:
        """Admit a message that has passed the downlink, unless an attacker drops or delays it.

        The rules for a message that peers relay apply here, before the attacker forwards it.
        """
        transport = self._transport
        tampering = transport.paths.tampering
        sent = event.transmission
        if tampering is None or not transport.broadcasts.is_relayed(sent.message):
            self.admit(event)
            return
        verdict = tampering.received(event.receiver, sent, event.hop)
        if verdict.dropped:
            self._count_delivery(event)
        elif verdict.extra_ns:
            self._queue.at(self._queue.now_ns + verdict.extra_ns, self._resume_received, event)
        else:
            self.admit(event)

    def admit(self, event: QueuedCopy) -> None:
        """Receive a message that has arrived, once its origin is within its share of the CPU."""
        transport = self._transport
        node = event.receiver
        if node.is_frozen:
            node.postpone(self._resume_received, event)
            return
        sent = event.transmission
        shares = self._received
        sender = sent.sender
        now = self._queue.now_ns
        if sent.relay is not None and node.relayed.has(sent.relay.message):
            transport.lose(event, "duplicate")
            return
        if sent.way is not None and not self._is_wanted(event):
            return
        if self._shut_outs and self.is_shut_out(node, sent):
            transport.lose(event, SHUT_OUT)
            return
        if shares.ready_ns(node.id, sender) > now:
            if not shares.hold(node.id, sender, sent.size_bytes, event):
                transport.lose(event, OVER_SHARE)
            return
        fresh = self._fresh_ns(node, sent) if sent.certificates else 0
        if sent.part is not None and transport.coding is not None:
            further = transport.coding.further_ns(node, sent.part)
            if further is None:
                transport.lose(event, "duplicate")
                return
            fresh = further
        work = sent.work_ns + fresh
        slowdown = node.cpu.slowdown_ppm
        if slowdown != PPM:
            work = work * slowdown // PPM
        shares.charge(node.id, sender, now, work)
        if sent.group is None and self._nodes[sender].attacked is not None:
            transport.bounds.works(node.id, sender, now, "cpu", node.cpu.workers, work)
            if sent.refusal is None and sent.part is None:
                transport.bounds.handles(node.id, now, "verifies", sent.message, sent.size_bytes)
        if sent.relay is not None and sent.refusal is None:
            transport.broadcasts.relay(node, sent, sent.relay)
        if transport.floods is not None and sent.refusal is None and sent.verified:
            transport.floods.spread(node, sent)
        if transport.fair_queues:
            transport.fair_queues[node.id].cpu.submit(sender, sent, sent.work_ns + fresh, event)
        else:
            self.check(event, fresh)

    def _is_wanted(self, event: QueuedCopy) -> bool:
        """Return whether a hop brings its receiver a new message. If not, drop it or pass it on."""
        transport = self._transport
        node = event.receiver
        sent = event.transmission
        if isinstance(sent.way, Flooding):
            if node.id not in sent.way.reached:
                return True
            transport.lose(event, "duplicate")
        elif not is_under_way(sent, node):
            return True
        else:
            self._count_delivery(event)
            if (hop := transport.outbound.next_hop(node, sent, sent.way)) != NO_HOP:
                transport.outbound.forward(node, sent, node.relays_to([hop], self._queue.now_ns))
        return False

    def _count_delivery(self, event: QueuedCopy) -> None:
        sent = event.transmission
        sent.flow.deliver(event.pair, sent.size_bytes)
        if self._transport.trace is not None:
            outcome = "delivered" if sent.verified else "corrupted"
            self._transport.trace.ended(event, self._queue.now_ns, outcome)

    def check(self, event: QueuedCopy, more_ns: int, is_split: bool = False) -> None:
        """Refuse or verify a message, in `more_ns` more CPU time than its `work_ns`.

        With `is_split`, all workers share that time.
        """
        node = event.receiver
        sent = event.transmission
        if sent.refusal is None:
            self.receive(event, more_ns, is_split)
        else:
            serve = node.cpu.serve_split if is_split else node.cpu.serve
            done_ns = serve(self._queue.now_ns, sent.work_ns + more_ns)
            self._transport.lose(event, sent.refusal)
            self.blame(node, sent)
            if sent.refusal == BAD_CODING:
                self._transport.receiver.miscoded(node, sent, done_ns)

    def _resume_received(self, event: QueuedCopy) -> None:
        if event.life == event.receiver.life and event.receiver.up:
            self.admit(event)
        else:
            self._transport.lose(event, "receiver_down")

    def _fresh_ns(self, node: Node, sent: Transmission) -> int:
        """Return the CPU time to verify the certificates of a message that are new to `node`."""
        work = 0
        for key, signatures in sent.certificates:
            if self._verified.has(node.id, key):
                continue
            if self._transport.aggregate_ns is None:
                work += signatures * self._verify_ns
            else:
                work += self._verify_ns + signatures * self._transport.aggregate_ns
        return work

    def receive(self, event: QueuedCopy, fresh_ns: int = 0, is_split: bool = False) -> None:
        """Decode and verify a message. `fresh_ns` is the cost of its new certificates."""
        transport = self._transport
        node = event.receiver
        sent = event.transmission
        queue = self._queue
        cpu = node.cpu
        work = sent.work_ns + fresh_ns
        if is_split or (fresh_ns and transport.aggregate_ns is None and sent.part is None):
            done = cpu.serve_split(queue.now_ns, work)
        else:
            done = cpu.serve(queue.now_ns, work)
        if transport.order.is_strict:
            done = transport.order.verified_ns(sent.sender + sent.connection, node.id, done)
        if sent.group is not None and done > queue.now_ns and event.life == node.life:
            buffer = node.buffer
            if buffer is None or buffer.group is not sent.group or not buffer.forms & sent.form:
                buffer = node.buffer = buffer_for(node.buffers, sent, node.validator, node.life)
            if buffer is not None:
                turn = queue.take_turn()
                if buffer.add(sent.sender, event.pair, done, turn):
                    self._spare = event
                else:
                    event.stage = VERIFIED
                    queue.insert(done, turn, event)
                return
        event.stage = VERIFIED
        queue.schedule(done, event)

    def hand_over(self, event: QueuedCopy) -> None:
        """Hand a message to its receiver's state machine, now that it is verified."""
        transport = self._transport
        node = event.receiver
        sent = event.transmission
        if event.life != node.life or not node.up:
            transport.lose(event, "receiver_down")
            return
        if node.is_frozen:
            node.postpone(self.hand_over, event)
            return
        if sent.certificates and sent.verified:
            self.remember(node, sent.certificates)
        self._count_delivery(event)
        if sent.part is None:
            transport.receiver.deliver(node, sent)
        elif transport.coding is not None and sent.verified:
            transport.coding.take(node, sent, sent.part)

    def remember(self, node: Node, certificates: tuple[tuple[bytes, int], ...]) -> None:
        """Note certificates that `node` has verified or made: it will not verify them again."""
        for certificate in certificates:
            self._verified.add(node.id, certificate[0])

    def forget(self, node: Node) -> None:
        """Forget the certificates that a node which has just crashed has verified."""
        self._verified.clear(node.id)
