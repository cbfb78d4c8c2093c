"""Stored scenarios keep the defaults that they ran with."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest

import sim
from sim.scenario.model import FORMAT
from sim.scenario.sections.connections import PLAIN

STORED = Path(__file__).parents[1] / "release" / "stored"
FOUR = {"validators": {"count": 4, "placement": ["aws:us-east-1", "az:eastus2"]}}


def assert_is_simplest(scenario):
    assert scenario.network.connections is None
    assert scenario.network.lanes == "isolated"
    assert scenario.agents.failover is scenario.agents.retries.budget is None
    assert scenario.agents.directory.replicas == 1


@pytest.mark.parametrize("run", ["smoke_2e66ae2", "smoke_c250e0f8"])
def test_a_stored_run_keeps_its_defaults_through_a_copy(run, tmp_path):
    stored = sim.open_run(STORED / run).scenario
    assert_is_simplest(stored)
    assert_is_simplest(sim.load_scenario(stored.set(seed=9).save(tmp_path / "copy.yaml")))


def stored_points(folder, axes):
    text = (STORED / "smoke_c250e0f8" / "scenario.yaml").read_text()
    (folder / "scenario.yaml").write_text(f"{text}sweep: {json.dumps({'grid': axes})}")
    return sim.load_scenario(folder / "scenario.yaml").points()


def test_the_values_of_a_stored_sweep_keep_their_defaults(tmp_path):
    axes = {
        "agents.directory.routing": [{"kind": "kademlia"}],
        "agents.retries": [{"limit": 1}],
        "consensus.store_blocks": [None],
    }
    (point,) = stored_points(tmp_path, axes)
    assert_is_simplest(point.scenario)
    assert point.scenario.agents.directory.routing.refresh_ns == 3_600 * 10**9
    assert point.scenario.agents.retries.jitter_ns == 0
    assert point.scenario.consensus.store_blocks == 1_024


def test_a_map_that_a_stored_sweep_leaves_out_keeps_its_defaults(tmp_path):
    (point,) = stored_points(tmp_path, {"agents.directory": [None], "network": [None]})
    assert_is_simplest(point.scenario)


def test_a_stored_sweep_over_one_feature_of_connections_leaves_the_others_off(tmp_path):
    points = stored_points(tmp_path, {"network.connections.congestion_control": [None, "reno"]})
    found = [point.scenario.network.connections for point in points]
    assert found == [PLAIN, replace(PLAIN, congestion_control="reno")]


def test_a_stored_sweep_over_kinds_of_routing_keeps_the_hourly_refresh(tmp_path):
    points = stored_points(tmp_path, {"agents.directory.routing.kind": ["one_hop", "kademlia"]})
    direct, routed = (point.scenario.agents.directory.routing for point in points)
    assert (direct.kind, routed.refresh_ns) == ("one_hop", 3_600 * 10**9)


def test_an_earlier_default_does_not_prevent_a_change_of_kind():
    changes = ["network.delays.kind=constant", "network.delays.delay=1 ms"]
    changed = sim.load_scenario(STORED / "smoke_c250e0f8" / "scenario.yaml", changes)
    assert changed.network.delays.delay_ns == 10**6


def stored_rotation(folder, schema, **more):
    """Return the leader schedules of the points of a `round_robin` scenario in a run's folder."""
    text = sim.load_scenario(FOUR | {"consensus": {"leader": "round_robin"}} | more).to_yaml()
    (folder / "scenario.yaml").write_text(text.replace(FORMAT, schema))
    points = sim.load_scenario(folder / "scenario.yaml").points()
    return [point.scenario.consensus.leader for point in points]


@pytest.mark.parametrize("schema", ["creto-sim/2", "creto-sim/3"])
def test_a_stored_round_robin_of_the_main_protocol_is_still_reshuffled(schema, tmp_path):
    assert stored_rotation(tmp_path, schema) == ["reshuffled"]
    assert stored_rotation(tmp_path, schema, protocol={"kind": "pbft"}) == ["round_robin"]
    sweep = {"grid": {"consensus.leader": ["weighted", "round_robin"]}}
    assert stored_rotation(tmp_path, schema, sweep=sweep) == ["weighted", "reshuffled"]
    sweep = {"grid": {"protocol.kind": ["creto"]}}
    other = {"kind": "simplex"}
    assert stored_rotation(tmp_path, schema, protocol=other, sweep=sweep) == ["reshuffled"]


def test_a_round_robin_that_is_stored_today_stays_one(tmp_path):
    assert stored_rotation(tmp_path, FORMAT) == ["round_robin"]


@pytest.mark.parametrize(("version", "is_warm"), [("0.8.0", False), ("0.9.0", True)])
@pytest.mark.parametrize(
    "axes", [{"agents.count": [20]}, {"agents.directory": [None, {"servers": 3}]}]
)
def test_a_run_stored_before_0_9_starts_cold(version, is_warm, axes, tmp_path):
    agents = {"count": 10, "placement": ["aws:us-east-1"]}
    text = sim.load_scenario(FOUR | {"agents": agents}).to_yaml()
    text = text.replace("    warm_start: true\n", "") + f"sweep: {json.dumps({'grid': axes})}"
    (tmp_path / "scenario.yaml").write_text(text)
    (tmp_path / "manifest.json").write_text(json.dumps({"versions": {"creto-sim": version}}))
    points = sim.load_scenario(tmp_path / "scenario.yaml").points()
    assert {point.scenario.agents.directory.warm_start for point in points} == {is_warm}
