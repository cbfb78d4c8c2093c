"""How near each kind of resource is to saturation, and which validator's is the busiest.

The resources are those of the account in `sim.engine.judging.machine_use`, and the space in blocks.
Those of one class and lane, such as all uplinks for transaction batches, are reported together
under their busiest one: a network saturates when that one does, however idle the others are.

Utilisation is the work done divided by what all servers of the resource can do. Sustained
utilisation is its mean after the warm-up.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache, partial

import numpy as np
import polars as pl
from numpy.typing import ArrayLike

from sim.engine.judging import token_buckets
from sim.engine.judging.machine_use import MachineAccount, ResourceUse
from sim.engine.stations.servers import LEADER, WHOLE, Servers
from sim.protocol.units import PPM, SECOND_NS
from sim.record.folder.runs import Run
from sim.scenario.geography import network_tables, peers_of
from sim.scenario.model import Scenario
from sim.scenario.names import cited, place_text
from sim.scenario.sections.alerts import block_interval_ns
from sim.scenario.sections.checks import UTILISATIONS, ShareCheck
from sim.scenario.sybils import count_newcomers
from sim.world.cloud import tunnels
from sim.world.network.graphs import LinkGraph

SATURATED_PPM = 900_000
"""Sustained utilisation from which a resource counts as saturated."""
MEMPOOL = "mempool"
"""The lane under which the mempool of clients is listed beside the space in blocks."""
CUT = "cut"
"""The lane under which the narrowest cut of a graph of peers is listed beside the flows."""
SEND_BUFFER, CONGESTION_WINDOW = "send buffer", "congestion window"
"""The classes under which TCP's limits on one connection are listed."""
NEVER_IDLE_PPM = 990_000
"""Busy time is booked by the job, so a resource that is never idle may show a little less."""
_OF_REGISTRATIONS = (token_buckets.GATEWAY_REGISTRATIONS, token_buckets.ALL_REGISTRATIONS)
_OF_CHAIN = ("block", "execution", "cpu")
_OFF_CHAIN = (
    *("egress", "shard", "relay", "relay_uplink", "relay_downlink"),
    *("uplink", "downlink", "flow", SEND_BUFFER, CONGESTION_WINDOW),
)
"""The classes whose lane `agents` carries no transactions."""
_RESOURCES = {
    ("uplink", WHOLE): "uplink (all traffic together)",
    ("downlink", WHOLE): "downlink (all traffic together)",
    ("cpu", WHOLE): "CPU (all cores together)",
    ("disk", WHOLE): "disk's write rate",
    ("connections", WHOLE): "connection limit",
    ("edge", WHOLE): "busiest edge in the graph of peers",
    ("uplink", LEADER): "leader's uplink",
    ("downlink", LEADER): "leader's downlink",
    ("cpu", LEADER): "leader's CPU",
    ("flow", LEADER): "leader's flow to each peer",
    ("flow", "consensus"): "flow to each peer for consensus",
    ("flow", "batches"): "flow to each peer for transaction batches",
    ("flow", "agents"): "flow to each peer for agents' messages",
    (SEND_BUFFER, "batches"): "TCP send buffer for transaction batches",
    (SEND_BUFFER, "agents"): "TCP send buffer for agents' messages",
    (CONGESTION_WINDOW, "batches"): "TCP congestion window for transaction batches",
    (CONGESTION_WINDOW, "agents"): "TCP congestion window for agents' messages",
    ("flow", CUT): "narrowest cut of the graph of peers (calculated)",
    (token_buckets.ADMISSION, "agents"): "rate limit for agents' requests",
    (token_buckets.QUOTA, "agents"): "quota for agents' requests (calculated)",
    (token_buckets.BUDGET, "batches"): "budget for transactions (calculated)",
    (token_buckets.GATEWAY_REGISTRATIONS, "agents"): "rate limit for registrations (calculated)",
    (token_buckets.ALL_REGISTRATIONS, "agents"): "shared rate limit for registrations",
    ("uplink", "consensus"): "uplink for consensus",
    ("downlink", "consensus"): "downlink for consensus",
    ("cpu", "consensus"): "CPU for consensus",
    ("shared core", "consensus"): "shared CPU core",
    ("uplink", "batches"): "uplink for transaction batches",
    ("downlink", "batches"): "downlink for transaction batches",
    ("cpu", "agents"): "CPU for checking transactions",
    ("execution", "agents"): "CPU for executing transactions",
    ("uplink", "agents"): "uplink for agents' messages",
    ("downlink", "agents"): "downlink for agents' messages",
    ("ingress", "agents"): "ingress servers",
    ("egress", "agents"): "egress servers",
    ("shard", "agents"): "directory servers",
    ("relay", "agents"): "relay servers",
    ("relay_uplink", "agents"): "uplink for relayed messages",
    ("relay_downlink", "agents"): "downlink for relayed messages",
    ("block", "transactions"): "space for transactions in blocks",
    ("block", "batches"): "space for batches in blocks",
    ("block", "payload_bytes"): "space for bytes in blocks",
    ("block", MEMPOOL): "space in the mempool",
}
_BATCHED = {
    "batches": pl.col("lane") == "batches",
    "agents": (pl.col("lane") == "gateways") & (pl.col("kind") == "message_batch"),
}
"""The lanes of uplinks that carry batches, each with its rows of the table `traffic`."""
_LINKS = ("uplink", "downlink", "relay_uplink", "relay_downlink")
LINK_RESOURCES = frozenset(name for (station, _), name in _RESOURCES.items() if station in _LINKS)
"""The names of the resources that are part of a machine's link."""
"""By class and lane: the resource in plain words."""


