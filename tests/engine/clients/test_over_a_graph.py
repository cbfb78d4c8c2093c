"""Transactions, batches, chunks and newcomers in a graph of peers."""

import networkx as nx
import pytest

from tests.engine.worlds import MS, crash, ran, world

FREE = {"kind": "custom", "size": "64 B", "sign": "0 s", "verify": "0 s"}
BATCHES = {"size": "500 kB", "age": "100 ms"}
CLIENTS = {
    "plain": {},
    "queued": {"mempool": 100_000},
    "batched": {"batches": BATCHES},
    "acknowledged": {"batches": BATCHES | {"acknowledged": True}},
}
MESH = {"kind": "mesh"}
CODED = {"kind": "coded", "chunks": 8}


def over(folder, peers, how=MESH, latency="10ms", **more):
    """Return the sections of a scenario whose validators have a graph of peers."""
    lines = [f"{a} {b} {latency} {rate}\n" for a, b, rate in peers.edges.data("rate", "1Gbit/s")]
    (folder / "peers.txt").write_text("".join(lines), encoding="utf-8")
    consensus = {"timer_base": "300 ms", "timer_backoff": 1, "epoch_blocks": None}
    consensus["dissemination"] = how | {"graph": {"file": str(folder / "peers.txt")}}
    sections = {
        "duration": "2 s",
        "validators": {"count": len(peers)},
        "network": {"loss": "0 %"},
        "signatures": FREE,
        "consensus": consensus,
    }
    return sections | more


def with_a_leaf():
    """Return six validators that are all peers, and a seventh whose only peer is number 5."""
    peers = nx.complete_graph(6)
    peers.add_edge(5, 6)
    return peers


def committed_by_gateway(folder, sections):
    replicate = world(folder, **sections)
    replicate.start()
    replicate.advance(replicate.scenario.duration_ns)
    return replicate.driver.payload._next_tx


@pytest.mark.integration
@pytest.mark.parametrize("kind", CLIENTS)
@pytest.mark.parametrize("trouble", ["crash", "silence"])
def test_a_validator_is_served_only_while_it_has_a_path(kind, trouble, tmp_path):
    def served(until):
        sections = over(tmp_path, with_a_leaf(), clients={"rate": "70 /s", **CLIENTS[kind]})
        if trouble == "crash":
            sections["faults"] = [crash([5], "0 s", until)]
        else:
            end = {"end": until} if until else {}
            sections["adversaries"] = [{"kind": "silent", "nodes": {"ids": [5]}, **end}]
        return committed_by_gateway(tmp_path, sections)

    cut_off = served(None)
    assert cut_off[6] == 0 < min(cut_off[:5])
    assert served("200 ms")[6] > 0


@pytest.mark.parametrize("kind", CLIENTS)
def test_every_validator_of_a_one_way_ring_is_served(kind, tmp_path):
    ring = nx.cycle_graph(4, nx.DiGraph)
    sections = over(tmp_path, ring, clients={"rate": "70 /s", **CLIENTS[kind]})
    sections["consensus"]["dissemination"]["graph"]["directed"] = True
    assert min(committed_by_gateway(tmp_path, sections)) > 0


@pytest.mark.integration
@pytest.mark.parametrize("kind", ["plain", "batched"])
def test_transactions_cross_a_bridge_no_faster_than_its_bandwidth(kind, tmp_path):
    peers = nx.barbell_graph(3, 0)
    peers[2][3]["rate"] = "1Mbit/s"

    def committed(rate):
        clients = {"rate": f"{rate} /s", "size": "1000 B", **CLIENTS[kind]}
        sections = over(tmp_path, peers, clients=clients, duration="4 s")
        sections["consensus"]["timer_base"] = "10 s"
        return ran(tmp_path, **sections).metric("transactions_committed") / 4

    # The bridge carries 125 transactions per second in each direction.
    assert 0 < committed(400) <= 2 * 125
    assert committed(60) > 0.8 * 60


