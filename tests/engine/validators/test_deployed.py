"""What deployments add to a protocol, each beside what it has to cost under constant delays."""

from __future__ import annotations

from itertools import pairwise
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from notebooks.evidence.published import measure
from sim.world.network.mesh import UNREACHED, PeerGraph
from sim.world.network.tcp import SEGMENT_BYTES, Connection
from tests.engine.worlds import MS, SECOND, ran, scenario

DEAD = [{"kind": "crash", "at": "0 s", "nodes": {"ids": [0]}}]


def world(kind: str = "tendermint", **more: Any) -> dict[str, Any]:
    """Return seven validators 50 ms apart, with `more` merged into their sections."""
    sections: dict[str, Any] = {
        "protocol": {"kind": kind},
        "quorum": None,
        "validators": {"count": 7},
        "signatures": {"kind": "ed25519"},
        "network": {"delays": {"kind": "constant", "delay": "50 ms"}, "loss": "0 %"},
        "consensus": {"epoch_blocks": None, "min_block_interval": None, "timer_base": "1 s"},
        "clients": {"rate": "140 /s"},
    }
    return more | {name: own and own | more.get(name, {}) for name, own in sections.items()}


@pytest.mark.integration
@pytest.mark.parametrize("kind", ["creto", "hotstuff"])
def test_shuffled_leaders_keep_one_order(tmp_path: Path, kind: str) -> None:
    run = ran(tmp_path, **world(kind, consensus={"leader": "shuffled"}))
    leaders = run.frame("blocks").sort("view")["proposer"].to_list()
    assert sorted(leaders[:7]) == list(range(7))
    assert leaders[:28] == 4 * leaders[:7]
    assert {(b - a) % 7 for a, b in pairwise(leaders)} != {1}


@pytest.mark.integration
def test_the_commit_wait_comes_on_top_and_fires_no_timer(tmp_path: Path) -> None:
    found = measure(scenario(tmp_path, **world(protocol={"commit_wait": "1.2 s"})))
    assert found["interval"] == pytest.approx(1200 + 3 * 50, abs=15)


@pytest.mark.integration
def test_a_quorum_of_precommits_ends_the_commit_wait(tmp_path: Path) -> None:
    """As in CometBFT, a validator with a long commit wait follows a faster chain."""
    slow = {"nodes": {"ids": [3]}, "commit_wait": "5 s"}
    protocol = {"commit_wait": "400 ms", "overrides": [slow]}
    run = ran(tmp_path, **world(protocol=protocol, validators={"count": 4}))
    own, others = ([row["time_ns"] for row in run.rows("commits", node=node)] for node in (3, 0))
    assert len(own) > 4
    assert own == pytest.approx(others, abs=5 * MS)


@pytest.mark.integration
@pytest.mark.parametrize(("leaves", "timeouts"), [(True, 1), (False, 2)])
def test_timeouts_of_a_dead_leader(tmp_path: Path, leaves: bool, timeouts: int) -> None:
    protocol = {"leave_on_vote": leaves, "repeat_votes": False}
    run = ran(tmp_path, **world("hotstuff", protocol=protocol, faults=DEAD))
    assert (
        run.frame("blocks")["proposed_ns"].sort().diff().to_numpy()[1:].max() // SECOND == timeouts
    )


@pytest.mark.integration
def test_a_mesh_costs_hops_pauses_and_transmission(tmp_path: Path) -> None:
    def interval(limit: str = "5 Gbit/s", **mesh: Any) -> float:
        spread = {"dissemination": {"kind": "mesh", "fanout": 6} | mesh}
        sections = world(consensus=spread, network={"flow_limit": limit}, duration="2 s")
        return measure(scenario(tmp_path, **sections))["interval"]

    assert interval() == pytest.approx(150, abs=5)
    assert 170 < interval(fanout=2) < 450
    assert 250 < interval(poll="100 ms") < 450
    assert 250 < interval(flush="100 ms") < 450
    assert interval("2 Mbit/s") > 200


def test_who_is_down_relays_nothing() -> None:
    graph = PeerGraph(30, 2, (), key=1)
    hops = np.ones(1, np.int64)
    far = graph.arrivals_ns(0, hops, [True] * 30, 100, 0)
    assert 1 < max(far) < 10
    alone = graph.arrivals_ns(0, hops, [True] + [False] * 29, 100, 0)
    assert alone == [each if each <= 1 else UNREACHED for each in far]


def test_the_window_doubles_and_is_lost_by_idleness() -> None:
    connection, size = Connection(10, nagle=False), (10 + 20 + 40) * SEGMENT_BYTES
    waits = [connection.send(at * MS, size, 100 * MS, 0) // MS - at for at in (0, 400, 5000)]
    assert waits == [200, 0, 200]


def test_a_small_segment_waits_for_more_or_for_an_acknowledgement() -> None:
    connection = Connection(10, nagle=True)
    left = [connection.send(at * MS, 2000, 100 * MS, (at + 40) * MS) // MS for at in (0, 40, 80)]
    assert left == [0, 80, 100]


@pytest.mark.integration
def test_batches_cost_their_filling_and_their_way(tmp_path: Path) -> None:
    def client(**batches: Any) -> float:
        clients = {"batches": {"size": "10 KiB"} | batches}
        return measure(scenario(tmp_path, **world(clients=clients)))["client"]

    # Half the filling, the way, half a block's wait for a leader, three steps.
    full, aged = client(), client(age="50 ms")
    assert full == pytest.approx(500 + 50 + 75 + 150, abs=60)
    assert aged == pytest.approx(25 + 50 + 75 + 150, abs=30)
    assert client(age="50 ms", acknowledged=True) > aged + 5
    assert client(age="50 ms", tcp={"nagle": True}) > aged + 10
    assert client(tcp={"initial_window": 1, "nagle": False}) > full + 150


@pytest.mark.integration
@pytest.mark.parametrize("kind", ["creto", "hotstuff"])
def test_batches_stay_out_of_blocks_and_outlast_a_crash(tmp_path: Path, kind: str) -> None:
    clients = {"size": "100 kB", "batches": {"size": "200 kB"}}
    faults = [DEAD[0] | {"at": "500 ms", "until": "1 s"}]
    run = ran(tmp_path, **world(kind, clients=clients, faults=faults, duration="8 s"))
    assert run.verdict == "met"
    assert 7 * 140 < run.metric("transactions_committed") < 8 * 140
    assert max(run.frame("blocks")["size_bytes"]) < 100_000


def test_a_batch_holds_at_least_one_transaction(tmp_path: Path) -> None:
    run = ran(tmp_path, **world(clients={"batches": {"size": "511 B"}}, duration="1 s"))
    assert run.metric("transactions_committed") > 0
