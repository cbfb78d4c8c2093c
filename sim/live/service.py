"""One deployed validator: a process that finds its peers, keeps its state, and runs until SIGTERM.

Validators send each other a heartbeat every second. Validator 0 starts a new network once it has
heard from all its peers. Every frame carries the time of that start, so that all validators measure
time from it, and their clients submit the same transactions.
"""

from __future__ import annotations

import asyncio
import errno
import hashlib
import ipaddress
import logging
import signal
import socket
import time
from collections import Counter, defaultdict, deque
from collections.abc import Iterator, Sequence
from contextlib import AsyncExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import sim.protocol
from sim.compiled.finder import core as kind_of_core
from sim.engine.lifecycle.own_code import own_modules
from sim.engine.lifecycle.stopping import ending_signals
from sim.engine.payload.base import Payload
from sim.engine.resolved import ResolvedScenario, resolve
from sim.engine.validators.peer_limits import limits_of
from sim.live import line
from sim.live.clients import ServiceClients
from sim.live.codec import STATE, Malformed, encode
from sim.live.deployed import TEST_BED, Address, network_id, only_simulated
from sim.live.framing import Framing, add_stamp, split_stamp
from sim.live.journal import Journal
from sim.live.metrics import StatusServer, ValidatorMetrics
from sim.live.node import HOST, LiveNode, NodeEnvironment, payload_of, prune_ledger
from sim.live.plan import LiveError, signer_of
from sim.live.records import SCHEMA, Records
from sim.protocol.effects import (
    Certified,
    Committed,
    Effect,
    EpochChanged,
    Forked,
    Persist,
    SnapshotInstalled,
    ViewChanged,
)
from sim.protocol.events import Event
from sim.protocol.hosting.replica import Replica
from sim.protocol.messages import Message, proposed_block, wire_size_bytes
from sim.protocol.types import Block, BlockId, EpochParameters
from sim.protocol.units import PPM, SECOND_NS
from sim.protocol.validator import Validator
from sim.protocol.words import Certificate
from sim.scenario.model import Scenario
from sim.settings.user_code import own_state
from sim.world.chance import Chance
from sim.world.crypto.signing import Signatures

log = logging.getLogger("creto-sim.validator")

SILENT_S = 3
"""A peer that has sent nothing for this long counts as down, and nothing is queued for it."""
START_PATIENCE_S = 30
"""After this time, validator 0 starts the network with more than two thirds of the validators."""
_UNANSWERED_MS = 10_000
_HEARTBEAT_BYTES = 4
"""The end of a heartbeat holds the sender's height, modulo 2**32."""
_PROPOSALS_KEPT = 1_024
_REPORT_EVERY_S = 10


@dataclass(slots=True)
class _Durable:
    """All that survives the end of the process. It changes only in `step`."""

    core: Validator | Replica
    payload: Payload
    persisted: bytes | None = None
    height: int = 0
    now_ns: int = -1
    """The time of the last event, or -1 before the first."""

    @property
    def epoch(self) -> EpochParameters:
        """The parameters of the validator's current epoch."""
        if isinstance(self.core, Replica):
            return self.core.electorate.pinned
        return self.core.chain.epoch

    def block(self, block_id: BlockId) -> Block | None:
        """Return the block with this id, or None if the validator does not hold it."""
        if isinstance(self.core, Validator):
            return self.core.chain.tree.get(block_id)
        held = self.core.blocks.held.get(block_id)
        return None if held is None else held.block

    def step(self, event: Event, now_ns: int) -> list[Effect]:
        """Pass an event to the validator, update the durable state, and return its effects."""
        self.now_ns = now_ns
        effects = self.core.handle(event, now_ns)
        for effect in effects:
            if type(effect) is Persist:
                self.persisted = encode(effect.state, STATE)
            elif type(effect) is EpochChanged:
                prune_ledger(self.core)
            elif isinstance(effect, Committed | SnapshotInstalled):
                self.height = effect.height
                if block := self.block(effect.block):
                    self.payload.commit(block, now_ns)
        return effects


