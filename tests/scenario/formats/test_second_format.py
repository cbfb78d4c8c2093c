"""`creto-sim/2` has the defaults of its table, adapts them, and keeps them through every copy."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.docs.keys import root
from sim.live.deployed import only_simulated
from sim.live.plan import obstacles, without_simulated_defaults
from sim.scenario.formats.defaults import DEFAULTS, FormatDefault
from sim.scenario.model import validate
from sim.scenario.notes.format_notes import format_notes
from sim.search.worst.networks import stated_values
from sim.settings.errors import ScenarioErrors

REGIONS = ["aws:us-east-1", "aws:us-west-2", "aws:eu-west-1"]
BARE = {"schema": "creto-sim/2", "validators": {"count": 7, "placement": REGIONS}}
POPULATION = {"count": 20, "placement": REGIONS}
AGENTS = BARE | {"agents": POPULATION}
CLIENTS = BARE | {"clients": {"rate": "10 /s"}}
MESSAGES = {"messages": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}}
FIRST = AGENTS | {"schema": "creto-sim/1", "agents": POPULATION | {"workload": MESSAGES}}
SWITCHABLE = [each for each in DEFAULTS if each.off]


def at(scenario: Any, key: str) -> Any:
    """Return the plain value of a key, or None if the scenario lacks it."""
    plain = sim.load_scenario(scenario).to_dict()
    for step in key.split("."):
        plain = (plain or {}).get(step)
    return plain


def having(default: FormatDefault) -> dict[str, Any]:
    return CLIENTS if default.key.startswith("clients") else AGENTS


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("network.delays.edition", 2025),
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
        ("agents.directory.routing.refresh", "10 s"),
        ("agents.directory.timeout", "2 s"),
    ],
)
def test_a_default_keeps_its_value(key: str, value: object) -> None:
    assert at(AGENTS, key) == value


@pytest.mark.integration
@pytest.mark.parametrize(
    ("base", "changes", "key", "value"),
    [
        (AGENTS, {"validators.placement": REGIONS[:2]}, "agents.directory.replicas", 2),
        (AGENTS, {"validators.placement": REGIONS[:2]}, "agents.directory.writes", "one"),
        (AGENTS, {"agents.directory.replicas": 1}, "agents.directory.writes", "one"),
        (AGENTS, {"agents.directory.replication_lag": "1 s"}, "agents.directory.writes", "one"),
        (AGENTS, {"agents.gateways": {"ids": [0]}}, "agents.failover", None),
        (AGENTS, {"agents.gateways": {"random": 3}}, "agents.directory.replicas", 1),
        (AGENTS, {"agents.gateways": {"random": 4}}, "agents.directory.replicas", 2),
        (AGENTS, {"agents.gateways": {"provider": "aws"}}, "agents.directory.replicas", 3),
        (AGENTS, {"agents.directory.shards": 4}, "agents.directory.routing.kind", "one_hop"),
        (
            AGENTS,
            {"faults": [{"kind": "shard_loss", "shards": [0], "at": "1 s"}]},
            "agents.directory.routing.kind",
            "one_hop",
        ),
        (AGENTS, {"agents.directory.routing.k": 8}, "agents.directory.routing.refresh", "10 s"),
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
        (BARE, {"protocol.kind": "pbft"}, "consensus.store_blocks", 100_000),
        (CLIENTS, {"protocol": {"kind": "program", "command": ["node"]}}, "clients.costs", None),
        (
            BARE,
            {"consensus.dissemination": {"kind": "mesh", "fanout": 2}},
            "network.connections",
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
    two = sim.load_scenario(
        AGENTS, {"validators.placement": REGIONS[:2], "agents.directory.replicas": 2}
    )
    assert at(two.set({"validators.placement": REGIONS}), "agents.directory.replicas") == 2
    assert at(two.set({"validators.placement": REGIONS[:1]}), "agents.directory.replicas") == 2


@pytest.mark.integration
@pytest.mark.parametrize("default", SWITCHABLE, ids=lambda each: each.key)
def test_a_default_that_is_switched_off_stays_off(default: FormatDefault, tmp_path: Path) -> None:
    on = sim.load_scenario(having(default))
    prefix = ["network.delays.kind=regional"]
    off = sim.load_scenario(having(default), [*prefix, f"{default.key}={default.off}"])
    assert at(off, default.key) != at(on, default.key)
    assert sim.load_scenario(off.save(tmp_path / "off.yaml")).digest == off.digest
    assert off.set(seed=2).set(seed=1) == off
    (point,) = off.with_sweep({"duration": ["1 min"]}).points()
    assert point.scenario.digest == off.digest
    if default.off == "null":
        assert at(off, default.key) is None
        assert on.set({default.key: None}) == on.without(default.key) == off
        (point,) = on.with_sweep({default.key: [None]}).points()
        assert point.scenario.digest == off.digest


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


def test_a_search_writes_the_same_settings_in_the_first_format() -> None:
    loaded = sim.load_scenario(AGENTS, {"agents.directory.replicas": 1, "agents.failover": None})
    written, _ = validate(stated_values(loaded))
    assert written == replace(loaded, schema_version="creto-sim/1")


@pytest.mark.parametrize(
    ("parent", "child", "blocks"),
    [("", "", 1024), ("2", "", 100_000), ("1", "2", 100_000), ("2", "1", 1024)],
)
def test_the_last_file_that_states_a_format_decides(
    parent: str, child: str, blocks: int, tmp_path: Path
) -> None:
    for name, version, text in (
        ("parent", parent, "validators: {count: 7}"),
        ("child", child, "extends: parent.yaml"),
    ):
        heading = version and f"schema: creto-sim/{version}\n"
        (tmp_path / f"{name}.yaml").write_text(heading + text)
    assert at(tmp_path / "child.yaml", "consensus.store_blocks") == blocks


def test_a_change_of_format_keeps_what_was_stated() -> None:
    one = {"agents.directory.replicas": 1}
    upgraded = sim.load_scenario(FIRST, one).set(seed=1).set(schema="creto-sim/2")
    assert upgraded == sim.load_scenario(FIRST | {"schema": "creto-sim/2"}, one)
    assert upgraded.set(schema="creto-sim/1") == sim.load_scenario(FIRST, one)


def test_all_errors_come_at_once() -> None:
    changes = {"consensus.timer_base": 1, "agents.retries.max": "1 s"}
    with pytest.raises(ScenarioErrors) as caught:
        sim.load_scenario(AGENTS, changes)
    assert len(caught.value.errors) == 2


def test_the_note_names_only_defaults_that_would_apply() -> None:
    assert format_notes(sim.load_scenario(AGENTS)) == []
    (note,) = format_notes(sim.load_scenario(FIRST, {"agents.directory.replicas": 1}))
    assert "no failover" in note
    assert "replica" not in note
    complete = {
        "validators": {"count": 7},
        "network": {
            "delays": {"kind": "constant", "delay": "1 ms"},
            "connections": {"retransmission": {}, "reconnect": {"give_up_after": "1 s"}},
        },
        "consensus": {"store_blocks": 1024},
    }
    assert format_notes(sim.load_scenario(complete)) == []


def test_check_lists_what_would_change() -> None:
    printed = CliRunner().invoke(app, ["check", "--upgrade", "smoke"]).stdout
    assert "  agents.directory.replicas: 2, not 1\n" in printed
    assert "  agents.failover: {}, not null\n" in printed
    assert "clients.costs" not in printed


def _upgraded(folder: Path, text: str, *options: str) -> str:
    (folder / "s.yaml").write_text(text)
    result = CliRunner().invoke(app, ["check", "--upgrade", str(folder / "s.yaml"), *options])
    assert result.exit_code == 0, result.output
    return result.stdout.partition("would change these keys")[2]


WITH_AGENTS = """
validators: {count: 7, placement: [aws:eu-west-1, aws:us-east-1]}
agents:
  count: 10
  placement: [aws:eu-west-1]
  workload: {messages: {arrivals: {kind: poisson, rate: 1 /s}}}
