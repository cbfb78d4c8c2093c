"""One validator as a process: its emulated links, its scheduled crashes, and its report.

Each frame carries the time at which the scenario's links would deliver it, and the receiver holds
it back until then. The bytes of clients' transactions follow the message that refers to them.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from multiprocessing.connection import Connection
from typing import IO, Any

from sim.engine.faults.resolve import fault_injections, link_rules
from sim.engine.resolved import ResolvedScenario
from sim.engine.transport.paths import NetworkPaths
from sim.engine.validators.peer_limits import limits_of
from sim.engine.validators.processes import CopyDraws
from sim.live import line
from sim.live.framing import Framing, add_stamp, split_stamp
from sim.live.links import EmulatedLinks, Write
from sim.live.node import LiveNode, NodeEnvironment, payload_of, seconds
from sim.live.plan import LivePlan, downtimes
from sim.protocol.effects import Committed, EpochChanged
from sim.protocol.events import Event, Started
from sim.protocol.messages import Message, proposed_block
from sim.protocol.types import Block, BlockId, PayloadRef
from sim.world.crypto.signer import RealSigner
from sim.world.crypto.signing import Signatures
from sim.world.network.links import added_ns

PACE_NS = 20_000_000
_PAGE = bytes(4096)


@dataclass(slots=True)
class ProcessReport:
    """What one validator has done. Times count from the common start."""

    me: int
    proposals: dict[BlockId, tuple[int, int, int, tuple[PayloadRef, ...]]] = field(
        default_factory=dict
    )
    """For each block that it proposed: the time, epoch, height and payload."""
    commits: list[tuple[int, BlockId, int]] = field(default_factory=list)
    """For each commit: the time, the block and its height."""
    epochs: dict[int, tuple[tuple[int, ...], int, int]] = field(default_factory=dict)
    """For each epoch: the weights, the quorum and the height of its root."""
    spent_ns: Counter[str] = field(default_factory=Counter)
    counts: Counter[str] = field(default_factory=Counter)
    """`spent_ns` and `counts` are keyed by the steps of `validators.process`."""
    pace_ns: Counter[int] = field(default_factory=Counter)
    verified: Counter[int] = field(default_factory=Counter)
    """The CPU time and number of verifications per `PACE_NS`, which measure the core's speed."""
    stored_ns: list[int] = field(default_factory=list)
    """The duration of each wait for the disk, including the wait for a core after it."""
    refused: Counter[str] = field(default_factory=Counter)
    """Frames that it could not read or queue, by reason."""
    cpu_ns: int = 0
    sent_bytes: int = 0


