"""`resilience` on a graph of peers, against a search through all combinations of groups."""

from __future__ import annotations

import random
from collections.abc import Collection
from itertools import combinations
from pathlib import Path
from typing import NamedTuple

import networkx as nx
import pytest

import sim
from sim.engine.probe import Probe
from sim.record.tables.recorder import NullRecorder

NETWORKS = 30
MAIN = {
    "ledger": {"min_stake": 1},
    "weights": {"stake": "100 %", "reputation": "0 %", "uptime": "0 %", "cap": "100 %"},
    "quorum": {"adaptive": False},
}
TENDERMINT = {"protocol": {"kind": "tendermint"}, "signatures": {"kind": "ed25519"}}


class Hosted(NamedTuple):
    stakes: list[int]
    hosters: list[str]
    graph: nx.Graph | None
    protocol: dict = MAIN

    def scenario(self, folder: Path) -> sim.Scenario:
        rows = [f"{stake},{hoster}\n" for stake, hoster in zip(*self[:2], strict=True)]
        (file := folder / "v.csv").write_text("stake,hoster\n" + "".join(rows))
        consensus: dict = {"timer_base": "100 ms", "min_block_interval": "50 ms"}
        if self.graph is not None:
            graph = {"file": self.graph, "directed": self.graph.is_directed()}
            consensus["dissemination"] = {"kind": "mesh", "graph": graph}
        validators = {"file": str(file), "unplaced": ["aws:eu-west-1"]}
        settings = {"duration": "500 ms", "validators": validators, "consensus": consensus}
        return sim.load_scenario(settings | self.protocol)

    def halts_without(self, lost: Collection[str]) -> bool:
        left = [node for node, hoster in enumerate(self.hosters) if hoster not in lost]
        parts = [left]
        if self.graph is not None:
            parts = nx.strongly_connected_components(self.graph.to_directed().subgraph(left))
        most = max((sum(self.stakes[node] for node in part) for part in parts), default=0)
        total = sum(self.stakes)
        return 100 * most < 67 * total if self.protocol is MAIN else 3 * most <= 2 * total

    def fewest_by_brute_force(self) -> int:
        names = sorted(set(self.hosters))
        counts = range(len(names) + 1)
        return next(n for n in counts if any(map(self.halts_without, combinations(names, n))))


def drawn(seed: int) -> Hosted:
    """Return two clusters that a few light validators join. One network in five has no graph."""
    rng = random.Random(seed)
    first = range(rng.randint(4, 5))
    second = range(len(first), len(first) + rng.randint(4, 5))
    bridges = range(second.stop, second.stop + rng.randint(1, 3))
    stakes = [rng.randint(20, 30) for _ in range(second.stop)] + [
        rng.randint(1, 5) for _ in bridges
    ]
    hosters = [f"h{node}" if rng.random() < 0.85 else "h0" for node in range(second.stop)]
    hosters += [f"b{rng.randrange(4)}" for _ in bridges]
    graph = nx.DiGraph()
    graph.add_nodes_from(range(bridges.stop))
    for cluster in (first, second):
        nx.add_cycle(graph, cluster)
        graph.add_edges_from(pair for pair in combinations(cluster, 2) if rng.random() < 0.7)
        graph.add_edges_from((each, end) for each in bridges for end in rng.sample(cluster, 3))
        graph.add_edges_from((end, each) for each in bridges for end in rng.sample(cluster, 2))
    shapes = (None, graph, *[graph.to_undirected()] * 3)
    return Hosted(stakes, hosters, shapes[seed % 5], TENDERMINT if seed % 3 == 0 else MAIN)


def said(answer) -> str:
    return " ".join(repr(answer).split())


@pytest.mark.integration
def test_the_fewest_are_those_of_a_brute_force_search(tmp_path):
    helped_by_the_graph = []
    for network in map(drawn, range(NETWORKS)):
        found = sim.resilience(network.scenario(tmp_path), by="hoster", simulate=False)
        fewest = found.fewest("hoster")
        assert len(fewest) == network.fewest_by_brute_force(), network
        assert network.halts_without(fewest), network
        assert "at most" not in said(found)
        if len(fewest) < network._replace(graph=None).fewest_by_brute_force():
            assert "their failure partitions the graph" in said(found)
            helped_by_the_graph.append(len(fewest))
    assert len(helped_by_the_graph) >= NETWORKS // 4
    assert {1, 2} <= set(helped_by_the_graph)


