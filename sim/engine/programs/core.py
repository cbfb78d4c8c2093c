"""Validators whose state is in an external program, behind the interface `handle(event, now_ns)`.

The program brings its own storage and synchronisation. This module only translates events and
effects, and turns the program's commits into the blocks that tables and monitors expect.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from typing import Any

from sim.engine.events.row_stream import RowStream
from sim.engine.programs.loops import LoopWatch
from sim.engine.programs.process import ProgramFault
from sim.engine.programs.wire import Channel, Json
from sim.monitor.base import NOBODY
from sim.protocol.effects import Broadcast, Committed, Effect, Fsync, Send, SetTimer
from sim.protocol.events import Event, MessageReceived, PayloadReady, Restarted, Started, TimerFired
from sim.protocol.hosting.electorate import Electorate
from sim.protocol.packets import Packet, PacketContent, packet_kind
from sim.protocol.types import QC, Block, BlockId, PayloadRef, digest
from sim.protocol.units import SECOND_NS
from sim.scenario.sections.protocols import ProgramSettings, ProgramTwin

WRITE_NS = 1_000_000
"""How long a write that follows the last message of a reply can still be lost in a crash."""
_WRITTEN = (1, 0, "\0written")
"""The timer that ends that time. The ids of the program's timers begin with 0."""
_UNSIGNED = b"none"
"""Takes the place of a signature, so that the driver does not charge for one."""
_MOST_KINDS = 200


class ProgramHost:
    """What the validators of a replicate share. A process starts with its first event."""

    def __init__(self, program: ProgramSettings, electorate: Electorate) -> None:
        self.program = program
        self.electorate = electorate
        twin = program.twin or ProgramTwin()
        own = Channel(program.command, program)
        self.channels = (own, own if twin.command is None else Channel(twin.command, program, 1))
        """The channels of the validators, and of the second copies of twins."""
        given = program.settings or {}
        self.settings = (given, given | (twin.settings or {}))
        self.decided: Callable[[Block], None] = lambda block: None
        """Called with each block when it is first committed."""
        self.listener: Callable[[ProgramValidator, Json, list[Json]], None] | None = None
        """Called with each event and the effects that answer it."""
        self.answering: int | None = None
        """The validator whose event is being answered. It remains if the program fails on it."""
        self.loops = LoopWatch()
        self.submitted: dict[str, PayloadRef] = {}
        self.kinds: dict[str, type[Packet]] = {}
        self.replies: dict[int, list[bytes]] = {}
        """The digest of each reply in the current second, by validator."""
        self._blocks: dict[bytes, BlockId] = {}
        self._holders: dict[str, list[tuple[int, BlockId]]] = {}
        """The blocks in which a batch counts. There are several only after a fork."""

    def new_validator(self, me: int) -> ProgramValidator:
        return ProgramValidator(self, me, 0)

    def block_after(self, chain: list[BlockId], data: str, names: list[str]) -> BlockId:
        """Return the block that a commit adds to a chain. A batch counts once in each chain."""
        key = digest("commit", chain[-1], ascii((data, names)))
        height = len(chain)
        if key not in self._blocks:
            if unknown := [name for name in names if name not in self.submitted]:
                raise ProgramFault(f"committed `{unknown[0]}`, which no client has submitted")
            new = [
                name
                for name in dict.fromkeys(names)
                if not any(chain[at : at + 1] == [by] for at, by in self._holders.get(name, ()))
            ]
            payload = tuple(self.submitted[name] for name in new)
            block = Block(0, height, height, NOBODY, chain[-1], QC(0, 0, key, 0), None, payload)
            self._blocks[key] = block.id
            for name in new:
                self._holders.setdefault(name, []).append((height, block.id))
            self.decided(block)
        return self._blocks[key]

    def close_second(self, rows: RowStream, now_ns: int) -> None:
        """Write the table `replies` for the second that ends at `now_ns`.

        Raises NotRepeatable if a second process does not give the same replies.
        """
        for channel in self.channels:
            channel.compare()
        second = (now_ns - 1) // SECOND_NS
        for node, replies in self.replies.items():
            whole = hashlib.sha256(b"".join(replies)).hexdigest()
            rows.append_row("replies", second=second, node=node, events=len(replies), digest=whole)
        self.replies.clear()

    def close(self) -> None:
        """End the input of the processes, and then the processes."""
        for channel in self.channels:
            channel.close()


