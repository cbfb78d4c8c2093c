"""Track which replica has which write, through replication lag, crashes, restarts and takeovers.

Only writes that some live host still lacks are kept, in one chain per record with the newest last.
Each write remembers what it replaced, so a chain determines what every host would answer. A host
that missed a write while it was down serves that shard again only after it has been brought up to
date, by a live host or by other hosts that were down with it.

A row is the index of a record in the record store.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain as joined

from sim.world.registry.placement import Placement
from sim.world.registry.record_store import NEVER_NS, AgentRecord

CopyDelay = Callable[[int, int, int], int]
"""Maps (number of the write, source, target) to the one-way delay of its replication in ns."""


@dataclass(slots=True, eq=False)
class PendingWrite:
    """A write that some host does not have yet.

    - `before`: the record that it replaced.
    - `acknowledged_ns`: when its coordinator acknowledges it; NEVER_NS if that crashed first.
    - `visible_ns`, `sender`: when each host has the write, and from which host. The time is
      NEVER_NS if no host is sending it.
    """

    number: int
    row: int
    shard: int
    version: int
    before: AgentRecord | None
    coordinator: int
    acknowledged_ns: int
    visible_ns: dict[int, int]
    sender: dict[int, int]
    gone: bool = False

    def at(self, host: int, now_ns: int) -> bool:
        """Return whether a host has the write."""
        return self.visible_ns.get(host, NEVER_NS) <= now_ns

    def unsent(self, host: int) -> bool:
        """Return whether a host lacks the write and nobody is sending it."""
        return self.visible_ns.get(host, NEVER_NS) == NEVER_NS


@dataclass(frozen=True, slots=True)
class UndoneWrite:
    """A record's newest write that a crash undid, and whether it had been acknowledged."""

    row: int
    version: int
    before: AgentRecord | None
    acknowledged: bool