def commits_without(scenario: sim.Scenario, lost: Collection[str]) -> bool:
    crashed = scenario.with_fault("crash", nodes={"label": {"hoster": list(lost)}}, at="0 s")
    probe = Probe(crashed, rows=NullRecorder())
    probe.run(lambda world: world.chain_rows.height > 0, to_ns=60 * 10**9, every_ns=10**8)
    return probe.world.chain_rows.height > 0


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_no_run_halts_with_fewer_groups_than_the_simulated_answer(seed, tmp_path):
    network = drawn(seed)
    scenario = network.scenario(tmp_path)
    options = {"largest": 1, "out": tmp_path / "out", "workers": 0, "progress": False}
    fewest = sim.resilience(scenario, by="hoster", **options).fewest("hoster")
    assert not commits_without(scenario, fewest), network
    for fewer in combinations(sorted(set(network.hosters)), len(fewest) - 1):
        assert not fewer or commits_without(scenario, fewer), (network, fewer)


def bridged(side: int, bridges: int) -> Hosted:
    """Return two cliques of hosters with 16 each, and small hosters that each join them."""
    graph = nx.disjoint_union(nx.complete_graph(side), nx.complete_graph(side))
    small = range(2 * side, 2 * side + bridges)
    graph.add_edges_from((each, node) for each in small for node in range(2 * side))
    hosters = [f"h{node}" for node in range(2 * side)] + [f"tiny{n}" for n in range(bridges)]
    return Hosted([16] * 2 * side + [4] * bridges, hosters, graph)


@pytest.mark.slow
def test_a_small_hoster_with_the_only_bridge_is_shown_and_run(tmp_path):
    scenario = bridged(3, 1)._replace(hosters=[*"ABCABD", "Tiny"]).scenario(tmp_path)
    found = sim.resilience(scenario, by="hoster", largest=1, out=tmp_path, workers=0)
    assert found.fewest("hoster") == ["Tiny"]
    assert "4.0 % of the weight: Tiny; their failure partitions the graph" in said(found)
    assert "Tiny halts 1 4.0 % 0" in said(found)
    row = found.frame().filter(group="Tiny").select("chain", "basis", "among_fewest")
    assert row.rows() == [("halts", "run", True)]


def test_a_small_bridge_is_shown_even_if_a_large_hoster_halts_the_chain_too(tmp_path):
    scenario = bridged(3, 1)._replace(hosters=[*"AAABCD", "Tiny"]).scenario(tmp_path)
    found = sim.resilience(scenario, by="hoster", largest=1, simulate=False)
    assert found.fewest("hoster") == ["A"]
    assert "Tiny halts" in said(found)


@pytest.mark.slow
def test_two_small_hosters_that_split_the_graph_together_are_confirmed_by_a_run(tmp_path):
    scenario = bridged(4, 2).scenario(tmp_path)
    found = sim.resilience(scenario, by="hoster", largest=1, out=tmp_path, workers=0)
    assert found.fewest("hoster") == ["tiny0", "tiny1"]
    assert (found.followed["hoster", 2].chain, found.followed["hoster", 2].basis) == (
        "halts",
        "run",
    )


@pytest.mark.integration
def test_with_too_many_combinations_the_answer_is_an_upper_bound(tmp_path):
    found = sim.resilience(bridged(20, 5).scenario(tmp_path), by="hoster", simulate=False)
    assert found.fewest("hoster") == [f"tiny{n}" for n in range(5)]
    assert "at most 5 of 45" in said(found)
    assert "the true minimum is at least 4" in said(found)
    assert "for more than 16 groups" in said(found)
    assert found.values()["at_least"] == {"hoster": 4}


def test_a_graph_without_a_quorum_in_any_part_needs_no_loss(tmp_path):
    found = sim.resilience(bridged(3, 0).scenario(tmp_path), by="hoster", simulate=False)
    assert found.fewest("hoster") == []
    assert "0 of 6: the graph is already partitioned" in said(found)
