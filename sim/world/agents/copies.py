"""The dissemination of transaction batches: its queues, and when each validator holds each batch.

A batch occupies a *place*, a row of the tables here, for as long as some validator lacks it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from sim.protocol.units import PPM, SECOND_NS
from sim.world.agents import tables
from sim.world.agents.kernels import copies
from sim.world.agents.kernels.copies import CPU, DOWNLINK, QUEUE_SUMS, QUEUES, UPLINK
from sim.world.agents.kernels.copy_relays import NONE, NOT_AWAITED
from sim.world.agents.kernels.payload import GATEWAY, SIZE
from sim.world.agents.kinds import GRID_NS, NEVER, PPB, STATION_CLASSES, UNDER_WAY
from sim.world.agents.parameters import Dissemination, per_node
from sim.world.agents.state import codes
from sim.world.agents.state.counts import SUMS_ROW
from sim.world.agents.state.model import AgentModelState, bytes_of
from sim.world.agents.state.rows import I32, U8, JobBlock, empty_block
from sim.world.agents.traffic_rows import Rows, take_sums
from sim.world.chance import I64
from sim.world.kernels.compiler import by_address
from sim.world.kernels.events import Order, Pending, empty_pending, grow_pending, orders
from sim.world.kernels.precompile import KernelCall
from sim.world.kernels.shared import aligned_rows, records

_FIRST_PLACES = 256
"""The initial number of places, small enough for the tables to stay in the CPU cache."""
_SECONDS_KEPT = 4
"""More seconds than the agent model is ever ahead of the validators."""
_CLASS_OF_QUEUE = np.array([STATION_CLASSES.index(name) for name in ("uplink", "downlink", "cpu")])


@by_address
class CopyQueues(NamedTuple):
    """The tables that `kernels.copies` works on; their rows are described there."""

    batches: Any
    held: I64
    """When each batch is held, by [place, validator]; UNDER_WAY or NEVER until then."""
    awaited: Any
    """Indexed like `held`, but without columns unless regions have relays."""
    copies: Any
    unused: I32
    """A stack of the rows of `copies` that are free."""
    pending: Pending
    due: Order
    heap: I32
    cursor: Any
    queues: Any
    """Indexed by [queue, validator]."""
    traffic: Any
    """Indexed by [column of `TrafficCounts.traffic`, kind, source region, target region]."""
    order: I64
    drawn: I64
    block: JobBlock
    """Scratch space, like `order` and `drawn`."""
    receivers: I64
    """The validators that get every batch, in ascending order."""
    fanout: int
    rates: I64
    """By [queue, validator]: the bits per second of a link, or the number of workers."""
    waits_ns: I64
    """The value of `CopyWaits`."""
    used_bits: I64
    """The copies' counterpart of `LinkUseArrays.bits`, which the second thread writes."""
    is_in_turn: bool
    """Whether a validator sends the copies of a batch one after another."""
    spans_ns: I64
    """For each uplink, how long it takes for the copies that it has started last."""
    is_even: bool
    """Whether all validators have the same rates."""
    verify_ns: int
    added_bytes: int
    added_ns: int
    """What the batch's certificate adds to each copy, on the links and on one core."""
    withholds: U8
    """For each validator, 1 while it passes on no batch of another gateway."""
    relay_attempts: int
    """The number of relays that a gateway tries per region, or 0 if regions have no relays."""
    relay_timeout_ns: int
    relay_avoid_ns: int
    avoid_ns: I64
    """By [gateway, validator]: the time until which the gateway avoids that relay."""
    zone: I64
    """Each validator's zone, numbered below the validator count; empty without zone relays."""
    relay_of: I64
    tail_of: I64
    """Scratch space, like `relay_of`: by region or zone, the relay's copy and its last child."""


def _empty_batches(places: int) -> Any:
    batches = np.zeros(places, copies.BATCH_ROW)
    batches["due_step"] = NOT_AWAITED
    return records(batches)


