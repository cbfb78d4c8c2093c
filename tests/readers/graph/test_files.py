"""Graphs in files and from Python: every format, their units, their errors, and stored runs."""

from __future__ import annotations

import bz2
import gzip
import json
import lzma
from pathlib import Path
from textwrap import indent
from typing import Any

import networkx as nx
import pytest

import sim
from sim.scenario.geography import network_tables, peers_of
from sim.scenario.hardware import hardware_of
from sim.scenario.notes.data_notes import data_notes
from sim.settings.errors import ScenarioErrors
from sim.world.network.graphs import GraphFile, read_graph
from tests.engine.worlds import BASE, MS, scenario

GML = """# A comment
graph [
  directed 0
  node [ id 7 label "a" graphics [ x 1 ] ]
  node [ id 8 label "b" ]
  edge [ source 7 target 8 latency "5 ms" bandwidth "8 Mbit" ]
]"""
GRAPHML = """<?xml version="1.0" encoding="UTF-8"?>
<graphml xmlns="http://graphml.graphdrawing.org/xmlns">
  <key id="d0" for="edge" attr.name="rtt_ms" attr.type="double"/>
  <key id="d1" for="edge" attr.name="bandwidth (Mbps)"><default>8</default></key>
  <graph edgedefault="undirected">
    <node id="a"/><node id="b"/>
    <edge source="a" target="b"><data key="d0">10.0</data></edge>
  </graph>
</graphml>"""
LINK = {"latency-ms": 5.0, "bandwidth-bytes-per-second": 1_000_000}
ONE_EDGE = {
    "gml": GML,
    "gml with BOM and CRLF": "\ufeff" + GML.replace("\n", "\r\n"),
    "inline gml": "network:\n  graph:\n    inline: |\n" + indent(GML, 6 * " ") + "\nhosts: {}",
    "graphml": GRAPHML,
    "gzip": gzip.compress(GRAPHML.encode()),
    "xz": lzma.compress(GML.encode()),
    "leios json": json.dumps(
        {"nodes": {"a": {"stake": None, "producers": {"b": LINK}}, "b": {"producers": {"a": LINK}}}}
    ),
    "leios yaml": f"nodes:\n a:\n  producers:\n   b: {LINK}\n b:\n  producers:\n   a: {LINK}\n",
    "bare list": "# peers\na b 5.E0ms 8Mbit/s # fibre\n",
    "spaced units": "a  b 5 ms 8 Mbit/s",
    "csv": 'To,From,Latency (ms),bandwidth_mbps\n"b",a,5,8\n',
    "tsv": "source\ttarget\tdelay\tbw\na\tb\t5000 us\t0.008 Gbps\n",
    "ends a and b": "a,b,latency_us,bandwidth (MB/s)\na,b,5000,1\n",
    "mean ping": "id,node_a,node_b,avg_ping_ms,bw_mbps\n7,a,b,10,8\n",
    "mean latency": "from,to,latency_mean_ms,bw\na,b,5,8 Mbit/s\n",
    "networkx": "a b {'latency': '5 ms', 'bandwidth_kbps': 8e3}",
    "bzip2": bz2.compress(GML.encode()),
    "numpy": "a b {'latency_ms': np.float64(5.0), 'meta': {'latency': 9}, 'bw_bps': 8000000}",
    "dictionary in csv": "a,b,\"{'latency': '5 ms', 'bw': '8 Mbit'}\"",
    "capitals": "SOURCE,TARGET,LATENCY_MS,BW_MBPS\na,b,5,8",
    "joined names": "src dst latencyms bwmbps\na b 5 8",
    "decimal commas": "from;to;latency (s);bandwidth (Gbit/s)\na;b;0,0050;0,008",
    "decimal commas and blanks": "a b 5,0ms 8,0Mbit/s",
    "points and tabs": "a\tb\t5.000 ms\t8.000 Mbit/s",
    "header in a comment": "# made by hand\n# source target rtt_ms bw_mbps\na b 10 8",
    "comment with a prefix": "% Format: <i> <j> <rtt_ms> <bw_mbps>\na b 10 8",
    "unit in a comment": "# latency in ms\na b 5 8Mbit/s",
    "multiple in a comment": "# 10K peers, model M\na b 5ms 8Mbit/s",
    "title and units": "Links\n\nfrom_node,to_node,latency,bw\n,,ms,Mbit/s\na,b,5,8\nTotal,,5,8",
    "units behind blanks": "from to latency (ms) bandwidth [MB/s]\na b 5 1",
    "other ends": "Anfang;Ende;latency_ms;bw_mbps\na;b;5;8",
    "joined files": "from,to,delay,bw\na,b,5ms,8Mbit\nfrom,to,delay,bw\nb,a,5ms,8Mbit",
    "markdown": "| from | to | delay | bw |\n|---|---|---|---|\n| a | b | 5 ms | 8 Mbit/s |",
    "json rows": json.dumps([{"from": "a", "to": "b", **LINK}]),
    "units of shadow": GML.replace("5 ms", "5000 \u03bcs").replace("8 Mbit", "8 megabit"),
    "binary units of shadow": GML.replace("8 Mbit", "7812.5 Kibit"),
    "long binary units": GML.replace("8 Mbit", "7812.5 kibibit"),
    "inline graphml": f"<shadow><topology><![CDATA[{GRAPHML}]]></topology><node id='h'/></shadow>",
    "keys without names": GRAPHML.replace(' attr.name="rtt_ms"', "").replace("d0", "rtt_ms"),
    "links by position": json.dumps(
        {"nodes": [{"id": "b"}, {"id": "a"}], "links": [{"source": 1, "target": 0, **LINK}]}
    ),
}
SHADOW = """graph [
  node [ id 0 host_bandwidth_up "100 Mbit" host_bandwidth_down "1 Gbit" ]
  node [ id 1 ]
  node [ id 2 host_bandwidth_up "20 Mbit" host_bandwidth_down "20 Mbit" ]
  edge [ source 0 target 0 latency "1 ms" packet_loss 0.0 ]
  edge [ source 0 target 1 latency "10 ms" packet_loss 0.01 jitter "0 ms" bandwidth "9 Mbit" ]
  edge [ source 1 target 2 latency "20 ms" packet_loss 0.02 bandwidth "7 Mbit" ]
  edge [ source 0 target 2 latency "50 ms" packet_loss 0.0 ]
]"""


