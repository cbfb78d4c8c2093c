"""Drive one validator over sockets, by carrying out its effects as the engine's driver does.

The validator's protocol state machine (its core) runs unchanged, one event at a time. Sockets and
timers call `handle`, which never blocks. A node works the same whether or not its peers share its
process.
"""

from __future__ import annotations

import asyncio
import time
from collections import Counter, deque
from collections.abc import Callable
from typing import Any

from sim.engine.clients.clients import ClientPayload
from sim.engine.events.row_stream import RowStream
from sim.engine.payload.base import Payload
from sim.engine.resolved import ResolvedScenario
from sim.live.codec import MESSAGE, STATE, Codec, Malformed, decode, encode, kind_in
from sim.live.line import CONNECT_S, Connection, PeerQueue, hang_up
from sim.live.wire import dial, frame, read_frame, welcome
from sim.protocol.effects import (
    Broadcast,
    Dropped,
    Effect,
    EpochChanged,
    Persist,
    Rejected,
    RequestBlocks,
    RequestPayload,
    Send,
    SetTimer,
)
from sim.protocol.events import (
    BlocksReceived,
    Event,
    MessageReceived,
    OperationSubmitted,
    PayloadReady,
    Restarted,
    Started,
    TimerFired,
)
from sim.protocol.limits import Limits
from sim.protocol.messages import BlocksRequest, BlocksResponse, Message, wire_size_bytes
from sim.protocol.peer_defences import SHUT_OUT, FairOrder, PeerRanks, ShutOuts, ranks_of
from sim.protocol.types import Operation
from sim.protocol.words import Again, Word
from sim.record.tables.recorder import NullRecorder
from sim.world.agents.kinds import NEVER
from sim.world.crypto.signer import Signer
from sim.world.crypto.signing import Signatures
from sim.world.network.dissemination import star_order

HOST = "127.0.0.1"
_ENCODING_FACTOR = 2
"""A frame may be this much longer than the limit of its kind, because the codec adds lengths and
repeats fields. The exact limit is applied to the decoded message."""
_BLAMELESS = ("truncated", "clock_ahead", "other_start")
"""Reasons for closing a connection that a crash or a wrong clock of an honest peer can cause."""


def seconds(duration_ns: int) -> float:
    """Convert a duration to the floating-point seconds that asyncio takes."""
    return duration_ns / 1_000_000_000


def prune_ledger(validator: Any) -> None:
    """Make a validator's ledger, which no other validator shares, forget the pruned blocks."""
    chain = validator.chain
    chain.ledger.forget(((chain.tree.lowest_height, chain.tree.highest_height()),))


def payload_of(resolved: ResolvedScenario, kind: type[ClientPayload] = ClientPayload) -> Payload:
    """Return a real process's source of transactions, which records no rows."""
    scenario = resolved.scenario
    rows = RowStream(NullRecorder())
    if not scenario.clients:
        return Payload()
    given = (scenario.clients, scenario.consensus, resolved.regions, rows, resolved.streams)
    return kind(*given, chained=resolved.chained)


class NodeEnvironment:
    """A node's view of its network, and the receiver of its observations and errors."""

    def __init__(self, network: bytes, size: int, order_key: int, payload: Payload) -> None:
        self.network = network
        self.size = size
        self.order_key = order_key
        self.payload = payload
        self.sent: Callable[[int, Message, int], None] | None = None
        self.ports: dict[int, int] = {}
        """The port of each validator that is listening."""
        self.refused: Counter[tuple[int, int | None, str]] = Counter()
        """Counts closed connections and unsent messages by node, peer (None if unknown) and reason.
        """
        self.began_ns = time.monotonic_ns()

    def now_ns(self) -> int:
        return time.monotonic_ns() - self.began_ns

    def address(self, node: int) -> tuple[str, int]:
        """Return where a validator listens; port 0 if it has none now."""
        return HOST, self.ports.get(node, 0)

    def failed(self, error: BaseException) -> None:
        """End the run, because a validator or its network code has raised an exception."""
        raise NotImplementedError

    def observed(self, node: LiveNode, observation: Any) -> None:
        """Handle an observation that a validator has emitted."""
        raise NotImplementedError


