"""Blocks that peers pass on meet the same connections and rules as those that go directly.

One copy of the block takes 80 ms on an uplink, and 50 ms on the wire.
"""

import pytest

import sim
from tests.engine.transport.test_paths import ONE_BLOCK, arrivals_ms, probe_of

pytestmark = pytest.mark.integration

MESH = {"consensus.dissemination": {"kind": "mesh", "fanout": 3}}
"""Among four validators, it connects each with all others."""
LOST = {"crash": {"nodes": {"ids": [2, 3]}}, "partition": {"groups": [{"ids": [2, 3]}]}}


def arrivals(changes):
    """Return when each validator gets the block of validator 0."""
    found = arrivals_ms(probe_of(ONE_BLOCK, changes))
    return {node: ms for node, ms in found.items() if node}


def about(expected, ms=3):
    return pytest.approx(expected, abs=ms)


def of_leader(kind, **more):
    return {"faults": [{"kind": kind, "nodes": {"ids": [0]}, "at": "2010 ms", **more}]}


@pytest.mark.parametrize("kind", LOST)
def test_lost_peers_take_no_share_of_a_block_in_a_random_mesh(kind):
    faults = [{"kind": kind, "at": "0 s", "until": "4 s", **LOST[kind]}]
    assert arrivals(MESH | {"faults": faults}) == about({1: 80 + 50})


@pytest.mark.parametrize("kind", LOST)
def test_lost_peers_take_no_share_of_a_short_message_in_a_random_mesh(kind):
    """A hundredth of the block takes as long at a hundredth of the bandwidth."""
    faults = [{"kind": kind, "at": "0 s", "until": "4 s", **LOST[kind]}]
    small = {"consensus.max_block_transactions": 10, "network.bandwidth": "2 Mbit/s"}
    assert arrivals(MESH | small | {"faults": faults}) == about({1: 80 + 50})


def test_a_leader_that_crashes_while_it_sends_reaches_nobody_in_a_random_mesh():
    assert arrivals(MESH | of_leader("crash")) == {}


def test_a_throttle_slows_a_block_that_is_leaving_in_a_random_mesh():
    changes = MESH | of_leader("throttle", bandwidth_left="10 %") | {"duration": "5 s"}
    assert arrivals(changes) == about(dict.fromkeys((1, 2, 3), 10 + 230 * 10 + 50), ms=10)


def test_a_block_starts_slowly_in_a_random_mesh():
    """Six windows of 10 to 320 segments carry 920 kB, so the rest leaves after six round trips."""
    fast = {"network.connections.slow_start": {}, "network.bandwidth": "100 Gbit/s"}
    assert arrivals(MESH | fast) == about(dict.fromkeys((1, 2, 3), 6 * 100 + 50))


def test_a_random_mesh_keeps_a_short_message_during_an_outage():
    """The probe comes after 304 ms, when the links have healed."""
    changes = {
        "consensus.max_block_transactions": 1,
        "network.connections.retransmission": {},
        "faults": [{"kind": "partition", "groups": [{"ids": [0]}], "at": "1 s", "until": "2.2 s"}],
    }
    assert arrivals(MESH | changes) == about(dict.fromkeys((1, 2, 3), 304 + 50))


def line(folder):
    (folder / "line.csv").write_text("from,to\n0,1\n1,2\n2,3\n")
    graph = {"file": str(folder / "line.csv")}
    return {"consensus.dissemination": {"kind": "mesh", "graph": graph}}


def ruled(attacker, *rules):
    return {
        "adversaries": [{"kind": "message_rules", "nodes": {"ids": [attacker]}, "rules": [*rules]}]
    }


def from_peer(peer, **rule):
    return {"from": {"ids": [peer]}, **rule}


DROP = {"action": "drop"}
LATE = {"action": "delay", "amount": "100 ms"}
PROPOSALS = {"message": "proposals"}


@pytest.mark.parametrize(
    ("rules", "at_2_ms", "at_3_ms"),
    [
        ([from_peer(1, **DROP)], None, None),
        ([from_peer(0, **DROP)], 260, 390),
        ([from_peer(1, **LATE)], 360, 490),
        ([from_peer(1, action="replay", amount="5 s"), from_peer(1, **DROP)], 260, 390),
        ([PROPOSALS | DROP], 260, None),
        ([PROPOSALS | LATE], 260, 490),
        ([{"message": "votes"} | DROP], 260, 390),
        ([PROPOSALS | {"action": "pass"}, DROP], 260, 390),
    ],
)
def test_the_rules_of_a_relay_decide_about_its_hops(tmp_path, rules, at_2_ms, at_3_ms):
    """Each hop of the line 0-1-2-3 takes 130 ms. The attacker 2 sees the block as it relays it."""
    probe = probe_of(ONE_BLOCK, line(tmp_path) | ruled(2, *rules))
    found = arrivals_ms(probe)
    assert [found.get(node) for node in (1, 2, 3)] == [130, at_2_ms, at_3_ms]


CODED = {"consensus.dissemination": {"kind": "coded"}}
CHUNKS = {"message": "coded_chunk"}


def test_a_rule_selects_the_chunks_of_a_leader():
    assert arrivals(CODED | ruled(0, CHUNKS | DROP)) == {}
    late = {node: ms + 100 for node, ms in arrivals(CODED).items()}
    assert arrivals(CODED | ruled(0, CHUNKS | LATE)) == about(late)


@pytest.mark.parametrize(
    ("rules", "kinds"),
    [
        ([CHUNKS | DROP], set()),
        ([from_peer(2, **DROP), from_peer(3, **DROP)], {"coded_chunk", "repair_request"}),
        (
            [from_peer(2, **DROP), from_peer(3, **DROP), {"message": "repair_request"} | DROP],
            {"coded_chunk"},
        ),
    ],
)
def test_a_rule_selects_the_chunks_and_requests_of_a_relay(rules, kinds):
    messages = probe_of(ONE_BLOCK, CODED | ruled(1, *rules)).tables("messages").collect()
    assert set(messages.filter(source=1)["kind"]) == kinds


@pytest.mark.parametrize(
    ("changes", "error"),
    [
        (ruled(0, CHUNKS | DROP), "requires coded blocks"),
        (CODED | ruled(0, CHUNKS | {"action": "repeat"}), "can only be dropped or delayed"),
    ],
)
def test_a_rule_for_chunks_that_cannot_apply_is_refused(changes, error):
    with pytest.raises(ValueError, match=error):
        sim.load_scenario(ONE_BLOCK).set(changes)