def saved(folder: Path, content: str | bytes, name: str = "graph") -> str:
    (folder / name).write_bytes(content.encode() if isinstance(content, str) else content)
    return str(folder / name)


def mesh(graph: Any) -> dict[str, Any]:
    return {"dissemination": {"kind": "mesh", "graph": graph}}


@pytest.mark.integration
@pytest.mark.parametrize("form", ONE_EDGE)
def test_every_format_gives_the_same_graph(form: str, tmp_path: Path) -> None:
    graph = read_graph(GraphFile(file=saved(tmp_path, ONE_EDGE[form])))
    own = {"delay_ns": 5 * MS, "bits_per_s": 8_000_000}
    assert list(graph.edges.data()) == [("a", "b", own), ("b", "a", own)]


@pytest.mark.parametrize(
    ("content", "errors"),
    [
        (
            'graph [\nnode [ id 1 ] node [ id 1 ]\nedge [ source 1 target 3 latency "fast" ]\n]',
            [
                "2:15: column `id`: an earlier node",
                "3:1: column `latency`: `fast` is not a number",
                "3:1: column `target`: `3` is not a node",
            ],
        ),
        (
            GRAPHML.replace('"b"/>', '"a"/>').replace("10.0", "fast"),
            [
                "6:19: column `id`: an earlier node",
                "7:5: column `rtt_ms`: `fast` is not a number",
                "7:5: column `target`: `b` is not a node",
            ],
        ),
        (
            "a b 5\nb c 6\nc d -1ms\nd",
            [" the numbers in `column 3` have no unit", "3:3: column `column 3`: `-1ms`", "4:2: "],
        ),
        (
            "a b 5ms\na b 6ms\nb c 1ms 3MB/x",
            ["2:1: column `column 1`: an earlier edge", "3:4: column `column 4`: `3MB/x` is not a"],
        ),
        (
            "nodes:\n  a:\n    producers:\n      b: {latency-ms: x}",
            [" row 1, column `latency-ms`: `x`", " row 1, column `source`: `b` is not a node"],
        ),
        ('{"nodes": [1]}', [" expected `nodes` with `edges` or `links`"]),
        ('{"nodes": [{"id": 1}], "links": [{"source": 1}]}', [" row 1, column `target`"]),
        ("<graphml>\n<graph></graphml>", ["2:10: not valid XML"]),
        ('<!DOCTYPE g [<!ENTITY a "b">]><graphml/>', [" XML entities are not supported"]),
        ("graph [\n node [ id 1 ", ["1:7: not valid GML: the graph lacks a closing"]),
        ("NODES (\n a\n)\nLINKS (\n L1 a b\n)", ["5:1: expected `id ( ... )`"]),
        ("", [" there are no edges"]),
        ('digraph {\n graph [rankdir="LR"]\n a -> b\n}', [" the Graphviz DOT format"]),
        ("*Vertices 2\n*Edges\n1 2", [" the Pajek format"]),
        (",a,b,c\na,0,1,1\nb,1,0,1\nc,1,1,0", [" this is a matrix"]),
        (gzip.compress(GML.encode())[:-20], [" the compressed file is corrupt or truncated"]),
        (gzip.compress(b" " * (17 << 20)), [" larger than 16 MiB"]),
        (
            "".join(f"{n} {n + 1}\n" for n in range(5_000)),
            [" the graph exceeds the limit of 5,000 nodes"],
        ),
        # Reading stops at the limit, before it comes to the flaw at the end.
        ("a,b\n" * 201_000 + '"', [" the graph exceeds the limit of 5,000 nodes or 200,000 edges"]),
    ],
    ids=lambda value: value[0][:22] if isinstance(value, list) else "",
)
def test_all_errors_come_with_their_places(content: Any, errors: list[str], tmp_path: Path) -> None:
    with pytest.raises(ScenarioErrors) as raised:
        scenario(tmp_path, consensus=mesh({"file": saved(tmp_path, content)}))
    for error, expected in zip(raised.value.errors, errors, strict=True):
        assert f"graph:{expected}" in error.message


