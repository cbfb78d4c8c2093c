"""Times, units, states and directions that a graph file states are kept, or it is refused."""

import json

import networkx as nx
import pytest

import sim
from sim.settings.errors import ScenarioErrors
from tests.engine.worlds import BASE, MS
from tests.readers.graph.test_meaning import ABC, account, edge, gml, graphml, peers, underlay


def delays(graph):
    return {a + b: ns / MS for a, b, ns in graph.edges.data("delay_ns")}


def gexf(*edges, nodes=ABC):
    body = f"<nodes>{nodes}</nodes><edges>{''.join(edges)}</edges>"
    return f'<gexf><graph defaultedgetype="directed">{body}</graph></gexf>'


def value(ms, when="", name="latency_ms"):
    return f'<attvalue for="{name}" value="{ms}" {when}/>'


def link(ends, values, when="", spells=""):
    inner = f"{spells}<attvalues>{values}</attvalues>"
    return f'<edge source="{ends[0]}" target="{ends[1]}" {when}>{inner}</edge>'


STEP = gexf(link("ab", value(50, 'start="5"') + value(10, 'start="0" end="5"')))
BC = link("bc", value(2))
SPELLS = '<spells><spell end="2"/><spell start="6" endopen="8"/></spells>'
DATED = gexf(link("ab", value(1), 'end="2024-03-01"'), BC)
LATE_C = ABC.replace('"c"', '"c" start="3"')


@pytest.mark.parametrize(
    ("text", "at_times"),
    [
        (STEP, {"1": {"ab": 10}, "5": {"ab": 50}, "9.5": {"ab": 50}}),
        (gexf(link("ab", value(10) + value(50, 'start="5"'))), {"1": {"ab": 10}, "6": {"ab": 50}}),
        (
            gexf(link("ab", value(10), 'start="1" end="5"'), link("ab", value(50), 'start="6"')),
            {"5": {"ab": 10}, "6": {"ab": 50}},
        ),
        (gexf(link("ab", value(1), spells=SPELLS), BC), {"7": {"ab": 1, "bc": 2}, "8": {"bc": 2}}),
        (gexf(link("ab", value(1), 'timestamps="&lt;[1, 3]>"'), BC), {"2": {"bc": 2}}),
        (gexf(link("ab", value(1), 'intervals="&lt;[1, 3]; [7, 9]>"'), BC), {"5": {"bc": 2}}),
        (DATED, {"2024-03-01": {"ab": 1, "bc": 2}, "2024-03-02": {"bc": 2}}),
        (gexf(link("ab", value(1)), BC, nodes=LATE_C), {"2": {"ab": 1}}),
    ],
    ids=range(8),
)
def test_a_graph_that_changes_needs_a_time(text, at_times):
    with pytest.raises(ScenarioErrors, match=r"over time.*`snapshot: TIME`"):
        underlay(text)
    for time, expected in at_times.items():
        assert delays(underlay(text, snapshot=time)) == expected


@pytest.mark.parametrize(
    ("text", "time", "message"),
    [
        (DATED, "2024", "uses dates"),
        (STEP, "2024-01-01", "uses numeric times"),
        (gexf(link("ab", value(1), 'start="3"')), "2", "no edges at time 2"),
        (gexf(BC), "2", "only to dynamic GEXF"),
        ("a b 1ms", "2", "only to dynamic GEXF"),
    ],
    ids=range(5),
)
def test_a_time_that_does_not_fit_is_refused(text, time, message):
    with pytest.raises(ScenarioErrors, match=message):
        underlay(text, snapshot=time)


@pytest.mark.parametrize(("text", "time"), [(STEP, "1"), (STEP, "1.5"), (DATED, "'2024-03-01'")])
def test_a_scenario_gives_the_time_as_the_file_does(text, time, tmp_path):
    (tmp_path / "net").write_text(text.replace('"directed"', '"undirected"'))
    scenario = f"network: {{delays: {{kind: graph, file: net, snapshot: {time}}}}}"
    (tmp_path / "s.yaml").write_text(scenario + "\nvalidators: {count: 4, placement: [a, b]}")
    found = sim.regions("a", "b", scenario=sim.load_scenario(tmp_path / "s.yaml"))
    assert found["rtt_p50_ms"][0] == (20 if text == STEP else 2)