class _ServiceNode(LiveNode):
    """A validator on sockets that logs its events, and records what it signs."""

    def __init__(self, service: ValidatorService, framing: Framing) -> None:
        resolved = service.resolved
        signer = signer_of(resolved.scenario)
        validator = service.state.core
        limits = limits_of(resolved)
        super().__init__(validator, Signatures(signer, 0), signer, service, limits)
        self._service = service
        self._framing = framing
        self._actions[Persist] = lambda _: None  # `_Durable.step` has kept the state.
        self.persisted = service.state.persisted

    async def _connect(self, to: int) -> line.Connection:
        reader, writer = await super()._connect(to)
        if hasattr(socket, "TCP_USER_TIMEOUT"):
            # A peer whose machine is lost closes nothing, and may return at another address.
            option = (socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, _UNANSWERED_MS)
            writer.get_extra_info("socket").setsockopt(*option)
        return reader, writer

    def _kind_in(self, start: bytes) -> type:
        return self._framing.kind_in(start)

    def _on_frame(self, sender: int, content: bytes) -> None:
        """Note that the peer is alive, and deliver its message if the network has started."""
        since_ns = time.thread_time_ns()
        start_ns, body = split_stamp(content)
        message = self._decode(sender, body, self._framing.codec) if body else None
        height = None if body else int.from_bytes(content[-_HEARTBEAT_BYTES:], "big")
        self._service.heard(sender, start_ns, height)
        if message is None:
            self._charge(sender, since_ns)
        elif self._service.has_started:
            self._service.saw(message)
            self._deliver(sender, message)

    def _step(self, event: Event, now_ns: int) -> list[Effect]:
        """Apply an event to the state, append it to the journal, and return its effects."""
        effects = self._service.state.step(event, now_ns)
        self._service.journal.append(event, now_ns)
        return effects

    def _sign(self, message: Message) -> Message:
        """Fsync the journal, then sign the message and record it."""
        service = self._service
        service.journal.sync()
        signed = super()._sign(message)
        service.records.signed(self.handled_ns, signed, wire_size_bytes(signed, self._limits.sizes))
        service.saw(signed)
        return signed

    def _queue(self, to: int, message: Message) -> None:
        """Count a message and send it, unless the peer is both disconnected and silent."""
        content = add_stamp(self._service.journal.start_ns, *self._framing.body(message))
        self._service.metrics.counts.update(
            {("consensus_messages", ""): 1, ("consensus_bytes", ""): len(content)}
        )
        if self.lines[to].is_open or not self._service.is_silent(to):
            self.lines[to].send(content)

    def beat(self) -> None:
        """Send this validator's height to every connected peer."""
        height = self._service.state.height % (1 << 8 * _HEARTBEAT_BYTES)
        body = height.to_bytes(_HEARTBEAT_BYTES, "big")
        for queue in self.lines.values():
            if queue.is_open:
                queue.send(add_stamp(self._service.journal.start_ns, 0, body))


