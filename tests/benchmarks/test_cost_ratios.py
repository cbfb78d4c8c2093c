"""Pairs of runs that should cost about the same, or not. The work is asserted, ratios printed."""

from __future__ import annotations

import time
from dataclasses import replace

import pytest

from sim.engine.probe import Probe
from sim.record.tables.recorder import NullRecorder
from sim.scenario.loading.load import scenario_of
from sim.world.kernels import pointers
from tests.benchmarks.throughput import measure_validators, validators_alone
from tests.engine.worlds import AGENTS, scenario

pytestmark = pytest.mark.benchmark

REGIONS = ["aws:us-east-1", "aws:us-west-2", "aws:eu-west-1"]


def network(count, **sections):
    return scenario_of({"validators": {"count": count, "placement": REGIONS}, **sections})


def tell(what, one, other):
    """Print the ratio of the costs of a message in two runs."""
    ratio = one.message_ns / other.message_ns
    print(f"\n{what}: {one.message_ns:,} and {other.message_ns:,} ns a message, ratio {ratio:.2f}")


def test_a_message_in_a_graph_of_1000_and_of_100_peers():
    """Target: about 1. A message counts once for each hop."""
    mesh = {"kind": "mesh", "graph": {"generator": "regular", "degree": 8}}
    sections = {"consensus": {"dissemination": mesh}, "signatures": {"kind": "bls"}}
    large = measure_validators(network(1_000, **sections), 2, 1)
    small = measure_validators(network(100, **sections), 4, 1)
    tell("graphs of 1,000 and 100 peers", large, small)
    for speed in (large, small):
        assert speed.blocks >= 2
        assert speed.by_kind["proposal"] >= speed.validators - 1
        assert speed.by_kind["vote"] >= 2 * speed.validators


def test_autobahn_with_and_without_its_lane_phases():
    """Target: below 0.8. The subclass applies the rules of consensus after every event."""
    kinds = ("autobahn", "tests.engine.validators.lane_protocols:AutobahnUponEveryEvent")
    asked = [network(16, protocol={"kind": kind}, clients={"rate": "100 /s"}) for kind in kinds]
    declared, undeclared = (measure_validators(each, 2, 1) for each in asked)
    tell("Autobahn among 16, with and without lane_phases", declared, undeclared)
    assert declared.by_kind == undeclared.by_kind
    assert declared.by_kind["car"] >= 15 * 2 * 100
    assert declared.blocks >= 20


def test_consensus_with_and_without_a_limit_on_each_connection():
    """Target: about 1. A copy that is alone in its lane needs no shares, limited or not."""
    asked = validators_alone(150)
    network = asked.network
    unlimited = replace(network, flow_limit_bits_per_s=network.bandwidth_bits_per_s)
    with_limit = measure_validators(asked, 5, 1)
    without = measure_validators(replace(asked, network=unlimited), 5, 1)
    tell("150 validators, with and without a flow limit", with_limit, without)
    for speed in (with_limit, without):
        assert speed.blocks >= 15
        assert speed.by_kind["vote"] >= 149 * (speed.blocks - 1)


def test_a_small_run_with_agents_whose_types_are_known_and_unknown(tmp_path):
    """Target: below 0.9. Only the first run of a process has to work out Numba's types."""
    asked = scenario(tmp_path, agents=AGENTS, duration="1 s")

    def run_ns():
        start_ns = time.process_time_ns()
        world = Probe(asked, rows=NullRecorder()).run().world
        assert world.chain_rows.blocks_committed >= 10
        return time.process_time_ns() - start_ns

    run_ns()
    known_ns = 0
    unknown_ns = 0
    for _ in range(5):
        pointers._known_types.clear()
        unknown_ns += run_ns()
        types = dict(pointers._known_types)
        known_ns += run_ns()
        assert types == pointers._known_types != {}
    print(f"\na small run with agents, types known and unknown: ratio {known_ns / unknown_ns:.2f}")
