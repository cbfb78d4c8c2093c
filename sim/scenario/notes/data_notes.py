"""Sentences on the data behind a scenario: how its tables were read, and what was filled in.

`check` and the banner of a run print them.
"""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from sim.faults.kinds import Incidents
from sim.scenario.files.incidents import IncidentSetting, read_incidents
from sim.scenario.geography import (
    links_by_kind,
    newcomers_degree,
    parts_of,
    paths_between,
    peer_source,
    peers_of,
)
from sim.scenario.model import Scenario
from sim.scenario.sections.dissemination import Mesh
from sim.scenario.selections import load_tables
from sim.scenario.sybils import groups_of
from sim.settings.quantities import plural
from sim.world.cloud.machine_types import read_types
from sim.world.load_tables import load_text, read_load
from sim.world.network.graphs import GraphFile, LinkGraph, Underlay, read_graph
from sim.world.network.latencies import LatencyTable
from sim.world.network.latency_tables import read_latencies
from sim.world.network.paths import KINDS, NEARBY_KM, PlaceMatrix

_SLOWEST_NS = 2 * 10**9
"""A usual round trip longer than this suggests a wrong unit. Those on Earth take under 0.5 s."""
_NOTABLY_FITTED = 0.05
"""From this share on, fitted links are noted. A fit is usually off by about 15 %, so fewer of them
move the mean delay by less than one per cent."""
_PEERS_NAMED = 5
_FROM_TABLE = [KINDS.index(kind) for kind in ("given", "mirrored", "nearby", "relayed")]
_FILLED = {
    "mirrored": "from the opposite direction",
    "nearby": f"from locations in the table within {NEARBY_KM} km",
    "measured": "from built-in measurements",
    "proxy": "from built-in measurements of nearby regions",
    "estimated": "from built-in estimates",
    "assumed": "by assumption",
    "fitted": "by estimating from distance",
    "relayed": "by the shortest path through a third location",
}


def data_notes(scenario: Scenario) -> list[str]:
    """Return the sentences for a scenario. There are none if nothing was read or fitted."""
    if isinstance(delays := scenario.network.delays, LatencyTable):
        notes = [f"latency: {note}" for note in _latency_table_notes(scenario, delays)]
    else:
        notes = list(_fitted_link_notes(scenario))
    if isinstance(delays, Underlay):
        notes += [f"underlying network: {note}" for note in _underlay_notes(scenario, delays)]
    notes += [f"peers: {note}" for note in _peer_graph_notes(scenario)]
    if types := scenario.validators.machine_types:
        notes += [f"machine types: {note}" for note in read_types(types).account]
    for path, source in load_tables(scenario.agents, scenario.clients):
        profile = read_load(source)
        texts = (*profile.account, load_text(profile, scenario.duration_ns))
        flow = ".".join(map(str, path[:-1])).removeprefix("agents.workload.")
        notes += [f"load of {flow}: {text}" for text in texts]
    for fault in scenario.faults:
        if isinstance(fault, Incidents):
            notes += [f"incidents: {note}" for note in _incident_notes(scenario, fault)]
    return notes


def latency_warnings(scenario: Scenario) -> list[str]:
    """Warn if a table of latencies has no effect, or if its values cannot be meant as they are."""
    if not isinstance(source := scenario.network.delays, LatencyTable):
        return []
    paths = _paths_in_use(scenario)
    if len(paths.kind) == 1:
        return []
    is_used = np.isin(paths.kind, _FROM_TABLE) & ~np.eye(len(paths.kind), dtype=np.bool_)
    found = []
    if not is_used.any():
        places = ", ".join(read_latencies(source).names[:3])
        found.append(
            f"{source.short_name} has no effect, because it covers no pair of the scenario's "
            f"locations (it has {places}, ...); use those names, or give their coordinates with "
            "`places: {file: FILE}`"
        )
    elif (usual_ns := np.median(paths.p50_ns[is_used])) > _SLOWEST_NS:
        found.append(f"the median round trip is {usual_ns / 1e9:.3g} s; check `unit`")
    is_given = is_used & (paths.kind == KINDS.index("given"))
    faster = int((is_given & (paths.p50_ns < paths.light_ns - 1e6)).sum())
    # A few such pairs mean wrong coordinates, and many a wrong reading of the table.
    if faster > is_given.sum() // 20:
        found.append(
            f"{plural(faster, 'pair')} would be faster than light in fibre; check `measures`, "
            "`unit` and the coordinates"
        )
    return [f"network.delays: {text}" for text in found]


def graph_warnings(scenario: Scenario) -> list[str]:
    """Warn if the graph of peers is in several parts, and name the smallest."""
    peers = peers_of(scenario.consensus.dissemination, scenario.validators)
    if peers is None or len(parts := parts_of(peers)) == 1:
        return []
    names = [f"`{peers.nodes[node]['name']}`" for node in parts[-1]]
    if len(names) > _PEERS_NAMED:
        names[_PEERS_NAMED:] = [f"{len(names) - _PEERS_NAMED:,} more"]
    return [
        f"consensus.dissemination.graph: {parts_text(peers, parts)}, so the chain halts unless one "
        f"of them has a quorum; the smallest contains {', '.join(names)}"
    ]


def parts_text(peers: LinkGraph, parts: list[list[int]]) -> str:
    """Return a clause on a graph of peers that is in several parts."""
    part_of = {node: number for number, part in enumerate(parts) for node in part}
    is_one_way = any(part_of[a] != part_of[b] for a, b in peers.edges)
    between = "at most one-way paths between them" if is_one_way else "no path between them"
    return f"the peer graph has {len(parts):,} components with {between}"