class ProcessNode(LiveNode):
    """A validator on sockets that measures the CPU time of its steps, such as signing."""

    def __init__(
        self, process: ValidatorProcess, signer: RealSigner, disk: IO[bytes] | None
    ) -> None:
        self._resolved, self._report = resolved, report = process.resolved, process.report
        validator: Any = resolved.nodes[report.me].validator
        super().__init__(validator, Signatures(signer, 0), signer, process, limits_of(resolved))
        self._links: EmulatedLinks | None = None
        if process.plan.holds_back:
            self._links = EmulatedLinks(resolved, self.id, process.now_ns, self._call_later)
        self._disk = disk
        self._real = signer
        self._framing = Framing(validator, has_clients=resolved.scenario.clients is not None)
        self._draws = CopyDraws(resolved.streams, self.id, process.size)
        injections = fault_injections(resolved.scenario, resolved.census)
        rules = link_rules(resolved.scenario, resolved.census, injections)
        self._paths = NetworkPaths(resolved.nodes, resolved.tables, rules, resolved.regions)
        self._downtimes = downtimes(resolved)
        process.payload.apply_faults(self._paths, self._is_up)
        self._booked_ns = 0

    def _is_up(self, node: int, now_ns: int) -> bool:
        return not any(from_ns <= now_ns < until_ns for from_ns, until_ns in self._downtimes[node])

    def _clock_ns(self) -> int:
        """Return this thread's CPU time, less what has been charged to measured steps."""
        return time.thread_time_ns() - self._booked_ns

    def _charge_step(self, cost: str, since_ns: int, count: int = 1) -> int:
        """Charge the CPU time since `since_ns` to the kind of step `cost`, and return that time."""
        spent_ns = self._clock_ns() - since_ns
        self._booked_ns += spent_ns
        self._report.spent_ns[cost] += spent_ns
        self._report.counts[cost] += count
        return spent_ns

    async def _connect(self, to: int) -> line.Connection:
        try:
            return await super()._connect(to)
        except ConnectionRefusedError:
            if to not in self._callers or self._callers[to].done():
                # The peer is down, and will connect when it is back.
                self.lines[to].worth_trying.clear()
            raise

    async def _listen(self, sender: int, reader: asyncio.StreamReader) -> None:
        self.lines[sender].worth_trying.set()
        await super()._listen(sender, reader)

    def _kind_in(self, start: bytes) -> type:
        return self._framing.kind_in(start)

    def _on_frame(self, sender: int, content: bytes) -> None:
        """Decode a frame, and deliver its message after the emulated network delay."""
        due_ns, body = split_stamp(content)
        if self._links is not None and not body:
            self._links.announce(sender, due_ns, content)
            return
        since_ns = self._clock_ns()
        message = self._decode(sender, body, self._framing.codec)
        if proposed_block(message):
            self._charge_step("block", since_ns, 0)
        if self._links is not None:
            self._links.receive(sender, due_ns, content, lambda: self._deliver(sender, message))
        elif (wait_ns := due_ns - self._cluster.now_ns()) > 0:
            self._call_later(wait_ns, lambda: self._deliver(sender, message))
        else:
            self._deliver(sender, message)

    def _deliver(self, sender: int, message: Message) -> None:
        """Deliver and count a message, measuring the CPU time if it carries a block."""
        self._report.counts["receive"] += 1
        since_ns = self._clock_ns()
        super()._deliver(sender, message)
        if proposed_block(message):
            self._charge_step("block", since_ns)

    def handle(self, event: Event) -> None:
        """Handle an event, and charge its CPU time to `propose` if it produced proposals."""
        since_ns = self._clock_ns()
        before = len(self._report.proposals)
        super().handle(event)
        if made := len(self._report.proposals) - before:
            self._charge_step("propose", since_ns, made)

    def _verify(self, sender: int, message: Message) -> bool:
        """Return whether the message verifies, and record the CPU time of its signature checks."""
        moment = self._cluster.now_ns() // PACE_NS
        before = self._real.verified
        since_ns = self._clock_ns()
        holds = super()._verify(sender, message)
        if count := self._real.verified - before:
            self._report.pace_ns[moment] += self._charge_step("verify", since_ns, count)
            self._report.verified[moment] += count
        return holds

    def _sign(self, message: Message) -> Message:
        """Sign a message, and record the CPU time, any own proposal and any disk write."""
        if (block := proposed_block(message)) and block.proposer == self.id:
            facts = (self.handled_ns, block.epoch, block.height, block.payload)
            self._report.proposals.setdefault(block.id, facts)
        since_ns = self._clock_ns()
        signed = super()._sign(message)
        self._charge_step("sign", since_ns)
        if self._disk is not None:
            began_ns = time.monotonic_ns() - time.thread_time_ns()
            os.pwrite(self._disk.fileno(), self.persisted or _PAGE, 0)
            getattr(os, "fdatasync", os.fsync)(self._disk.fileno())
            waited_ns = time.monotonic_ns() - time.thread_time_ns() - began_ns
            self._report.stored_ns.append(max(0, waited_ns))
        return signed

    def _queue(self, to: int, message: Message) -> None:
        """Encode a message, send it through the emulated link if any, and record the CPU time."""
        length, body = self._framing.body(message)
        since_ns = self._clock_ns()
        write = partial(self._write, to, length, body)
        if self._links is None and not self._paths.has_rules:
            write(0, True, b"")
        else:
            self._send_late(to, message, len(body), write)
        self._charge_step("send", since_ns)

    def _send_late(self, to: int, message: Message, size_bytes: int, write: Write) -> None:
        """Send a message over the scenario's link, unless a rule drops it."""
        now_ns = self._cluster.now_ns()
        bits = self._draws.bits(to, message)
        verdict = self._paths.link_verdict(self.id, to, now_ns, bits)
        if verdict is not None and verdict.dropped:
            write = partial(self._write, None, 0, bytes(size_bytes))
        if self._links is None:
            write(now_ns + added_ns(verdict), True, b"")
            return
        nodes = self._resolved.nodes
        tables = self._resolved.tables
        ends = nodes[self.id].region, nodes[to].region
        delay_ns = tables.delay_ns(*ends, bits)
        delay_ns = self._paths.wire_ns((self.id, to), ends, size_bytes, delay_ns, bits, now_ns)
        self._links.send(to, size_bytes, (delay_ns, added_ns(verdict)), write)

    def _write(
        self, to: int | None, length: int, body: bytes, due_ns: int, is_whole: bool, end: bytes
    ) -> None:
        """Write a message or its announcement. It is only counted if `to` is None."""
        content = add_stamp(due_ns, length, body + end) if is_whole else add_stamp(due_ns, 0, end)
        self._report.sent_bytes += len(content)
        if to is not None and self.lines[to].worth_trying.is_set():
            self.lines[to].send(content)