def node_link(**own):
    links = [{"source": "a", "target": "b", "latency": 3000}]
    return json.dumps({"nodes": ["a", "b"], "links": links, **own})


def gml_with(head, own="latency 3000"):
    return gml(['label "a"', 'label "b"'], (0, 1, own), head=head)


@pytest.mark.parametrize(
    "text",
    [
        graphml(ABC + edge("a", "b", 3000) + '<data key="latency_unit">us</data>').replace(
            "_ms", ""
        ),
        gml_with('delayUnits "microseconds"'),
        gml_with('units [ latency "us" ]'),
        node_link(graph={"unit": "us"}),
        node_link(graph=[["time_unit", "us"]]),
        node_link(units={"latency": "us", "bandwidth": "Mbit/s"}),
        "# latencies are in us\nfrom,to,latency\na,b,3000",
    ],
    ids=range(7),
)
def test_the_unit_that_a_graph_declares_counts_and_a_key_may_not_contradict_it(text):
    assert delays(underlay(text))["ab"] == delays(underlay(text, unit="us"))["ab"] == 3
    with pytest.raises(ScenarioErrors, match=r"`unit: ms` contradicts .* `units: {latency: ms}`"):
        underlay(text, unit="ms")
    assert delays(underlay(text, unit="ms", units={"latency": "ms"}))["ab"] == 3000


def test_a_graph_declares_other_units_and_round_trips():
    head = 'bandwidth_unit "Mbit/s" loss_unit "%" units "km"'
    own = underlay(gml_with(head, "delay 1 bw 5 loss 0.1"), unit="ms")["a"]["b"]
    assert own == {"delay_ns": MS, "bits_per_s": 5 * 10**6, "loss_ppb": 10**6}
    with pytest.raises(ScenarioErrors, match="add `measures: round_trip`"):
        underlay(gml_with('latency_type "RTT"'), unit="us")
    assert delays(underlay("# probed every 5 s\na b 3", unit="ms"))["ab"] == 3


def test_a_graph_of_networkx_declares_its_unit_too():
    graph = nx.Graph([("a", "b", {"latency": 3000})], latency_unit="us")
    keys = {"network": {"delays": {"kind": "graph", "file": graph}}, "validators": {"count": 4}}
    assert sim.regions("a", "b", scenario=sim.load_scenario(BASE | keys))["rtt_p50_ms"][0] == 6


def triangle(column, usual, odd, odd_ms=1):
    return f"from,to,delay_ms,{column}\na,b,10,{usual}\nb,c,20,{usual}\na,c,{odd_ms},{odd}"


@pytest.mark.parametrize(
    ("column", "usual", "odd"),
    [
        ("active", "true", "false"),
        ("is_enabled", "1", "0"),
        ("Disabled", "", "yes"),
        ("oper_status", "up", "DOWN"),
        ("state", "established", "out of service"),
    ],
)
def test_an_edge_that_is_out_of_service_is_left_out(column, usual, odd):
    text = triangle(column, usual, odd)
    graph = underlay(triangle(column, usual, odd, odd_ms=-1))
    assert delays(graph) == {"ab": 10, "ba": 10, "bc": 20, "cb": 20}
    assert f"1 row that `{column}` marks as out of service (line 4)" in account(graph)
    assert underlay(text, columns={"status": "none"}).has_edge("a", "c")
    assert underlay(text, where=((column, (odd,)),)).has_edge("a", "c")


@pytest.mark.parametrize(
    ("column", "usual", "odd"),
    [
        ("state", "TX", "CA"),
        ("up", "100", "0"),
        ("status", "planned", "planned"),
        ("direction", "inbound", "outbound"),
        ("type", "fibre", "both"),
    ],
)
def test_other_columns_with_such_names_change_nothing(column, usual, odd):
    assert underlay(triangle(column, usual, odd)).size() == 6


@pytest.mark.parametrize(
    ("column", "usual", "odd"),
    [("bidirectional", "no", "yes"), ("two_way", "0", "1"), ("direction", "one-way", "both")],
)
def test_an_edge_that_is_not_bidirectional_leads_one_way_even_among_peers(column, usual, odd):
    assert set(delays(underlay(triangle(column, usual, odd)))) == {"ab", "bc", "ac", "ca"}
    assert set(delays(peers(triangle(column, usual, usual)))) == {"ab", "bc", "ac"}
    assert underlay(triangle(column, usual, odd), directed=False).size() == 6