@pytest.mark.parametrize(
    ("how", "message"),
    [
        ({}, "needs either `fanout` or `graph`"),
        (
            {"graph": {"generator": "regular", "degree": 4}},
            "must be less than the number of validators",
        ),
        ({"graph": {"generator": "scale_free", "degree": 3}}, "must be even"),
        ({"graph": {"generator": "regular", "degree": 2, "rewired": "1 %"}}, "applies only to"),
        ({"graph": nx.path_graph(5)}, "has 5 nodes for 4 validators"),
        ({"graph": {"file": "missing.gml"}}, "No such file"),
    ],
)
def test_a_mesh_that_does_not_fit_is_refused(how: dict[str, Any], message: str) -> None:
    with pytest.raises(ScenarioErrors, match=message):
        sim.load_scenario(BASE | {"consensus": {"dissemination": {"kind": "mesh", **how}}})


def test_the_underlying_network_gives_places_paths_and_links(tmp_path: Path) -> None:
    delays = {"kind": "graph", "file": saved(tmp_path, SHADOW)}
    asked = scenario(tmp_path, network={"delays": delays}, validators={"placement": None})
    assert asked.validators.regions() == ["node-0", "node-0", "node-2", "node-2"]
    tables = network_tables(asked.network, ["node-0", "node-2"])
    assert tables.median_ns.tolist() == [[MS, 30 * MS], [30 * MS, 300_000]]
    assert tables.loss_ppb[0].tolist() == [0, round((1 - 0.99 * 0.98) * 1e9)]
    assert tables.flow_bits_per_s is not None
    assert tables.flow_bits_per_s[0].tolist() == [0, 7_000_000]
    links = [each.bandwidth_bits_per_s for each in hardware_of(asked.network, asked.validators)]
    assert links == [10**8, 10**8, 2 * 10**7, 2 * 10**7]
    assert data_notes(asked)[0].endswith("at 2 of 3 nodes")
    assert "`latency` as delay (1 ms to 50 ms)" in data_notes(asked)[-1]
    assert data_notes(asked)[-1].endswith("not used: jitter")
    with pytest.raises(ScenarioErrors, match="the graph has no node `aws:us-gov-west-1`"):
        scenario(tmp_path, network={"delays": delays})