@dataclass(frozen=True, slots=True)
class ClassLoad:
    """The utilisation of one class of stations in one replicate, in millionths of its capacity.

    `mean_ppm` is the mean over all its stations, and `sustained_ppm` that of the busiest one, both
    after the warm-up. `peak_ppm` is the highest value of any station in one recorded step. `node`
    is the validator of the busiest station; it is -1 for blocks, and in capacity searches that
    stored only a mean. Validators lead in turn, so the utilisation of a leader's resource is the
    sum over all of them, and `node` is the one with the largest part.
    """

    station: str
    lane: str
    mean_ppm: int
    sustained_ppm: int
    peak_ppm: int
    node: int
    region: str
    by_region: tuple[tuple[str, int], ...] = ()
    """Sustained utilisation of the busiest station of each region, in millionths."""
    node_name: str = ""
    """The name of the validator `node`, if the user gave it one."""

    @property
    def name(self) -> str:
        """The class and the lane, as the table `stations` has them."""
        return f"{self.station}, {self.lane}"

    @property
    def resource(self) -> str:
        """The kind of resource in plain words: `uplink for transaction batches`."""
        return resource_name(self.station, self.lane)

    @property
    def follows_load(self) -> bool:
        """Whether the utilisation grows with the requests. Consensus slows down instead."""
        return self.lane not in ("consensus", LEADER) and self.station != "connections"

    @property
    def is_full(self) -> bool:
        """Whether it follows the load and is never idle. A mempool's refusals say that instead."""
        return self.follows_load and self.lane != MEMPOOL and self.sustained_ppm >= NEVER_IDLE_PPM

    def carries(self, group: str) -> bool:
        """Return whether the requests of a group, such as `transactions`, pass this resource."""
        if self.station in _OF_REGISTRATIONS:
            return group == "registrations"
        if self.lane == WHOLE:
            return True
        if self.station in _OF_CHAIN or self.lane in ("consensus", "batches", LEADER, CUT):
            return group == "transactions"
        is_between_gateways = self.station in _OFF_CHAIN and self.lane == "agents"
        return group != "transactions" or not is_between_gateways

    @property
    def has_series(self) -> bool:
        """Whether the account has its use in each step. Single flows are only calculated."""
        return self.station not in ("block", "flow", SEND_BUFFER, CONGESTION_WINDOW)

    @property
    def where(self) -> str:
        """The location of the busiest station, in words."""
        if self.station == "block":
            return "the chain"
        if self.station == token_buckets.ALL_REGISTRATIONS:
            return "all gateways"
        if self.lane == LEADER:
            return "the current leader"
        if self.node < 0 or self.station == "disk":
            return "every validator"
        if self.lane == tunnels.LANE and self.station in tunnels.GATEWAYS:
            return tunnels.region_of(self.region)
        if self.lane == tunnels.LANE:
            # A tunnel that ends at a provider also starts at one.
            return self.region.partition("/" if ":" in self.station else ":")[0]
        who = cited(self.node, {self.node: self.node_name})
        return f"validator {who} ({place_text(self.region)})"

    @property
    def located(self) -> str:
        """The resource and the location of its busiest station, in words."""
        owner = f" {'from' if self.lane in (tunnels.LANE, CUT) else 'on'} {self.where}"
        if self.station in tunnels.GATEWAYS:
            owner = f" of {self.where}"
        elif self.lane == LEADER:
            owner = " during its own views"
        elif self.node < 0:
            owner = "" if self.station == "block" else ", mean over the validators"
        return f"{self.resource}{owner}"

    @property
    def description(self) -> str:
        """The resource, its validator and region, and its sustained utilisation, in one line."""
        return f"{self.located}: {self.sustained_ppm / 1e4:.1f} % utilisation"