class ValidatorService(NodeEnvironment):
    """Runs one validator on the state in `journal`. Creating it restores that state."""

    def __init__(
        self,
        resolved: ResolvedScenario,
        me: int,
        peers: Sequence[Address],
        journal: Journal,
        records: Records,
    ) -> None:
        scenario = resolved.scenario
        self.resolved = resolved
        self.me = me
        self.journal = journal
        self.records = records
        self._peers = peers
        self._modules = own_modules(scenario)
        if stored := journal.snapshot():
            own_state.restore(self._modules, stored[1])
        self.state: _Durable = stored[0] if stored else self._genesis()
        framing = Framing(self.state.core, has_clients=scenario.clients is not None)
        for event, now_ns in journal.events(framing.codec):
            self.state.step(event, now_ns)
        order_key = resolved.streams.key("live/broadcast-order")
        super().__init__(network_id(scenario), len(peers), order_key, self.state.payload)
        self.metrics = ValidatorMetrics()
        self.metrics.counts["forks", "finality"] = int(self.state.core.halted)
        self.has_started = False
        self._node = _ServiceNode(self, framing)
        self._ended = asyncio.Event()
        self._error: BaseException | None = None
        self._opened_s = time.monotonic()
        self._committed_s: float | None = None
        self._heard_s: dict[int, float] = {}
        self._heights: dict[int, int] = {}
        self._fronts = deque([0], maxlen=SILENT_S)
        """The greatest height of any validator in each of the last seconds."""
        self._seen_ns: dict[BlockId, int] = {}
        self._latencies_ns = defaultdict[str, list[int]](list)
        """The latencies of this second, by the metric that is their 99th percentile."""
        self._recorded = (0, 0)
        regions = [each.partition("/")[0] for each in resolved.regions]
        self._regions = regions
        clouds = scenario.clouds
        self._senders = [
            peer
            for peer, region in enumerate(regions)
            if peer != me and (clouds is None or clouds.connects(region, regions[me]))
        ]

    def _genesis(self) -> _Durable:
        """Return the durable state of a validator that has never run."""
        validator: Any = self.resolved.nodes[self.me].validator
        return _Durable(validator, payload_of(self.resolved, ServiceClients))

    def address(self, node: int) -> tuple[str, int]:
        return self._listen if node == self.me else self._peers[node].host, self._peers[node].port

    def failed(self, error: BaseException) -> None:
        """Silence the validator after an error, and end the service."""
        # After a failed write, the state is ahead of its log, so nothing more may be signed.
        self._node.silence()
        self._error = self._error or error
        self._ended.set()

    # -- peers and the start --------------------------------------------------------------------

    def is_silent(self, peer: int) -> bool:
        return time.monotonic() - self._heard_s.get(peer, self._opened_s) > SILENT_S

    def heard(self, peer: int, start_ns: int, height: int | None) -> None:
        """Note a frame, and start if it tells when the network started. Raises Malformed."""
        ours_ns = self.journal.start_ns
        if not 0 <= start_ns <= time.time_ns() + 60 * SECOND_NS:
            raise Malformed("clock_ahead")
        if ours_ns and start_ns not in (0, ours_ns):
            raise Malformed("other_start")
        self._heard_s[peer] = time.monotonic()
        if height is not None:
            self._heights[peer] = height
        try:
            if not self.has_started and start_ns:
                self._start(start_ns)
            elif not self.has_started and self.me == 0:
                self._start_if_complete()
        except OSError as error:  # The caller would take a failed write for a lost connection.
            self.failed(error)

    def _awaited_peers(self) -> list[int]:
        return [peer for peer in self._senders if peer not in self._heard_s or self.is_silent(peer)]

    def _start_if_complete(self) -> None:
        """Start once all peers are connected, or more than two thirds after a long wait."""
        is_late = time.monotonic() - self._opened_s > START_PATIENCE_S
        missing = len(self._awaited_peers())
        if not missing or (is_late and 3 * missing < self.size):
            self._start(time.time_ns())

    def _start(self, start_ns: int) -> None:
        """Start the protocol. `start_ns` is the network's start on the wall clock."""
        if not self.journal.start_ns:
            self.journal.begin(start_ns)
        self.has_started = True
        # The protocol's time never runs backwards, even if the machine's clock was set back.
        self.began_ns = time.monotonic_ns() - max(0, self.state.now_ns, time.time_ns() - start_ns)
        identity = {"validator": self.me, "network": self.network.hex(), "start_ns": start_ns}
        self.records.write("identity", 0, schema=SCHEMA, **identity)
        self._record_epoch()
        self._node.beat()
        if self.state.now_ns < 0:
            log.info("joining the network at genesis")
            self._node.start(())
        else:
            log.info("restarting at height %d", self.state.height)
            self._node.restart(amnesia=False)

    # -- observations ---------------------------------------------------------------------------

    def saw(self, message: Message) -> None:
        """Note when a block was first seen."""
        if block := proposed_block(message):
            self._seen_ns.setdefault(block.id, self.now_ns())
            if len(self._seen_ns) > _PROPOSALS_KEPT:
                del self._seen_ns[next(iter(self._seen_ns))]

    def observed(self, node: LiveNode, observation: Any) -> None:
        """Update the metrics and the records with something that the validator has observed."""
        now_ns = node.handled_ns
        seen = observation
        self.metrics.observe(seen, self.state.epoch)
        if type(seen) is Committed:
            ids = {"block": seen.block.hex(), "state": seen.state.hex()}
            self.records.write("committed", now_ns, **seen._asdict() | ids)
            self._committed_s = time.monotonic()
            block = self.state.block(seen.block)
            transactions = sum(ref.tx_count for ref in block.payload) if block else 0
            self.metrics.counts["blocks_committed", ""] += 1
            self.metrics.counts["transactions_committed", ""] += transactions
            if block and isinstance(self.state.core, Validator):
                self.metrics.applied(block, self.state.core.chain.ledger)
            if seen.block in self._seen_ns:
                taken_ns = now_ns - self._seen_ns.pop(seen.block)
                self._latencies_ns["block_latency_p99"].append(taken_ns)
        elif type(seen) is Certified or type(seen) is Certificate:
            certified = seen.qc.block if isinstance(seen, Certified) else seen.value
            if certified in self._seen_ns:
                taken_ns = now_ns - self._seen_ns[certified]
                self._latencies_ns["certificate_latency_p99"].append(taken_ns)
        elif type(seen) is EpochChanged:
            self._record_epoch()
        elif type(seen) is ViewChanged and seen.reason == "timeout":
            self.records.write("timeout", now_ns, epoch=seen.epoch, view=seen.view)
        elif type(seen) is SnapshotInstalled:
            log.info("installed a peer's snapshot at height %d", seen.height)
        elif type(seen) is Forked and seen.kind not in ("view_change", "partition"):
            log.warning("observed a fork (%s) after block %s", seen.kind, seen.parent.hex())

    def _record_epoch(self) -> None:
        """Write the current epoch's number, quorum, root height and weights to the record."""
        epoch = self.state.epoch
        number = epoch.epoch if self.resolved.scenario.protocol.has_epochs else 0
        same = {"epoch": number, "quorum": epoch.quorum, "root_height": epoch.root_height}
        self.records.write("epoch", self.now_ns(), **same, weights=epoch.weights.weights)

    def _is_behind(self, height: int) -> bool:
        # Heights are as old as their heartbeats, so they are compared with an earlier front.
        return height + self.resolved.scenario.consensus.epoch_blocks < self._fronts[0]

    def _metrics_page(self) -> tuple[bool, str]:
        """Update the gauges, and return True with the text of the metrics page."""
        epoch = self.state.epoch
        first = self.resolved.first
        weights = epoch.weights.weights
        total = epoch.weights.total
        down = [peer for peer in self._senders if weights[peer] and self.is_silent(peer)]
        heights = {**self._heights, self.me: self.state.height}
        left = total
        coalition = 0
        for weight in sorted(weights, reverse=True):
            coalition = coalition + (left >= epoch.quorum)
            left = left - weight
        age_s = time.monotonic() - (self._committed_s or self._opened_s)
        self.metrics.gauges |= {
            "commit_age": round(age_s * SECOND_NS),
            "quorum_level": epoch.level,
            "quorum_rise": max(0, epoch.level - first.level),
            "members_lost": max(0, weights.count(0) - first.weights.weights.count(0)),
            "halting_coalition": coalition,
            "silent_region_pairs": self._silent_regions(),
            "validators_down": len(down),
            "weight_down": sum(weights[peer] for peer in down) * PPM // total,
            "validators_behind": sum(
                self._is_behind(height)
                for peer, height in heights.items()
                if weights[peer] and peer not in down
            ),
        }
        return True, self.metrics.exposition(self.state.height, self._refusals())

    def _silent_regions(self) -> int:
        """Count the other regions whose validators are all silent."""
        expected = {self._regions[peer] for peer in self._senders}
        heard = {self._regions[peer] for peer in self._senders if not self.is_silent(peer)}
        return len(expected - heard - {self._regions[self.me]})

    def _refusals(self) -> Counter[str]:
        """Return how many messages were refused or dropped so far, by reason."""
        found = Counter(queue_full=sum(queue.dropped for queue in self._node.lines.values()))
        for (_, _, reason), count in self.refused.items():
            found[reason] += count
        return found

    def _readiness(self) -> tuple[bool, str]:
        """Return whether the validator takes part in the network, and a sentence on its state."""
        height = self.state.height
        silent = ", ".join(map(str, self._awaited_peers()))
        peers = f"; no heartbeat from validator {silent}" if silent else ""
        if self._refusals().keys() & {"wrong_greeting", "other_start"} and silent:
            peers += "; a peer has a different scenario, peer list or network start time"
        if not self.has_started:
            return False, f"waiting for validator 0 to start the network{peers}"
        if self.state.core.halted:
            return False, f"halted at height {height}, because it has seen conflicting commits"
        if self._committed_s is None or self._is_behind(height):
            return False, f"at height {height}, not yet in sync with the network{peers}"
        return True, f"at height {height}{peers}"

    # -- life -----------------------------------------------------------------------------------

    def _close_second(self, cpu_ppm: int) -> None:
        """Send heartbeats, update the gauges, record the traffic, and compact the journal."""
        self._node.beat()
        self._fronts.append(max([self.state.height, *self._heights.values()]))
        gauges = self.metrics.gauges
        gauges["cpu_utilisation"] = cpu_ppm
        for metric, latencies in self._latencies_ns.items():
            gauges[metric] = sorted(latencies)[-(-99 * len(latencies) // 100) - 1]
        self._latencies_ns.clear()
        if isinstance(self.state.core, Validator):
            self.metrics.weigh(self.state.epoch, self.state.core.chain.ledger)
        if self.has_started:
            self._record_second()
            self.journal.compact((self.state, own_state.state_of(self._modules)))
        elif self.me == 0:
            self._start_if_complete()

    def _record_second(self) -> None:
        """Record the consensus messages and bytes sent since the previous call."""
        counts = self.metrics.counts
        before = self._recorded
        self._recorded = now = counts["consensus_messages", ""], counts["consensus_bytes", ""]
        self.records.second(self.now_ns(), now[0] - before[0], now[1] - before[1])

    async def _tick(self) -> None:
        """Close every second, and log the readiness when it changes and at intervals."""
        seconds = 0
        was_ready = False
        try:
            while True:
                wall_ns = time.monotonic_ns()
                cpu_ns = time.thread_time_ns()
                await asyncio.sleep(1)
                spent_ns = time.thread_time_ns() - cpu_ns
                self._close_second(spent_ns * PPM // (time.monotonic_ns() - wall_ns))
                seconds = seconds + 1
                (is_ready, text) = self._readiness()
                if is_ready != was_ready or seconds % _REPORT_EVERY_S == 0:
                    log.info(text)
                was_ready = is_ready
        except Exception as error:
            self.failed(error)

    async def run(self, listen: str) -> None:
        """Serve on the address `listen` until a signal arrives. Raises what stops it earlier."""
        self._listen = listen
        own = self._peers[self.me]
        for number in (signal.SIGINT, *ending_signals()):
            asyncio.get_running_loop().add_signal_handler(number, self._ended.set)
        pages = {
            "/metrics": self._metrics_page,
            "/healthz": lambda: (True, "running"),
            "/readyz": self._readiness,
        }
        async with AsyncExitStack() as ends:
            ends.push_async_callback(self._node.close)
            with _explain_bind_error(listen, own.metrics_port, "metrics"):
                ends.callback((await StatusServer(pages).listen(listen, own.metrics_port)).close)
            with _explain_bind_error(listen, own.port, "validators"):
                await self._node.open()
            log.info(
                "validator %d of %d (%s) listens on %s: port %d for peers, port %d for %s",
                *(self.me, self.size, self.resolved.scenario.protocol.kind, listen),
                *(own.port, own.metrics_port, ", ".join(pages)),
            )
            self._opened_s = time.monotonic()
            if self.journal.start_ns:
                self._start(self.journal.start_ns)
            ends.callback(asyncio.create_task(self._tick()).cancel)
            await self._ended.wait()
        if self._error is not None:
            raise self._error
        if self.has_started:
            self._record_second()
        self.journal.sync()
        log.info("stopped at height %d", self.state.height)


@contextmanager
def _explain_bind_error(host: str, port: int, key: str) -> Iterator[None]:
    """Turn a failure to listen on the port that `clouds.ports.KEY` sets into a LiveError."""
    try:
        yield
    except OSError as error:
        if error.errno == errno.EADDRINUSE:
            why = f"already in use; free it, or change clouds.ports.{key} for all validators"
        else:
            why = error.strerror or str(error)
        raise LiveError(f"cannot listen on port {port} of {host}: {why}") from None


def _code_digest() -> str:
    """Return a digest of the protocol's code. Other code could take the logged events otherwise."""
    files = sorted(Path(sim.protocol.__file__).parent.rglob("*.py"))
    return hashlib.sha256(b"".join(map(Path.read_bytes, files))).hexdigest() + f" {kind_of_core()}"


def serve(
    scenario: Scenario, me: int, peers: Sequence[Address], data: Path, listen: str | None = None
) -> None:
    """Run validator `me` with its state in the folder `data`, until SIGTERM or SIGINT.

    It listens on loopback unless `listen` is another address. Raises LiveError, OSError if the
    folder cannot be written, and the AuthorError of a user's protocol.
    """
    try:
        listen = str(ipaddress.ip_address(listen or HOST))
    except ValueError:
        raise LiveError(f"--listen {listen}: expected an IP address, such as 0.0.0.0") from None
    if keys := only_simulated(scenario):
        remedy = "`creto-sim export` writes a deployable copy to helm/chart/files/scenario.yaml"
        if keys == ["faults"]:
            remedy = "add --set 'faults=[]', and kill the processes yourself"
        raise LiveError(f"{', '.join(keys)}: can only be simulated; {remedy}")
    identity = {"validator": me, "network": network_id(scenario).hex(), "code": _code_digest()}
    log.warning(TEST_BED)
    resolved = resolve(scenario, Chance(scenario.seed, 0))
    with (
        closing(Journal(data, identity)) as journal,
        closing(Records(data, scenario.duration_ns)) as records,
    ):
        asyncio.run(ValidatorService(resolved, me, peers, journal, records).run(listen))
