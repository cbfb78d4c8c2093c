"""`AgentRegistry`, the registry as a standalone store with shards, replicas and leases.

It applies the registry's rules to individual calls, without queues or an event loop: the caller
passes the time, which must never decrease. `record_store` holds the records, `replicas` tracks
which host has which write, and `limits` applies the rate limits.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, Self

import numpy as np
import polars as pl
from numpy.typing import NDArray

from sim.world.chance import U64, Chance, mix
from sim.world.network.tables import NetworkTables
from sim.world.registry.limits import ADMITTED, VERDICTS, RegistrationBuckets, RegistrationMeter
from sim.world.registry.placement import (
    Movement,
    Placement,
    coordinator,
    hand_over,
    repair_placement,
)
from sim.world.registry.quorum import DOWN_NS, quorum_size, quorum_wait_ns
from sim.world.registry.record_store import (
    ANY_TIME_NS,
    NEVER_NS,
    RECORD_TYPES,
    AgentRecord,
    RecordStore,
    Table,
)
from sim.world.registry.replicas import PendingWrite, Replicas, UndoneWrite

if TYPE_CHECKING:
    from sim.world.agents.population import Population

REGISTERED = "registered"
RENEWED = "renewed"
RE_HOMED = "re_homed"
LEFT = "left"
FOUND = "found"
NOT_REGISTERED = "not_registered"
LEASE_ENDED = "lease_ended"
HOST_DOWN = "host_down"
NO_QUORUM = "no_quorum"

MAX_NODES = 1 << 16
MAX_CAPABILITIES = 1 << 16
MAX_REGIONS = 1 << 8


@dataclass(frozen=True, slots=True, kw_only=True)
class RegistryParameters:
    """A registry's shape and rules. The defaults are one host, without limits or leases."""

    placement: Placement = ((0,),)
    """The hosts of each shard; see `placement.place`."""
    node_region: tuple[int, ...] = (0,)
    """The region of each node."""
    regions: int = 1
    """The number of regions in which agents live."""
    capabilities: int = 64
    reads: Literal["nearest", "quorum"] = "nearest"
    writes: Literal["one", "quorum"] = "one"
    replication_lag_ns: int = 0
    """The delay before a write is sent to the replicas that its acknowledgement does not wait
    for."""
    service_ns: int = 0
    """The time that a replica takes to confirm a write or a read."""
    timeout_ns: int = 1_000_000_000
    """A host that has been down for longer than this is known to be down."""
    lease_ns: int = 0
    """The lifetime of a registration that is not renewed. 0 means that it never expires."""
    limits: RegistrationBuckets = field(default_factory=RegistrationBuckets)

    @property
    def replicas(self) -> int:
        return len(self.placement[0])

    @property
    def quorum(self) -> int:
        return quorum_size(self.replicas)

    def lease_until(self, now_ns: int) -> int:
        """Return the end of a lease given at `now_ns`."""
        return now_ns + self.lease_ns if self.lease_ns else NEVER_NS

    def __post_init__(self) -> None:
        problems = [text for holds, text in self._requirements() if not holds]
        if problems:
            raise ValueError("registry: " + "; ".join(problems))

    def _requirements(self) -> list[tuple[bool, str]]:
        """Return for each constraint whether it holds, and the error if it does not."""
        nodes = len(self.node_region)
        hosts = [h for row in self.placement for h in row]
        times = (self.replication_lag_ns, self.service_ns, self.timeout_ns, self.lease_ns)
        return [
            (bool(self.placement) and bool(hosts), "needs a shard with a host"),
            (0 < nodes <= MAX_NODES, f"needs 1 to {MAX_NODES:,} nodes, has {nodes}"),
            (all(0 <= host < nodes for host in hosts), "every host of a shard must be a node"),
            (len({len(row) for row in self.placement}) <= 1, "all shards need equally many hosts"),
            (all(len({*row}) == len(row) for row in self.placement), "a shard has a host twice"),
            (
                0 < self.regions <= MAX_REGIONS,
                f"needs 1 to {MAX_REGIONS} regions, has {self.regions}",
            ),
            (
                0 < self.capabilities <= MAX_CAPABILITIES,
                f"needs 1 to {MAX_CAPABILITIES:,} capabilities, has {self.capabilities}",
            ),
            (self.reads in ("nearest", "quorum"), f"reads: {self.reads}; need nearest or quorum"),
            (self.writes in ("one", "quorum"), f"writes: {self.writes}; need one or quorum"),
            (min(times) >= 0, "times must not be negative"),
        ]