def resource_name(station: str, lane: str) -> str:
    """Return a class and a lane of the table `stations` in plain words."""
    if lane == tunnels.LANE:
        return station
    return _RESOURCES.get((station, lane), f"{station}, {lane}")


def ceiling_ppm(scenario: Scenario, station: str, region: str) -> int:
    """Return the highest utilisation that the expectations allow a kind of station in a region."""
    bounds = (
        check.at_most_ppm
        for check in scenario.expect
        if isinstance(check, ShareCheck) and check.metric in UTILISATIONS and not check.label
        if check.at_most_ppm is not None and check.region in (None, region)
        if station not in ("block", *token_buckets.BUCKETS)
        if station in (UTILISATIONS[check.metric][1] or (station,))
    )
    return min(bounds, default=PPM)


def load_factors(loads: Sequence[ClassLoad], scenario: Scenario) -> list[tuple[float, ClassLoad]]:
    """Return the factor on the load at which each resource is full, or at its expected bound.

    Utilisation is taken to be proportional to the load. Consensus is left out, because its work
    does not grow with the load.
    """
    return [
        (ceiling_ppm(scenario, load.station, region) / used_ppm, load)
        for load in loads
        if load.follows_load
        for region, used_ppm in load.by_region or (("", load.sustained_ppm),)
        if used_ppm
    ]


def station_loads(
    run: Run, scenario: Scenario, point: int = 0, replicate: int = 0
) -> list[ClassLoad]:
    """Return the loads of a replicate without the space in blocks, the busiest first."""
    tables = partial(run.table, point=point, replicate=replicate)
    return machine_loads(MachineAccount(scenario, tables))


def machine_loads(
    account: MachineAccount, first: int | None = None, end: int | None = None
) -> list[ClassLoad]:
    """Return the load of each kind of resource of an account in a period, the busiest first."""
    kinds: defaultdict[tuple[str, str], list[ResourceUse]] = defaultdict(list)
    for use in account.uses(first, end):
        kinds[use.station, use.lane].append(use)
    loads = {kind: _load(account, uses) for kind, uses in kinds.items()}
    period = account.seconds(first, end)
    borrowing = cache(partial(_borrowing, account, kinds, period))
    flows = _flow_loads(account, list(loads.values()), borrowing)
    loads |= {("flow", load.lane): load for load in flows}
    for lane in _BATCHED:
        senders = kinds.get(("uplink", lane), [])
        if window := _window_load(account, lane, senders, period[0], borrowing):
            loads[window.station, lane] = window
    found = []
    for (station, lane), load in loads.items():
        own = loads.get((station, "consensus"))
        if lane != LEADER or _shows_more(load.sustained_ppm, own.sustained_ppm if own else 0):
            found.append(load)
    return sorted(found, key=lambda load: (-load.sustained_ppm, load.station, load.lane))