@pytest.mark.integration
def test_a_batch_takes_the_fastest_path_and_crosses_each_edge_of_a_line_once(tmp_path):
    clients = {"rate": "50 /s", "batches": BATCHES}
    replicate = world(tmp_path, **over(tmp_path, nx.path_graph(5), clients=clients))
    payload = replicate.driver.payload
    while not payload._open[0]:
        replicate.env.step()
    batch = payload._open[0][0]
    replicate.advance(400 * MS)
    took_ms = [round((held_ns - batch.held_ns[0]) / MS) for held_ns in batch.held_ns]
    assert took_ms == [0, 10, 20, 30, 40]

    run = ran(tmp_path, **over(tmp_path, nx.path_graph(5), clients=clients))
    copies = sum(row["bytes"] for row in run.rows("traffic", lane="batches", outcome="offered"))
    assert 0.85 <= copies / (4 * 100 * 512) <= 1


def test_a_voter_does_not_wait_for_a_slow_copy_if_a_detour_is_faster(tmp_path):
    def latency_ns(peers):
        clients = {"rate": "400 /s", "batches": BATCHES}
        run = ran(tmp_path, **over(tmp_path, peers, clients=clients))
        return run.metric("commit_latency_p99_ns")

    ring = nx.cycle_graph(4)
    ring[0][3]["rate"] = "10kbit/s"
    assert latency_ns(ring) < 1000 * MS


def test_the_way_to_the_leader_takes_as_long_with_a_mempool_as_without(tmp_path):
    def committed(kind):
        clients = {"rate": "400 /s", **CLIENTS[kind]}
        sections = over(tmp_path, nx.path_graph(4), latency="20ms", clients=clients)
        return committed_by_gateway(tmp_path, sections)

    plain = committed("plain")
    assert min(plain) > 100
    assert committed("queued") == plain


@pytest.mark.integration
def test_chunks_follow_the_edges(tmp_path):
    peers = nx.barbell_graph(3, 0)
    sections = over(tmp_path, peers, CODED, duration="500 ms", record={"detail": "messages"})
    run = ran(tmp_path, **sections)
    hops = {
        (row["source"], row["destination"]) for row in run.rows("messages") if row["size_bytes"]
    }
    assert hops == set(peers.to_directed().edges)
    assert run.rows("traffic", kind="coded_chunk", outcome="delivered")
    assert not run.rows("traffic", kind="repair_request")
    assert run.metric("blocks_committed") >= 3


def test_no_chunk_reaches_a_validator_without_a_path(tmp_path):
    more = {"faults": [crash([5], "0 s", None)], "record": {"detail": "messages"}}
    run = ran(tmp_path, **over(tmp_path, with_a_leaf(), CODED, duration="500 ms", **more))
    assert run.rows("traffic", kind="coded_chunk", reason="no_route")
    assert run.rows("messages", destination=4, outcome="delivered")
    assert not run.rows("messages", destination=6, outcome="delivered")


@pytest.mark.integration
@pytest.mark.parametrize("generated", [False, True])
def test_newcomers_join_a_graph_and_leave_its_edges_alone(generated, tmp_path):
    sections = over(tmp_path, nx.circular_ladder_graph(3))
    sections["consensus"]["epoch_blocks"] = 10
    if generated:
        sections["consensus"]["dissemination"]["graph"] = {"generator": "regular", "degree": 3}
    attack = {"kind": "double_vote", "nodes": {"stake": "20 %", "identities": 1}}
    calm = world(tmp_path, **sections).transport.paths.overlay.graph
    joined = world(tmp_path, **sections, adversaries=[attack]).transport.paths.overlay.graph
    assert nx.utils.edges_equal(joined.subgraph(calm).edges.data(), calm.edges.data())
    assert len(joined[6]) == 3
    assert ran(tmp_path, **sections, adversaries=[attack]).rows("commits", node=6)
