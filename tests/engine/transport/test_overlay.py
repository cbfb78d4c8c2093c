"""A mesh with a graph: the hops of broadcasts and of votes, and the cuts that halt the chain."""

from __future__ import annotations

from itertools import combinations
from math import inf
from pathlib import Path
from typing import Any

import networkx as nx
import pytest

import sim
from sim.analysis.cuts import smallest_cut
from sim.engine.probe import Probe
from tests.engine.worlds import BASE, MS, Ran, crash, ran, scenario

RING = "0 1 10ms\n1 2 10ms\n2 3 10ms\n3 4 10ms\n4 5 10ms\n5 6 10ms\n6 0 100ms\n"
FREE = {"kind": "custom", "size": "1000 B", "sign": "0 s", "verify": "0 s"}


def over(folder: Path, edges: str, pauses: Any = None, **more: Any) -> Ran:
    """Run seven validators, of which number 0 proposes first, over a list of edges."""
    (folder / "peers.txt").write_text(edges, encoding="utf-8")
    how = {"kind": "mesh", "graph": {"file": str(folder / "peers.txt")}, **(pauses or {})}
    sections = {
        "duration": "400 ms",
        "validators": {"count": 7},
        "network": {"loss": "0 %", "bandwidth": "10 Gbit/s"},
        "signatures": FREE,
        "consensus": {"dissemination": how, "epoch_blocks": None},
        "record": {"detail": "messages"},
    }
    return ran(folder, **sections | more)


def arrivals_ms(run: Ran) -> dict[int, int]:
    """Return how long the first proposal took to each validator."""
    rows = run.rows("messages", kind="proposal", view=1)
    start_ns = min(row["sent_ns"] for row in rows)
    new = (row for row in rows if row["outcome"] == "delivered")
    return {row["destination"]: round((row["ended_ns"] - start_ns) / MS) for row in new}


def hops(run: Ran, origin: int) -> list[tuple[int, int]]:
    rows = sorted(
        run.rows("messages", kind="vote", view=1, origin=origin), key=lambda r: r["sent_ns"]
    )
    return [(row["source"], row["destination"]) for row in rows]


@pytest.mark.fixed_leaders
def test_messages_follow_the_edges(tmp_path: Path) -> None:
    run = over(tmp_path, RING)
    assert run.verdict == "met", run.evidence
    assert arrivals_ms(run) == {1: 10, 2: 20, 3: 30, 4: 40, 5: 50, 6: 60}
    # Each of 7 edges carries it both ways, except back to where each of 6 validators got it.
    assert len(run.rows("messages", kind="proposal", view=1)) == 2 * 7 - 6
    assert hops(run, 5) == [(5, 4), (4, 3), (3, 2), (2, 1)]


@pytest.mark.fixed_leaders
def test_messages_take_directed_edges_one_way_only(tmp_path: Path) -> None:
    one_way = {"graph": {"file": str(tmp_path / "peers.txt"), "directed": True}}
    run = over(tmp_path, RING, one_way, duration="900 ms")
    assert run.verdict == "met", run.evidence
    assert arrivals_ms(run) == {1: 10, 2: 20, 3: 30, 4: 40, 5: 50, 6: 60}
    assert hops(run, 5) == [(5, 6), (6, 0), (0, 1)]


@pytest.mark.fixed_leaders
@pytest.mark.parametrize(
    "trouble",
    [
        {"faults": [crash([4], "0 s", None)]},
        {"adversaries": [{"kind": "silent", "nodes": {"ids": [4]}}]},
        {"faults": [{"kind": "link_loss", "between": [{"ids": [4]}, {"ids": [5]}], "at": "0 s"}]},
    ],
)
def test_messages_go_around_what_is_lost(trouble: Any, tmp_path: Path) -> None:
    run = over(tmp_path, RING, **trouble)
    assert arrivals_ms(run)[5] == 100 + 10
    assert hops(run, 5)[:3] == [(5, 6), (6, 0), (0, 1)]


def test_a_route_avoids_a_validator_only_while_it_is_down(tmp_path: Path) -> None:
    (tmp_path / "peers.txt").write_text(RING, encoding="utf-8")
    how = {"kind": "mesh", "graph": {"file": str(tmp_path / "peers.txt")}}
    sections = {"validators": {"count": 7}, "consensus": {"dissemination": how}}
    probe = Probe(scenario(tmp_path, **sections, faults=[crash([4], "20 ms", "40 ms")]))
    transport = probe.world.transport
    next_hops = []
    for time_ms in (10, 30, 50):
        probe.run(to_ns=time_ms * MS)
        next_hops.append(transport.paths.overlay.next_hop(transport.nodes[5], 1))
    assert next_hops == [4, 6, 4]


