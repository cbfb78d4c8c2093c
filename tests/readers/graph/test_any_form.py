"""A graph gives the same network in every form in which it is saved, or else a refusal.

NetworkX writes the files where it can. The expected delays come from Floyd and Warshall's method.
"""

from __future__ import annotations

import csv
import io
import json
from random import Random

import networkx as nx
import numpy as np
import pytest

from sim.settings.errors import ScenarioErrors
from sim.settings.input_files import InputPath
from sim.world.network.graphs import Underlay, read_graph, shortest_paths

LABELS = (
    ["Oslo", "Rome", "Bern", "Lima", "Kyiv", "Doha"],
    ["New York", "São Paulo", "St. John's", "A & B", "Node 1", "Node 2"],
    ["Alton,+AA1", "Brook,+BB2", "Carey,+CC3", "Dover,+DD4", "Ely,+EE5", "Fife,+FF6"],
    ["a", "b", "u", "v", "s", "d"],
    ["node1", "node2", "node3", "node4", "node5", "node6"],
    ["0", "1", "2", "10", "11", "100"],
)
DELAYS = (
    ("latency_ms", lambda us: us / 1e3),
    ("LATENCY_US", lambda us: us),
    ("rttMs", lambda us: us / 500),
    ("delay", lambda us: f"{us / 1e3} ms"),
    ("rtt", lambda us: f"{2 * us}us"),
    ("one_way_s", lambda us: np.float64(us / 1e6)),
)
BANDWIDTHS = (
    ("bandwidth_mbps", lambda mbit: mbit),
    ("bw", lambda mbit: f"{mbit / 8} MB/s"),
    ("capacity_bytes_per_second", lambda mbit: mbit * 125_000),
)
ENDS = (("source", "target"), ("From", "To"), ("src_node", "dst_node"), ("node_a", "node_b"))


def random_links(rng, names, is_directed):
    """Return a ring and some chords, each with its ends, microseconds and megabits per second."""
    pairs = list(zip(names, names[1:] + names[:1], strict=True))
    pairs += [tuple(rng.sample(names, 2)) for _ in range(rng.randrange(5))]
    if not is_directed:
        pairs = [tuple(rng.sample(pair, 2)) for pair in pairs]
    rng.shuffle(pairs)
    delays_us = rng.sample(range(1, 90_000), len(pairs))
    return [(*pair, us, rng.randrange(1, 999)) for pair, us in zip(pairs, delays_us, strict=True)]


def expected(names, links, is_directed):
    """Return the delay in microseconds and the bandwidth of the fastest path for each pair."""
    best = {(a, b): (np.inf, 0) for a in names for b in names}
    for a, b, us, mbit in links:
        for pair in [(a, b)] if is_directed else [(a, b), (b, a)]:
            best[pair] = min(best[pair], (us, mbit))
    for via in names:
        for a, b in best:
            legs = best[a, via], best[via, b]
            best[a, b] = min(best[a, b], (legs[0][0] + legs[1][0], min(legs[0][1], legs[1][1])))
    return {pair: values for pair, values in best.items() if pair[0] != pair[1]}


def as_networkx(rng, names, links, is_directed):
    delay, of_us = rng.choice(DELAYS)
    bandwidth, of_mbit = rng.choice(BANDWIDTHS)
    graph = nx.MultiDiGraph() if is_directed else nx.MultiGraph()
    graph.add_nodes_from(rng.sample(names, len(names)))
    for a, b, us, mbit in links:
        graph.add_edge(a, b, **{delay: of_us(us), bandwidth: of_mbit(mbit)})
    return graph


def numbered(graph):
    return nx.convert_node_labels_to_integers(graph, first_label=700, label_attribute="label")


def as_yed(rng, graph):
    """Draw the labels, and give each edge a direction against the default."""
    ids = {name: f"n{at}" for at, name in enumerate(graph)}
    is_directed = graph.is_directed()
    lines = ['<graphml xmlns:y="y">', f'<graph edgedefault="{"un" * is_directed}directed">']
    for name, id_ in ids.items():
        label = f"<y:NodeLabel><![CDATA[{name}]]></y:NodeLabel>"
        lines.append(f'<node id="{id_}"><data key="g">{label}</data></node>')
    for a, b, own in graph.edges.data():
        data = "".join(f'<data key="{key}">{value}</data>' for key, value in own.items())
        ends = f'source="{ids[a]}" target="{ids[b]}" directed="{str(is_directed).lower()}"'
        lines.append(f"<edge {ends}>{data}</edge>")
    return "\n".join([*lines, "</graph></graphml>"])