class WriteReceipt(NamedTuple):
    """The result of a write.

    `reason` is `registered`, `renewed`, `re_homed` or `left`, or says why the write was refused.
    `host` is the coordinator, or -1 if no host was asked. `acknowledged_ns` is when the coordinator
    acknowledges the write.
    """

    accepted: bool
    reason: str
    version: int
    host: int
    acknowledged_ns: int


class ReadAnswer(NamedTuple):
    """A host's answer to a read.

    - `record`: the host's version, even if its lease has ended.
    - `reason`: `found`, `not_registered`, `lease_ended`, `host_down` or `no_quorum`.
    - `missed`: the number of writes that are newer than `record`.
    - `stale`: whether one of those writes was already acknowledged.
    - `wait_ns`: the time spent waiting for a quorum.
    """

    record: AgentRecord | None
    reason: str
    host: int
    missed: int = 0
    stale: bool = False
    wait_ns: int = 0


class HostCrash(NamedTuple):
    """The writes undone by a crash, as (identity, version).

    `lost` writes had been acknowledged, and `failed` writes had not.
    """

    lost: tuple[tuple[int, int], ...]
    failed: tuple[tuple[int, int], ...]


class ShardLoad(NamedTuple):
    """One shard's first host, its current number of records, and its reads and writes so far."""

    shard: int
    host: int
    records: int
    reads: int
    writes: int