def _at(load: ClassLoad, account: MachineAccount, node: int) -> ClassLoad:
    """Return a load with `node` as its busiest validator."""
    return replace(load, node=node, region=account.regions[node], node_name=account.names.own(node))


def _shows_more(leader_ppm: int, own_ppm: int) -> bool:
    """Return whether the leader's resource is busy, and clearly busier than any validator's own."""
    return leader_ppm >= min(max(PPM // 10, 1.2 * own_ppm), SATURATED_PPM) > own_ppm


def _load(account: MachineAccount, uses: list[ResourceUse]) -> ClassLoad:
    """Return the load of one kind of resource from its use at each validator."""
    top = max(uses, key=lambda use: use.used_ppm)
    total_ppm = sum(use.used_ppm for use in uses)
    peak_ppm, validators = account.peaks[top.station, top.lane]
    by_region: dict[str, int] = {}
    for use in sorted(uses, key=lambda use: use.used_ppm):
        by_region[account.regions[use.node]] = use.sustained_ppm
    shares = [total_ppm // validators, top.used_ppm, peak_ppm]
    if top.lane == LEADER:
        shares = [total_ppm, total_ppm, max(total_ppm, peak_ppm)]
        by_region = {}
    mean, sustained, peak = shares if top.lane == WHOLE else (min(PPM, each) for each in shares)
    where = top.node, account.regions[top.node], tuple(sorted(by_region.items()))
    name = account.names.own(top.node)
    return ClassLoad(top.station, top.lane, mean, sustained, peak, *where, name)


def _borrowing(
    account: MachineAccount,
    kinds: Mapping[tuple[str, str], list[ResourceUse]],
    period: tuple[pl.Expr, int],
    lane: str,
) -> float:
    """Return the factor by which a lane of the uplinks has exceeded its reserved rate, or 1."""
    if account.scenario.network.lanes != "shared":
        return 1.0
    lane = "consensus" if lane == LEADER else lane
    inside, span_ns = period
    uplinks = kinds.get(("uplink", lane), [])
    rates = (use.used_ppm * account.servers.bits_per_s("uplink", lane, use.node) for use in uplinks)
    reserved_bits = sum(rates) / PPM * span_ns / SECOND_NS
    in_lane = _BATCHED.get(lane, pl.col("lane") == lane)
    sent = account.tables("traffic").filter(inside, in_lane, outcome="offered")
    bits = 8.0 * sent.select(pl.sum("bytes")).collect().item()
    return min(_most_borrowing(account, lane), max(1.0, bits / max(1.0, reserved_bits)))


def _most_borrowing(account: MachineAccount, lane: str) -> float:
    """Return the largest factor by which a lane can exceed its reserved rate by borrowing."""
    whole, own = (account.servers.bits_per_s("uplink", each, 0) for each in (WHOLE, lane))
    return whole / own


def _flow_loads(
    account: MachineAccount, loads: list[ClassLoad], borrowing: Callable[[str], float]
) -> Iterator[ClassLoad]:
    """Yield the loads of single flows, where their limit is tighter than their lane.

    A validator is taken to send the same to each peer, so the busiest flow may be busier.
    """
    peers = max(1, len(account.regions) - 1)
    for load in loads:
        if load.station == "uplink" and ("flow", load.lane) in _RESOURCES:
            rate = account.servers.bits_per_s(load.station, load.lane, load.node)
            factor = rate / (peers * _tightest_flow(account, load.node))
            if factor * _most_borrowing(account, load.lane) > 1:
                factor *= borrowing(load.lane)
            if factor > 1:
                shares = load.mean_ppm, load.sustained_ppm, load.peak_ppm
                mean, sustained, peak = (min(PPM, round(factor * share)) for share in shares)
                flow = ClassLoad("flow", load.lane, mean, sustained, peak, -1, "")
                yield _at(flow, account, load.node)


def _window_load(
    account: MachineAccount,
    lane: str,
    uplinks: list[ResourceUse],
    inside: pl.Expr,
    borrowing: Callable[[str], float],
) -> ClassLoad | None:
    """Return the load of a lane's busiest TCP connection, if that is busier than every uplink.

    A validator is taken to divide its traffic among the regions as its own region does.
    """
    network = account.scenario.network
    tcp = network.connections
    if tcp is None or not uplinks or not (tcp.backs_off or tcp.congestion_control):
        return None
    validators = Counter(account.regions)
    tables = network_tables(network, tuple(validators))
    sent = account.tables("traffic").filter(inside, _BATCHED[lane], outcome="offered")
    sums = sent.group_by("source_region", "destination_region").agg(pl.sum("bytes"))
    shares = sums.with_columns(pl.col("bytes") / pl.sum("bytes").over("source_region")).collect()
    busiest = {account.regions[use.node]: use for use in sorted(uplinks, key=lambda use: use.busy)}
    windows = tcp.windows_between(tables)
    found = [(0.0, 0, "")]
    for source, target, share in shares.iter_rows():
        peers = validators[target] - (source == target)
        if (use := busiest.get(source)) and peers > 0:
            rate = use.used_ppm * account.servers.bits_per_s("uplink", lane, use.node)
            ends = tables.index(source), tables.index(target)
            is_buffer = windows[ends[0]][ends[1]] == tcp.send_buffer_bytes
            used_ppm = rate * borrowing(lane) * share / peers / tcp.bits_per_s(tables, *ends)
            found.append((used_ppm, use.node, SEND_BUFFER if is_buffer else CONGESTION_WINDOW))
    most_ppm, node, station = max(found)
    if most_ppm <= max(use.used_ppm for use in uplinks):
        return None
    used_ppm = min(PPM, round(most_ppm))
    return _at(ClassLoad(station, lane, used_ppm, used_ppm, used_ppm, -1, ""), account, node)


def _tightest_flow(account: MachineAccount, node: int) -> int:
    """Return the lowest limit, in bits per second, of a flow from one validator to another."""
    network = account.scenario.network
    usual = network.flow_limit_bits_per_s
    tables = network_tables(network, tuple(dict.fromkeys(account.regions)))
    if tables.flow_bits_per_s is None:
        return usual
    own = tables.flow_bits_per_s[tables.index(account.regions[node])]
    others = [region for peer, region in enumerate(account.regions) if peer != node]
    return min((int(own[tables.index(region)]) or usual for region in others), default=usual)


def limited_graph(scenario: Scenario) -> LinkGraph | None:
    """Return the graph of peers if an edge of it has a bandwidth."""
    how = scenario.consensus.dissemination
    graph = peers_of(how, scenario.validators, count_newcomers(scenario.adversaries))
    is_limited = graph is not None and any("bits_per_s" in own for *_, own in graph.edges.data())
    return graph if is_limited else None


def cut_loads(account: MachineAccount, first: int | None = None) -> list[ClassLoad]:
    """Return the least load that clients' batches put on the narrowest cut of a graph of peers.

    Every validator needs every batch, so all that is submitted on one side must cross the cut.
    Validators that have received nothing are down or cut off, and are left out.
    """
    scenario = account.scenario
    if scenario.clients is None or scenario.clients.batches is None:
        return []
    if (graph := limited_graph(scenario)) is None:
        return []
    import networkx as nx

    uses = account.machines(first)
    reached = {node for node, use in uses.items() if use.received_bits_per_s > use.users_bits_per_s}
    usual = scenario.network.flow_limit_bits_per_s
    links: nx.Graph[int] = nx.Graph()
    for a, b, own in graph.subgraph(reached).edges.data():
        links.add_edge(a, b, weight=own.get("bits_per_s", usual))
    if not links or not nx.is_connected(links):
        return []
    bits_per_s, sides = nx.stoer_wagner(links)
    submitted = [sum(uses[node].users_bits_per_s for node in side) for side in sides]
    senders = sides[submitted.index(max(submitted))]
    node = min(sender for sender, _ in nx.edge_boundary(links, senders))
    used_ppm = min(PPM, round(max(submitted) * PPM / bits_per_s))
    return [_at(ClassLoad("flow", CUT, used_ppm, used_ppm, used_ppm, -1, ""), account, node)]


def per_server(rows: pl.DataFrame, station: str, lane: str, servers: Servers) -> pl.DataFrame:
    """Return rows of one class and lane of `stations`, with the busy time of one server each."""
    counts = {node: servers.at(station, lane, node) for node in rows["station"].unique()}
    return rows.with_columns(pl.col("busy_ns") / pl.col("station").replace_strict(counts))


def longest_usual_gap_ns(scenario: Scenario, gaps_ns: ArrayLike, timer_share: float = 1) -> int:
    """Return the block interval above which a view has used `timer_share` of its timeout."""
    interval_ns = block_interval_ns(scenario.consensus, scenario.protocol)
    view_ns = interval_ns + int(timer_share * scenario.consensus.timer_base_ns)
    # Some protocols wait that long for every block, so a pause must also be unusually long.
    return max(view_ns, 3 * int(np.median(np.asarray(gaps_ns))))


def block_loads(account: MachineAccount, first: int | None = None) -> list[ClassLoad]:
    """Return how full the committed blocks were, from the second `first` or the warm-up's end.

    Nothing is returned if pauses took most of that time, since their backlog fills any block.
    """
    scenario = account.scenario
    if scenario.agents is None and scenario.clients is None:
        return []
    after_ns = (account.first if first is None else first) * SECOND_NS
    blocks = (
        account.tables("blocks")
        .filter(pl.col("status") == "committed", pl.col("proposed_ns") >= after_ns)
        .select("transactions", "batches", "payload_bytes", "proposed_ns")
        .collect()
    )
    if blocks.height < 2 or not int(blocks["transactions"].sum()):
        return []
    gaps_ns = np.diff([after_ns, *blocks["proposed_ns"].sort(), account.ended_ns])
    if 2 * gaps_ns[gaps_ns > longest_usual_gap_ns(scenario, gaps_ns)].sum() > gaps_ns.sum():
        return []
    limits = {
        "transactions": scenario.consensus.max_block_transactions,
        "batches": scenario.consensus.max_block_refs,
    }
    if most_bytes := scenario.consensus.max_block_size_bytes:
        # A block is full once it has no room for another of the clients' transactions.
        unusable_bytes = most_bytes % scenario.clients.size_bytes if scenario.clients else 0
        limits["payload_bytes"] = most_bytes - unusable_bytes
    loads = []
    for lane, limit in limits.items():
        whole = limit * blocks.height
        mean = int(blocks[lane].sum()) * PPM // whole
        peak = int(blocks[lane].to_numpy().max()) * PPM // limit
        loads.append(ClassLoad("block", lane, mean, mean, peak, -1, ""))
    return loads


def mempool_loads(account: MachineAccount, first: int | None = None) -> list[ClassLoad]:
    """Return the share of the time in which `clients.mempool` refused transactions, if it did."""
    clients = account.scenario.clients
    (inside, span_ns) = account.seconds(first)
    if clients is None or clients.mempool is None:
        return []
    refusals = account.tables("traffic").filter(inside, kind="transaction", reason="ingress_full")
    steps = refusals.select(pl.col("second").n_unique()).collect().item()
    full_ppm = min(PPM, steps * account.step_s * SECOND_NS * PPM // max(1, span_ns))
    return [ClassLoad("block", MEMPOOL, full_ppm, full_ppm, PPM, -1, "")] if steps else []


def bottleneck(loads: Sequence[ClassLoad]) -> ClassLoad | None:
    """Return the class that is nearest to saturation, or None if nothing was measured."""
    return max(loads, key=lambda load: load.sustained_ppm, default=None)


def records_batches(loads: Sequence[ClassLoad]) -> bool:
    """Return True if the links that carry transaction batches are among the loads."""
    return any(load.name == "uplink, batches" for load in loads)
