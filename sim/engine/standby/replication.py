"""Replicate the records of regions to their standby sites.

This module decides when records are written and who sends them, carries them over the part of the
sender's uplink that is reserved for consensus, the network and the site's downlink, and records the
replication lag. `failover.py` handles the loss and recovery of regions.

A block becomes a record in every region when it is first committed anywhere, and the record holds
the sender's state of the chain at that time. Records are sent one piece at a time, each of at most
100 ms at the stream's rate, so that consensus messages get in between. The transport is reliable: a
piece that a link drops or corrupts is sent again later. In the table `traffic`, pieces have the
kind `replication`.

A standby site is another region, in which the validators of a lost region can be restarted.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple, TypeAlias, cast

from simpy.events import URGENT

from sim.engine.events.loop import LAST
from sim.engine.links.downlinks import Downlink
from sim.engine.links.transfers import CallbackTransfer, Delivery
from sim.engine.network import ResolvedNetwork
from sim.engine.transport.node import Chained, Node
from sim.engine.transport.transport import Transport
from sim.protocol.chain import Chain
from sim.protocol.effects import PersistentState
from sim.protocol.messages import BlocksResponse, wire_size_bytes
from sim.protocol.types import Block
from sim.protocol.units import SECOND_NS
from sim.record.tables.recorder import Sink
from sim.world.chance import begin, proceed
from sim.world.cloud.replication import ReplicatedRecord, Stream
from sim.world.cloud.settings import Clouds
from sim.world.crypto.suites import SIGNATURE_BYTES
from sim.world.network.links import added_ns, is_lost
from sim.world.network.stations import NS, serialisation_ns

RETRY_NS = NS
"""The delay before a broken link is tried again (assumed: about TCP's retransmission timeout)."""
_PIECES_PER_S = 10


class HighWaterMarks(NamedTuple):
    """What a standby site knows of a region: its chain's height, and what its validators signed."""

    height: int
    signed: tuple[PersistentState | None, ...]
    """The persisted state of each of the region's validators, in the order of `Pair.members`."""


Copy: TypeAlias = ReplicatedRecord[HighWaterMarks]


@dataclass(slots=True)
class Pair:
    """A region with its validators, its standby site and the replication stream between them."""

    region: str
    site: str
    members: tuple[int, ...]
    host: int
    """A validator whose home is the site. Promoted validators use its links."""
    number: int
    stream: Stream[HighWaterMarks]
    downlink: Downlink
    """The downlink of the standby machines."""
    busy: bool = False
    draws: int = 0
    last_ns: int = 0
    """When the last piece in transit arrives."""
    away: bool = False
    """Whether the region's validators run at the site, so that nothing is sent."""
    unsaved_bytes: int = 0
    """The bytes written since the last backup, or while the validators ran at the site."""


class _Piece(NamedTuple):
    """A part of a record in transit. `life` is the sender's crash count when it was sent."""

    pair: Pair
    sender: Node
    life: int
    size_bytes: int
    bits: int
    """The random bits that decide its delay."""
    extra_ns: int
    begun_ns: int


class Replication:
    """The replication streams of a run.

    A warm standby receives records as they are written, and a backup standby receives whole
    backups.
    """

    def __init__(
        self,
        resolved: ResolvedNetwork,
        pairs: Sequence[Pair],
        transport: Transport,
        clouds: Clouds,
        sink: Sink,
    ) -> None:
        self._env = resolved.env
        self._nodes = resolved.nodes
        self.pairs = {pair.region: pair for pair in pairs}
        self._transport = transport
        self._tables = transport.tables
        self._paths = transport.paths
        self._tcp = transport.connections.settings
        self._key = resolved.streams.key("clouds/replication")
        self._rates = clouds.recovery.records
        self.bits_per_s = clouds.recovery.stream_bits_per_s
        from_backups = clouds.recovery.standby == "backup"
        self._backup_every_ns = clouds.backups.every_ns if from_backups else None
        self._row = sink.append_row

    def start(self) -> None:
        """Schedule the first records and the first backup."""
        self._env.at(SECOND_NS, self._close_second, SECOND_NS, LAST)
        if self._backup_every_ns is not None:
            self._env.at(self._backup_every_ns, self._take_backups, self._backup_every_ns, URGENT)

    def on_commit(self, block: Block, now_ns: int) -> None:
        """Write a committed block and its transactions in every region."""
        size = wire_size_bytes(BlocksResponse((block,)), SIGNATURE_BYTES)
        size += sum(ref.size_bytes for ref in block.payload)
        for pair in self.pairs.values():
            self._replicate_record(pair, size, now_ns)

    def marks(self, pair: Pair) -> HighWaterMarks:
        """Return the region's current chain height and its validators' persisted signing state."""
        members = [self._nodes[node] for node in pair.members]
        heights = [chain_of(node).tree.final.height for node in members if node.up]
        return HighWaterMarks(max(heights, default=0), tuple(node.persisted for node in members))

    def delay_ns(self, pair: Pair) -> int:
        """Draw a one-way delay between a region and its standby site."""
        pair.draws += 1
        bits = proceed(begin(self._key, pair.number), pair.draws)
        home = self._tables.index(pair.region)
        site = self._tables.index(pair.site)
        return self._tables.delay_ns(home, site, bits)

    def send_back(self, pair: Pair, arrived: Callable[[Pair], None]) -> None:
        """Copy what validators wrote at the standby site to their region, then call `arrived`."""
        size = max(1, pair.unsaved_bytes)
        pair.unsaved_bytes = 0
        ends = self._tables.index(pair.site), self._tables.index(pair.region)
        link = pair.host, pair.members[0]
        taken = self.transfer_ns(link, ends, size, self.bits_per_s) + self.delay_ns(pair)
        self._transport.traffic.offer_other("services", "recovery", *ends, size)
        self._env.at(self._env.now + taken, lambda _: arrived(pair))

    def transfer_ns(
        self, link: tuple[int, int], regions: tuple[int, int], size_bytes: int, bits_per_s: int
    ) -> int:
        """Return how long data takes to leave at a rate, or through its TCP window if that is less.

        The first window leaves without waiting for an acknowledgement.
        """
        here, there = regions
        ruled = self._paths.ruled(*link, self._env.now)
        of_tcp = self._tcp.bits_per_s(self._tables, here, there, ruled)
        trip_ns = int(self._tables.median_ns[here, there] + self._tables.median_ns[there, here])
        waiting_ns = serialisation_ns(size_bytes, of_tcp) - trip_ns - ruled.extra_delay_ns
        return max(serialisation_ns(size_bytes, bits_per_s), waiting_ns)

    def resume(self, pair: Pair) -> None:
        """Resume replication once a region's validators are back, with its standby up to date."""
        pair.away = False
        pair.unsaved_bytes = 0
        pair.stream.restart(ReplicatedRecord(self._env.now, 1, self.marks(pair)))

    # -- writing ------------------------------------------------------------------------------

    def _replicate_record(self, pair: Pair, size_bytes: int, now_ns: int) -> None:
        """Stream a new record to the standby site, or leave it for the next periodic backup."""
        pair.unsaved_bytes += size_bytes
        if pair.away or self._first_live_member(pair) is None:
            return
        if self._backup_every_ns is not None:
            pair.stream.newest_ns = now_ns
            return
        pair.unsaved_bytes = 0
        pair.stream.write(ReplicatedRecord(now_ns, size_bytes, self.marks(pair)))
        self._send_next_piece(pair)

    def _take_backups(self, now_ns: int) -> None:
        """Send each live region's unsaved bytes to its standby, and schedule the next backup."""
        assert self._backup_every_ns is not None
        next_ns = now_ns + self._backup_every_ns
        self._env.at(next_ns, self._take_backups, next_ns, URGENT)
        for pair in self.pairs.values():
            if pair.unsaved_bytes and not pair.away and self._first_live_member(pair) is not None:
                size = pair.unsaved_bytes
                pair.unsaved_bytes = 0
                pair.stream.write(ReplicatedRecord(now_ns, size, self.marks(pair)))
                self._send_next_piece(pair)

    def rate_bits_per_s(self, now_ns: int) -> int:
        """Return the rate at which a region writes records other than the chain."""
        rates = (each.rate_bits_per_s for each in reversed(self._rates) if each.at_ns <= now_ns)
        return next(rates, 0)

    def _close_second(self, now_ns: int) -> None:
        """Queue this second's data for replication, and write the table `replication`."""
        size = self.rate_bits_per_s(now_ns - SECOND_NS) // 8
        for pair in self.pairs.values():
            if size:
                self._replicate_record(pair, size, now_ns)
            pair.stream.steady = self.rate_bits_per_s(now_ns) > 0
            if pair.away:
                continue
            written, arrived = pair.stream.drain()
            self._row(
                "replication",
                second=now_ns // SECOND_NS - 1,
                source_region=pair.region,
                destination_region=pair.site,
                written_bytes=written,
                arrived_bytes=arrived,
                waiting_bytes=pair.stream.waiting_bytes,
                newest_ns=pair.stream.copy.written_ns,
                age_ns=pair.stream.age_ns(now_ns),
            )
        self._env.at(now_ns + SECOND_NS, self._close_second, now_ns + SECOND_NS, LAST)

    # -- sending ------------------------------------------------------------------------------

    def _first_live_member(self, pair: Pair) -> Node | None:
        members = (self._nodes[node] for node in pair.members)
        return next((node for node in members if node.up), None)

    def _bits_per_s(self, sender: Node, pair: Pair) -> int:
        """Return the rate of a stream, which its TCP connection and a tunnel on its way limit."""
        site = self._tables.index(pair.site)
        ruled = self._paths.ruled(sender.id, pair.host, self._env.now)
        of_tcp = self._tcp.bits_per_s(self._tables, sender.region, site, ruled)
        return min(self.bits_per_s, of_tcp, self._paths.tunnel_bits_per_s(sender.region, site))

    def _send_next_piece(self, pair: Pair) -> None:
        """Send the next part of a record to the standby site, unless one is being sent."""
        sender = self._first_live_member(pair)
        size = pair.stream.next_piece_bytes()
        if pair.busy or pair.away or not size or sender is None:
            return
        size = min(size, piece_bytes(self._bits_per_s(sender, pair)))
        pair.busy = True
        pair.draws += 1
        now = self._env.now
        bits = proceed(begin(self._key, pair.number), pair.draws)
        verdict = self._paths.link_verdict(sender.id, pair.host, now, bits)
        if is_lost(verdict):
            self._env.at(now + RETRY_NS, self._retry_send, pair)
            return
        piece = _Piece(pair, sender, sender.life, size, bits, added_ns(verdict), now)
        connection = pair.host + len(self._nodes) * (1 + pair.number)
        sender.uplink.submit(CallbackTransfer(size, connection, self._on_uplink_done, piece), now)

    def _on_uplink_done(self, piece: _Piece, has_left: bool) -> None:
        """Count a piece that has passed its uplink, and keep it to the rate of its stream."""
        leaves_ns = self._env.now
        if has_left:
            ends = piece.sender.region, self._tables.index(piece.pair.site)
            self._transport.traffic.offer_other("services", "replication", *ends, piece.size_bytes)
            bits_per_s = self._bits_per_s(piece.sender, piece.pair)
            paced_ns = piece.begun_ns + serialisation_ns(piece.size_bytes, bits_per_s)
            # As with TCP, a backlog in a tunnel slows the stream, which thus starves nobody.
            leaves_ns = max(leaves_ns, paced_ns + self._paths.tunnel_ns(*ends))
        self._env.at(leaves_ns, self._transmit, piece)

    def _retry_send(self, pair: Pair) -> None:
        pair.busy = False
        self._send_next_piece(pair)

    def _transmit(self, piece: _Piece) -> None:
        """Put part of a record on the wire. If its sender crashed, another validator resends it."""
        pair = piece.pair
        size = piece.size_bytes
        now = self._env.now
        pair.busy = False
        if piece.sender.life == piece.life and not pair.away:
            source = piece.sender.region
            target = self._tables.index(pair.site)
            delay = self._tables.delay_ns(source, target, piece.bits)
            link = piece.sender.id, pair.host
            delay = self._paths.wire_ns(link, (source, target), size, delay, piece.bits, now)
            pair.last_ns = arrives = max(now + delay + piece.extra_ns, pair.last_ns)
            due = (pair, size, pair.stream.on_sent(size))
            self._env.at(arrives, self._enter_downlink, (due, now - piece.begun_ns))
        self._send_next_piece(pair)

    def _enter_downlink(self, arrival: tuple[tuple[Pair, int, bool], int]) -> None:
        """Send a replicated piece through the standby site's downlink."""
        due, span_ns = arrival
        pair, size, _ = due
        delivery = Delivery(size, pair.number, self._on_piece_arrived, due)
        pair.downlink.complete(delivery, self._env.now - span_ns)

    def _on_piece_arrived(self, due: tuple[Pair, int, bool], _has_passed: bool) -> None:
        pair, size, last = due
        pair.stream.on_arrival(size, last=last)


def piece_bytes(stream_bits_per_s: int) -> int:
    """Return how many bytes of a record are sent at once: 100 ms of data at the stream's rate."""
    return max(1, stream_bits_per_s // 8 // _PIECES_PER_S)


def chain_of(node: Node) -> Chain:
    """Return the chain of a validator of the main protocol."""
    return cast("Chained", node.validator).chain
