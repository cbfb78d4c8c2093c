"""Compute the resource usage of each validator's machine from a replicate's tables.

A resource is a station (a queue with its servers) in one lane, or a whole part of a machine: its
link in one direction, all its cores, its disk, its connections or its busiest edge in a graph of
peers. A station reports the work done. A whole part reports its demand, which can exceed its
capacity. Users' work then queues for a link or for cores. The machine is overloaded if it cannot
catch up, or if the work cannot wait. `sim/engine/machines/README.md` describes the accounting.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property, partial
from operator import add
from typing import NamedTuple

import numpy as np
import polars as pl

from sim.engine.genesis import validator_regions
from sim.engine.judging.token_buckets import TokenBuckets
from sim.engine.stations.servers import LEADER, WHOLE, Servers
from sim.protocol.units import PPM, SECOND_NS
from sim.record.metrics.outcomes import Tables, has_rows, known_rows, summed
from sim.scenario.geography import peer_source
from sim.scenario.model import Scenario
from sim.scenario.names import Names
from sim.scenario.sizing import ProviderUse, cloud_links, provider_uses
from sim.world.agents.kinds import MACHINE_PARTS
from sim.world.chance import I64

WARM_UP_SHARE = 0.2
"""Share of a run that is left out: caches fill, queues settle (Law, "Simulation Modeling and
Analysis", 5th ed., section 9.5.1, replication and deletion)."""
ON_CORES = ("cpu", "execution", "ingress", "egress", "shard", "relay")
"""The stations whose servers are the machine's processor cores."""
_ON_EDGES = ("ingress", "egress")
"""The stations that a validator's edge gateways take over, if it has any."""
_MAX_LAG_NS = {"disk": SECOND_NS, "connections": 0}
_DEFAULT_MAX_LAG_NS = SECOND_NS // 10
"""A machine is overloaded once a part of it has fallen this far behind. Buffers absorb a shorter
burst, and a disk's cache a longer one (assumptions)."""
_MAX_QUEUED_LAG_NS = SECOND_NS
"""How far a part at which work waits may be behind. A burst passes freely for one time step."""
_KEYS = ("class", "lane", "station")


def warm_up(scenario: Scenario, ended_ns: int) -> tuple[int, int]:
    """Return the first second after the warm-up, and the seconds that a row of a table covers."""
    seconds = -(-ended_ns // SECOND_NS)
    step_s = max(1, min(scenario.record.step_s, seconds))
    return int(seconds * WARM_UP_SHARE) // step_s * step_s, step_s


class ResourceUse(NamedTuple):
    """What one resource of one validator did in a period."""

    station: str
    lane: str
    node: int
    busy: float
    """The mean number of its servers that were busy."""
    used_ppm: int
    """Its busy time as a share of the time that its servers had."""
    jobs_per_s: float

    @property
    def sustained_ppm(self) -> int:
        """Its mean utilisation. Only that of a whole part of a machine can exceed 100 %.

        A station's busy time can too, because a service counts fully in the step where it began.
        """
        return self.used_ppm if self.lane == WHOLE else min(PPM, self.used_ppm)


class MachineUse(NamedTuple):
    """What one validator used in a period: the means, and the most connections at one time."""

    sent_bits_per_s: float
    received_bits_per_s: float
    users_bits_per_s: float
    """The part of the busier direction that is traffic with its own agents or clients."""
    cores: float
    written_bytes_per_s: float
    connections: int
    """Those of the validator or of one of its edge gateways, whichever holds more."""
    agents: int = 0


class MachineOverload(NamedTuple):
    """A period in which demand exceeded the capacity of a machine-wide resource."""

    station: str
    node: int
    from_ns: int
    to_ns: int
    used_ppm: int
    """The mean utilisation in that period."""
    is_queued: bool = False
    """Whether the excess waits or fits the buffers, so that the run's own results are right."""


class MachineAccount:
    """The use of every resource of a replicate that ran until `ended_ns`.

    A period is given by its first second and the second after its last. By default it is the run
    after the warm-up.
    """

    def __init__(self, scenario: Scenario, tables: Tables, ended_ns: int | None = None) -> None:
        self.scenario = scenario
        self.tables = tables
        self.ended_ns = scenario.duration_ns if ended_ns is None else ended_ns
        self.first, self.step_s = warm_up(scenario, self.ended_ns)
        self.regions = validator_regions(scenario)
        self.names = Names(scenario)
        self.servers = Servers(scenario)
        agents = scenario.agents
        self._edges = [agents.edges_in(region) if agents else 0 for region in self.regions]

    def seconds(self, first: int | None = None, end: int | None = None) -> tuple[pl.Expr, int]:
        """Return the filter for the rows of a period, widened to whole steps, and its length."""
        step = self.step_s
        first = self.first if first is None else first
        first -= first % step
        end_ns = self.ended_ns if end is None else -(-end // step) * step * SECOND_NS
        end_ns = min(end_ns, self.ended_ns)
        inside = pl.col("second").is_between(first, (end_ns - 1) // SECOND_NS)
        return inside, max(0, end_ns - first * SECOND_NS)

    @property
    def _span_ns(self) -> pl.Expr:
        """The time that a row covers. The last one may be a part of a step."""
        rest_ns = self.ended_ns - pl.col("second") * SECOND_NS
        return pl.min_horizontal(rest_ns, self.step_s * SECOND_NS)

    @cached_property
    def _machines(self) -> pl.LazyFrame:
        """The bytes in both directions of each link, and the connections, by step and validator."""
        edges = pl.col("node").replace_strict(dict(enumerate(self._edges)), return_dtype=pl.Int64)
        agents = pl.col("agents")
        peers = len(self.regions) - 1
        at_edges = pl.max_horizontal(-(-agents // edges) + 1, edges + peers)
        return (
            known_rows(self.tables, "machines")
            .filter(pl.col("link_bytes") > 0)
            .select(
                *("second", "link_bytes", "to_users_bytes", "from_users_bytes", "agents"),
                station="node",
                uplink=pl.col("sent_bytes") + pl.col("to_users_bytes"),
                downlink=pl.col("received_bytes") + pl.col("from_users_bytes"),
                connections=pl.when(edges > 0).then(at_edges).otherwise(agents + peers),
            )
        )

    @cached_property
    def _written(self) -> pl.LazyFrame:
        """The bytes of committed blocks and their transactions, which every validator writes."""
        clients = self.scenario.clients
        step = self.step_s
        size = pl.col("size_bytes")
        if clients is None or clients.batches is not None:
            size += pl.col("payload_bytes")  # Otherwise the proposals hold the transactions.
        second = (pl.col("committed_ns") - 1).clip(0) // (step * SECOND_NS) * step
        blocks = self.tables("blocks").filter(status="committed")
        return blocks.group_by(second=second).agg(written=size.sum())

    def _start_of(self, station: str, first: int | None, end: int | None = None) -> int:
        """Return the first second of a period. A disk's warm-up lasts beyond the first commit."""
        first = self.first if first is None else first
        disk = self.scenario.validators.disk
        if station != "disk" or not (disk and disk.write_per_second_bytes):
            return first
        began = self._written.select(pl.min("second")).collect().item() or 0
        later = max(first, began + self.step_s)
        return later if self.seconds(later, end)[1] >= SECOND_NS else first

    @cached_property
    def _stations(self) -> pl.LazyFrame:
        labels = pl.col("class", "lane").cast(pl.String)
        return self.tables("stations").select("second", labels, "station", "busy_ns", "served")

    @cached_property
    def _cpu_time(self) -> pl.LazyFrame:
        """Return the busy time of each validator's own cores, by second."""
        has_edges = pl.col("station").is_in([node for node, n in enumerate(self._edges) if n])
        elsewhere = has_edges & pl.col("class").is_in(_ON_EDGES)
        on_cores = self._stations.filter(pl.col("class").is_in(ON_CORES), ~elsewhere)
        return on_cores.group_by("second", "station").agg(pl.col("busy_ns").sum())

    @cached_property
    def _queues(self) -> pl.LazyFrame:
        """The growth of the work that waits at each part, as time of the link or of one core."""
        part = pl.col("part").cast(pl.String)
        growth = pl.col("grown") - pl.col("shrunk")
        rows = known_rows(self.tables, "machine_queues").select(
            "second", part, station="node", growth=growth
        )
        links = self._machines.select("second", "station", "link_bytes")
        on_link = pl.col("growth") / pl.col("link_bytes") * self._span_ns
        growth_ns = pl.when(part == "cpu").then("growth").otherwise(on_link)
        return rows.join(links, on=["second", "station"]).with_columns(growth_ns=growth_ns)

    @cached_property
    def queued(self) -> set[tuple[str, int]]:
        """The (resource, validator) pairs at which work has queued for a machine-wide resource."""
        if not has_rows(self.tables, "machine_queues"):
            return set()
        return set(self._queues.select("part", "station").unique().collect().iter_rows())

    def _demand_rows(self) -> pl.LazyFrame:
        """Return the demand on machine-wide resources, counting queued work when it arrived."""
        done = pl.concat(self._work_rows())
        if not self.queued:
            return done
        growth = _rows(self._queues, pl.col("part"), WHOLE, pl.col("growth_ns"))
        steps = pl.concat((done, growth)).group_by("second", *_KEYS)
        # A crash takes work out of a queue that is never done.
        return steps.agg(pl.sum("busy_ns").clip(0), pl.sum("served"))

    def _work_rows(self) -> Iterator[pl.LazyFrame]:
        """Yield the work done by the links, and by the other parts that the scenario limits."""
        validators = self.scenario.validators
        capacity = pl.col("link_bytes")
        for way in ("uplink", "downlink"):
            yield _rows(self._machines, way, WHOLE, pl.col(way) / capacity * self._span_ns)
        if limited := [node for node, own in enumerate(self.servers.hardware) if own.cores]:
            cores = self._cpu_time.filter(pl.col("station").is_in(limited))
            yield _rows(cores, "cpu", WHOLE, pl.col("busy_ns"))
        if most := validators.disk and validators.disk.write_per_second_bytes:
            disks = self._written.with_columns(station=0)
            yield _rows(disks, "disk", WHOLE, pl.col("written") / most * SECOND_NS)
        if most := validators.max_connections:
            share = pl.col("connections") / most
            yield _rows(self._machines, "connections", WHOLE, share * self._span_ns)
        if peer_source(self.scenario.consensus.dissemination) is not None:
            yield _rows(self._overfull_edges, "edge", WHOLE, pl.col("busy_ns"))

    @cached_property
    def _overfull_edges(self) -> pl.LazyFrame:
        """Each validator's busiest peer-graph edge among those whose demand exceeded capacity.

        An edge that is merely full is left out, because a flood also fills edges that nobody needs.
        """
        edge = ("source", "destination")
        steps = known_rows(self.tables, "edges").group_by("second", *edge).agg(pl.sum("busy_ns"))
        overfull = steps.filter((pl.col("busy_ns") > self._span_ns).any().over(edge))
        total_ns = pl.sum("busy_ns").over(edge)
        ranked = overfull.with_columns(total_ns=total_ns).sort("total_ns", "destination")
        busiest = ranked.filter(pl.col("destination") == pl.last("destination").over("source"))
        return busiest.select("second", "busy_ns", station="source").collect().lazy()

    @cached_property
    def rows(self) -> pl.LazyFrame:
        """The busy time of every resource in every step, with the columns of `stations`."""
        leaders = known_rows(self.tables, "leaders").rename({"node": "station"})
        parts = [self._stations, self._demand_rows()]
        parts.append(_rows(leaders, pl.col("class"), LEADER, pl.col("busy_ns")))
        if (process := self.scenario.validators.process) and process.cores:
            # A shared core is named after the first validator on it.
            cpus = self._stations.filter(pl.col("class") == "cpu", lane="consensus")
            by_core = cpus.group_by("second", pl.col("station") % process.cores)
            cores = by_core.agg(pl.col("busy_ns").sum())
            parts.append(_rows(cores, "shared core", "consensus", pl.col("busy_ns")))
        ingress = self._stations.filter(pl.col("class") == "ingress")
        tables = partial(known_rows, self.tables)
        buckets = TokenBuckets(self.scenario, tables, ingress, self.regions, self.servers)
        parts += [_rows(rows, name, lane, pl.col("busy_ns")) for name, lane, rows in buckets.work()]
        # An interrupted run may have rows of the second in which it stopped.
        return pl.concat(parts).filter(self._span_ns > 0)

    def uses(self, first: int | None = None, end: int | None = None) -> list[ResourceUse]:
        """Return the use of each resource that did anything in a period."""
        inside, whole_ns = self.seconds(first, end)
        on_disk, disk_ns = self.seconds(self._start_of("disk", first, end), end)
        rows = self.rows.filter(pl.when(pl.col("class") == "disk").then(on_disk).otherwise(inside))
        sums = rows.group_by(_KEYS).agg(pl.sum("busy_ns", "served"))
        found = []
        for station, lane, node, busy_ns, served in sums.sort(_KEYS).collect().iter_rows():
            span_ns = disk_ns if station == "disk" else whole_ns
            used_ppm = busy_ns * PPM // (self.servers.at(station, lane, node) * span_ns)
            rates = busy_ns / span_ns, used_ppm, served * SECOND_NS / span_ns
            found.append(ResourceUse(station, lane, node, *rates))
        return found

    @cached_property
    def peaks(self) -> dict[tuple[str, str], tuple[int, int]]:
        """The (peak utilisation of one step in ppm, validators that used it) by (class, lane)."""
        tops = self.rows.group_by(_KEYS).agg(pl.max("busy_ns")).collect()
        found: dict[tuple[str, str], tuple[int, int]] = {}
        for station, lane, node, busy_ns in tops.iter_rows():
            ppm = busy_ns * PPM // (self.servers.at(station, lane, node) * self.step_s * SECOND_NS)
            most_ppm, validators = found.get((station, lane), (0, 0))
            found[station, lane] = max(ppm, most_ppm), validators + 1
        return found

    def series(self, station: str, lane: str, node: int | None = None) -> list[float]:
        """Return a resource's utilisation in each step, at one validator or else at the busiest.

        Validators lead in turn, so the utilisation of the leader's resource is their sum.
        """
        return self._utilisation_series(self.rows, station, lane, node)

    def _utilisation_series(
        self, rows: pl.LazyFrame, station: str, lane: str, node: int | None
    ) -> list[float]:
        """Return the utilisation per time step of `node`, or of the busiest node if it is None.

        In the leader's lane, the nodes' shares are added up instead.
        """
        rows = rows.filter(pl.col("class") == station, lane=lane)
        rows = rows if node is None else rows.filter(station=node)
        busy = rows.select("second", "station", pl.col("busy_ns") / self._span_ns).collect()
        servers = np.array([self.servers.at(station, lane, n) for n in range(len(self.regions))])
        shares = busy["busy_ns"].to_numpy() / servers[busy["station"].to_numpy()]
        found = np.zeros(-(-self.ended_ns // (self.step_s * SECOND_NS)))
        merge = np.add if lane == LEADER else np.maximum
        merge.at(found, busy["second"].to_numpy() // self.step_s, shares)
        return list(found.tolist())

    def machines(self, first: int | None = None) -> dict[int, MachineUse]:
        """Return each machine's resource demand."""
        inside, span_ns = self.seconds(first)
        per_s = SECOND_NS / max(1, span_ns)
        users = pl.max_horizontal(pl.sum("to_users_bytes", "from_users_bytes"))
        by_node = self._machines.filter(inside).group_by("station")
        most = pl.max("connections", "agents")
        links = by_node.agg(pl.sum("uplink", "downlink"), users, most).collect()
        counts = {node: rest for node, *rest in links.iter_rows()}
        busy = self._cpu_time.filter(inside).group_by("station").agg(pl.sum("busy_ns")).collect()
        cores = dict(busy.iter_rows())
        written = self._written.filter(inside).select(pl.sum("written")).collect().item()
        queues = self._queues.filter(inside).group_by("part", "station").agg(pl.sum("growth"))
        held = {(part, node): max(0, work) for part, node, work in queues.collect().iter_rows()}
        found = {}
        for node in range(len(self.regions)):
            *sizes, connections, agents = counts.get(node, (0, 0, 0, 0, 0))
            waiting = [held.get((way, node), 0) for way in ("uplink", "downlink")]
            asked = map(add, sizes, (*waiting, max(waiting)))
            sent, received, of_users = (8 * size * per_s for size in asked)
            busy_cores = (cores.get(node, 0) + held.get(("cpu", node), 0)) * per_s / SECOND_NS
            others = busy_cores, written * per_s, connections, agents
            found[node] = MachineUse(sent, received, of_users, *others)
        return found

    def peak_needs(self, load: float) -> tuple[float, float]:
        """Return the most bits per second and cores that any validator needs.

        That is its busiest step after the warm-up, or `load` times its mean if that is more. Its
        two pools of workers are taken to get half of the cores each.
        """
        inside, span_ns = self.seconds()

        def most(rows: pl.LazyFrame, column: str, *keys: str) -> float:
            # A last step that is cut short would overstate a burst.
            highest = pl.max(column) / min(self.step_s * SECOND_NS, max(1, span_ns))
            peak = pl.max_horizontal(highest, load * pl.sum(column) / max(1, span_ns))
            each = rows.filter(inside).group_by("station", *keys).agg(peak=peak)
            return float(each.select(pl.max("peak")).collect().item() or 0)

        pools = self._stations.filter(pl.col("class") == "cpu")
        cores = max(most(self._cpu_time, "busy_ns"), 2 * most(pools, "busy_ns", "lane"))
        link = max(most(self._machines, way) for way in ("uplink", "downlink"))
        return 8 * link * SECOND_NS, cores

    def between_clouds_bits_per_s(self, first: int | None = None) -> float:
        """Return the most traffic from one cloud provider to another, if nothing limits it."""
        (inside, span_ns) = self.seconds(first)
        providers = {region.partition(":")[0] for region in self.regions if ":" in region}
        if len(providers) < 2 or not span_ns or cloud_links(self.scenario):
            return 0.0
        ends = pl.col("source_region", "destination_region").cast(pl.String).str.extract("^(.*):")
        sent = self.tables("traffic").filter(inside, pl.col("lane") != "agents", outcome="offered")
        sums = sent.group_by(ends).agg(pl.sum("bytes")).drop_nulls().collect()
        most = max((size for source, to, size in sums.iter_rows() if source != to), default=0)
        return float(8 * most * SECOND_NS / span_ns)

    def provider_uses(self, first: int | None = None, load: float = 1.0) -> Iterator[ProviderUse]:
        """Yield the use of each limit of a provider, at `load` times the same users' requests."""
        machines = self.machines(first)
        (inside, span_ns) = self.seconds(first)
        by_connections = sorted(machines, key=lambda node: machines[node].connections)
        connections = {self.regions[node]: machines[node].connections for node in by_connections}
        sent = self.tables("traffic").filter(inside, pl.col("lane") != "agents", outcome="offered")
        grown = pl.col("bytes") * pl.when(lane="consensus").then(1.0).otherwise(load)
        sums = sent.group_by("source_region", "destination_region").agg(grown.sum()).collect()
        rates = {(at, to): 8e9 * size / max(1, span_ns) for at, to, size in sums.iter_rows()}
        return provider_uses(self.scenario, connections, rates)

    @cached_property
    def overloads(self) -> list[MachineOverload]:
        """The first overload of each part of each machine, the earliest and worst first."""
        done = pl.concat(self._work_rows())
        # Only a part whose work exceeds one server's in some step can ever fall behind.
        peaks = done.group_by("class", "station").agg((pl.col("busy_ns") / self._span_ns).max())
        # A request that waits at one part of a machine is kept from its other parts too.
        holding = {node for _, node in self.queued}
        found = []
        for station, node, peak in summed(self.tables, peaks).iter_rows():
            if station in MACHINE_PARTS and node in holding:
                found += self._queued_overload(done, station, node)
            elif peak > self.servers.at(station, WHOLE, node):
                found += self._unqueued_overload(station, node)
        return sorted(found, key=lambda each: (each.from_ns, -each.used_ppm, each))

    def _unqueued_overload(self, station: str, node: int) -> list[MachineOverload]:
        """Return the first overload of a part at which nothing has waited, if it has one.

        A part whose mean demand exceeds its capacity is overloaded however little it lags.
        """
        used = self.series(station, WHOLE, node)
        bursts = self._overload(station, node, used, _MAX_LAG_NS.get(station, _DEFAULT_MAX_LAG_NS))
        if not self._is_sustained(station, used, self._spans_ns):
            return bursts
        would_queue = station in MACHINE_PARTS and not bursts
        return [e._replace(is_queued=would_queue) for e in self._overload(station, node, used, 0)]

    def _queued_overload(self, done: pl.LazyFrame, part: str, node: int) -> list[MachineOverload]:
        """Return the overload of a part of a machine at which work waits, if it has one.

        Either its mean demand or the work that cannot wait exceeds its capacity.
        """
        asked = self.series(part, WHOLE, node)
        used = self._utilisation_series(done, part, WHOLE, node)
        if unslowed := self._overload(part, node, used, _MAX_QUEUED_LAG_NS):
            return unslowed
        capacities = self._spans_ns
        if part != "cpu":
            links = self._machines.filter(station=node).select("second", "link_bytes").collect()
            capacities = np.zeros_like(capacities)
            capacities[links["second"].to_numpy() // self.step_s] = links["link_bytes"].to_numpy()
        if not self._is_sustained(part, asked, capacities):
            return []
        # Bursts that were worked off before do not belong to it.
        lasting = self._overload(part, node, asked, 0, is_last=True)
        return [each._replace(is_queued=True) for each in lasting]

    @cached_property
    def _spans_ns(self) -> I64:
        """The length of each step."""
        step_ns = self.step_s * SECOND_NS
        return np.diff(np.append(np.arange(0, self.ended_ns, step_ns), self.ended_ns))

    def _is_sustained(self, station: str, used: list[float], capacities: I64) -> bool:
        """Return whether a resource's mean demand after the warm-up exceeds its capacity."""
        excess = (np.array(used) - 1) * capacities
        return bool(excess[self._start_of(station, None) // self.step_s :].sum() > 0)

    def _overload(
        self, station: str, node: int, used: list[float], max_lag_ns: int, *, is_last: bool = False
    ) -> list[MachineOverload]:
        """Return the first or last period in which a part falls behind by over `max_lag_ns`."""
        edges = np.concatenate(([0], np.cumsum(self._spans_ns)))
        lag_ns = np.concatenate(([0], np.cumsum((np.array(used) - 1) * self._spans_ns)))
        behind_ns = lag_ns - np.minimum.accumulate(lag_ns)
        if not len(late := np.flatnonzero(behind_ns > max_lag_ns)):
            return []
        within = late[-1] if is_last else late[0]
        caught_up = np.flatnonzero(behind_ns == 0)
        begin = caught_up[caught_up < within][-1]
        over = min(caught_up[caught_up > within], default=len(edges))
        worst = begin + int(behind_ns[begin:over].argmax())
        from_ns = int(edges[begin])
        to_ns = int(edges[worst])
        used_ppm = round(PPM * (1 + behind_ns[worst] / (to_ns - from_ns)))
        return [MachineOverload(station, node, from_ns, to_ns, used_ppm)]


def _rows(rows: pl.LazyFrame, station: str | pl.Expr, lane: str, busy_ns: pl.Expr) -> pl.LazyFrame:
    """Convert rows with `second` and `station` to the schema of `MachineAccount.rows`."""
    name = pl.lit(station) if isinstance(station, str) else station.cast(pl.String)
    return rows.select(
        "second",
        name.alias("class"),
        pl.lit(lane).alias("lane"),
        pl.col("station").cast(pl.Int64),
        busy_ns=busy_ns.cast(pl.Int64),
        served=pl.lit(0, pl.Int64),
    )