async def _stop_listening(server: asyncio.Server) -> None:
    """Stop accepting connections, and then close the server.

    asyncio accepts a connection in one iteration of the loop and attaches it to its server in the
    next. The connection would leak if the server were closed in between. `wait_closed` is not
    awaited: from Python 3.12 on it waits for all connections, which the caller closes only later.
    """
    loop = asyncio.get_running_loop()
    for listener in server.sockets:
        loop.remove_reader(listener.fileno())
    for _ in range(3):
        await asyncio.sleep(0)
    server.close()


class LiveNode:
    """Drives one validator. Call `open` before `start` or `restart`, and `close` for a crash."""

    def __init__(
        self,
        validator: Any,
        edge: Signatures,
        signer: Signer,
        cluster: NodeEnvironment,
        limits: Limits,
    ) -> None:
        self.id: int = validator.me
        self.validator = validator
        self.edge = edge
        self.up = False
        self.life = 0
        self.persisted: bytes | None = None
        self.lines: dict[int, PeerQueue] = {}
        self._signer = signer
        self._cluster = cluster
        self._limits = limits
        self._shares = limits.shares()
        self._order = FairOrder(limits.burst_ns)
        """Under fair queueing, the messages that wait. Each connection has at most one."""
        self._known_ranks: PeerRanks | None = None
        self._shut_outs = ShutOuts(limits.shut_out_ns)
        self.handled_ns = 0
        """When the validator last finished handling an event."""
        self._sequence = 0
        self._answers: deque[Event] = deque()
        self._timers: dict[str, asyncio.TimerHandle] = {}
        self._later: dict[object, asyncio.TimerHandle] = {}
        self._tasks: list[asyncio.Task[None]] = []
        self._incoming: dict[asyncio.StreamWriter, asyncio.Task[None]] = {}
        self._callers: dict[int, asyncio.Task[None]] = {}
        """For each authenticated peer, the task that reads its newest connection."""
        self._server: asyncio.Server | None = None
        self._signed_last: tuple[Message, Message] | None = None
        self._framed_last: tuple[Message, bytes] | None = None
        self._actions: dict[type, Callable[[Any], None]] = {
            Send: self._send,
            Broadcast: self._broadcast,
            SetTimer: self._set_timer,
            Persist: self._persist,
            RequestPayload: self._request_payload,
            RequestBlocks: self._request_blocks,
        }

    # -- life ---------------------------------------------------------------------------------

    async def open(self) -> None:
        """Listen on the validator's address, and start connecting to every peer."""
        self.life += 1
        self._server = await asyncio.start_server(self._on_accept, *self._cluster.address(self.id))
        self._cluster.ports[self.id] = self._server.sockets[0].getsockname()[1]
        self.up = True
        for peer in range(self._cluster.size):
            if peer != self.id:
                line = PeerQueue(lambda to=peer: self._connect(to))  # type: ignore[misc]
                self.lines[peer] = line
                self._tasks.append(asyncio.create_task(line.run()))

    def start(self, operations: tuple[Operation, ...]) -> None:
        """Start the validator for the first time, and submit its stake `operations` in order."""
        self.handle(Started())
        for operation in operations:
            self.handle(OperationSubmitted(self.edge.sign_operation(operation)))

    def restart(self, *, amnesia: bool) -> None:
        """Restart the validator after a crash, with its persisted state unless `amnesia` is set."""
        state = None if amnesia or self.persisted is None else decode(self.persisted, STATE)
        self.handle(Restarted(state))

    def silence(self) -> None:
        """Cancel all timers, and pass no event to the validator until `open` is called again."""
        self.up = False
        for timer in (*self._timers.values(), *self._later.values()):
            timer.cancel()
        self._timers.clear()
        self._later.clear()
        self._answers.clear()

    async def close(self) -> None:
        """Stop the node and release all its sockets and tasks. The persisted state remains."""
        self.silence()
        self._cluster.ports.pop(self.id, None)
        server = self._server
        self._server = None
        if server is not None:
            await _stop_listening(server)
        ending = [*self._tasks, *self._incoming.values()]
        for task in ending:
            task.cancel()
        await asyncio.gather(*ending, return_exceptions=True)
        # A task that was cancelled before it began has not closed its connection.
        for writer in self._incoming:
            writer.transport.abort()
        self._tasks.clear()
        self._incoming.clear()
        self._callers.clear()
        self.lines.clear()

    # -- sockets ------------------------------------------------------------------------------

    async def _connect(self, to: int) -> Connection:
        """Connect to a peer and answer its challenge."""
        host, port = self._cluster.address(to)
        if not port:
            raise ConnectionRefusedError(f"validator {to} is down")
        reader, writer = await asyncio.open_connection(host, port)
        try:
            network = self._cluster.network
            await dial(reader, writer, network=network, me=self.id, to=to, signer=self._signer)
        except BaseException:
            writer.transport.abort()
            raise
        return reader, writer

    def _on_accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Register a connection at once, so that `close` finds it before its task has begun."""
        if self.up and len(self._incoming) < 2 * self._cluster.size:
            self._incoming[writer] = asyncio.create_task(self._take(reader, writer))
        else:
            self._cluster.refused[self.id, None, "crowded"] += 1
            writer.transport.abort()

    async def _take(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Authenticate a peer, and read its messages until it stops or sends a malformed one."""
        cluster = self._cluster
        sender = None
        try:
            async with asyncio.timeout(CONNECT_S):
                sender = await welcome(
                    reader,
                    writer,
                    network=cluster.network,
                    me=self.id,
                    identities=cluster.size,
                    signer=self._signer,
                )
            if self._shut_outs.holds(sender, cluster.now_ns()):
                cluster.refused[self.id, sender, SHUT_OUT] += 1
                return
            # Keep only a peer's newest connection, since an older one may be dead.
            if sender in self._callers:
                self._callers[sender].cancel()
            self._callers[sender] = self._incoming[writer]
            await self._listen(sender, reader)
        except Malformed as refusal:
            cluster.refused[self.id, sender, refusal.reason] += 1
            if sender is not None and refusal.reason not in _BLAMELESS:
                self._blame(sender)
        except (OSError, TimeoutError):
            cluster.refused[self.id, sender, "lost"] += 1
        except Exception as error:
            cluster.failed(error)
        finally:
            await hang_up(writer)
            self._incoming.pop(writer, None)

    async def _listen(self, sender: int, reader: asyncio.StreamReader) -> None:
        """Read a peer's frames until its connection ends, or this validator does."""
        life = self.life
        limits = self._limits
        longest = _ENCODING_FACTOR * max(limits.of(Word), *limits.by_kind.values())
        while self.up and life == self.life:
            content = await read_frame(reader, longest, self._longest_frame)
            if content is None:
                return
            if limits.stakeless_ppm:
                await self._in_turn(sender, content)
            else:
                self._on_frame(sender, content)
            if self._shut_outs.holds(sender, self._cluster.now_ns()):
                return
            # A peer that always has more to read must not keep timers and other peers waiting.
            # One that has used up its share of the CPU is not read until it is within it again.
            wait_ns = self._shares.ready_ns[sender] - self._cluster.now_ns()
            await asyncio.sleep(seconds(max(0, wait_ns)))

    def _ranks(self) -> PeerRanks:
        """Return the peers' ranks by stake in the current epoch."""
        chain = self.validator.chain
        self._known_ranks = ranks_of(chain, self._limits.stakeless_ppm, self._known_ranks)
        return self._known_ranks

    async def _in_turn(self, sender: int, content: bytes) -> None:
        """Wait until a message has been handled in its turn, and raise what that has raised."""
        loop = asyncio.get_running_loop()
        handled: asyncio.Future[None] = loop.create_future()
        if self._order.is_empty():
            loop.call_soon(self._take_turn)
        self._order.add(self._ranks(), sender, (sender, content, handled))
        await handled

    def _take_turn(self) -> None:
        """Handle one waiting message, and let the loop read its sockets before the next."""
        sender, content, handled = self._order.first()
        since_ns = time.thread_time_ns()
        if not handled.cancelled():
            try:
                self._on_frame(sender, content)
            except Exception as error:
                handled.set_exception(error)
            else:
                handled.set_result(None)
        self._order.charge(self._ranks(), time.thread_time_ns() - since_ns, True)
        if not self._order.is_empty():
            asyncio.get_running_loop().call_soon(self._take_turn)

    def _blame(self, peer: int) -> None:
        """Count an offence of a peer, and report it if the peer is now shut out."""
        if self._shut_outs.blame(peer, self._cluster.now_ns()):
            self._on_observation(Rejected(peer, "peer", SHUT_OUT))

    def _longest_frame(self, start: bytes) -> int:
        return _ENCODING_FACTOR * self._limits.of(self._kind_in(start))

    def _kind_in(self, start: bytes) -> type:
        return kind_in(start)

    def _on_frame(self, sender: int, content: bytes) -> None:
        self._deliver(sender, self._decode(sender, content, MESSAGE))

    def _decode(self, sender: int, content: bytes, codec: Codec) -> Message:
        """Decode a peer's message. Raises Malformed, also if the message exceeds a limit."""
        since_ns = time.thread_time_ns()
        message: Message = decode(content, codec)
        refusal = self._limits.refusal(message, wire_size_bytes(message, self._limits.sizes))
        self._charge(sender, since_ns)
        if refusal is not None:
            raise Malformed(refusal)
        return message

    def _charge(self, peer: int, since_ns: int) -> None:
        """Count the CPU time since `since_ns` towards a peer's share."""
        now_ns = self._cluster.now_ns()
        work_ns = time.thread_time_ns() - since_ns
        self._shares.charge(peer, now_ns, work_ns)

    def _verify(self, sender: int, message: Message) -> bool:
        return not self.edge.needs_verification(sender) or self.edge.verify(sender, message)

    def _deliver(self, sender: int, message: Message) -> None:
        """Verify the signatures of a message that has arrived, and pass it to the validator."""
        since_ns = time.thread_time_ns()
        verified = sender == self.id or self._verify(sender, message)
        if not verified:
            self._blame(sender)
        if type(message) is BlocksResponse:
            self.handle(BlocksReceived(sender, message, verified))
        else:
            self.handle(MessageReceived(sender, message, verified))
        self._charge(sender, since_ns)

    # -- events in ----------------------------------------------------------------------------

    def handle(self, event: Event) -> None:
        """Pass one event to the validator and carry out its effects, with immediate answers."""
        if not self.up:
            return
        try:
            self._answers.appendleft(event)
            now_ns = self._cluster.now_ns()  # An immediate answer has the time of its request.
            while self._answers:
                effects = self._step(self._answers.popleft(), now_ns)
                self.handled_ns = self._cluster.now_ns()
                self._execute(effects)
        except Exception as error:
            # Timers and loop callbacks have no caller that would see the exception.
            self._cluster.failed(error)

    def _step(self, event: Event, now_ns: int) -> list[Effect]:
        effects: list[Effect] = self.validator.handle(event, now_ns)
        return effects

    def _execute(self, effects: list[Effect]) -> None:
        """Carry out each effect in order, and treat those without an action as observations."""
        for effect in effects:
            action = self._actions.get(type(effect))
            if action is not None:
                action(effect)
            else:
                self._on_observation(effect)

    # -- effects out --------------------------------------------------------------------------

    def _on_observation(self, effect: Any) -> None:
        """Report an observation; prune the ledger at a new epoch, and return dropped batches."""
        if type(effect) is EpochChanged:
            prune_ledger(self.validator)
        elif type(effect) is Dropped and effect.refs:
            self._cluster.payload.give_back(self.id, effect.refs)
        self._cluster.observed(self, effect)

    def _send(self, effect: Send) -> None:
        """Sign a message if needed, and queue it for a peer or loop it back to this validator."""
        message = self._sign_once(effect.message)
        if isinstance(message, Again):
            message = self._limits.shortened(message)
        if effect.to == self.id:
            # Deliver it later, because a core handles one event at a time.
            asyncio.get_running_loop().call_soon(self._loop_back, self.life, message)
        else:
            self._queue(effect.to, message)

    def _loop_back(self, life: int, message: Message) -> None:
        if life == self.life:
            self._deliver(self.id, message)

    def _broadcast(self, effect: Broadcast) -> None:
        """Sign a message if needed, and queue it for all peers in the simulator's send order."""
        message = self._sign_once(effect.message)
        self._sequence += 1
        others = [peer for peer in range(self._cluster.size) if peer != self.id]
        number = self.id << 32 | self._sequence
        order = star_order(others, self._cluster.order_key, number)
        if self._limits.members_first:
            members, candidates = self._ranks().receivers(order)
            order = members + candidates
        for peer in order:
            self._queue(peer, message)

    def _sign_once(self, message: Message) -> Message:
        """Add this validator's signatures to a message, only once if it is sent repeatedly."""
        if self._signed_last is None or self._signed_last[0] is not message:
            owes = self.edge.needs_signature(self.id, message)
            made = self._sign(message) if owes else message
            self._signed_last = (message, made)
        return self._signed_last[1]

    def _sign(self, message: Message) -> Message:
        return self.edge.sign(self.id, message)

    def _queue(self, to: int, message: Message) -> None:
        """Encode a message, and queue it for the connection to `to`."""
        if self._framed_last is None or self._framed_last[0] is not message:
            try:
                self._framed_last = (message, frame(encode(message)))
            except Malformed as refusal:
                self._cluster.refused[self.id, self.id, refusal.reason] += 1
                return
        content = self._framed_last[1]
        if self._cluster.sent is not None:
            self._cluster.sent(self.id, message, len(content))
        self.lines[to].send(content)

    def _set_timer(self, effect: SetTimer) -> None:
        """Set a timer, and cancel the previous timer of the same purpose."""
        purpose = effect.timer_id[2]
        armed = self._timers.get(purpose)
        if armed is not None:
            armed.cancel()
        loop = asyncio.get_running_loop()
        delay_s = seconds(effect.delay_ns)
        self._timers[purpose] = loop.call_later(delay_s, self._on_timer, effect.timer_id)

    def _on_timer(self, timer_id: tuple[int, int, str]) -> None:
        del self._timers[timer_id[2]]
        self.handle(TimerFired(timer_id))

    def _persist(self, effect: Persist) -> None:
        self.persisted = encode(effect.state, STATE)

    def _request_payload(self, effect: RequestPayload) -> None:
        """Respond with new batches at once, or with the named ones when they are available."""
        now_ns = self._cluster.now_ns()
        payload = self._cluster.payload
        if not effect.refs:
            refs = payload.new_refs(self.id, now_ns, effect.final_tx)
            self._answers.append(PayloadReady(refs, effect.request_id))
            return
        ready_ns = payload.ready_ns(self.id, effect.refs, now_ns)
        answer = PayloadReady(effect.refs, effect.request_id)
        if ready_ns <= now_ns:
            self._answers.append(answer)
        elif ready_ns < NEVER:
            self._call_later(ready_ns - now_ns, lambda: self.handle(answer))

    def _call_later(self, wait_ns: int, act: Callable[[], None]) -> None:
        """Call `act` after `wait_ns`, unless the validator goes down first."""
        self._later[act] = asyncio.get_running_loop().call_later(
            seconds(wait_ns), self._on_due, act
        )

    def _on_due(self, act: Callable[[], None]) -> None:
        del self._later[act]
        act()

    def _request_blocks(self, effect: RequestBlocks) -> None:
        request = BlocksRequest(effect.wanted, effect.above_height, effect.epoch)
        self._queue(effect.peer, request)