class ProgramValidator:
    """One validator, or with `copy` 1 the second copy of a twin. `handle` may raise AuthorError."""

    halted = False

    def __init__(self, host: ProgramHost, me: int, copy: int) -> None:
        self.host = host
        self.me = me
        self.copy = copy
        self.electorate = host.electorate
        self.name = f"{'the twin of ' * copy}validator {me}"
        self.epoch = self.view = 0
        """The highest labels `height` and `view` of the messages that it has sent."""
        self._channel = host.channels[copy]
        self._node = me + copy * self.electorate.size
        self._disk: dict[str, str] = {}
        self._unwritten: dict[str, str] = {}
        self._chain = [self.electorate.genesis.id]
        self._last_sent = "nothing"

    @property
    def committed(self) -> int:
        """Number of final blocks."""
        return len(self._chain) - 1

    def twin(self) -> ProgramValidator:
        """Return a second state machine with this validator's identity, with an empty disk."""
        return ProgramValidator(self.host, self.me, 1)

    def clone(self) -> ProgramValidator:
        """Return a second state machine with this validator's identity and a copy of its disk."""
        clone = self.twin()
        clone._disk = self._disk | self._unwritten
        clone._chain = self._chain.copy()
        return clone

    def erase(self) -> None:
        """Empty the disk while the validator is down."""
        self._disk = {}
        self._unwritten = {}

    def leaders(self) -> list[int]:
        """Return no leaders, since only the program knows them."""
        return []

    def whereabouts(self) -> str:
        """Return how far the validator has come, as a phrase that follows "is"."""
        return f"at height {len(self._chain) - 1}, having last sent {self._last_sent}"

    def standing(self) -> str:
        return f"{self.name} is {self.whereabouts()}"

    def handle(self, event: Event, now_ns: int) -> list[Effect]:
        """Pass one event to the program at local time `now_ns`, and return the effects in order."""
        if self._unwritten:
            if not isinstance(event, Restarted):
                self._disk |= self._unwritten
            self._unwritten = {}
        request = self._encode_event(event, now_ns)
        if request is None:
            return []
        request["node"] = self._node
        request["now"] = now_ns
        self.host.answering = self.me
        reply, effects = self._channel.ask(request, self.name)
        self.host.replies.setdefault(self.me, []).append(hashlib.sha256(reply).digest())
        try:
            self.host.loops.count(request, self.me)
            out = self._decode_effects(effects)
        except ProgramFault as fault:
            raise self._channel.error(str(fault), request, self.name) from None
        self.host.answering = None
        if self.host.listener is not None:
            self.host.listener(self, request, effects)
        return out

    def _encode_event(self, event: Event, now_ns: int) -> Json | None:
        """Return an event as the program gets it, or None if it gets none."""
        if isinstance(event, MessageReceived):
            message: Any = event.message
            if event.verified and isinstance(message, Packet):
                return {"event": "message", "from": event.sender, "data": message.value.data}
        elif isinstance(event, TimerFired) and event.timer_id != _WRITTEN:
            return {"event": "timer", "name": event.timer_id[2]}
        elif isinstance(event, PayloadReady):
            (ref,) = event.refs
            self.host.submitted[name := f"tx{ref.gateway}.{ref.first}"] = ref
            return {"event": "submit", "data": name, "count": ref.tx_count, "size": ref.size_bytes}
        elif isinstance(event, Started | Restarted):
            seed = digest("program", self.electorate.genesis.id, self._node, now_ns)
            return {
                "event": "start",
                "id": self.me,
                "weights": self.electorate.weights,
                "seed": int.from_bytes(seed[:6], "big"),
                "settings": self.host.settings[self.copy],
                "disk": self._disk,
            }
        return None

    def _decode_effects(self, effects: list[Json]) -> list[Effect]:
        """Convert the program's JSON effects to `Effect`s, and apply its writes and commits."""
        out: list[Effect] = []
        has_sent = False
        for effect in effects:
            does = effect["do"]
            if does == "timer":
                out.append(SetTimer((0, 0, effect["name"]), effect["after"]))
            elif does == "persist":
                (self._unwritten if has_sent else self._disk)[effect["name"]] = effect["data"]
                out.append(Fsync())
            elif does == "commit":
                out += self._apply_commit(effect)
            else:
                self._disk |= self._unwritten
                self._unwritten = {}
                has_sent = True
                out.append(self._decode_send(effect))
        if self._unwritten:
            out.append(SetTimer(_WRITTEN, WRITE_NS))
        return out

    def _decode_send(self, effect: Json) -> Effect:
        """Convert a JSON send to a `Send` or `Broadcast`; raise ProgramFault if it is invalid."""
        get = effect.get
        data = effect["data"]
        kinds = self.host.kinds
        label = get("kind", "Unlabelled")
        view = get("view", 0)
        height = get("height", 0)
        if label not in kinds:
            if len(kinds) == _MOST_KINDS:
                raise ProgramFault(f"uses more than {_MOST_KINDS} distinct `kind` labels")
            kinds[label] = packet_kind(label)
        # JSON can hold half of a surrogate pair, which UTF-8 otherwise refuses.
        size = effect["size"] if "size" in effect else len(data.encode(errors="surrogatepass"))
        content = PacketContent(data, size, get("signatures", 0), get("connection", 0))
        signature = b"" if content.signatures else _UNSIGNED
        packet = kinds[label](view, height, content, self.me, (), signature)
        self.epoch, self.view = max((self.epoch, self.view), (height, view))
        self._last_sent = f"{label} of view {view}" if view else label
        if "to" not in effect:
            return Broadcast(packet)
        if effect["to"] >= self.electorate.size:
            raise ProgramFault(f"sent a message to validator {effect['to']}, which does not exist")
        return Send(effect["to"], packet)

    def _apply_commit(self, effect: Json) -> list[Effect]:
        """Turn a program's `commit` into the engine's effects. Raises ProgramFault at a gap."""
        height = effect["height"]
        chain = self._chain
        if not 0 < height <= len(chain):
            expected = f"the next height is {len(chain)}; heights must start at 1 and have no gaps"
            raise ProgramFault(f"committed height {height}, but {expected}")
        if self.copy:  # Nobody believes the commits of a twin's second copy.
            chain[height:] = [b""]
            return []
        del chain[height:]
        block = self.host.block_after(chain, effect["data"], effect.get("transactions", []))
        chain.append(block)
        return [Committed(block, 0, height, height, block)]
