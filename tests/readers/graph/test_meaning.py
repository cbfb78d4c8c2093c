"""What a graph file means is kept, or the file is refused with the key that settles it."""

from __future__ import annotations

import json
from math import pi
from textwrap import indent

import polars as pl
import pytest

import sim
from sim.scenario.geography import network_tables, peers_of
from sim.scenario.hardware import hardware_of
from sim.scenario.notes.data_notes import data_notes
from sim.settings.errors import ScenarioErrors
from sim.settings.input_files import InputPath
from sim.world.network.graphs import GraphFile, Underlay, read_graph, shortest_paths
from tests.engine.worlds import BASE, MS

KM_PER_MS = 299.792458 * 2 / 3
DEGREE_MS = 6371.0088 * pi / 180 / KM_PER_MS
"""The time that light in fibre needs for one degree of a great circle."""


def file(text):
    path = InputPath("graph")
    path.content = text.encode()
    return path


def peers(text, **keys):
    return read_graph(GraphFile(file=file(text), **keys))


def underlay(text, **keys):
    return read_graph(Underlay(kind="graph", file=file(text), **keys))


def delay_ms(graph, source, target):
    return shortest_paths(graph, [source, target]).p50_ns[0, 1] / 2 / MS


def account(graph):
    return "\n".join(graph.graph["account"])


def gml(nodes, *edges, head=""):
    lines = [f"node [ id {at} {node} ]" for at, node in enumerate(nodes)]
    lines += [f"edge [ source {a} target {b} {own} ]" for a, b, own in edges]
    return "\n".join((f"graph [ {head}", *lines, "]"))


def graphml(body, default="undirected"):
    keys = '<key id="l" for="edge" attr.name="latency_ms"/><key id="g" yfiles.type="graphics"/>'
    keys = f'<graphml xmlns:x="x" xmlns:y="y">{keys}'
    return f'{keys}<graph edgedefault="{default}">{body}</graph></graphml>'


def edge(a, b, ms, more="", inner=""):
    return f'<edge source="{a}" target="{b}" {more}><data key="l">{ms}</data>{inner}</edge>'


def loaded(folder, text, validators, **keys):
    (folder / "net").write_text(text)
    delays = {"kind": "graph", "file": str(folder / "net"), **keys}
    return sim.load_scenario(BASE | {"network": {"delays": delays}, "validators": validators})


ABC = '<node id="a"/><node id="b"/><node id="c"/>'


@pytest.mark.parametrize(
    ("text", "nodes"),
    [
        ("from_node,to_node\n0,1\n1,2", ["0", "1", "2"]),
        ("FromNodeId\tToNodeId\nx\ty", ["x", "y"]),
        ("u,v\n0,1\n1,2", ["0", "1", "2"]),
        ("peer1,peer2\nash,box\nbox,fig", ["ash", "box", "fig"]),
        ("node1,node2\nnode2,node3", ["node1", "node2", "node3"]),
        ("a b\nb c", ["a", "b", "c"]),
        ("from,to\ns,d\nd,h", ["d", "h", "s"]),
        ("ash fig\nfrom to\nto fig", ["ash", "fig", "from", "to"]),
        ("a,b,\nb,c,", ["a", "b", "c"]),
        ("sum mean\nmean x\nx y", ["mean", "sum", "x", "y"]),
        ("Node 1,Node 2,5 ms", ["Node 1", "Node 2"]),
        ("Node #1,Node #2", ["Node #1", "Node #2"]),
        ('"New York" Boston 2ms', ["Boston", "New York"]),
        ("(0, 0) (0, 1) {}", ["(0, 0)", "(0, 1)"]),
        ("1.000000000000000000e+01 9.000000000000000000e+00", ["9", "10"]),
    ],
)
def test_a_header_is_not_an_edge_and_an_edge_is_not_a_header(text, nodes):
    assert list(peers(text)) == nodes


@pytest.mark.parametrize("first", ["Anfang Ende", "n1 n2"])
def test_a_first_row_that_no_other_edge_touches_may_be_a_header(first):
    text = f"{first}\nn3 n4"
    with pytest.raises(ScenarioErrors, match=r"graph:1:1: this row may be a header"):
        peers(text)
    assert len(peers(text, columns=dict(zip(("from", "to"), first.split(), strict=True)))) == 2
    assert len(peers(text, columns={"from": "column 1", "to": "column 2"})) == 4