@dataclass(slots=True)
class Replicas:
    """The replication state of all shards. Calls must come in time order.

    `needed` is the number of live hosts required to take over a shard and decide which writes
    survive: 1, or a quorum. A host that has been down for longer than `notice_ns` is known to be
    down.
    """

    hosts: Placement
    needed: int
    notice_ns: int
    copy_delay: CopyDelay
    _down_since: dict[int, int] = field(default_factory=dict)
    _behind: dict[int, set[int]] = field(default_factory=dict)
    """For each host, the shards that it does not serve until it has been brought up to date."""
    _missed: dict[int, set[int]] = field(default_factory=dict)
    """For each host, the shards in which it missed a write that all live hosts received."""
    _chains: dict[int, list[PendingWrite]] = field(default_factory=dict)
    _line: deque[PendingWrite] = field(default_factory=deque)
    """The writes that will reach all live hosts without intervention, oldest first."""
    _stuck: list[PendingWrite] = field(default_factory=list)
    """Writes that wait for a host to crash, return or be replaced."""

    def up(self, host: int) -> bool:
        return host not in self._down_since

    def serves(self, shard: int, host: int) -> bool:
        """Return whether a host is up and has missed no write of the shard."""
        return host not in self._down_since and shard not in self._behind.get(host, ())

    def known_down(self, shard: int, host: int, now_ns: int) -> bool:
        """Return whether gateways know at `now_ns` that a host does not serve the shard."""
        since_ns = self._down_since.get(host)
        if since_ns is None:
            return shard in self._behind.get(host, ())
        return now_ns > since_ns + self.notice_ns

    def long_down(self, now_ns: int) -> list[int]:
        """Return the hosts that are known to be down, in the order in which they crashed."""
        return [h for h, since in self._down_since.items() if now_ns > since + self.notice_ns]

    def live(self, shard: int) -> list[int]:
        """Return the hosts of a shard that serve, in their order."""
        if not self._down_since and not self._behind:
            return list(self.hosts[shard])
        return [host for host in self.hosts[shard] if self.serves(shard, host)]

    def pending(self) -> int:
        """Return how many writes some host still lacks."""
        return sum(map(len, self._chains.values()))

    def add(self, write: PendingWrite) -> None:
        self._chains.setdefault(write.row, []).append(write)
        self._line.append(write)

    def forget(self, row: int) -> None:
        """Drop a row's pending writes, because its record has expired on all hosts."""
        for write in self._chains.pop(row, ()):
            write.gone = True

    def has_chain(self, row: int) -> bool:
        return row in self._chains

    def lacking(self, host: int, row: int, now_ns: int) -> list[PendingWrite]:
        """Return a row's writes that a host lacks at `now_ns`, newest first.

        The host's version is the one that the last of these writes replaced.
        """
        lacking: list[PendingWrite] = []
        for write in reversed(self._chains.get(row, ())):
            if write.at(host, now_ns):
                break
            lacking.append(write)
        return lacking

    def settle(self, now_ns: int) -> list[int]:
        """Forget the oldest writes that all live hosts have; return rows left without a chain."""
        settled = []
        while self._line:
            write = self._line[0]
            if not write.gone:
                live = self.live(write.shard)
                if not live or any(write.unsent(host) for host in live):
                    self._stuck.append(write)
                elif all(write.at(host, now_ns) for host in live):
                    settled += self._forget_upto(write, now_ns)
                else:
                    break
            self._line.popleft()
        return settled

    def _forget_upto(self, write: PendingWrite, now_ns: int) -> list[int]:
        """Forget a write that all live hosts have, and what it superseded."""
        chain = self._chains[write.row]
        upto = chain.index(write) + 1
        for host in self.hosts[write.shard]:
            if not any(one.at(host, now_ns) for one in chain[upto - 1 :]):
                self._missed.setdefault(host, set()).add(write.shard)
        for old in chain[:upto]:
            old.gone = True
        del chain[:upto]
        if chain:
            return []
        del self._chains[write.row]
        return [write.row]

    def crash(self, host: int, now_ns: int) -> list[UndoneWrite]:
        """Crash a host, and return the records' newest writes that this undoes, newest first.

        Replication in transit to or from the host is cancelled, but the host keeps what it had. The
        live hosts then take over; see `_take_over`.
        """
        if host in self._down_since:
            return []
        self._down_since[host] = now_ns
        for write in self._writes(host):
            if write.coordinator == host and write.acknowledged_ns > now_ns:
                write.acknowledged_ns = NEVER_NS
            for other, visible_ns in write.visible_ns.items():
                if visible_ns > now_ns and host in (other, write.sender[other]):
                    write.visible_ns[other] = NEVER_NS
        return self._take_over(host, now_ns)

    def recover(self, host: int, now_ns: int) -> list[UndoneWrite]:
        """Restart a host, and return the writes undone now that enough hosts are live to decide.

        In a shard with a live host, it catches up immediately. In other shards, all hosts that are
        up pool their data, and serve again if no acknowledged write is missing.
        """
        if self._down_since.pop(host, None) is None:
            return []
        pending: dict[int, list[list[PendingWrite]]] = {}
        for chain in self._chains.values():
            pending.setdefault(chain[0].shard, []).append(chain)
        for shard, row in enumerate(self.hosts):
            if host not in row:
                continue
            self._behind.setdefault(host, set()).add(shard)
            chains = pending.get(shard, [])
            sources = self.live(shard)
            group = [other for other in row if self.up(other)]
            if not sources and self._has_all_writes(shard, group, chains, now_ns):
                sources = group
            if not sources:
                continue
            for other in group:
                for kept in (self._behind, self._missed):
                    kept.get(other, set()).discard(shard)
                self._catch_up(other, sources, list(joined(*chains)), now_ns)
        return self._take_over(host, now_ns)

    def _has_all_writes(
        self, shard: int, group: Sequence[int], chains: Sequence[list[PendingWrite]], now_ns: int
    ) -> bool:
        """Return whether a group of hosts together has every write that must not be lost.

        One of them must have all the fully replicated writes. For each row, one must have the last
        acknowledged write or a later one. If the group is too small to undo unacknowledged writes,
        one must have the very last write.
        """
        if all(shard in self._missed.get(host, ()) for host in group):
            return False
        for chain in chains:
            last = len(chain) - 1
            if len(group) >= self.needed:
                while last >= 0 and chain[last].acknowledged_ns == NEVER_NS:
                    last -= 1
            owed = chain[last:] if last >= 0 else []
            if owed and not any(write.at(host, now_ns) for write in owed for host in group):
                return False
        return True

    def move(self, after: Placement, now_ns: int) -> None:
        """Change the placement. A new host immediately gets what the old hosts that are up have."""
        before = self.hosts
        writes = [write for chain in self._chains.values() for write in chain]
        self.hosts = after
        for shard, (old, new) in enumerate(zip(before, after, strict=True)):
            for host in new:
                if host not in old:
                    self._behind.get(host, set()).discard(shard)
                    self._missed.get(host, set()).discard(shard)
        for write in writes:
            old = before[write.shard]
            new = after[write.shard]
            for host in new:
                if host not in old:
                    write.visible_ns.pop(host, None)
                    self._catch_up(host, [h for h in old if self.up(h)], [write], now_ns)
            for host in old:
                if host not in new:
                    write.visible_ns.pop(host, None)
        self._requeue_writes()

    def _writes(self, host: int) -> Iterator[PendingWrite]:
        """Yield the pending writes of a host's shards, with each row's newest write first."""
        for chain in list(self._chains.values()):
            if host in self.hosts[chain[0].shard]:
                yield from reversed(list(chain))

    def _take_over(self, host: int, now_ns: int) -> list[UndoneWrite]:
        """Complete or undo the pending writes of a host's shards, depending on the live hosts.

        A write that a live host has is resent to the live hosts that would otherwise not get it. A
        write that no live host has or will get is undone if enough hosts are live to take over, and
        otherwise waits for more hosts.
        """
        undone = []
        for write in self._writes(host):
            live = self.live(write.shard)
            holders = [other for other in live if write.at(other, now_ns)]
            if holders:
                self._send_to_lacking_hosts(write, holders[0], live, now_ns)
            elif len(live) >= self.needed and all(write.unsent(other) for other in live):
                undone += self._undo(write, now_ns)
        self._requeue_writes()
        return undone

    def _send_to_lacking_hosts(
        self, write: PendingWrite, source: int, live: Sequence[int], now_ns: int
    ) -> None:
        for host in live:
            if write.unsent(host):
                delay_ns = self.copy_delay(write.number, source, host)
                write.visible_ns[host] = now_ns + self.notice_ns + delay_ns
                write.sender[host] = source

    def _undo(self, write: PendingWrite, now_ns: int) -> list[UndoneWrite]:
        """Remove a write from its chain. Its successor inherits the record that it had replaced."""
        chain = self._chains[write.row]
        place = chain.index(write)
        del chain[place]
        write.gone = True
        if place < len(chain):
            # A later write has superseded it, so no reader can notice the loss.
            chain[place].before = write.before
            return []
        if not chain:
            del self._chains[write.row]
        return [
            UndoneWrite(write.row, write.version, write.before, write.acknowledged_ns <= now_ns)
        ]

    def _catch_up(
        self, host: int, sources: Sequence[int], writes: Sequence[PendingWrite], now_ns: int
    ) -> None:
        """Give a host those of `writes` that one of `sources` has."""
        for write in writes:
            if not write.at(host, now_ns) and any(write.at(other, now_ns) for other in sources):
                write.visible_ns[host] = now_ns
                write.sender[host] = host

    def _requeue_writes(self) -> None:
        """Queue all remaining writes for `settle` again, including those that were stuck."""
        waiting = [write for write in joined(self._stuck, self._line) if not write.gone]
        self._stuck.clear()
        self._line = deque(sorted(waiting, key=lambda write: write.number))