"""


def test_an_upgrade_leaves_off_what_null_switches_off(tmp_path: Path) -> None:
    text = WITH_AGENTS + "network: {connections: {retransmission: null}}"
    printed = _upgraded(tmp_path, text, "--set", "agents.failover=null")
    assert "agents.retries.budget" in printed
    assert not any(key in printed for key in ("agents.failover", "retransmission", "reconnect"))


def test_an_upgrade_is_told_for_each_point_of_a_sweep(tmp_path: Path) -> None:
    places = "[[aws:eu-west-1], [aws:eu-west-1, aws:eu-west-2, aws:eu-west-3]]"
    text = WITH_AGENTS + f"sweep: {{grid: {{validators.placement: {places}}}}}"
    lines = _upgraded(tmp_path, text).splitlines()
    assert [line for line in lines if "directory.replicas" in line or ".writes" in line] == [
        "  agents.directory.replicas: 3, not 1 (at point 1)",
        "  agents.directory.writes: quorum, not one (at point 1)",
    ]
    assert "  agents.retries.budget: {}, not null" in lines


def test_the_reference_of_keys_has_every_default() -> None:
    described = {key.setting for key in root().descendants() if "In `creto-sim/2`" in key.text}
    assert described == {each.key for each in DEFAULTS}


def test_real_processes_leave_out_defaults_and_refuse_what_is_stated() -> None:
    loaded = sim.load_scenario(CLIENTS)
    assert list(obstacles(without_simulated_defaults(loaded))) == only_simulated(loaded) == []
    asked = without_simulated_defaults(loaded.set({"clients.costs": {}}))
    assert list(obstacles(asked)) == ["clients.costs: can only be simulated"]