class BatchNetwork:
    """All copies of transaction batches that are in transit."""

    def __init__(self, parameters: Dissemination, nodes: int, regions: int) -> None:
        queues = aligned_rows(copies.QUEUE_ROW, QUEUES * nodes).reshape(QUEUES, nodes)
        queues["factor_ppm"] = PPM
        queues["head"] = NONE
        cursor = records(np.zeros(1, copies.CURSOR_ROW))
        cursor["wanted"] = NONE
        flows = (codes.TRAFFIC_COLUMNS, len(tables.COPY_KINDS), regions, regions)
        given = (parameters.uplink_bps, parameters.downlink_bps, parameters.workers)
        rates = np.array([per_node(rate, nodes) for rate in given], dtype=np.int64)
        relays = parameters.relays
        receivers = np.array(parameters.receivers(nodes), np.int64)
        self._net = CopyQueues(
            batches=_empty_batches(_FIRST_PLACES),
            held=np.zeros((_FIRST_PLACES, nodes), np.int64),
            awaited=records(np.zeros((_FIRST_PLACES, nodes if relays else 0), copies.AWAITED_ROW)),
            copies=aligned_rows(copies.COPY_ROW, 0),
            unused=np.zeros(0, np.int32),
            pending=empty_pending(copies.STAGES, 0),
            due=orders(nodes, 0, 1)[0],
            heap=np.zeros(0, np.int32),
            cursor=cursor,
            queues=queues,
            traffic=records(np.zeros(flows, SUMS_ROW)),
            order=np.zeros(nodes, np.int64),
            drawn=np.zeros(len(receivers), np.int64),
            block=empty_block(),
            receivers=receivers,
            fanout=parameters.fanout or nodes,
            rates=rates,
            waits_ns=np.zeros((regions, regions), np.int64),
            used_bits=np.zeros((2, nodes, codes.CELLS), np.int64),
            is_in_turn=parameters.is_in_turn,
            spans_ns=np.zeros(nodes, np.int64),
            is_even=bool((rates == rates[:, :1]).all()),
            verify_ns=parameters.verify_ns,
            added_bytes=parameters.added_bytes,
            added_ns=parameters.added_ns,
            withholds=np.zeros(nodes, np.uint8),
            relay_attempts=relays.attempts if relays else 0,
            relay_timeout_ns=relays.timeout_ns if relays else 0,
            relay_avoid_ns=relays.avoid_for_ns if relays else 0,
            avoid_ns=np.zeros((nodes, nodes if relays else 0), np.int64),
            zone=np.array(parameters.zones, np.int64),
            relay_of=np.zeros(max(regions, nodes), np.int64),
            tail_of=np.zeros(max(regions, nodes), np.int64),
        )
        self._closed: list[Rows] = []
        self.unfinished: dict[int, dict[tuple[int, int], int]] = {}
        """For the latest seconds, the time that uplinks still needed at the end for the copies
        that they had begun, by class of station and validator."""
        self._closed_bytes = np.zeros((regions, regions), np.int64)
        self._carried_bytes = np.zeros((2, nodes), np.int64)
        """What each validator's uplink and downlink have carried in all closed seconds."""
        self.sealed_bytes = np.zeros(nodes, np.int64)
        """The size of all batches that each gateway has closed."""
        self._checked_ns = np.zeros(nodes, np.int64)
        """The time that each validator's workers have spent in all closed seconds."""

    def kernel_calls(
        self, model: AgentModelState, closed: I64, places: I32
    ) -> Iterator[KernelCall]:
        """Yield an example of each kernel call that the network may make."""
        yield copies.solve, model, self._net, closed, places, 0, 0
        yield copies.replace_relays, model, self._net, self._net.order, 0
        yield copies.add_pulls, self._net, places, 0, 0
        yield copies.add_pulls_from, self._net, places, self._net.order, self._net.order, 0
        yield copies.crash, model, self._net, 0, 0

    @property
    def queues(self) -> CopyQueues:
        """The tables themselves, for other kernels to read."""
        return self._net

    @property
    def held(self) -> I64:
        """When each validator holds each batch, int64[place, validator]."""
        return self._net.held

    def is_settled(self, places: I32) -> NDArray[np.bool_]:
        """Return for each batch's row (place) whether no copy of it is in transit or awaited."""
        batches = np.asarray(self._net.batches)[places]
        return np.asarray((batches["under_way"] == 0) & (batches["due_step"] == NOT_AWAITED))

    def backlog_ns(self, validator: int, now_ns: int) -> int:
        """Return how long the oldest copy in a validator's downlink or workers has been there."""
        heads = np.asarray(self._net.queues["head"])[DOWNLINK:, validator]
        return now_ns - int(self._net.copies["time_ns"][heads[heads != NONE]].min(initial=now_ns))

    def add_places(self, count: int) -> None:
        """Make room for `count` more batches."""
        net = self._net
        held = np.concatenate((net.held, np.zeros((count, net.held.shape[1]), np.int64)))
        batches = _empty_batches(len(held))
        batches[: len(net.batches)] = net.batches
        awaited = records(np.zeros((len(held), net.awaited.shape[1]), copies.AWAITED_ROW))
        awaited[: len(net.awaited)] = net.awaited
        self._net = net._replace(held=held, batches=batches, awaited=awaited)

    def _make_room(self, count: int) -> None:
        """Make sure that `count` rows of copies are free."""
        net = self._net
        free = int(net.cursor["free"][0])
        old = len(net.copies)
        if free >= count:
            return
        size = 2 * old + count
        rows = aligned_rows(copies.COPY_ROW, size)
        unused = np.zeros(size, np.int32)
        rows[:old] = net.copies
        # Keep the most recently used rows on top of the stack, since they are in the CPU cache.
        unused[: size - old] = np.arange(size - 1, old - 1, -1)
        unused[size - old :][:free] = net.unused[:free]
        net.cursor["free"] = free + size - old
        self._net = net._replace(
            copies=rows,
            unused=unused,
            pending=grow_pending(net.pending, size),
            due=orders(len(net.order), size, 1)[0],
            heap=np.zeros(size, np.int32),
        )

    def solve(self, model: AgentModelState, closed: I64, places: I32, t0: int, t1: int) -> None:
        """Simulate (t0, t1], in which the new batches `closed` get the table rows `places`."""
        np.add.at(self.sealed_bytes, closed[:, GATEWAY], closed[:, SIZE])
        if self._net.relay_attempts and t0 % GRID_NS == 0:
            self._replace_relays(model, t0)
        self._make_room(len(closed) * len(self._net.order))
        if len(closed) or self._net.cursor["free"][0] < len(self._net.copies):
            copies.solve(model, self._net, closed, places, t0, t1)

    def _replace_relays(self, model: AgentModelState, now_ns: int) -> None:
        """Replace the relays of the batches that are overdue by `now_ns`, oldest first."""
        batches = np.asarray(self._net.batches)
        places = np.flatnonzero(batches["due_step"] <= now_ns // GRID_NS)
        if len(places):
            # A relay that one batch exposes is avoided for the next, so their order matters.
            places = places[np.argsort(batches["ident"][places])]
            self._make_room(int(np.count_nonzero(self._net.held[places] >= UNDER_WAY)))
            copies.replace_relays(model, self._net, places, now_ns)

    def pull(self, validator: int, places: I32, overdue: int) -> None:
        """At the next step boundary, request the batches that a validator lacks."""
        self._make_room(len(places))
        copies.add_pulls(self._net, places, validator, overdue)

    def fetch(self, places: I32, validators: I64, signers: I64) -> None:
        """At the next step boundary, have each validator ask one signer for one batch."""
        self._add_pulls_from(places, validators, signers, copies.FROM_SIGNER)

    def resend(self, model: AgentModelState, places: I32, gateways: I64) -> None:
        """At the next step boundary, have gateways resend the lost copies of their batches.

        A copy is left for later while either end is down or a direction of the link is blocked.
        """
        links = model.links
        is_up = np.asarray(model.down) == 0
        is_open = (np.asarray(links.special) == 0) | (np.asarray(links.loss_ppb) <= PPB)
        is_usable = is_open & is_open.T & is_up & is_up[:, None]
        rows, validators = np.nonzero((self._net.held[places] == NEVER) & is_usable[gateways])
        self._add_pulls_from(places[rows], validators.copy(), gateways[rows], copies.FROM_GATEWAY)

    def _add_pulls_from(self, places: I32, receivers: I64, senders: I64, asks: int) -> None:
        """Let each of `receivers` pull the batch in its row (`places`) from its sender."""
        if len(places):
            self._make_room(len(places))
            copies.add_pulls_from(self._net, places, receivers, senders, asks)

    def throttle(self, node: int, service_ppm: int, links_ppm: int) -> None:
        """Slow down a validator's signature checks and transmissions, from the next job on."""
        self._net.queues["factor_ppm"][:, node] = links_ppm, links_ppm, service_ppm

    def set_rates(self, uplink_ppm: I64, downlink_ppm: I64) -> None:
        """Set each node's transmission times in ppm of normal, starting with the next job."""
        self._net.queues["factor_ppm"][UPLINK] = uplink_ppm
        self._net.queues["factor_ppm"][DOWNLINK] = downlink_ppm

    def withhold(self, nodes: Sequence[int]) -> None:
        """From now on, make exactly these validators pass on no batch of another gateway."""
        self._net.withholds[:] = 0
        self._net.withholds[list(nodes)] = 1

    def crash(self, model: AgentModelState, node: int, now_ns: int) -> None:
        """Drop the copies in the queues of a validator that crashes, and its record of relays."""
        self._net.avoid_ns[node] = 0
        if len(self._net.copies):
            copies.crash(model, self._net, node, now_ns)

    def sent_bytes(self) -> int:
        """Return the bytes that all uplinks have sent since the start."""
        return int(self._net.queues["carried_bytes"][UPLINK].sum())

    def work(self) -> I64:
        """Return the bytes of each uplink and downlink, and the workers' time, since the start."""
        queues = np.asarray(self._net.queues)
        checked_ns = self._checked_ns + queues["busy_ns"][CPU] * self._net.rates[CPU]
        return np.vstack((queues["carried_bytes"][[UPLINK, DOWNLINK]], checked_ns))

    def bytes_between(self) -> I64:
        """Return the bytes that all uplinks have sent since the start, by pair of regions."""
        offered = np.asarray(self._net.traffic)["size_bytes"][codes.OFFERED_COLUMN]
        return np.asarray(self._closed_bytes + offered.sum(axis=0))

    def close_second(self, second: int) -> None:
        """Turn the running sums into table rows for `second`, and reset them."""
        net = self._net
        if not len(net.copies):
            return
        self._record_uplink_backlogs(second)
        self._closed_bytes = self.bytes_between()
        self._checked_ns = self.work()[-1]
        int64s = np.asarray(net.queues).view(np.int64).reshape(*net.queues.shape, -1)
        at, queue, node, served, busy_ns, waited_ns, dropped = take_sums(int64s, second, QUEUE_SUMS)
        busy_ns *= np.where(queue == CPU, net.rates[CPU, node], 1)
        loads = (served, busy_ns, waited_ns, np.full(len(at), tables.NOT_MEASURED), dropped)
        sums = np.asarray(net.traffic).view(np.int64).reshape(*net.traffic.shape, -1)
        stations = np.stack((at, _CLASS_OF_QUEUE[queue], node, *loads))
        rows = {"copies": take_sums(sums, second), "copy_stations": stations}
        self._closed.append(rows | {"copy_links": self._link_rows(second)})

    def _record_uplink_backlogs(self, second: int) -> None:
        left_ns = self._net.queues["free_ns"][UPLINK] - (second + 1) * SECOND_NS
        uplink = int(_CLASS_OF_QUEUE[UPLINK])
        busy = np.flatnonzero(left_ns > 0).tolist()
        self.unfinished[second] = {(uplink, node): int(left_ns[node]) for node in busy}
        self.unfinished.pop(second - _SECONDS_KEPT, None)

    def _link_rows(self, second: int) -> I64:
        """Return the bytes that each validator has sent and received since the last call."""
        before = self._carried_bytes
        self._carried_bytes = np.array(self._net.queues["carried_bytes"][[UPLINK, DOWNLINK]])
        sums = np.zeros((before.shape[1], len(tables.MACHINE_SUMS)), np.int64)
        sums[:, [tables.SENT_BYTES, tables.RECEIVED_BYTES]] = (self._carried_bytes - before).T
        return take_sums(sums, second, range(len(tables.MACHINE_SUMS)))

    def take(self) -> list[Rows]:
        """Remove and return the rows of the closed seconds."""
        rows = self._closed
        self._closed = []
        return rows

    def memory_bytes(self) -> int:
        return bytes_of(self._net)
