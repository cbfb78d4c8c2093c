"""A lane: the part of one direction of a link that is reserved for one traffic class.

The messages of one connection pass one after another, and the connections share the lane's rate
(see `shares`). A later message can thus slow down an earlier one, so the end of a transfer is an
event and not a result.

Most messages find their lane idle and leave it idle. Such a transfer is held as `_only`, and costs
at most one event however many copies it has. A single copy whose connection is slower than the lane
is held there too. It has the events, the times and the sums that it would have among others.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final

from sim.engine.events.event_queue import EventQueue, QueuedEvent
from sim.engine.links.shares import NANOBITS, NEVER, Shares
from sim.engine.links.transfers import UNLIMITED, LaneRates, Transfer
from sim.world.network.stations import serialisation_ns

_ONE_AFTER_ANOTHER: Final = -1
"""The connection on which all copies queue if the sender serves its peers in turn."""


class _WakeUp(QueuedEvent):
    __slots__ = ("_lane",)

    def __init__(self, lane: Lane) -> None:
        self._lane = lane

    def run(self) -> None:
        self._lane.wake_up()


class Lane(LaneRates):
    """The transfers of one lane, and the sums of its work."""

    def __init__(self, queue: EventQueue, bits_per_s: int) -> None:
        super().__init__(bits_per_s)
        self.queue = queue
        self.is_in_turn = False
        """Whether it carries one copy at a time, in the order of submission."""
        self.served = 0
        self.sent_bytes = 0
        """The bytes of the transfers that have ended."""
        self.wait_ns = 0
        """How much longer those took than on an idle lane."""
        self.idle_from_ns = 0
        """Since when the lane has been unused, or NEVER while it has a transfer."""
        self._busy_ns = 0
        self._cut_bytes = 0
        """What abandoned transfers had carried."""
        self._free_ns = 0
        """When all transfers would have ended if no connection were limited."""
        self._last_bytes = 0
        self._last_ns = 0
        """The most recent size and its service time, cached because equal sizes often repeat."""
        self._only: Transfer | None = None
        self._only_end_ns = 0
        self._only_limit = 0
        """The limit of the connection of `_only`, or 0 if it fills the lane without an event."""
        self._waiting: deque[Transfer] = deque()
        """The transfers that are not yet ready, such as messages that are being signed."""
        self._shares = Shares()
        self._numbers = 0
        self._latest: dict[int, int] = {}
        """For each busy connection, the number of its last transfer."""
        self._followers: dict[int, list[Transfer]] = {}
        """For the number of a transfer, those that start when it ends."""
        self._far_users: dict[LaneRates, int] = {}
        """For each lane at the other end, the running transfers that divide its rate."""
        self._has_stale_limits = False
        self._has_busy_receivers = False
        """Whether a running transfer has a `wanted_bits_per_s`."""
        self._awaited = 0
        """The number of awaited copies, apart from those of `_only`."""
        self._wake_ns = NEVER
        self._is_catching_up = False

    def service_ns(self, size_bytes: int) -> int:
        """Return how long `size_bytes` take at the lane's whole rate."""
        if size_bytes != self._last_bytes:
            self._last_bytes = size_bytes
            self._last_ns = serialisation_ns(size_bytes, self.bits_per_s)
        return self._last_ns

    # -- taking transfers ---------------------------------------------------------------------

    def submit(self, transfer: Transfer, ready_ns: int) -> None:
        """Take a transfer that can start at `ready_ns`, or once those before it are ready."""
        now = self.queue.now_ns
        copies = len(transfer.connections)
        transfer.ready_ns = ready_ns = ready_ns if ready_ns > now else now
        service_ns = self.service_ns(transfer.size_bytes * copies)
        free_ns = self._free_ns
        self._free_ns = free_ns = (free_ns if free_ns > ready_ns else ready_ns) + service_ns
        self.served += copies
        was_idle = self.idle_from_ns != NEVER
        self.idle_from_ns = NEVER
        if was_idle and self._fills_the_lane(transfer):
            self._hold_alone(transfer, free_ns, 0)
        elif was_idle and copies == 1 and self._needs_no_shares(transfer):
            self._hold_limited(transfer)
        else:
            if self._only is not None:
                self._start_sharing()
            self._waiting.append(transfer)
            if transfer.is_awaited:
                self._awaited += copies
            if not self._is_catching_up:
                self.catch_up(now)

    def submit_all(self, transfers: list[Transfer], ready_ns: int) -> None:
        """Submit several transfers, and divide the rate only once."""
        was_catching_up = self._is_catching_up
        self._is_catching_up = True
        for transfer in transfers:
            self.submit(transfer, ready_ns)
        self._is_catching_up = was_catching_up
        self.catch_up(self.queue.now_ns)

    def _fills_the_lane(self, transfer: Transfer) -> bool:
        """Return whether a transfer would fill the lane, and its first bit needs no event."""
        copies = len(transfer.connections)
        if self.flow_limits or (self.is_in_turn and copies > 1):
            return False
        if transfer.far_lane is not None:
            return not transfer.is_awaited and transfer.limit_bits_per_s() >= self.top_bits_per_s
        limit = self.flow_bits_per_s
        return limit >= self.bits_per_s or limit * copies >= self.bits_per_s

    def _needs_no_shares(self, transfer: Transfer) -> bool:
        """Return whether the end of a single copy on an idle lane is all that needs computing."""
        if self.is_in_turn or self._is_catching_up or not transfer.size_bytes:
            return False
        if transfer.far_lane is None:
            return True
        return not transfer.is_awaited and transfer.ready_ns == self.queue.now_ns

    def _hold_limited(self, transfer: Transfer) -> None:
        """Let a single copy run alone, at the rate of its connection."""
        flow_limit = self.flow_limit(transfer.connections[0])
        if flow_limit < transfer.most_bits_per_s:
            transfer.most_bits_per_s = flow_limit
        limit = transfer.limit_bits_per_s()
        rate = limit if limit < self.bits_per_s else self.bits_per_s
        end_ns = transfer.ready_ns + serialisation_ns(transfer.size_bytes, rate)
        self._hold_alone(transfer, end_ns, limit if limit < self.top_bits_per_s else UNLIMITED)

    def _hold_alone(self, transfer: Transfer, end_ns: int, limit_bits_per_s: int) -> None:
        """Give a transfer exclusive use of the idle lane until `end_ns`."""
        self._only = transfer
        self._only_end_ns = end_ns
        self._only_limit = limit_bits_per_s
        self._numbers += 1
        transfer.number = self._numbers
        if transfer.is_awaited:
            self._wake_for(transfer)

    def _start_sharing(self) -> None:
        """Treat the only transfer like any other, since it no longer has the lane to itself."""
        only = self._only
        if only is None:
            return
        self._only = None
        self._awaited += len(only.connections) if only.is_awaited else 0
        has_started = self._only_limit and only.ready_ns <= self.queue.now_ns
        if only.far_lane is None and not has_started:
            self._waiting.append(only)
            return
        # It has kept its rate, even if the lane at its other end has just become slower.
        self._run_until(only.ready_ns)
        only.started_ns = only.ready_ns
        self._latest[only.connections[0]] = only.number
        self._count_far_user(only, 1)
        self._shares.add(only, only.size_bytes * NANOBITS, self._only_limit or UNLIMITED)
        self._shares.divide(self.bits_per_s)

    def await_one_more(self) -> None:
        """Note that a copy that was submitted earlier has become awaited."""
        if self._only is None:
            self._awaited += 1
        self._plan_wake_up()

    # -- letting time pass --------------------------------------------------------------------

    def _wake_at(self, when_ns: int) -> None:
        """Schedule a wake-up at `when_ns`, unless an earlier one is due."""
        if when_ns < self._wake_ns:
            self._wake_ns = when_ns
            self.queue.schedule(when_ns, _WakeUp(self))

    def _wake_for(self, only: Transfer) -> None:
        """Plan the end of the only transfer. A limited one takes its turn for that as it starts."""
        if self._only_limit and only.ready_ns > self.queue.now_ns:
            self._wake_at(only.ready_ns)
        else:
            self._wake_at(self._only_end_ns)

    def next_change_ns(self) -> int:
        """Return when a transfer that shares the lane next starts or ends, or NEVER."""
        end_ns = self._shares.next_end_ns
        if self._waiting and self._waiting[0].ready_ns < end_ns:
            return self._waiting[0].ready_ns
        return end_ns

    def _plan_wake_up(self) -> None:
        """Schedule a wake-up for the next change, if anybody awaits a transfer."""
        if self._awaited:
            self._wake_at(self.next_change_ns())
        elif self._only is not None and self._only.is_awaited:
            self._wake_for(self._only)

    def wake_up(self) -> None:
        """Start and end the transfers that are due, unless an earlier event has replaced this."""
        now = self.queue.now_ns
        if now != self._wake_ns:
            return
        self._wake_ns = NEVER
        self.catch_up(now)

    def catch_up(self, until_ns: int) -> None:
        """Start and end all transfers that are due by a time."""
        only = self._only
        if only is None:
            if not self._is_catching_up:
                self._change_until(until_ns)
        elif self._only_end_ns > until_ns:
            if only.is_awaited:
                self._wake_for(only)
        elif self._only_limit:
            self._end_sole_limited(only, until_ns)
        else:
            self._end_sole(only)

    def _change_until(self, until_ns: int) -> None:
        """Apply every start and end of a transfer up to `until_ns`, in order."""
        self._is_catching_up = True
        while (change_ns := self.next_change_ns()) <= until_ns:
            self._change(change_ns)
        self._is_catching_up = False
        if self._awaited:
            self._wake_at(change_ns)

    def _end_sole(self, only: Transfer) -> None:
        """End the transfer that has had the lane to itself."""
        self._only = None
        self.idle_from_ns = end_ns = self._only_end_ns
        self._busy_ns += end_ns - only.ready_ns
        only.started_ns = only.ready_ns
        self._end(only, end_ns)

    def _end_sole_limited(self, only: Transfer, until_ns: int) -> None:
        """End a limited copy. What is submitted in response waits until that is done."""
        self._only = None
        end_ns = self._only_end_ns
        rate = self._only_limit if self._only_limit < self.bits_per_s else self.bits_per_s
        self._busy_ns += (end_ns - only.ready_ns) * rate // self.bits_per_s
        only.started_ns = only.ready_ns
        only.has_ended = True
        self.sent_bytes += only.size_bytes
        self._is_catching_up = True
        only.end()
        self._is_catching_up = False
        if self._waiting:
            self._change_until(until_ns)
        else:
            self.idle_from_ns = self._free_ns = end_ns

    def _change(self, change_ns: int) -> None:
        """End and start the transfers of one instant, and divide the rate anew."""
        for transfer in self._run_until(change_ns):
            self._leave(transfer)
        while self._waiting and self._waiting[0].ready_ns <= change_ns:
            self._enter(self._waiting.popleft())
        if self._has_stale_limits or self._has_busy_receivers:
            self._has_stale_limits = False
            running = self._shares.remaining_work(change_ns)
            self._shares.clear()
            self._resume(running)
        self._shares.divide(self.bits_per_s)
        if not self._latest and not self._waiting:
            self.idle_from_ns = self._free_ns = change_ns

    def _run_until(self, until_ns: int) -> list[Transfer]:
        """Advance the shared transfers to `until_ns`, and return those that have ended."""
        if until_ns != self._shares.at_ns:
            self._busy_ns += self._running_ns(until_ns)
        return self._shares.run_until(until_ns)

    def _running_ns(self, until_ns: int) -> int:
        """Return the work of the running transfers from the last change until a time."""
        shares = self._shares
        if shares.used_bits_per_s == self.bits_per_s:
            return until_ns - shares.at_ns
        return (until_ns - shares.at_ns) * shares.used_bits_per_s // self.bits_per_s

    def _enter(self, transfer: Transfer) -> None:
        """Queue a transfer that is ready on its connections."""
        transfer.ready_ns = self._shares.at_ns
        if self.is_in_turn:
            for peer in transfer.connections:
                part = self._part(transfer, [peer])
                part.connections = [_ONE_AFTER_ANOTHER]
                self._enqueue(part, self._latest.get(_ONE_AFTER_ANOTHER, 0))
            return
        if len(transfer.connections) == 1 or not (self._latest or self.flow_limits):
            first = transfer.connections[0]
            if (limit := self.flow_limit(first)) < transfer.most_bits_per_s:
                transfer.most_bits_per_s = limit
            self._enqueue(transfer, self._latest.get(first, 0))
            return
        alike: dict[tuple[int, int], list[int]] = {}
        for peer in transfer.connections:
            alike.setdefault((self._latest.get(peer, 0), self.flow_limit(peer)), []).append(peer)
        for state, peers in alike.items():
            self._enqueue(self._part(transfer, peers), state[0])

    def _part(self, transfer: Transfer, peers: list[int]) -> Transfer:
        """Return the copies of a transfer for some peers that have the same limit."""
        part = transfer if len(peers) == len(transfer.connections) else transfer.part(peers)
        part.ready_ns = transfer.ready_ns
        part.most_bits_per_s = min(part.most_bits_per_s, self.flow_limit(peers[0]))
        return part

    def _enqueue(self, transfer: Transfer, ahead: int) -> None:
        """Start a transfer, or let it follow the one with the number `ahead` if that is not 0."""
        self._numbers += 1
        transfer.number = self._numbers
        for connection in transfer.connections:
            self._latest[connection] = transfer.number
        if ahead:
            self._followers.setdefault(ahead, []).append(transfer)
        else:
            self._start(transfer)

    def _start(self, transfer: Transfer) -> None:
        """Add a transfer to those that share the lane."""
        transfer.started_ns = self._shares.at_ns
        transfer.begin()
        self._count_far_user(transfer, 1)
        self._shares.add(transfer, transfer.size_bytes * NANOBITS, self._limit(transfer))

    def _limit(self, transfer: Transfer) -> int:
        """Return a transfer's highest rate in bit/s, or UNLIMITED if only the lane limits it."""
        limit = transfer.most_bits_per_s
        if (far_lane := transfer.far_lane) is not None:
            far_limit = transfer.far_bits_per_s() // self._far_users[far_lane] or 1
            limit = limit if limit < far_limit else far_limit
        return limit if limit < self.top_bits_per_s else UNLIMITED

    def _count_far_user(self, transfer: Transfer, more: int) -> None:
        """Note that a transfer starts or ends, which changes the limits of others to its peer."""
        if (far_lane := transfer.far_lane) is not None:
            before = self._far_users.get(far_lane, 0)
            self._far_users[far_lane] = before + more
            if before > 1 or before + more > 1:
                self._has_stale_limits = True

    def _resume(self, running: list[tuple[Transfer, int]]) -> None:
        """Return transfers to the shared lane, each with its remaining nanobits."""
        if self._has_busy_receivers:
            self._resume_for_busy_receivers(running)
            return
        for transfer, nanobits in running:
            self._shares.add(transfer, nanobits, self._limit(transfer))

    def _resume_for_busy_receivers(self, running: list[tuple[Transfer, int]]) -> None:
        """Resume transfers at the rates that their receivers want, plus what nobody else uses."""
        slowed = 0
        spare = self.bits_per_s
        for transfer, _ in running:
            slowed += transfer.wanted_bits_per_s < UNLIMITED
            wanted = min(self._limit(transfer), transfer.wanted_bits_per_s)
            spare -= wanted * len(transfer.connections)
        self._has_busy_receivers = slowed > 0
        more = spare // slowed if slowed and spare > 0 else 0
        for transfer, nanobits in running:
            limit = min(self._limit(transfer), transfer.wanted_bits_per_s + more)
            self._shares.add(transfer, nanobits, limit)

    def _leave(self, transfer: Transfer) -> None:
        """End a shared transfer, and start those that have waited behind it."""
        self._count_far_user(transfer, -1)
        for connection in transfer.connections:
            if self._latest.get(connection) == transfer.number:
                del self._latest[connection]
        if transfer.is_awaited:
            self._awaited -= len(transfer.connections)
        self._end(transfer, self._shares.at_ns)
        if transfer.number in self._followers:
            for follower in self._followers.pop(transfer.number):
                self._start(follower)

    def _end(self, transfer: Transfer, now_ns: int) -> None:
        """Count the bytes and the wait of a transfer that has ended, and notify it."""
        copies = len(transfer.connections)
        transfer.has_ended = True
        self.sent_bytes += transfer.size_bytes * copies
        taken_ns = now_ns - transfer.ready_ns
        if copies > 1 or taken_ns > self.service_ns(transfer.size_bytes):
            limit = transfer.limit_bits_per_s()
            rate = limit if limit < self.bits_per_s else self.bits_per_s
            wait_ns = taken_ns - serialisation_ns(transfer.size_bytes, rate)
            if wait_ns > 0:
                self.wait_ns += wait_ns * copies
        transfer.end()

    # -- changes ------------------------------------------------------------------------------

    def set_rate(self, bits_per_s: int, top_bits_per_s: int) -> None:
        """Change the rate from now on, also for the transfers that are under way."""
        now = self.queue.now_ns
        running = self._take_running()
        self._free_ns = now + self.backlog_ns(now) * self.bits_per_s // bits_per_s
        self.bits_per_s = bits_per_s
        if top_bits_per_s != self.top_bits_per_s:
            self.top_since_ns = now
        self.top_bits_per_s = top_bits_per_s
        self._last_bytes = self._last_ns = 0
        self._resume(running)
        self._shares.divide(bits_per_s)
        self._plan_wake_up()

    def review_limits(self) -> None:
        """Adapt the running transfers to a change of the lanes at their other ends."""
        if self.idle_from_ns == NEVER:
            self.set_rate(self.bits_per_s, self.top_bits_per_s)

    def slow_down(self, transfer: Transfer, wanted_bits_per_s: int) -> None:
        """Limit a running transfer to its receiver's rate. UNLIMITED removes the limit."""
        if transfer.wanted_bits_per_s != wanted_bits_per_s:
            transfer.wanted_bits_per_s = wanted_bits_per_s
            self._has_busy_receivers = True
            self.review_limits()

    def close(self, reasons_for: Callable[[list[int]], dict[int, str]]) -> None:
        """Drop the copies on closed connections, so that they use no more bandwidth.

        `reasons_for(receivers)` gives a reason for each of those whose connection has closed.
        """
        if self.idle_from_ns != NEVER:
            return
        if not any(reasons_for(each.receivers()) for each in self.transfers()):
            return
        now = self.queue.now_ns
        running = self._take_running()
        queued = [(each, each.size_bytes * NANOBITS) for each in self._queued_transfers()]
        kept = [(each, self._leave_out(each, left, reasons_for)) for each, left in running]
        for transfer, left in queued:
            self._leave_out(transfer, left, reasons_for)
        self._resume(kept)
        self._shares.divide(self.bits_per_s)
        self.catch_up(now)

    def _leave_out(
        self, transfer: Transfer, left: int, reasons_for: Callable[[list[int]], dict[int, str]]
    ) -> int:
        """Remove the closed copies of a transfer, and return what each other still has to carry.

        A transfer that loses all its copies keeps its place in the queue, but has no size.
        """
        receivers = transfer.receivers()
        reasons = reasons_for(receivers)
        if not reasons:
            return left
        left_bytes = left // NANOBITS
        self._cut_bytes += (transfer.size_bytes - left_bytes) * len(reasons)
        freed_ns = self.service_ns(left_bytes * len(reasons))
        self._free_ns = max(self.queue.now_ns, self._free_ns - freed_ns)
        connections = transfer.connections
        transfer.leave_out(reasons)
        if len(reasons) == len(receivers):
            transfer.size_bytes = 0
            transfer.connections = connections
            return 0
        for connection, receiver in zip(connections, receivers, strict=True):
            if receiver in reasons and self._latest.get(connection) == transfer.number:
                del self._latest[connection]
        self._awaited -= len(reasons) if transfer.is_awaited else 0
        return left

    def cut_short(self, transfer: Transfer) -> None:
        """End a single copy early, counting only the bytes that it has carried so far."""
        now = self.queue.now_ns
        running = self._take_running()
        left_bytes = transfer.size_bytes
        for other, nanobits in running:
            if other is transfer:
                left_bytes = nanobits // NANOBITS
            self._shares.add(other, 0 if other is transfer else nanobits, self._limit(other))
        transfer.size_bytes -= left_bytes
        self._free_ns = max(now, self._free_ns - self.service_ns(left_bytes))
        self._shares.divide(self.bits_per_s)
        self.catch_up(now)

    def _take_running(self) -> list[tuple[Transfer, int]]:
        """Remove the running transfers, and return them with what a copy still has to carry."""
        now = self.queue.now_ns
        self._start_sharing()
        self.catch_up(now)
        self._run_until(now)
        running = self._shares.remaining_work(now)
        self._shares.clear()
        return running

    def clear(self, reason: str) -> None:
        """Abandon all unfinished transfers in a crash."""
        now = self.queue.now_ns
        passed_bytes = self.passed_bytes(now)
        dropped = [each[0] for each in self._take_running()] + self._queued_transfers()
        self._cut_bytes = max(self._cut_bytes, passed_bytes - self.sent_bytes)
        self._followers = {}
        self._latest = {}
        self._far_users = {}
        self._waiting.clear()
        self._awaited = 0
        self.idle_from_ns = self._free_ns = now
        for transfer in dropped:
            transfer.has_ended = True
            transfer.abandon(reason)

    def _queued_transfers(self) -> list[Transfer]:
        followers = [each for group in self._followers.values() for each in group]
        return [*followers, *self._waiting]

    # -- reading, which changes no later result -----------------------------------------------

    def transfers(self) -> list[Transfer]:
        """Return all transfers that have not ended."""
        if self._only is not None:
            return [self._only]
        return [
            each[0] for each in self._shares.remaining_work(self._shares.at_ns)
        ] + self._queued_transfers()

    def progress_of(self, transfer: Transfer) -> tuple[int, int] | None:
        """Return the remaining work and the rate of a copy, or None if it is not running."""
        return self._shares.progress_of(transfer, self.queue.now_ns)

    def fair_share_bits_per_s(self) -> int:
        """Return the rate of the connections that this lane limits, or else UNLIMITED."""
        return self._shares.fair_share_bits_per_s()

    def busy_connections(self) -> int:
        """Return the number of connections that have a transfer, unless there is only one."""
        return len(self._latest)

    def backlog_ns(self, at_ns: int) -> int:
        """Return how long the lane needs from `at_ns` on for all that it has taken."""
        return max(0, self._free_ns - at_ns)

    def next_end_ns(self) -> int:
        """Return a time before which no awaited transfer ends, or NEVER if there is none."""
        return self._wake_ns if self.idle_from_ns == NEVER else NEVER

    def busy_until(self, now_ns: int) -> int:
        """Return how long the work done so far has taken, counted at the lane's whole rate."""
        if self._only_limit:
            self._start_sharing()
        if self._only is not None:
            return self._busy_ns + max(0, min(now_ns, self._free_ns) - self._only.ready_ns)
        if self.idle_from_ns != NEVER:
            return self._busy_ns
        self.catch_up(now_ns - 1)
        return self._busy_ns + self._running_ns(now_ns)

    def passed_bytes(self, now_ns: int) -> int:
        """Return the bytes that have passed so far, including those of unfinished transfers."""
        nanobits = 0
        if self._only_limit:
            self._start_sharing()
        if self._only is not None:
            whole = self._only.size_bytes * len(self._only.connections) * NANOBITS
            nanobits = min(whole, max(0, now_ns - self._only.ready_ns) * self.bits_per_s)
        elif self.idle_from_ns == NEVER:
            self.catch_up(now_ns - 1)
            for transfer, left in self._shares.remaining_work(now_ns):
                nanobits += (transfer.size_bytes * NANOBITS - left) * len(transfer.connections)
        return self.sent_bytes + self._cut_bytes + nanobits // NANOBITS