def _underlay_notes(scenario: Scenario, source: Underlay) -> Iterator[str]:
    """Yield notes on how many underlay nodes host validators, and how the file was read."""
    graph = read_graph(source)
    used = len(set(scenario.validators.regions()))
    yield f"validators are placed at {used:,} of {plural(len(graph), 'node')}"
    yield from graph.graph["account"]


def _peer_graph_notes(scenario: Scenario) -> Iterator[str]:
    """Yield notes on the peer graph's size, connectivity and source, if there is one."""
    validators = scenario.validators
    how = scenario.consensus.dissemination
    if (peers := peers_of(how, validators)) is None:
        return
    edges = peers.to_undirected(as_view=True)
    degrees = [degree for _, degree in edges.degree]
    parts = len(parts_of(peers))
    text = f"{plural(edges.size(), 'edge')}, {min(degrees)} to {max(degrees)} per node"
    text += f"; the graph has {parts:,} disconnected components" if parts > 1 else ""
    account = ()
    if isinstance(source := peer_source(how), GraphFile):
        graph = read_graph(source)
        account = graph.graph["account"]
        timed = sum("delay_ns" in own for _, _, own in edges.edges.data())
        text += f"; {timed:,} have a latency; validator 0 is `{peers.nodes[0]['name']}`"
        if validators.roster is None and "stake" in validators.computed_keys:
            text += "; stakes are taken from the nodes"
        elif any("stake" in own for own in graph.nodes.values()):
            text += "; the nodes' stakes are not used"
    if any(not group.seated for group in groups_of(scenario.adversaries)):
        text += f"; each new identity connects to {plural(newcomers_degree(peers), 'random node')}"
    yield text
    yield from account


def _paths_in_use(scenario: Scenario) -> PlaceMatrix:
    """Return the RTTs between the regions that have validators or agents."""
    agents = scenario.agents
    names = [*scenario.validators.regions(), *(agents.placement.regions if agents else ())]
    return paths_between(scenario.network, list(dict.fromkeys(names)))


def _incident_notes(scenario: Scenario, source: Incidents) -> tuple[str, ...]:
    """Return notes on how an incident table was read, and which incidents the run includes."""
    found = read_incidents(IncidentSetting(source, scenario.network, scenario.validators))
    within = [each for each in found.injections if each.at_ns < scenario.duration_ns]
    struck = plural(len({node for each in within for node in each.nodes}), "validator")
    others = {
        "before the run": found.earlier,
        "after the run": len(found.injections) - len(within),
        "matching no validator": found.unmatched,
        "of zero duration": found.instant,
    }
    left_out = ", ".join(f"{count:,} {why}" for why, count in others.items() if count)
    text = f"{source.short_name} from {found.start}: "
    text += f"{len(within):,} during the run, affecting {struck}"
    unused = ", ".join(found.unused_columns)
    text += (left_out and f"; excluded: {left_out}") + (unused and f"; columns not used: {unused}")
    return *found.account, text


def _fitted_link_notes(scenario: Scenario) -> Iterator[str]:
    """Yield a note if a notable share of the links' latencies is estimated from distance."""
    shares = links_by_kind(scenario.network, scenario.validators.regions())
    if shares.get("fitted", 0) < _NOTABLY_FITTED:
        return
    text = f"latency: {_percent(shares.pop('fitted'))} of inter-validator links are estimated"
    others = ", ".join(f"{_percent(share)} {kind}" for kind, share in shares.items())
    text += " from distance" + (others and f" ({others})")
    yield text


def _latency_table_notes(scenario: Scenario, source: LatencyTable) -> Iterator[str]:
    """Yield notes on which pairs a latency table covers, and how the others were filled in."""
    table = read_latencies(source)
    pairs = len(table.names) * (len(table.names) - 1)
    has = int((~np.isnan(table.p50_ns)).sum() - (~np.isnan(table.p50_ns.diagonal())).sum())
    what = "round trips" if table.measures == "round_trip" else "one-way delays"
    text = f"{source.short_name} has {what} for {has:,} of the {pairs:,} directed pairs of its "
    repeated = f"; the median is used for {plural(table.repeated, 'pair')} with several rows"
    yield text + plural(len(table.names), "place") + (repeated if table.repeated else "")
    yield from table.account
    kinds = _paths_in_use(scenario).kind
    kinds = kinds[~np.eye(len(kinds), dtype=np.bool_)]
    counts = dict(zip(KINDS, np.bincount(kinds, minlength=len(KINDS)).tolist(), strict=True))
    filled = ", ".join(f"{counts[kind]:,} {how}" for kind, how in _FILLED.items() if counts[kind])
    missing = f"{len(kinds) - counts['given']:,} missing, filled in: {filled}"
    yield f"{len(kinds):,} pairs in use, {missing if filled else 'none missing'}"
    share = links_by_kind(scenario.network, scenario.validators.regions()).get("fitted", 0)
    if share >= _NOTABLY_FITTED:
        yield f"{_percent(share)} of inter-validator links are estimated from distance"
    how = scenario.consensus.dissemination
    if table.bits_per_s is not None and isinstance(how, Mesh) and how.graph is None:
        yield "the table's bandwidths do not limit broadcasts over a mesh"


def _percent(share: float) -> str:
    """Format a fraction of 1 as a percentage, such as `12.5 %` or `under 0.1 %`."""
    if 0 < share < 0.001:
        return "under 0.1 %"
    return f"{share * 100:.1f}".removesuffix(".0") + " %"
