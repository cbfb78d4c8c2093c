"""Stored scenarios keep the defaults that they ran with, and `check --upgrade` lists them."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from textwrap import dedent

import pytest
from ruamel.yaml import YAML
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.scenario.model import FORMAT
from sim.scenario.sections.connections import PLAIN
from sim.settings.document import yaml_text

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


def restoring(folder, values):
    (folder / "s.yaml").write_text(yaml_text(values))
    result = CliRunner().invoke(app, ["check", "--upgrade", str(folder / "s.yaml")])
    assert result.exit_code == 0, result.output
    return YAML(typ="safe").load(dedent(result.stdout.partition("into the file:")[2]))


def test_the_printed_keys_restore_the_first_format(tmp_path):
    keys = restoring(tmp_path, FOUR | {"agents": {"count": 10}})
    assert keys.keys() == {"network", "validators", "consensus", "ledger", "agents"}
    restored = keys | {"validators": FOUR["validators"] | keys["validators"]}
    restored |= {"agents": {"count": 10} | keys["agents"]}
    assert_is_simplest(sim.load_scenario(restored))
    assert restoring(tmp_path, restored) is None


def test_the_second_format_needs_only_the_keys_that_changed_since(tmp_path):
    keys = restoring(tmp_path, {"schema": "creto-sim/2", **FOUR, "agents": {"count": 10}})
    assert keys["network"]["connections"] == {"slow_start": None, "congestion_control": None}
    assert keys["agents"]["directory"] == {"replicas": 2}
    assert "failover" not in keys["agents"]


def test_stated_and_swept_keys_are_not_listed(tmp_path):
    sweep = {"grid": {"consensus.store_blocks": [16, 32]}}
    keys = restoring(tmp_path, FOUR | {"network": {"lanes": "shared"}, "sweep": sweep})
    assert "store_blocks" not in keys["consensus"]
    assert "lanes" not in keys["network"]


def test_keys_inside_a_swept_map_are_not_listed(tmp_path):
    sweep = {"grid": {"agents.directory": [{}, {"replicas": 2}]}}
    keys = restoring(tmp_path, FOUR | {"agents": {"count": 10}, "sweep": sweep})
    assert "directory" not in keys["agents"]


def test_lockstep_in_the_second_format_gets_no_connections(tmp_path):
    values = {"schema": "creto-sim/2", "extends": "flaws/hotstuff_parent"}
    assert "connections" not in restoring(tmp_path, values)["network"]


def test_a_default_that_refused_the_file_is_not_listed(tmp_path):
    rows = (f"v{n},aws:us-east-1,{10 * n}" for n in range(1, 5))
    (tmp_path / "v.csv").write_text("\n".join(["name,region,stake", *rows]))
    keys = restoring(tmp_path, {"validators": {"file": "v.csv"}})
    assert "min_stake" not in keys["ledger"]
    assert keys["weights"] == {}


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


def test_the_upgrade_of_a_round_robin_names_the_reshuffled_one(tmp_path):
    keys = restoring(tmp_path, FOUR | {"consensus": {"leader": "round_robin"}})
    assert keys["consensus"]["leader"] == "reshuffled"