def as_node_link(rng, graph):
    own = [{"source": a, "target": b, **values} for a, b, values in graph.edges.data()]
    nodes = [{"id": name} for name in graph]
    key = rng.choice(["links", "edges"])
    document = {"directed": graph.is_directed(), "graph": {}, "nodes": nodes, key: own}
    return json.dumps(document, indent=rng.choice([None, 1]))


def as_leios(rng, graph):
    """Leios has one link for each direction, so parallel ones are left to the other formats."""
    nodes = {name: {"producers": {}} for name in graph}
    for a, b, own in graph.to_directed().edges.data():
        if a in nodes[b]["producers"]:
            return as_node_link(rng, graph)
        nodes[b]["producers"][a] = own
    return json.dumps({"nodes": nodes})


def as_table(rng, graph):
    separator = rng.choice(",;\t ")
    mark = rng.choice(".,") if separator == ";" else "."
    rows = [[*rng.choice(ENDS), *next(iter(graph.edges.data()))[2]]]
    for a, b, own in graph.edges.data():
        rows.append([a, b, *(str(value).replace(".", mark) for value in own.values())])
    order = rng.sample(range(4), 4) if rng.random() < 0.5 else range(4)
    text = io.StringIO()
    text.write(rng.choice(["", "# ", "Links of our network\n\n", "# made in 2024\n"]))
    csv.writer(text, delimiter=separator).writerows([row[at] for at in order] for row in rows)
    return text.getvalue()


def as_dictionaries(rng, graph):
    has_blanks = any(" " in name for name in graph)
    return "\n".join(nx.generate_edgelist(graph, "\t" if has_blanks else " "))


WRITERS = {
    "graphml": lambda rng, graph: "\n".join(nx.generate_graphml(graph)),
    "graphml with labels": lambda rng, graph: "\n".join(nx.generate_graphml(numbered(graph))),
    "yed": as_yed,
    "gml": lambda rng, graph: "\n".join(nx.generate_gml(graph)),
    "gexf": lambda rng, graph: "\n".join(nx.generate_gexf(numbered(graph))),
    "node-link": as_node_link,
    "cytoscape": lambda rng, graph: json.dumps(nx.cytoscape_data(graph)),
    "leios": as_leios,
    "table": as_table,
    "dictionaries": as_dictionaries,
}
EDGE_LISTS = ("table", "dictionaries")


@pytest.mark.integration
@pytest.mark.parametrize("form", WRITERS)
def test_a_graph_never_becomes_another_network(form):
    read = 0
    cases = 40 if form == "table" else 12
    for seed in range(cases):
        rng = Random(f"{form} {seed}")
        names = rng.sample(LABELS[seed % len(LABELS)], rng.randint(3, 6))
        is_directed = rng.random() < 0.5
        links = random_links(rng, names, is_directed)
        text = WRITERS[form](rng, as_networkx(rng, names, links, is_directed))
        path = InputPath("graph")
        path.content = text.encode(rng.choice(["utf-8", "utf-8-sig", "utf-16"]))
        # An edge list cannot say whether it is directed.
        stated = is_directed if form in EDGE_LISTS else None
        try:
            graph = read_graph(Underlay(kind="graph", file=path, directed=stated))
        except ScenarioErrors:
            continue
        read += 1
        places = [f"node-{name}" if name.isdecimal() else name for name in names]
        assert sorted(graph) == sorted(places), text
        paths = shortest_paths(graph, places)
        for (a, b), (us, mbit) in expected(names, links, is_directed).items():
            at = names.index(a), names.index(b)
            assert (paths.p50_ns[at], paths.bits_per_s[at]) == (2_000 * us, mbit * 10**6), text
    # A table may leave its decimal mark in doubt, or whether `s` after a number is a node.
    assert read >= (0.9 * cases if form == "table" else cases)


def test_the_order_of_edges_does_not_choose_among_equally_fast_paths():
    lines = ["a b 1ms 5Mbit", "b d 1ms 5Mbit", "a c 1ms 9Mbit", "c d 1ms 9Mbit"]
    for order in (lines, lines[::-1]):
        path = InputPath("graph")
        path.content = "\n".join(order).encode()
        paths = shortest_paths(read_graph(Underlay(kind="graph", file=path)), ["a", "d"])
        assert paths.bits_per_s[0, 1] == 9 * 10**6
