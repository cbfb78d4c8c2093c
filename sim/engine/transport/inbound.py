"""The receiving side of the transport: downlink, limits, relaying and verification.

A receiver first applies the limits of `sim.protocol.limits`. It reads no further than the length of
a message that is too large, so only that much is transmitted. Relays of a tree or of gossip then
forward a message before they verify it.
"""

from __future__ import annotations

from typing import Final, Protocol

from sim.engine.events.event_queue import EventQueue
from sim.engine.transport.accounts import MessageAccounts
from sim.engine.transport.ballots import buffer_for
from sim.engine.transport.copies import BUFFERED, VERIFIED, QueuedCopy, Reception
from sim.engine.transport.fair_queues import FairCpu, FairDownlink, Verifier
from sim.engine.transport.node import MessageReceiver, Node
from sim.engine.transport.order import MessageOrder, Ties
from sim.engine.transport.overlay import Flooding, is_under_way
from sim.engine.transport.pacing import Pacing
from sim.engine.transport.paths import NetworkPaths
from sim.engine.transport.relays import CodedPart
from sim.engine.transport.transmission import BAD_CODING, Transmission
from sim.engine.transport.verification_cost import NO_LOAD
from sim.monitor.peers import PeerBounds
from sim.protocol.limits import OVER_SHARE, Limits
from sim.protocol.messages import Message
from sim.protocol.peer_defences import SHUT_OUT, ShutOuts
from sim.protocol.units import PPM
from sim.world.crypto.costs import CostModel
from sim.world.recent import RecentOfEach

_VERIFIED_KEPT: Final = 256
"""Certificates that a node remembers as verified; an older one is verified again."""


class Forwarder:
    """Sends received messages on to other validators."""

    def is_relayed(self, message: Message) -> bool:
        """Return whether broadcasts of this kind of message travel through relays."""
        raise NotImplementedError

    def relay(self, node: Node, sent: Transmission) -> None:
        """Forward a message that is new to `node`, if it is a relayed broadcast."""
        raise NotImplementedError

    def route(self, node: Node, sent: Transmission) -> None:
        """Forward a message for another validator to its next hop in the peer graph."""
        raise NotImplementedError


class ChunkCollector(Protocol):
    """Rebuilds erasure-coded blocks from their chunks."""

    def verify_roots(self, node: Node, part: CodedPart) -> int | None: ...

    def on_chunks(self, node: Node, sent: Transmission, part: CodedPart) -> None: ...