def test_nodes_are_matched_by_name_or_in_natural_order_and_give_their_stakes(
    tmp_path: Path,
) -> None:
    ring = nx.cycle_graph(["n10", "n2", "n1", "n9"])
    nx.set_node_attributes(ring, {name: int(name[1:]) * 10**6 for name in ring}, "stake")
    asked = sim.load_scenario(BASE | {"consensus": mesh(ring)})
    assert asked.validators.stake.amounts == (10**6, 2 * 10**6, 9 * 10**6, 10**7)
    assert "amounts" not in asked.to_yaml()
    equal = {"validators": {"count": 4, "stake": {"kind": "equal"}}, "consensus": mesh(ring)}
    assert sim.load_scenario(BASE | equal).validators.stake.kind == "equal"
    listed = {"file": saved(tmp_path, "name,stake\nn9,5\nn1,5\nn10,5\nn2,5\n", "validators.csv")}
    more = {"validators": listed, "ledger": {"min_stake": 1}, "consensus": mesh(ring)}
    asked = sim.load_scenario(BASE | more)
    peers = peers_of(asked.consensus.dissemination, asked.validators)
    assert peers is not None
    assert list(peers[0]) == [1, 2]
    assert data_notes(asked)[-3].endswith("0 is `n9`; the nodes' stakes are not used")
    misspelt = mesh(nx.relabel_nodes(ring, {"n9": "N9"}))
    with pytest.raises(ScenarioErrors, match="but not `N9`; no node is named `n9`"):
        sim.load_scenario(BASE | more | {"consensus": misspelt})


def test_stakes_with_decimals_keep_their_proportions() -> None:
    ring = nx.cycle_graph(4)
    nx.set_node_attributes(ring, dict(enumerate([0.4, 0.25, 0.2, 0.15])), "stake")
    asked = sim.load_scenario(BASE | {"consensus": mesh(ring), "ledger": {"min_stake": 1}})
    assert asked.validators.stake.amounts == (40, 25, 20, 15)


@pytest.mark.slow
def test_a_run_keeps_its_graphs(tmp_path: Path) -> None:
    delays = {"kind": "graph", "file": saved(tmp_path, SHADOW)}
    more = {"network": {"delays": delays}, "validators": {"count": 4}, "duration": "1 s"}
    run = sim.run(BASE | more | {"consensus": mesh(nx.cycle_graph(4))}, out=tmp_path)
    Path(delays["file"]).unlink()
    assert len(list(run.path.glob("*/inputs/*"))) == 2
    assert sim.verify(run.path).exit_code == 0


@pytest.mark.parametrize(
    ("opening", "node", "closing"),
    [
        ("graph [\n", "node [ id {} ]\n", "?"),
        ("<graphml><graph>", '<node id="{}"/>', "<"),
        ("<gexf><graph><nodes>", '<node id="{}"/>', "<"),
        ("NODES (\n", "n{}\n", "? ?\n)\nLINKS (\n"),
        ("nodes:\n", "- id: {}\n  name: a\n", "links: ["),
        ("nodes:\n  # Leios\n", "  n{}:\n    stake: 1\n", "  ["),
        ("nodes: [", "{{id: {}, name: a}}, ", "{"),
        ('{"links": [], "nodes": [', '{{"id": {}}}, ', "5]}"),
    ],
    ids=range(8),
)
def test_reading_stops_at_the_node_limit(
    opening: str, node: str, closing: str, tmp_path: Path
) -> None:
    flawed = opening + "".join(map(node.format, range(5_001))) + closing
    with pytest.raises(ScenarioErrors, match="exceeds the limit of 5,000 nodes"):
        read_graph(GraphFile(file=saved(tmp_path, flawed)))
