"""Model validators as single-threaded processes with a cost per step, on shared CPU cores.

A process keeps its CPU core until it has nothing left to do or waits for its disk. The core then
goes to the process that has waited longest. A process verifies each signature only once, in
whichever message it arrives.
"""

from __future__ import annotations

from collections import deque
from typing import Any, Final
from zlib import crc32

from sim.engine.events.event_queue import EventQueue
from sim.engine.transport.accounts import epoch_and_view
from sim.engine.transport.broadcasts import Broadcasts
from sim.engine.transport.copies import QueuedCopy
from sim.engine.transport.inbound import Inbound
from sim.engine.transport.node import MessageReceiver, Node
from sim.engine.transport.outbound import Outbound
from sim.engine.transport.transmission import Transmission
from sim.engine.transport.transport import Transport
from sim.monitor.base import remember
from sim.protocol.effects import Broadcast
from sim.protocol.messages import Message, proposed_block, signed_statements
from sim.scenario.sections.validators import ProcessCosts
from sim.world.chance import Chance, mix

KEPT_A_VALIDATOR: Final = 32
"""The number of verified signatures that a process remembers, per validator of the network."""


class CopyDraws:
    """The random bits that decide the delay and loss of one sender's messages.

    They depend on a message's kind, view and receiver, and not on the order of sending. Real
    processes, whose events come in another order, therefore see the same delays.
    """

    def __init__(self, streams: Chance, me: int, size: int) -> None:
        self._key = mix(streams.key("validators/copies"), me)
        self._kept = KEPT_A_VALIDATOR * size
        self._sent: dict[int, int] = {}

    def bits(self, to: int, message: Message) -> int:
        """Return the random bits for the next copy to `to` of a message of this kind and view."""
        subject = crc32(f"{type(message).__name__} {epoch_and_view(message)}".encode()) << 16 | to
        before = self._sent.pop(subject, 0)
        remember(self._sent, subject, before + 1, self._kept)
        return mix(self._key, subject, before)


class _SharedCore:
    def __init__(self) -> None:
        self.free_ns = 0
        self.ready: deque[_Thread] = deque()
        """The processes that have work to do. The first one is running."""


class _Thread:
    def __init__(self, core: _SharedCore, draws: CopyDraws) -> None:
        self.core = core
        self.draws = draws
        self.inbox: deque[QueuedCopy] = deque()
        self.asleep = True
        self.stored_ns = 0
        """The time at which all of the process's writes have reached the disk."""
        self.verified: dict[Any, None] = {}


class _Processes:
    """The process of each validator, and the costs of its steps."""

    def __init__(self, costs: ProcessCosts, queue: EventQueue, size: int, streams: Chance) -> None:
        self.costs = costs
        self._queue = queue
        cores = [_SharedCore() for _ in range(costs.cores or size)]
        self.threads = [
            _Thread(cores[me % len(cores)], CopyDraws(streams, me, size)) for me in range(size)
        ]

    def work(self, node: Node, work_ns: int) -> int:
        """Queue `work_ns` of work on a validator's CPU core, and return when it ends."""
        core = self.threads[node.id].core
        core.free_ns = node.cpu.serve(max(self._queue.now_ns, core.free_ns), work_ns)
        return core.free_ns


class ProcessTransport(Transport):
    """The transport of a scenario with `validators.process`."""

    def __init__(self, process: ProcessCosts, receiver: MessageReceiver, **parts: Any) -> None:
        kinds = _ProcessBroadcasts, _ProcessOutbound, _ProcessInbound
        super().__init__(receiver, stages=kinds, **parts)
        processes = _Processes(process, self.queue, len(self.nodes), parts["streams"])
        stages: list[Any] = [self.broadcasts, self.outbound, self.inbound]
        for stage in stages:
            stage.processes = processes


class _ProcessBroadcasts(Broadcasts):
    """A process works on a proposal before it sends it."""

    processes: _Processes

    def broadcast(
        self, source: Node, effect: Broadcast, message: Message, size_bytes: int, ready_ns: int
    ) -> None:
        """Broadcast a message, first charging the process for proposing if it carries a block."""
        if proposed_block(message):
            self.processes.work(source, self.processes.costs.propose_ns)
            ready_ns += self.processes.costs.propose_ns
        super().broadcast(source, effect, message, size_bytes, ready_ns)