class AgentRegistry:
    """A replicated store of which agent is registered at which gateway.

    `network` gives the delays between replicas. Without it all delays are 0, and only one replica
    is allowed. `chance` supplies the random delays and the hash that assigns identities to shards.
    Identities are integers below 2**64.

    `get`, `get_many`, `find` and `count` use the newest records, whichever hosts have them. `read`
    returns what a gateway would be told. Writes (`register`, `renew`, `re_home`, `leave`) are
    served by their coordinator at `now_ns`.

    A time earlier than that of the previous call raises ValueError, as does a node, region or
    capability that does not exist. A request that the rules refuse returns a result with the
    reason.
    """

    def __init__(
        self,
        parameters: RegistryParameters | None = None,
        *,
        network: NetworkTables | None = None,
        chance: Chance | None = None,
    ) -> None:
        p = parameters or RegistryParameters()
        if network is None and p.replicas > 1:
            raise ValueError(
                f"{p.replicas} replicas need the network's delays; give `network`, or one replica"
            )
        if network is not None and max(p.node_region) >= len(network.regions):
            raise ValueError(
                f"a node is in region {max(p.node_region)}, the network has {len(network.regions)}"
            )
        chance = chance or Chance(0, 0)
        self.parameters = p
        self.now_ns = 0
        self.counts = Counter[str]()
        """How often each reason was returned, and the numbers of `stale`, `lost` and `failed`."""
        self._network = network
        self._copy_key = chance.key("registry/copy")
        self._confirm_key = chance.key("registry/confirm")
        needed = p.quorum if p.writes == "quorum" else 1
        self._replicas = Replicas(p.placement, needed, p.timeout_ns, self._copy_delay_ns)
        self._meter = RegistrationMeter(p.limits, len(p.node_region))
        self._store = RecordStore(
            capabilities=p.capabilities,
            regions=p.regions,
            shards=len(p.placement),
            shard_key=chance.key("registry/shard"),
        )
        self._reads = np.zeros(len(p.placement), dtype=np.int64)
        self._writes = np.zeros(len(p.placement), dtype=np.int64)
        self._number = 0

    @classmethod
    def from_frame(
        cls,
        frame: pl.DataFrame,
        parameters: RegistryParameters | None = None,
        *,
        network: NetworkTables | None = None,
        chance: Chance | None = None,
    ) -> Self:
        """Build a registry from a frame like that of `to_frame`. All replicas have every record.

        Raises ValueError for values outside the parameters, leases below 1 and duplicate
        identities.
        """
        missing = [name for name in RECORD_TYPES if name not in frame.columns]
        if missing:
            raise ValueError(
                f"the frame lacks {', '.join(missing)}; needs {', '.join(RECORD_TYPES)}"
            )
        empty = [name for name in RECORD_TYPES if frame[name].null_count()]
        if empty:
            raise ValueError(f"the frame has nulls in {', '.join(empty)}")
        registry = cls(parameters, network=network, chance=chance)
        p = registry.parameters
        highest = {
            "ident": (1 << 64) - 1,
            "home": len(p.node_region) - 1,
            "region": p.regions - 1,
            "capability": p.capabilities - 1,
            "lease_until_ns": (1 << 63) - 1,
            "version": (1 << 32) - 1,
        }
        table = {name: frame[name].to_numpy() for name in RECORD_TYPES}
        for name, column in table.items():
            low, high = int(name == "lease_until_ns"), highest[name]
            if len(column) and not low <= int(column.min()) <= int(column.max()) <= high:
                raise ValueError(
                    f"{name}: {int(column.min())} to {int(column.max())}; must be {low} to {high}"
                )
        registry._store.load(table)
        return registry

    @classmethod
    def from_population(
        cls,
        population: Population,
        parameters: RegistryParameters | None = None,
        *,
        network: NetworkTables | None = None,
        chance: Chance | None = None,
    ) -> Self:
        """Return a registry of the agents of a population that start registered."""
        leased = population.lease_until_ns > 0
        columns = {name: getattr(population, name)[leased] for name in AgentRecord._fields[:-1]}
        frame = pl.DataFrame(columns).with_columns(version=1)
        return cls.from_frame(frame, parameters, network=network, chance=chance)

    def __len__(self) -> int:
        """Return the number of records, including expired ones that `expire` has not yet
        dropped."""
        return len(self._store)

    # Writes.

    def register(
        self, ident: int, *, home: int, region: int, capability: int, now_ns: int, attempt: int = 0
    ) -> WriteReceipt:
        """Register an agent through its home gateway, or replace its record.

        The rate limits of the gateway and of the whole registry are checked first.
        """
        self._check_indices(home, region, capability)
        old = self.get(ident)
        self._advance_clock(now_ns)
        verdict = self._meter.admit(home, now_ns, ident if old and old.alive_at(now_ns) else None)
        if verdict != ADMITTED:
            return self._refuse_write(VERDICTS[verdict])
        lease_until_ns = self.parameters.lease_until(now_ns)
        new = AgentRecord(ident, home, region, capability, lease_until_ns, 0)
        return self._write(new, REGISTERED, home, attempt)

    def renew(self, ident: int, *, now_ns: int, attempt: int = 0) -> WriteReceipt:
        """Renew a lease that has not ended, so that it runs for a full lease time from now."""
        until_ns = self.parameters.lease_until(now_ns)
        return self._update_record(ident, RENEWED, now_ns, attempt, lease_until_ns=until_ns)

    def re_home(self, ident: int, *, home: int, now_ns: int, attempt: int = 0) -> WriteReceipt:
        """Move an agent to the gateway `home`, which sends the write. The lease is unchanged."""
        self._check_indices(home, 0, 0)
        return self._update_record(ident, RE_HOMED, now_ns, attempt, home=home)

    def leave(self, ident: int, *, now_ns: int, attempt: int = 0) -> WriteReceipt:
        """Delete an agent's record."""
        return self._update_record(ident, LEFT, now_ns, attempt, lease_until_ns=0)

    def expire(self, now_ns: int) -> U64:
        """Drop the records whose lease has ended, on all replicas; return their identities."""
        self._advance_clock(now_ns)
        ended, idents = self._store.drop_ended(now_ns)
        for row in ended.tolist():
            self._replicas.forget(row)
        return idents

    # Reads and queries.

    def get(self, ident: int) -> AgentRecord | None:
        """Return an agent's newest record, or None."""
        return self._store.record(self._store.row_of(ident))

    def get_many(self, idents: Sequence[int] | NDArray[Any]) -> Table:
        """Return the newest records of `idents` as columns, in the order given.

        The column `known` says which agents are registered. For the others, the fields are 0.
        """
        return self._store.get_many(idents)

    def read(self, ident: int, *, gateway: int, now_ns: int, attempt: int = 0) -> ReadAnswer:
        """Return the answer that `gateway` gets when it looks up an agent.

        The coordinator is the nearest replica that is not known to be down, or the next one for
        each retry. It answers with its own version (`reads: nearest`), or with the newest in its
        quorum.
        """
        self._check_indices(gateway, 0, 0)
        self._advance_clock(now_ns)
        shard = self.shard_of(ident)
        self._reads[shard] += 1
        host = self._choose_coordinator(shard, gateway, attempt)
        if not self._replicas.serves(shard, host):
            return self._count_answer(ReadAnswer(None, HOST_DOWN, host))
        asked = [host]
        wait_ns = 0
        if self.parameters.reads == "quorum":
            self._number += 1
            _, trips = self._round_trips(shard, host)
            wait = quorum_wait_ns(list(trips.values()), self.parameters.replicas)
            if wait is None:
                return self._count_answer(ReadAnswer(None, NO_QUORUM, host))
            asked = [host, *self._fastest(trips)]
            wait_ns = wait
        row = self._store.row_of(ident)
        lacking = min((self._replicas.lacking(h, row, now_ns) for h in asked), key=len)
        record = lacking[-1].before if lacking else self._store.record(row)
        reason = FOUND if record else NOT_REGISTERED
        if record and not record.alive_at(now_ns):
            reason = LEASE_ENDED
        stale = any(write.acknowledged_ns <= now_ns for write in lacking)
        return self._count_answer(ReadAnswer(record, reason, host, len(lacking), stale, wait_ns))

    def find(
        self,
        capability: int,
        *,
        region: int | None = None,
        limit: int = 16,
        alive_at_ns: int = ANY_TIME_NS,
        turn: int = 0,
    ) -> U64:
        """Return up to `limit` identities that have a capability, from one region or from all.

        With `alive_at_ns`, only agents whose lease lasts beyond that time are returned. The index
        is read cyclically from position `turn`, so different turns find different agents.
        """
        self._check_indices(0, region or 0, capability)
        if limit < 1 or turn < 0:
            raise ValueError(f"limit {limit}, turn {turn}; need limit >= 1 and turn >= 0")
        return self._store.find(capability, region, limit, alive_at_ns, turn)

    def count(
        self,
        capability: int | None = None,
        *,
        region: int | None = None,
        alive_at_ns: int = ANY_TIME_NS,
    ) -> int:
        """Count records by capability, region, both or neither; see `find` for `alive_at_ns`."""
        self._check_indices(0, region or 0, capability or 0)
        return self._store.count(capability, region, alive_at_ns)

    def hot_shards(self, top: int = 10, *, by: str = "operations") -> list[ShardLoad]:
        """Return the `top` shards with the most `operations` (reads and writes) or `records`."""
        if by not in ("operations", "records"):
            raise ValueError(f"by: {by}; need operations or records")
        records = self._store.by_shard
        load = self._reads + self._writes if by == "operations" else records
        order = np.lexsort((np.arange(len(load)), -load))[:top]
        return [
            ShardLoad(
                shard,
                self._replicas.hosts[shard][0],
                int(records[shard]),
                int(self._reads[shard]),
                int(self._writes[shard]),
            )
            for shard in order.tolist()
        ]

    # Hosts.

    def crash(self, node: int, now_ns: int) -> HostCrash:
        """Crash a node, and return the writes that this undoes. See `Replicas.crash`."""
        self._check_indices(node, 0, 0)
        self._advance_clock(now_ns)
        return self._roll_back(self._replicas.crash(node, now_ns))

    def recover(self, node: int, now_ns: int) -> HostCrash:
        """Restart a node, and return the writes that this undoes. See `Replicas.recover`."""
        self._check_indices(node, 0, 0)
        self._advance_clock(now_ns)
        return self._roll_back(self._replicas.recover(node, now_ns))

    def rebalance(
        self, now_ns: int, *, record_bytes: int, left: Sequence[int] = ()
    ) -> tuple[Movement, ...]:
        """Move shards away from hosts that are known to be down or have left, and back again.

        Pass all hosts that have left in `left` on every call, because one that is no longer listed
        becomes a host again. Returns the transfers. They take effect immediately, and it is up to
        the caller to account for their time and bytes.
        """
        self._advance_clock(now_ns)
        p = self.parameters
        before = self._replicas.hosts
        down = self._replicas.long_down(now_ns)
        gateways = sorted({host for row in p.placement for host in row})
        after = repair_placement(before, p.placement, gateways, p.node_region, down=down, left=left)
        unable = [h for h in range(len(p.node_region)) if not self._replicas.up(h)]
        moves = hand_over(before, after, self._store.by_shard.tolist(), record_bytes, down=unable)
        self._replicas.move(after, now_ns)
        return moves

    def hosts(self, shard: int) -> tuple[int, ...]:
        """Return a shard's hosts now, in take-over order."""
        return self._replicas.hosts[shard]

    def pending_writes(self) -> int:
        """Return how many writes some replica still lacks."""
        return self._replicas.pending()

    def shard_of(self, ident: int) -> int:
        """Return the shard of an identity."""
        return self._store.shard_of(ident)

    def bytes_per_agent(self) -> float:
        """Return the size of all columns and indices, divided by their capacity in records."""
        return self._store.size_bytes() / self._store.capacity()

    def to_frame(self) -> pl.DataFrame:
        """Return the newest records as a Polars frame, in the order of identities."""
        return pl.DataFrame(self._store.table())

    # Helpers.

    def _check_indices(self, node: int, region: int, capability: int) -> None:
        p = self.parameters
        for what, value, bound in (
            ("node", node, len(p.node_region)),
            ("region", region, p.regions),
            ("capability", capability, p.capabilities),
        ):
            if not 0 <= value < bound:
                raise ValueError(f"{what} {value} does not exist: 0 to {bound - 1}")

    def _advance_clock(self, now_ns: int) -> None:
        if now_ns < self.now_ns:
            raise ValueError(f"time goes back: {now_ns} ns after {self.now_ns} ns")
        self.now_ns = now_ns
        for row in self._replicas.settle(now_ns):
            if self._store.record(row) is None:
                self._store.free_row(row)

    def _choose_coordinator(self, shard: int, gateway: int, attempt: int) -> int:
        """Return the host that serves a gateway's request: the nearest not known to be down."""
        hosts = self._replicas.hosts[shard]
        region = self.parameters.node_region
        near = [0] * len(hosts)
        if self._network is not None:
            median = self._network.median_ns[region[gateway]]
            near = [int(median[region[host]]) for host in hosts]
        known = [self._replicas.known_down(shard, host, self.now_ns) for host in hosts]
        return coordinator(hosts, near, known, attempt)

    def _update_record(
        self, ident: int, what: str, now_ns: int, attempt: int, **changes: int
    ) -> WriteReceipt:
        """Write `changes` to a record, provided that it exists and its lease has not ended."""
        self._advance_clock(now_ns)
        old = self.get(ident)
        if old is None:
            return self._refuse_write(NOT_REGISTERED)
        if not old.alive_at(now_ns):
            return self._refuse_write(LEASE_ENDED)
        new = old._replace(**changes)
        return self._write(new, what, new.home, attempt)

    def _write(self, new: AgentRecord, what: str, gateway: int, attempt: int) -> WriteReceipt:
        """Serve a write at its coordinator now. A lease of 0 deletes the record."""
        p = self.parameters
        now_ns = self.now_ns
        shard = self.shard_of(new.ident)
        self._writes[shard] += 1
        host = self._choose_coordinator(shard, gateway, attempt)
        if not self._replicas.serves(shard, host):
            return self._refuse_write(HOST_DOWN, host)
        self._number += 1
        out, trips = self._round_trips(shard, host)
        acknowledged_ns = now_ns
        lagging = list(out)
        if p.writes == "quorum":
            wait = quorum_wait_ns(list(trips.values()), p.replicas)
            if wait is None:
                return self._refuse_write(NO_QUORUM, host)
            acknowledged_ns += wait
            first = self._fastest(trips)
            lagging = [other for other in out if other not in first]
        row = self._store.row_of(new.ident)
        if row < 0:
            row = self._store.take_row(new.ident)
        before = self._store.record(row)
        version = self._store.next_version(row)
        self._store.put(row, new._replace(version=version))
        if len(self._replicas.hosts[shard]) > 1:
            visible_ns = {host: now_ns}
            for other, delay_ns in out.items():
                lag_ns = p.replication_lag_ns if other in lagging else 0
                visible_ns[other] = now_ns + delay_ns + lag_ns
            sender = dict.fromkeys(visible_ns, host)
            course = (host, acknowledged_ns, visible_ns, sender)
            self._replicas.add(PendingWrite(self._number, row, shard, version, before, *course))
        elif new.lease_until_ns == 0:
            self._store.free_row(row)
        self.counts[what] += 1
        return WriteReceipt(True, what, version, host, acknowledged_ns)

    def _round_trips(self, shard: int, host: int) -> tuple[dict[int, int], dict[int, int]]:
        """Draw the one-way delay and the confirmation time from `host` to each other replica.

        Replicas that do not serve are omitted from the delays, and have DOWN_NS as confirmation
        time.
        """
        out = {}
        trips = {}
        for other in self._replicas.hosts[shard]:
            if other == host:
                continue
            trips[other] = DOWN_NS
            if self._replicas.serves(shard, other):
                out[other] = self._copy_delay_ns(self._number, host, other)
                back_ns = self._delay_ns(self._confirm_key, self._number, other, host)
                trips[other] = out[other] + self.parameters.service_ns + back_ns
        return out, trips

    def _fastest(self, trips: dict[int, int]) -> list[int]:
        """Return the fastest hosts that complete the coordinator's quorum, in stable order."""
        up = [other for other, trip in trips.items() if trip != DOWN_NS]
        return sorted(up, key=lambda other: trips[other])[: self.parameters.quorum - 1]

    def _copy_delay_ns(self, number: int, source: int, target: int) -> int:
        return self._delay_ns(self._copy_key, number, source, target)

    def _delay_ns(self, key: int, number: int, source: int, target: int) -> int:
        """Draw the one-way delay between two nodes, keyed by `key` and the request's `number`."""
        if self._network is None:
            return 0
        region = self.parameters.node_region
        bits = mix(key, number, (source << 16) | target)
        return self._network.delay_ns(region[source], region[target], bits)

    def _roll_back(self, undone: Sequence[UndoneWrite]) -> HostCrash:
        """Restore the records that undone writes had replaced, and count those writes."""
        gone: dict[bool, list[tuple[int, int]]] = {True: [], False: []}
        for write in undone:
            gone[write.acknowledged].append((self._store.ident(write.row), write.version))
            self._store.put(write.row, write.before)
        for row in dict.fromkeys(write.row for write in undone):
            if self._store.record(row) is None and not self._replicas.has_chain(row):
                self._store.free_row(row)
        crash = HostCrash(lost=tuple(gone[True]), failed=tuple(gone[False]))
        self.counts.update(lost=len(crash.lost), failed=len(crash.failed))
        return crash

    def _refuse_write(self, reason: str, host: int = -1) -> WriteReceipt:
        self.counts[reason] += 1
        return WriteReceipt(False, reason, 0, host, self.now_ns)

    def _count_answer(self, answer: ReadAnswer) -> ReadAnswer:
        self.counts.update([answer.reason] + ["stale"] * answer.stale)
        return answer