def test_an_edge_of_yed_leads_where_its_arrow_points():
    drawn = edge("a", "b", 1, inner='<y:Arrows source="standard" target="none"/>')
    assert delays(underlay(graphml(ABC + drawn, "directed"))) == {"ba": 1}


NOT_PLANNED = {"where": (("status", ("not planned",)),)}
ENDS = {"columns": {"from": "column 1", "to": "column 2"}}
EDGES_ADVICE = "`columns: {from: column 1, to: column 2}`"


@pytest.mark.parametrize(
    ("text", "advice", "settled", "links"),
    [
        (triangle("status", "up", "planned"), "{status: [not planned]}", NOT_PLANNED, 4),
        (triangle("status", "", "planned"), "{status: [not planned]}", NOT_PLANNED, 4),
        (
            gml(["active 1", "active 0"], (0, 1, "")),
            "this node is marked as out of service",
            {"columns": {"status": "none"}},
            2,
        ),
        (
            triangle("oneway", "True", "False"),
            "`columns: {directed: oneway}`",
            {"columns": {"directed": "oneway"}},
            4,
        ),
        (
            "from,to,directed,bidirectional\na,b,yes,yes",
            "contradicts this direction",
            {"columns": {"directed": "none"}},
            2,
        ),
        (
            triangle("reverse_delay_ms", 1, 2),
            "of the reverse direction",
            {"columns": {"delay": "delay_ms"}},
            6,
        ),
        (
            triangle("timeset", "<[1]>", "<[2]>"),
            "{timeset: '<[1]>'}",
            {"where": (("timeset", ("<[1]>",)),)},
            4,
        ),
        ("# 0\n1 10\n2 10\n# 1\n3 10", "LGL", ENDS, 6),
        ("# 0\n1 1\n2 1", "LGL", ENDS, 3),
        ("0 1 2\n1 2 3\n2 3 4", "this is a matrix", ENDS | {"unit": "ms"}, 6),
        ("# hub\nash 2.5\nbox 4", EDGES_ADVICE, ENDS, 4),
        ("4 3\n1 2\n1 3\n1 4", '{line: "> 1"}', {"where": (("line", ("> 1",)),)}, 6),
        ("4 3\n1 2\n1 3\n1 4", EDGES_ADVICE, ENDS, 8),
        ("0 10 40\n10 0 12\n40 12 0", EDGES_ADVICE, ENDS | {"unit": "ms"}, 4),
    ],
    ids=range(14),
)
def test_a_doubt_is_refused_with_the_key_that_settles_it(text, advice, settled, links):
    with pytest.raises(ScenarioErrors) as raised:
        peers(text)
    assert advice in str(raised.value)
    assert peers(text, **settled).size() == links


@pytest.mark.parametrize(
    "text",
    [
        "0 10 41\n11 0 12\n40 13 0",
        "0.3,10,41\n11,0.2,12\n40,13,0.4",
        "1 1 0\n1 1 1\n0 1 1",
        "0ms 10ms 40ms\n10ms 0ms 12ms\n40ms 12ms 0ms",
        "A,B,C\n0,10,40\n10,0,12\n40,12,0",
        "0,1,2\n0,10,40\n10,0,12\n40,12,0",
        "A 0 10 40\nB 10 0 12\nC 40 12 0",
        "0 10 41 5\n11 0 12 6\n40 13 0 7\n4 5 6 0",
    ],
)
def test_a_matrix_is_not_a_list_of_edges(text):
    with pytest.raises(ScenarioErrors, match="this is a matrix"):
        peers(text, unit="ms")


@pytest.mark.parametrize(
    ("text", "links"),
    [
        ("0 1 10\n1 2 12\n0 2 40", 6),
        ("1 2 1\n2 3 1\n3 1 1", 6),
        ("from,to,delay\n0,10,40\n10,0,12\n40,12,0", 4),
        ("# ring\n0 1\n1 2\n2 0", 6),
        ("# core\n0 1\n# leaves\n1 2\n1 3", 6),
        ("# core\na b\n# leaves\nb c", 4),
        ("3 2\n2 1\n1 3\n3 4", 8),
    ],
)
def test_ordinary_edge_lists_are_not_taken_for_other_formats(text, links):
    assert peers(text, unit="ms").size() == links
