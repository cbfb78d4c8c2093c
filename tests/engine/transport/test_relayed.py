"""Blocks that peers pass on meet the same connections and rules as those that go directly.

One copy of the block takes 80 ms on an uplink, and 50 ms on the wire.
"""

import pytest

from tests.engine.transport.test_paths import ONE_BLOCK, arrivals_ms, probe_of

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
