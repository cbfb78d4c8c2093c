"""Every scenario has the same defaults, adapts them, and keeps them through every copy."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

import sim
from sim.docs.keys import root
from sim.live.deployed import only_simulated
from sim.live.plan import obstacles, without_simulated_defaults
from sim.scenario.formats.defaults import DEFAULTS, SWITCHES
from sim.scenario.model import validate
from sim.scenario.sizing import cloud_links
from sim.search.worst.networks import stated_values
from sim.settings.errors import ScenarioErrors

REGIONS = ["aws:us-east-1", "aws:us-west-2", "aws:eu-west-1"]
BARE = {"validators": {"count": 7, "placement": REGIONS}}
POPULATION = {"count": 20, "placement": REGIONS}
AGENTS = BARE | {"agents": POPULATION}
CLIENTS = BARE | {"clients": {"rate": "10 /s"}}


def at(scenario: Any, key: str) -> Any:
    """Return the plain value of a key, or None if the scenario lacks it."""
    plain = sim.load_scenario(scenario).to_dict()
    for step in key.split("."):
        plain = (plain or {}).get(step)
    return plain


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("network.delays.edition", 2025),
        ("network.lanes", "shared"),
        ("network.connections.congestion_control", "cubic"),
        ("network.connections.retransmission.max_timeout", "2 min"),
        ("network.connections.reconnect.give_up_after", "30 s"),
        ("consensus.store_blocks", 100_000),
        ("agents.workload.messages.arrivals.rate", "0.1 /s"),
        ("agents.workload.transactions.arrivals.rate", "0.01 /s"),
        ("agents.retries.jitter", "800 ms"),
        ("agents.retries.budget.ratio", "20 %"),
        ("agents.failover.detection", "3 s"),
        ("agents.directory.re_home", True),
        ("agents.directory.replicas", 3),
        ("agents.directory.writes", "quorum"),
        ("agents.directory.routing.kind", "hierarchical"),
        ("agents.directory.routing.refresh", "600 s"),
        ("agents.directory.timeout", "2 s"),
    ],
)
def test_a_default_keeps_its_value(key: str, value: object) -> None:
    assert at(AGENTS, key) == value


@pytest.mark.parametrize("schema", ["creto-sim/1", "creto-sim/2", "creto-sim/3", "creto-sim/4"])
@pytest.mark.parametrize("base", [AGENTS, CLIENTS], ids=["agents", "clients"])
def test_the_schema_selects_no_default(base: dict[str, Any], schema: str, tmp_path: Path) -> None:
    file = tmp_path / "scenario.yaml"  # The name that stored scenarios have too.
    file.write_text(json.dumps({"schema": schema, **base}))
    assert sim.load_scenario(file).digest == sim.load_scenario(base).digest


@pytest.mark.parametrize(("weights", "verdict"), [({}, "violated"), ({"weights": {}}, "met")])
def test_validators_from_a_file_vote_by_stake(
    weights: dict[str, Any], verdict: str, tmp_path: Path
) -> None:
    file = tmp_path / "validators.csv"
    rows = (f"v{n},aws:us-east-1,{stake}" for n, stake in enumerate([40, *[6] * 10]))
    file.write_text("\n".join(["name,region,stake", *rows]))
    values = {
        "duration": "5 s",
        "validators": {"file": str(file)},
        "consensus": {
            "timer_base": "200 ms",
            "min_block_interval": "100 ms",
            "leader": "round_robin",
        },
        "quorum": {"adaptive": False},
        "faults": [{"kind": "crash", "nodes": {"ids": [0]}, "at": "1 s"}],
        "expect": [{"liveness": {"commit_within": "3 s"}}],
    }
    assert sim.run(values | weights, tmp_path, progress=False).verdict.outcome == verdict


@pytest.mark.integration
@pytest.mark.parametrize(
    ("base", "changes", "key", "value"),
    [
        (AGENTS, {"validators.placement": REGIONS[:1]}, "agents.directory.replicas", 3),
        (AGENTS, {"agents.directory.replicas": 1}, "agents.directory.writes", "one"),
        (AGENTS, {"agents.directory.replication_lag": "1 s"}, "agents.directory.writes", "one"),
        (AGENTS, {"agents.gateways": {"ids": [0]}}, "agents.directory.routing.kind", "one_hop"),
        (AGENTS, {"agents.directory.shards": 4}, "agents.directory.routing.kind", "one_hop"),
        (
            AGENTS,
            {"faults": [{"kind": "shard_loss", "shards": [0], "at": "1 s"}]},
            "agents.directory.routing.kind",
            "one_hop",
        ),
        (
            AGENTS,
            {"agents.directory.routing.kind": "one_hop"},
            "agents.directory.routing",
            {"kind": "one_hop"},
        ),
        (AGENTS, {"agents.retries.timeout": "10 s"}, "agents.retries.jitter", "4 s"),
        (BARE, {"agents": POPULATION}, "agents.directory.replicas", 3),
        (BARE, {"clients.rate": "1 /s"}, "clients.costs.execution_workers", 1),
        (BARE, {"protocol.kind": "mysticeti"}, "consensus.store_blocks", 1024),
        (BARE, {"protocol.kind": "tendermint"}, "consensus.leader", "by_stake"),
        (BARE, {"protocol.kind": "pbft"}, "consensus.leader", "weighted"),
        (BARE, {"protocol.kind": "pbft"}, "consensus.store_blocks", 100_000),
        (
            BARE,
            {"network.connections": {"retransmission": None}},
            "network.connections.reconnect",
            None,
        ),
        (
            BARE,
            {"network.delays": {"kind": "constant", "delay": "1 ms"}},
            "network.delays.edition",
            None,
        ),
        (
            BARE,
            {"network.connections.congestion_control": "cubic"},
            "network.connections.reconnect.every",
            "1 s",
        ),
    ],
)
def test_a_default_adapts_alike_in_a_file_a_copy_and_a_sweep(
    base: dict[str, Any], changes: dict[str, Any], key: str, value: object
) -> None:
    written = sim.load_scenario(base, changes)
    assert at(written, key) == value
    loaded = sim.load_scenario(base)
    assert loaded.set(changes) == sim.load_scenario(loaded, changes) == written
    swept = loaded.with_sweep({path: [each] for path, each in changes.items()})
    assert sim.load_scenario(swept.to_dict()).points()[0].scenario.digest == written.digest


def test_a_stated_value_does_not_adapt() -> None:
    stated = sim.load_scenario(AGENTS, {"agents.retries.jitter": "800 ms"})
    assert at(stated.set({"agents.retries.timeout": "10 s"}), "agents.retries.jitter") == "800 ms"


@pytest.mark.integration
@pytest.mark.parametrize("key", SWITCHES)
def test_a_default_that_is_switched_off_stays_off(key: str, tmp_path: Path) -> None:
    base = CLIENTS | {"protocol": {"kind": "autobahn"}} if key.startswith("clients") else AGENTS
    on = sim.load_scenario(base)
    off = sim.load_scenario(base, [f"{key}=null"])
    assert at(on, key) is not None
    assert at(off, key) is None
    assert sim.load_scenario(off.save(tmp_path / "off.yaml")).digest == off.digest
    assert off.set(seed=2).set(seed=1) == on.set({key: None}) == on.without(key) == off
    for swept in (off.with_sweep({"duration": ["1 min"]}), on.with_sweep({key: [None]})):
        assert [point.scenario.digest for point in swept.points()] == [off.digest]


def test_a_null_inside_a_swept_map_switches_off(tmp_path: Path) -> None:
    swept = sim.load_scenario(AGENTS).with_sweep({"agents.retries": [{"budget": None}, {}]})
    stored = sim.load_scenario(swept.save(tmp_path / "swept.yaml"))
    budgets = [at(point.scenario, "agents.retries.budget.burst") for point in stored.points()]
    assert budgets == [None, 3]


def test_a_scenario_that_code_has_changed_loads_as_it_is() -> None:
    loaded = sim.load_scenario(AGENTS)
    assert loaded.agents is not None
    changed = replace(loaded, agents=replace(loaded.agents, failover=None))
    assert sim.load_scenario(changed.to_dict()) == changed
    assert at(changed.set(seed=2), "agents.failover") is None


def test_a_search_writes_the_same_settings() -> None:
    loaded = sim.load_scenario(AGENTS, {"network.connections": None, "agents.failover": None})
    assert validate(stated_values(loaded))[0] == loaded


def test_all_errors_come_at_once() -> None:
    changes = {"consensus.timer_base": 1, "agents.retries.max": "1 s"}
    with pytest.raises(ScenarioErrors) as caught:
        sim.load_scenario(AGENTS, changes)
    assert len(caught.value.errors) == 2


def test_the_reference_of_keys_has_every_dependent_default() -> None:
    texts = [key.text for key in root().descendants() if key.text]
    assert all(any(each.exception in text for text in texts) for each in DEFAULTS)


def test_real_processes_leave_out_defaults_and_refuse_what_is_stated() -> None:
    loaded = sim.load_scenario(CLIENTS)
    assert list(obstacles(without_simulated_defaults(loaded))) == only_simulated(loaded) == []
    asked = without_simulated_defaults(loaded.set({"clients.costs.verify": "1 ms"}))
    assert list(obstacles(asked)) == ["clients.costs: can only be simulated"]


def test_real_processes_leave_out_default_batches_and_the_limits_between_clouds() -> None:
    values = CLIENTS | {"protocol": {"kind": "autobahn"}}
    loaded = sim.load_scenario(values, {"validators.placement": ["aws:us-east-1", "az:eastus"]})
    compared = without_simulated_defaults(loaded)
    assert list(obstacles(compared)) == only_simulated(loaded) == []
    assert cloud_links(loaded)
    assert not cloud_links(compared)
    assert sim.load_scenario(compared.to_dict()) == compared
    assert only_simulated(loaded.set({"clients.batches.size": "1 kB"})) == ["clients.batches"]