@pytest.mark.parametrize(
    ("text", "keys", "advice", "settled", "ms"),
    [
        ("# RTT to each peer\na b 10ms", {}, "measures: round_trip", {"measures": "round_trip"}, 5),
        ("from,to,latency_us\na,b,10", {"unit": "ms"}, "contradicts", {"unit": None}, 0.01),
        (
            "from,to,latency_us\na,b,10",
            {"unit": "ms"},
            "units: {latency_us: ms}",
            {"units": {"latency_us": "ms"}},
            10,
        ),
        ("from;to;delay_ms\na;b;1,250", {}, "decimal: comma", {"decimal": "comma"}, 1.25),
        ("a b 9ms\na b 6ms", {}, "directed: false", {"directed": False}, 6),
        ("a,b,link_latency_ms\na,b,3", {}, "columns", {"columns": {"delay": "link_latency_ms"}}, 3),
        ("a b {'weight': '3 ms'}", {}, "{delay: weight}", {"columns": {"delay": "weight"}}, 3),
        ("a,b,delay_ms,rtt_ms\na,b,3,8", {}, "contradicts", {"columns": {"delay": "rtt_ms"}}, 4),
    ],
)
def test_a_doubt_is_refused_with_the_key_that_settles_it(text, keys, advice, settled, ms):
    with pytest.raises(ScenarioErrors) as raised:
        peers(text, **keys)
    assert advice in str(raised.value)
    assert peers(text, **keys | settled)["a"]["b"]["delay_ns"] == ms * MS


@pytest.mark.parametrize("odd", ["OSLO", "Oslo.", "\uff2fslo", "<b>Oslo</b>", "Os lo"])
def test_two_spellings_of_a_name_are_not_silently_two_nodes(odd):
    text = f"from,to\n{odd},Bern\nOslo,Rome\nLima,Oslo"
    with pytest.raises(ScenarioErrors, match=r"2:1: .* same as `Oslo`; add `spellings: merge`"):
        peers(text)
    assert list(peers(text, spellings="merge")["Oslo"]) == ["Bern", "Lima", "Rome"]
    assert len(peers(text, spellings="keep")) == 5


def test_a_unit_key_serves_the_attributes_that_have_no_unit():
    text = gml(["", ""], (0, 1, "latency_us 10"), (1, 1, "delay 2"))
    assert list(peers(text, unit="ms").edges.data("delay_ns"))[1:] == [
        ("1", "0", 10_000),
        ("1", "1", 2 * MS),
    ]


@pytest.mark.parametrize(("unit", "bits"), [("KiB/s", 8192), ("MB/s", 8e6), ("Mb/s", 1e6)])
def test_bandwidths_may_be_bytes(unit, bits, tmp_path):
    text = gml(["bandwidthup 125", "bandwidthup 250"], (0, 1, 'latency "8 ms"'))
    asked = loaded(tmp_path, text, {"count": 4}, bandwidth_unit=unit)
    assert hardware_of(asked.network, asked.validators)[0].bandwidth_bits_per_s == 125 * bits


def test_a_data_frame_is_an_edge_list_and_where_selects_edges():
    frame = pl.DataFrame({"src": ["a", "a"], "dst": ["b", "b"], "rtt_ms": [4, 8], "up": ["n", "y"]})
    delays = {"kind": "graph", "file": frame, "where": {"up": "y"}}
    asked = sim.load_scenario(BASE | {"network": {"delays": delays}, "validators": {"count": 4}})
    assert sim.regions("a", "b", scenario=asked)["rtt_p50_ms"].to_list() == [8, 8]


@pytest.mark.parametrize(
    "drawing",
    [
        "<y:ShapeNode><y:NodeLabel/><y:NodeLabel>{}<y:LabelModel/></y:NodeLabel></y:ShapeNode>",
        "<x:List><y:Label><y:Label.Text>{}</y:Label.Text></y:Label></x:List>",
        '<x:List><y:Label Text="{}"/></x:List>',
    ],
)
def test_drawn_labels_are_matched_with_the_validators(drawing, tmp_path):
    nodes = [
        f'<node id="n{at}"><data key="g">{drawing.format(name)}</data></node>'
        for at, name in enumerate(["hub", "ash", "box", "elm"])
    ]
    grouped = f'<node id="group"><graph>{"".join(nodes)}</graph></node>'
    star = graphml(grouped + "".join(edge("n0", f"n{at}", 1) for at in (1, 2, 3)), "directed")
    (tmp_path / "star").write_text(star)
    mesh = {"dissemination": {"kind": "mesh", "graph": {"file": str(tmp_path / "star")}}}
    for names in (["ash", "box", "elm", "hub"], ["n3", "n2", "n1", "n0"]):
        listed = {"file": pl.DataFrame({"name": names, "stake": [10**6] * 4})}
        asked = sim.load_scenario(BASE | {"consensus": mesh, "validators": listed})
        graph = peers_of(asked.consensus.dissemination, asked.validators)
        assert [list(graph[node]) for node in graph] == [[3], [3], [3], [0, 1, 2]]