class _ProcessOutbound(Outbound):
    """A process signs, writes to its disk and sends each copy, one step after the other."""

    processes: _Processes

    def sign(self, node: Node) -> int:
        """Charge the process for one signature, and return when its disk write has finished."""
        node.sequence += 1
        thread = self.processes.threads[node.id]
        signing_ns = self._draws[node.id].signing_ns(node.sequence)
        signed_ns = self.processes.work(node, 0 if node.keys_elsewhere else signing_ns)
        thread.stored_ns = max(thread.stored_ns, signed_ns) + self.processes.costs.storage_ns
        return thread.stored_ns

    def _send_copy(self, source: Node, to: int, sent: Transmission, ready_ns: int) -> None:
        self._submit_copies(source, sent, [to], ready_ns)

    def submit_drawn(
        self,
        source: Node,
        sent: Transmission,
        targets: list[int],
        ready_ns: int,
        bits: list[int],
        delays: list[int],
    ) -> None:
        self._submit_copies(source, sent, targets, ready_ns)

    def _submit_copies(
        self, source: Node, sent: Transmission, targets: list[int], ready_ns: int
    ) -> None:
        """Queue one copy per target, each with its own send cost and sampled delay."""
        draws = self.processes.threads[source.id].draws
        send_ns = self.processes.costs.send_ns
        for to in targets:
            ready_ns = max(ready_ns + send_ns, self.processes.work(source, send_ns))
            drawn = draws.bits(to, sent.message)
            delay_ns = self._paths.tables.delay_ns(source.region, self._nodes[to].region, drawn)
            departure = self.connections.new_departure(source, sent, to)
            departure.bits = [drawn]
            departure.delays_ns = [delay_ns]
            self.connections.submit(departure, ready_ns)


class _ProcessInbound(Inbound):
    """A message waits in the inbox of its process, which verifies it when it has the core."""

    processes: _Processes

    def loop_back(self, node: Node, message: Message, ready_ns: int) -> None:
        self.verify(self._own_copy(node, message))

    def verify(self, copy: QueuedCopy, fresh_ns: int = 0, is_split: bool = False) -> None:
        """Put a copy into its receiver's inbox, and wake the process if it is asleep."""
        thread = self.processes.threads[copy.receiver.id]
        thread.inbox.append(copy)
        if thread.asleep:
            self._wake(thread)

    def _wake(self, thread: _Thread) -> None:
        """Queue a sleeping validator's thread for its core, and start the core if it is idle."""
        thread.asleep = False
        thread.core.ready.append(thread)
        if len(thread.core.ready) == 1:
            self._queue.at(self._queue.now_ns, self._run, thread.core)

    def _run(self, core: _SharedCore) -> None:
        """Process the next waiting message on a CPU core, once that core is free."""
        now_ns = self._queue.now_ns
        if core.free_ns > now_ns:
            self._queue.at(core.free_ns, self._run, core)
            return
        while core.ready:
            thread = core.ready[0]
            if thread.stored_ns > now_ns:
                self._queue.at(thread.stored_ns, self._wake, core.ready.popleft())
            elif not thread.inbox:
                core.ready.popleft().asleep = True
            elif (copy := thread.inbox.popleft()).life != copy.receiver.life:
                self._accounts.count_loss(copy, "receiver_down")
            else:
                done_ns = self.processes.work(
                    copy.receiver, self._cost_ns(thread, copy.transmission)
                )
                self._queue.at(done_ns, self._deliver_and_continue, copy)
                return

    def _deliver_and_continue(self, copy: QueuedCopy) -> None:
        self.on_verified(copy)
        self._run(self.processes.threads[copy.receiver.id].core)

    def _cost_ns(self, thread: _Thread, sent: Transmission) -> int:
        """Return the CPU time that a thread needs to decode and verify a message."""
        process = self.processes.costs
        costs = self._costs
        known = thread.verified
        work_ns = process.receive_ns + (process.block_ns if proposed_block(sent.message) else 0)
        if sent.flow is self._accounts.own_flow:
            return work_ns
        checks: list[tuple[Any, int]]
        if self._aggregate_ns is None:
            work_ns += costs.decode_ns(sent.size_bytes)
            checks = [(each[:2], 0) for each in signed_statements(sent.message)]
        else:
            work_ns += sent.work_ns
            checks = [(key, signers * self._aggregate_ns) for key, signers in sent.certificates]
        for key, more_ns in checks:
            if key not in known:
                remember(known, key, None, KEPT_A_VALIDATOR * len(self._nodes))
                work_ns += costs.verify_ns + more_ns
        return work_ns