class Inbound(Verifier):
    """Takes each copy from its arrival to its receiver's state machine."""

    def __init__(
        self,
        queue: EventQueue,
        paths: NetworkPaths,
        accounts: MessageAccounts,
        receiver: MessageReceiver,
        order: MessageOrder,
        limits: Limits,
        bounds: PeerBounds,
        costs: CostModel,
        aggregate_ns: int | None,
        ties: Ties,
        splits_certificates: bool,
    ) -> None:
        self._queue = queue
        self._paths = paths
        self._accounts = accounts
        self._receiver = receiver
        self._order = order
        self._bounds = bounds
        self._costs = costs
        self._aggregate_ns = aggregate_ns
        self._nodes = paths.nodes
        self.forwarder = Forwarder()
        self.collector: ChunkCollector | None = None
        self._splits_certificates = splits_certificates
        self.ties = ties
        fair_nodes = self._nodes if limits.stakeless_ppm else []
        self._fair_downlinks = [FairDownlink(node, limits, self) for node in fair_nodes]
        self._fair_cpus = [FairCpu(node, limits, self) for node in fair_nodes]
        cpus = [node.cpu.workers for node in self._nodes]
        self._verify_ns: int = costs.verify_ns
        self._received = Pacing(self._queue, limits, cpus, self._resume_received)
        self._shut_outs = [ShutOuts(limits.shut_out_ns) for _ in self._nodes if limits.shut_out_ns]
        self._verified = RecentOfEach(len(self._nodes), _VERIFIED_KEPT)
        """Certificates that each node has verified."""
        self.signature_checks = 0

    def loop_back(self, node: Node, message: Message, ready_ns: int) -> None:
        """Deliver a validator's message to itself once it is signed, at no further cost."""
        self._queue.schedule(ready_ns, self._own_copy(node, message))

    def _own_copy(self, node: Node, message: Message) -> QueuedCopy:
        sent = Transmission(node.id, message, 0, NO_LOAD, 0, self._accounts.own_flow)
        return QueuedCopy(self, node, 0, sent, VERIFIED)

    def decoded_copy(self, node: Node, whole: Transmission, sent_ns: int) -> QueuedCopy:
        """Return the copy of a message that `node` makes from its chunks. It has no bytes."""
        source = self._nodes[whole.sender]
        pair = self._accounts.pair_of(source, node)
        whole.flow.offer(pair, 0)
        copy = QueuedCopy(self, node, pair, whole, VERIFIED)
        if self._accounts.trace is not None:
            self._accounts.trace.record_send(copy, source, sent_ns, sent_ns)
        return copy

    def on_first_bit(self, reception: Reception) -> None:
        """Begin to receive a long message, whose first bit is here now."""
        node = reception.node
        if reception.has_entered or reception.loss is not None:
            return
        if reception.life != node.life or not node.up:
            reception.abandon("receiver_down")
        elif self.is_shut_out(node, reception.sent):
            reception.abandon(SHUT_OUT)
        elif not self._fair_downlinks:
            node.downlink.announce(reception)
        else:
            self._fair_downlinks[node.id].take(reception)

    def on_arrival(self, copy: QueuedCopy) -> None:
        """Take the last bit of a message, which is admitted once it has passed the downlink."""
        if self._queue.has_simultaneous():
            copy = self.ties.first_of_ties(copy)
        node = copy.receiver
        reception = copy.reception
        life = copy.life if reception is None else reception.life
        if life != node.life or not node.up:
            self._accounts.count_loss(copy, "receiver_down")
            return
        sent = copy.transmission
        if self._shut_outs and self.is_shut_out(node, sent):
            if reception is not None:
                reception.abandon(SHUT_OUT)
            self._accounts.count_loss(copy, SHUT_OUT)
            return
        first_bit_ns = self._queue.now_ns - copy.span_ns
        if reception is None:
            if node.downlink.passes(sent.size_bytes, first_bit_ns):
                self.on_received(copy)
                return
            reception = Reception(self, node, sent, copy.hop)
        reception.copy = copy
        if self._fair_downlinks and not reception.has_entered and reception.loss is None:
            node.downlink.use_idle_time(reception, first_bit_ns)
            reception.is_awaited = True
            self._fair_downlinks[node.id].take(reception)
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
            self._receiver.suspect(node, sent.sender, SHUT_OUT)

    def on_received(self, copy: QueuedCopy) -> None:
        """Admit a message that has passed the downlink, unless an attacker drops or delays it.

        The rules for a message that peers relay apply here, before the attacker forwards it.
        """
        tampering = self._paths.tampering
        sent = copy.transmission
        if tampering is None or not self.forwarder.is_relayed(sent.message):
            self.admit(copy)
            return
        verdict = tampering.inbound_verdict(copy.receiver, sent, copy.hop)
        if verdict.dropped:
            self._accounts.count_delivery(copy)
        elif verdict.extra_ns:
            self._queue.at(self._queue.now_ns + verdict.extra_ns, self._resume_received, copy)
        else:
            self.admit(copy)

    def admit(self, copy: QueuedCopy) -> None:
        """Receive a message that has arrived, once its origin is within its share of the CPU."""
        node = copy.receiver
        if node.is_frozen:
            node.postpone(self._resume_received, copy)
            return
        sent = copy.transmission
        shares = self._received
        sender = sent.sender
        now = self._queue.now_ns
        if sent.relay is not None and node.relayed.has(sent.relay.message):
            self._accounts.count_loss(copy, "duplicate")
            return
        if sent.way is not None and not self._is_wanted(copy):
            return
        if self._shut_outs and self.is_shut_out(node, sent):
            self._accounts.count_loss(copy, SHUT_OUT)
            return
        if shares.ready_ns(node.id, sender) > now:
            if not shares.hold(node.id, sender, sent.size_bytes, copy):
                self._accounts.count_loss(copy, OVER_SHARE)
            return
        fresh = self._new_certificates_ns(node, sent) if sent.certificates else 0
        if sent.part is not None and self.collector is not None:
            further = self.collector.verify_roots(node, sent.part)
            if further is None:
                self._accounts.count_loss(copy, "duplicate")
                return
            fresh = further
        self.signature_checks += sent.loose
        work = sent.work_ns + fresh
        slowdown = node.cpu.slowdown_ppm
        if slowdown != PPM:
            work = work * slowdown // PPM
        shares.charge(node.id, sender, now, work)
        if sent.group is None and self._nodes[sender].attacked is not None:
            self._bounds.works(node.id, sender, now, "cpu", node.cpu.workers, work)
            if sent.refusal is None and sent.part is None:
                self._bounds.handles(node.id, now, "verifies", sent.message, sent.size_bytes)
        if (sent.relay is not None or sent.way is not None) and sent.refusal is None:
            self.forwarder.relay(node, sent)
        if self._fair_cpus:
            self._fair_cpus[node.id].submit(sender, sent, sent.work_ns + fresh, copy)
        elif sent.refusal is None:
            self.verify(copy, fresh)
        else:
            self.check(copy, fresh)

    def _is_wanted(self, copy: QueuedCopy) -> bool:
        """Return whether a hop brings its receiver a new message. If not, drop it or pass it on."""
        node = copy.receiver
        sent = copy.transmission
        if isinstance(sent.way, Flooding):
            if node.id not in sent.way.reached:
                return True
            self._accounts.count_loss(copy, "duplicate")
        elif not is_under_way(sent, node):
            return True
        else:
            self._accounts.count_delivery(copy)
            self.forwarder.route(node, sent)
        return False

    def on_lost(self, copy: QueuedCopy, reason: str) -> None:
        self._accounts.count_loss(copy, reason)

    def check(self, copy: QueuedCopy, more_ns: int, is_split: bool = False) -> None:
        """Refuse or verify a message, in `more_ns` more CPU time than its `work_ns`.

        With `is_split`, all workers share that time.
        """
        node = copy.receiver
        sent = copy.transmission
        if sent.refusal is None:
            self.verify(copy, more_ns, is_split)
        else:
            serve = node.cpu.serve_split if is_split else node.cpu.serve
            done_ns = serve(self._queue.now_ns, sent.work_ns + more_ns)
            self._accounts.count_loss(copy, sent.refusal)
            self.blame(node, sent)
            if sent.refusal == BAD_CODING:
                self._receiver.on_miscoded(node, sent, done_ns)

    def _resume_received(self, copy: QueuedCopy) -> None:
        """Admit a copy that has waited, unless its receiver has crashed meanwhile."""
        if copy.life == copy.receiver.life and copy.receiver.up:
            self.admit(copy)
        else:
            self._accounts.count_loss(copy, "receiver_down")

    def _new_certificates_ns(self, node: Node, sent: Transmission) -> int:
        """Count the checks of a message's certificates that are new to `node`; return the time."""
        work = 0
        for key, signatures in sent.certificates:
            if self._verified.has(node.id, key):
                continue
            if self._aggregate_ns is None:
                self.signature_checks += signatures
                work += signatures * self._verify_ns
            else:
                self.signature_checks += 1
                work += self._verify_ns + signatures * self._aggregate_ns
        return work

    def verify(self, copy: QueuedCopy, fresh_ns: int = 0, is_split: bool = False) -> None:
        """Decode and verify a message. `fresh_ns` is the cost of its new certificates."""
        node = copy.receiver
        sent = copy.transmission
        queue = self._queue
        cpu = node.cpu
        work = sent.work_ns + fresh_ns
        if fresh_ns and not is_split and self._aggregate_ns is None and sent.part is None:
            is_split = self._splits_certificates or len(sent.certificates) >= cpu.workers
        if is_split:
            done = cpu.serve_split(queue.now_ns, work)
        else:
            done = cpu.serve(queue.now_ns, work)
        if self._order.is_strict:
            done = self._order.verified_ns(sent.sender + sent.connection, node.id, done)
        if sent.group is not None and done > queue.now_ns and copy.life == node.life:
            buffer = node.buffer
            if buffer is None or buffer.group is not sent.group or not buffer.forms & sent.form:
                buffer = node.buffer = buffer_for(node.buffers, sent, node.validator, node.life)
            if buffer is not None:
                turn = queue.take_turn()
                if buffer.add(sent.sender, copy.pair, done, turn):
                    copy.stage = BUFFERED
                else:
                    copy.stage = VERIFIED
                    queue.insert(done, turn, copy)
                return
        copy.stage = VERIFIED
        queue.schedule(done, copy)

    def on_verified(self, copy: QueuedCopy) -> None:
        """Hand a message to its receiver's state machine, now that it is verified."""
        node = copy.receiver
        sent = copy.transmission
        if copy.life != node.life or not node.up:
            self._accounts.count_loss(copy, "receiver_down")
            return
        if node.is_frozen:
            node.postpone(self.on_verified, copy)
            return
        if sent.certificates and sent.verified:
            self.cache_certificates(node, sent.certificates)
        self._accounts.count_delivery(copy)
        if sent.part is None:
            self._receiver.deliver(node, sent)
        elif self.collector is not None and sent.verified:
            self.collector.on_chunks(node, sent, sent.part)

    def cache_certificates(self, node: Node, certificates: tuple[tuple[bytes, int], ...]) -> None:
        """Note certificates that `node` has verified or made: it will not verify them again."""
        for certificate in certificates:
            self._verified.add(node.id, certificate[0])

    def on_crash(self, node: Node) -> None:
        """Forget the certificates that a node which has just crashed has verified."""
        self._verified.clear(node.id)