def test_only_the_nodes_that_share_a_label_lose_it_and_ids_still_name_places(tmp_path):
    nodes = ['label "Rome" bandwidth "5 Mbit"', 'label "Oslo"', 'label "None"', 'label "None"']
    text = gml(nodes, (0, 2, "delay_ms 1"), (2, 3, "delay_ms 5"), (3, 1, "delay_ms 5"))
    assert list(underlay(text)) == ["Rome", "Oslo", "node-2", "node-3"]
    for places in (["Rome", "Oslo"], ["node-0", "node-1"]):
        asked = loaded(tmp_path, text, {"count": 4, "placement": places})
        assert sim.regions(*places, scenario=asked)["rtt_p50_ms"].to_list() == [22, 22]
        assert hardware_of(asked.network, asked.validators)[0].bandwidth_bits_per_s == 5 * 10**6
        assert "`None` is `node-2`" in data_notes(asked)[1]
        assert len(sim.resilience(asked, simulate=False).fewest("network links")) == 1


@pytest.mark.parametrize(
    ("default", "own", "back_ms"),
    [
        ("directed", edge("a", "b", 1), 40),
        ("directed", edge("a", "b", 1, 'directed="false"'), 1),
        ("undirected", edge("a", "b", 1, 'directed="true"'), 40),
        ("directed", edge("a", "b", 1, inner='<y:Arrows source="none" target="none"/>'), 1),
        ("directed", edge("a", "b", 1, inner='<y:Arrows source="none" target="delta"/>'), 40),
    ],
)
def test_an_edge_has_its_own_direction(default, own, back_ms):
    text = graphml(ABC + own + edge("b", "c", 20) + edge("c", "a", 20), default)
    assert delay_ms(underlay(text), "a", "b") == 1
    assert delay_ms(underlay(text), "b", "a") == back_ms
    assert delay_ms(underlay(text, directed=False), "b", "a") == 1


def test_gephi_gives_the_direction_as_a_type():
    graph = underlay("Source,Target,Type,delay_ms\na,b,Directed,1\nb,c,Undirected,1")
    assert list(graph.edges) == [("a", "b"), ("b", "c"), ("c", "b")]


def test_the_fastest_of_parallel_links_serves_both_directions():
    links = (1, 0, "delay_ms 40 bw_mbps 9"), (0, 1, "delay_ms 10 bw_mbps 2")
    graph = peers(gml(["", ""], *links))
    assert graph["0"]["1"] == graph["1"]["0"] == {"delay_ns": 10 * MS, "bits_per_s": 2 * 10**6}
    assert "parallel" in account(graph)


def test_an_edge_list_may_give_each_direction_its_own_delay():
    graph = underlay("a b 10ms\nb a 40ms")
    assert (delay_ms(graph, "a", "b"), delay_ms(graph, "b", "a")) == (10, 40)
    assert "`directed: false` makes them parallel links" in account(graph)


def test_the_loss_of_a_node_applies_to_its_hosts_only(tmp_path):
    nodes = ["packetloss 0.1", "packetloss 0.4", "packetloss 0.2"]
    text = gml(nodes, (0, 1, "delay_ms 1 packetloss 0.0"), (1, 2, "delay_ms 1 packetloss 0.5"))
    network = loaded(tmp_path, text, {"count": 4}).network
    loss = network_tables(network, ["node-0", "node-2"]).loss_ppb[0] / 1e9
    assert loss.tolist() == pytest.approx([0.1, 1 - 0.9 * 0.5 * 0.8])
    assert account(peers(text)).count("not used: packetloss") == 2


def test_shadow_may_forbid_detours():
    triangle = (0, 1, "delay_ms 10"), (1, 2, "delay_ms 10"), (0, 2, "delay_ms 100")
    inline = "network:\n  {}\n  graph:\n    inline: |\n" + indent(gml([""] * 3, *triangle), 6 * " ")
    direct = inline.format("use_shortest_path: false")
    assert delay_ms(underlay(direct), "node-0", "node-2") == 100
    assert delay_ms(underlay(direct, paths="fastest"), "node-0", "node-2") == 20
    assert delay_ms(underlay(inline.format("# use_shortest_path: false")), "node-0", "node-2") == 20
    with pytest.raises(ScenarioErrors, match="use the graph's own file, and add `paths: direct`"):
        underlay("network:\n  use_shortest_path: false\n  graph:\n    file: {path: net.gml}")


def test_shadow_1_takes_no_detours_in_a_complete_graph():
    host = '<data key="bandwidthup">9</data><data key="bandwidthdown">9</data></node>'
    edges = edge("a", "b", 10) + edge("b", "c", 10) + edge("a", "c", 100)
    hosts = graphml(ABC.replace("/>", f">{host}") + edges)
    assert delay_ms(underlay(hosts, bandwidth_unit="KiB/s"), "a", "c") == 100
    assert delay_ms(underlay(graphml(ABC + edges)), "a", "c") == 20