@pytest.mark.integration
@pytest.mark.parametrize("kind", ["tree", "gossip", "mesh"])
def test_a_silent_validator_forwards_nothing(kind: str, tmp_path: Path) -> None:
    sections = {"duration": "100 ms", "validators": {"count": 10}, "signatures": FREE}
    sections |= {"consensus": {"dissemination": {"kind": kind, "fanout": 2}}}
    sections |= {"record": {"detail": "messages"}}

    def proposals(**more: Any) -> list[dict[str, Any]]:
        rows = ran(tmp_path, **sections, **more).rows("messages", kind="proposal", view=1)
        return sorted(rows, key=lambda row: row["ended_ns"])

    honest = proposals()
    silent = {row["destination"] for row in honest[:2]}
    attacked = proposals(adversaries=[{"kind": "silent", "nodes": {"ids": sorted(silent)}}])
    if kind == "mesh":  # Its rows are whole paths, which now go around the silent validators.
        arrived_ns = {row["destination"]: row["ended_ns"] for row in attacked}
        assert any(arrived_ns.get(r["destination"], inf) > 1.2 * r["ended_ns"] for r in honest)
    else:
        assert {row["source"] for row in honest} & silent
        assert not {row["source"] for row in attacked} & silent


@pytest.mark.fixed_leaders
@pytest.mark.integration
def test_an_edge_limits_the_bandwidth_and_pauses_add_to_its_latency(tmp_path: Path) -> None:
    run = over(tmp_path, RING.replace("1 2 10ms", "1 2 10ms 200kbit/s"))
    wire_ms = run.rows("messages", kind="proposal", view=1)[0]["size_bytes"] * 8 / 200
    assert arrivals_ms(run)[1] == 10
    assert arrivals_ms(run)[2] == round(20 + wire_ms) > 50
    paused = arrivals_ms(over(tmp_path, RING, {"poll": "10 ms", "flush": "10 ms"}))
    assert 30 + 3 < paused[3] < 30 + 3 * 20


def test_a_graph_that_falls_apart_halts_the_chain(tmp_path: Path) -> None:
    line = RING.replace("6 0 100ms\n", "")
    run = over(tmp_path, line, duration="2 s", faults=[crash([3], "0 s", None)])
    assert run.metric("blocks_committed") == run.metric("halted_since_ns") == 0


@pytest.mark.integration
@pytest.mark.parametrize(
    ("generator", "protocol"),
    [("small_world", "creto"), ("scale_free", "tendermint"), ("regular", "mysticeti")],
)
def test_generated_graphs_carry_any_protocol(generator: str, protocol: str, tmp_path: Path) -> None:
    how = {"kind": "mesh", "graph": {"generator": generator, "degree": 4}}
    more = {"protocol": {"kind": protocol}, "quorum": None, "validators": {"count": 8}}
    consensus = {"dissemination": how, "epoch_blocks": None}
    run = ran(tmp_path, duration="400 ms", consensus=consensus, **more)
    assert run.verdict == "met", run.evidence
    assert run.metric("blocks_committed") >= 4
    assert run.dropped()["duplicate"] > run.metric("blocks_committed")


@pytest.mark.parametrize("of_nodes", [True, False])
@pytest.mark.parametrize("seed", range(4))
def test_the_cut_is_the_smallest_of_all(seed: int, of_nodes: bool) -> None:
    graph = nx.gnm_random_graph(9, 14, seed)
    weights = [(1 + (node * 7 + seed) % 5) * 10**12 + node for node in graph]
    quorum = 2 * sum(weights) // 3 + 1

    def halts(cut: Any) -> bool:
        left = nx.restricted_view(graph, *((cut, ()) if of_nodes else ((), cut)))
        return all(sum(weights[n] for n in p) < quorum for p in nx.connected_components(left))

    members = list(graph if of_nodes else graph.edges)
    fewest = next(k for k in range(9) if any(map(halts, combinations(members, k))))
    cut = smallest_cut(graph, weights, quorum, of_nodes=of_nodes)
    assert cut is not None
    assert halts(cut.members)
    assert cut.at_least <= len(cut.members) == fewest


def test_the_cut_of_a_large_graph_is_found_but_not_proven() -> None:
    graph = nx.barbell_graph(30, 0)
    graph.add_edge(0, 59)
    cut = smallest_cut(graph, [1] * 60, 41, of_nodes=False)
    assert cut is not None
    assert (cut.members, cut.at_least) == (((0, 59), (29, 30)), 1)
    assert smallest_cut(nx.path_graph(3), [1, 1, 9], 8, of_nodes=False) is None


@pytest.mark.slow
def test_resilience_confirms_the_cuts_by_runs(tmp_path: Path) -> None:
    how = {"kind": "mesh", "graph": nx.barbell_graph(4, 0)}
    below = nx.Graph([("a", "hub"), ("b", "hub"), ("c", "hub"), ("d", "hub")])
    nx.set_edge_attributes(below, "1 ms", "latency")
    asked = BASE | {
        "duration": "500 ms",
        "validators": {"count": 8, "placement": ["a", "b", "c", "d"]},
        "network": {"delays": {"kind": "graph", "file": below}},
        "consensus": BASE["consensus"] | {"dissemination": how},
    }
    found = sim.resilience(asked, largest=1, out=tmp_path, workers=0, progress=False)
    assert found.fewest("peers") in (["3"], ["4"])
    assert found.fewest("peer links") == ["3 - 4"]
    assert found.fewest("network nodes") == ["hub"]
    assert len(found.fewest("network links")) == found.values()["at_least"]["network links"] == 2
    rows = found.frame().rows(named=True)
    assert rows[0]["blocks_per_s"] > 5
    assert [(row["chain"], row["blocks_per_s"]) for row in rows[-4:]] == [("halts", 0)] * 4
    assert "a cut of 1, confirmed by a run: 3 - 4" in str(found)
    assert str(found).count(", confirmed by a run") == 4