class ValidatorProcess(NodeEnvironment):
    """Runs one validator, from its first connection to its report."""

    def __init__(
        self, me: int, plan: LivePlan, resolved: ResolvedScenario, book: dict[int, tuple[str, int]]
    ) -> None:
        order_key = resolved.streams.key("live/broadcast-order")
        super().__init__(resolved.first.root, len(book), order_key, payload_of(resolved))
        self.plan = plan
        self.resolved = resolved
        self._charge_step = book
        self.report = ProcessReport(me)
        self.report.epochs[0] = (resolved.first.weights.weights, resolved.first.quorum, 0)
        self._failure: asyncio.Future[None]

    def address(self, node: int) -> tuple[str, int]:
        return self._charge_step[node]

    def failed(self, error: BaseException) -> None:
        if not self._failure.done():
            self._failure.set_exception(error)

    def observed(self, node: LiveNode, observation: Any) -> None:
        """Add a commit or a new epoch to this process's report."""
        validator = node.validator
        if type(observation) is Committed:
            self.report.commits.append((node.handled_ns, observation.block, observation.height))
            held: Callable[..., Block] = (
                validator.chain.tree.get if self.resolved.ledger else validator.catch_up.block
            )
            self.payload.commit(held(observation.block), node.handled_ns)
        elif type(observation) is EpochChanged:
            new = validator.chain.epoch
            self.report.epochs[new.epoch] = (new.weights.weights, new.quorum, new.root_height)

    async def _until(self, when_ns: int) -> None:
        """Sleep until `when_ns`, but raise at once if the validator fails."""
        await asyncio.wait([self._failure], timeout=max(0, seconds(when_ns - self.now_ns())))
        if self._failure.done():
            self._failure.result()

    async def run(self, signer: RealSigner, disk: IO[bytes] | None, host: Connection) -> None:
        """Connect to the peers, wait for the start time, run with the crashes, and report."""
        self._failure = asyncio.get_running_loop().create_future()
        node = ProcessNode(self, signer, disk)
        report = self.report
        down = downtimes(self.resolved)
        late = [i for i, spans in enumerate(down) if spans and spans[0][0] == 0]
        if node.id not in late:
            await node.open()
        while not all(each.connections or to in late for to, each in node.lines.items()):
            await asyncio.sleep(0.02)
        host.send(None)
        self.began_ns = await asyncio.to_thread(host.recv)
        # Block the loop while waiting, so that the core starts before it reads any message.
        time.sleep(max(0, seconds(-self.now_ns())))
        cpu_ns = time.thread_time_ns()
        if node.id in late:
            node.validator.handle(Started(), 0)
        node.start(())
        end_ns = self.resolved.scenario.duration_ns
        for from_ns, until_ns in down[node.id]:
            await self._until(from_ns)
            await node.close()
            if until_ns < end_ns:
                await self._until(until_ns)
                await node.open()
                node.restart(amnesia=False)
        await self._until(end_ns)
        node.silence()
        report.cpu_ns = time.thread_time_ns() - cpu_ns
        for (_, peer, reason), count in self.refused.items():
            if peer is not None and reason not in ("lost", "truncated"):  # Crashes cause these two.
                report.refused[reason] += count
        report.refused["queue_full"] += sum(each.dropped for each in node.lines.values())
        report.refused = +report.refused
        host.send(report)