def test_in_leios_a_node_receives_only_from_its_producers():
    text = json.dumps({"nodes": {"a": {}, "b": {"producers": {"a": {"latency-ms": 5}}}}})
    assert list(peers(text).edges) == [("a", "b")]
    assert "the reverse edge is missing for 1 edge" in account(peers(text))
    assert peers(text, directed=False).size() == 2


SNDLIB_XML = """<?xml version="1.0" encoding="ISO-8859-1"?>
<network xmlns="http://sndlib.zib.de/network"><networkStructure>
<nodes coordinatesType="geographical">
<node id="W"><coordinates><x>10</x><y>50</y></coordinates></node>
<node id="E"><coordinates><x>10</x><y>54</y></coordinates></node></nodes>
<links><link id="L"><source>W</source><target>E</target></link></links></networkStructure>
<demands><demand id="D"><source>W</source><target>W</target></demand></demands></network>"""
SNDLIB = """?SNDlib native format; type: network; version: 1.0
NODES (
  W ( 10.00 50.00 )
  E ( 10.00 54.00 )
)
LINKS (
  L ( W E ) 0.00 0.00 0.00 156.00 ( 155.00 156.00 )
)
DEMANDS (
  D ( W W ) 1 195.00 UNLIMITED
)"""
MERIDIAN = gml(['label "W" Latitude 50 Longitude 10', 'label "E" Latitude 54 Longitude 10'])


@pytest.mark.parametrize(
    ("text", "keys", "ms"),
    [
        (MERIDIAN[:-1] + "edge [ source 0 target 1 ] ]", {}, 4 * DEGREE_MS),
        (SNDLIB, {}, 4 * DEGREE_MS),
        (SNDLIB_XML, {}, 4 * DEGREE_MS),
        (SNDLIB, {"detour": 1.5}, 6 * DEGREE_MS),
        ("from,to,Length(Km)\nW,E,1000", {}, 1000 / KM_PER_MS),
        ("from,to,length_m\nW,E,2000", {}, 2 / KM_PER_MS),
        ("from,to,distance\nW,E,100 miles", {}, 160.9344 / KM_PER_MS),
        ("W E {'dist': 400}", {"units": {"dist": "km"}}, 400 / KM_PER_MS),
        ("a,b,delay_ms,km\nW,M,3,9\nM,E,,400", {"derive": "length"}, 3 + 400 / KM_PER_MS),
    ],
)
def test_latencies_are_derived_from_distances_and_labelled(text, keys, ms, tmp_path):
    asked = loaded(tmp_path, text, {"count": 4, "placement": ["W", "E"]}, **keys)
    pair = sim.regions("E", "W", scenario=asked).row(0, named=True)
    assert pair["rtt_p50_ms"] == pytest.approx(2 * ms, abs=1e-5)
    assert pair["kind"] == "derived"
    assert "derived from" in data_notes(asked)[1]


def test_nodes_without_coordinates_need_a_decision():
    nodes = ['label "W" lat 0 lon 10', 'label "M"', 'label "E" lat 0 lon 14']
    text = gml(nodes, (0, 1, ""), (1, 2, ""), (2, 2, ""))
    with pytest.raises(ScenarioErrors, match=r"missing for 1 node \(M\); add `unlocated"):
        underlay(text)
    between = underlay(text, unlocated="neighbours")
    assert delay_ms(between, "W", "M") == pytest.approx(2 * DEGREE_MS)
    assert delay_ms(between, "W", "E") == pytest.approx(4 * DEGREE_MS)
    assert list(underlay(text, unlocated="drop")) == ["E", "W"]
    assert peers(text)["W"]["M"] == {}


@pytest.mark.parametrize(
    ("text", "keys", "message"),
    [
        ("W E {'dist': 400}", {}, "add `units: {dist: km}`"),
        ("a,b,delay_ms,km\nW,M,3,9\nM,E,,400", {}, "3:1: .* add one, or `derive: length`"),
        ("from,to,weight\nW,E,3", {}, "other attributes of edges: weight"),
        (SNDLIB_XML.replace("geographical", "pixel"), {}, "no `latitude` and `longitude`"),
        (SNDLIB.replace("54.00", "354"), {}, "row 2, .* is beyond 90 degrees"),
        ("W E 3ms", {"detour_micro": 2 * 10**6}, "`detour` has no effect"),
        ("W E 3ms", {"unlocated": "drop"}, "`unlocated` has no effect"),
        ("W E 3ms", {"columns": {"name": "x"}}, "has no node attributes"),
        (SNDLIB, {"sheet": "x"}, "has no sheets"),
    ],
)
def test_no_distance_is_guessed_and_no_key_is_ignored(text, keys, message):
    with pytest.raises(ScenarioErrors, match=message):
        underlay(text, **keys)
