"""Each protocol owns its fault tolerance: the commands state it, and runs bear it out."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any, get_args

import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.protocol.units import PPM
from sim.scenario.notes.fault_model import fault_model_of, fault_tolerance, tolerance_text
from sim.scenario.notes.warnings import warnings_of
from sim.scenario.sections.protocols import OwnProtocol, ProgramSettings, Protocol
from sim.search.plan import tolerance
from sim.search.probe import ProbeResult, probe
from sim.search.worst.prices.attacks import GOALS
from sim.search.worst.slowdowns.networks import tolerated_ppm
from sim.settings.fields import to_plain
from tests.support.paths import ROOT

THIRDS = ("pbft", "hotstuff", "tendermint", "streamlet", "simplex", "autobahn")
DAGS = ("mysticeti", "bullshark", "tusk")
OF_TEN = {"creto": (1, 3), "alpenglow": (4, 1)} | dict.fromkeys(THIRDS + DAGS, (3, 3))
"""How many of ten equal validators may be down, and how many may be Byzantine."""
MINIMMIT = f"{ROOT}/scenarios/own/minimmit.py:Minimmit"
LIVE = [{"liveness": {"commit_within": "1 s"}}]


def network(kind: str, count: int = 10, **changes: Any) -> Any:
    validators = {"count": count, "placement": ["aws:us-east-1"]}
    plain = {"duration": "3 s", "protocol": {"kind": kind}, "validators": validators}
    plain["consensus"] = {"timer_base": "100 ms"}
    if kind != "streamlet":
        plain["consensus"]["min_block_interval"] = "40 ms"
    return sim.load_scenario(plain | {"expect": [{"safety": "held"}]}).set(changes)


def twins(count: int, **more: Any) -> list[dict[str, Any]]:
    return [{"kind": "twins", "nodes": {"ids": list(range(count))}, **more}]


def crashes(count: int) -> list[dict[str, Any]]:
    return [{"kind": "crash", "nodes": {"ids": list(range(count))}, "at": "0 s"}]


def test_every_shipped_protocol_is_covered() -> None:
    shipped = set(get_args(get_args(Protocol)[0])) - {OwnProtocol, ProgramSettings}
    assert {type(network(kind).protocol) for kind in OF_TEN} == shipped


@pytest.mark.parametrize(("kind", "stated"), [*OF_TEN.items(), (MINIMMIT, (1, 1))])
def test_the_commands_agree_with_the_protocol(kind: str, stated: tuple[int, int]) -> None:
    scenario = network(kind)
    down, byzantine = stated
    assert tolerance.fault_tolerance(scenario, 10) == stated
    assert f"any {down} validator" in tolerance_text(scenario)
    assert f"any {byzantine} Byzantine" in tolerance_text(scenario)
    assert tolerated_ppm(scenario) * 10 // PPM == byzantine
    assert int(GOALS["fork"].weight(scenario) * 10 - 1e-6) == byzantine


@pytest.mark.parametrize(("resilience", "stated"), [(2, (4, 0)), (3, (3, 3)), (5, (1, 1))])
def test_a_program_tolerates_what_it_declares(resilience: int, stated: tuple[int, int]) -> None:
    program = {"kind": "program", "command": ["true"], "resilience": resilience}
    scenario = sim.load_scenario({"protocol": program, "validators": {"count": 10}})
    assert fault_tolerance(scenario, 10) == stated


def test_the_heaviest_validators_count() -> None:
    stake = {"kind": "listed", "amounts": [1] * 8 + [3, 3]}
    assert fault_tolerance(network("pbft", **{"validators.stake": stake}), 10) == (1, 1)


def test_only_a_quorum_that_may_rise_tolerates_fewer_crashes() -> None:
    assert fault_tolerance(network("creto", **{"quorum.adaptive": False}), 10) == (3, 3)
    assert fault_tolerance(network("creto", **{"quorum.liveness_guard": True}), 10) == (3, 3)
    assert fault_model_of(network("creto"), 2).safety_limit(10) == 6


@pytest.mark.parametrize(
    ("kind", "count", "down", "byzantine"), [("alpenglow", 10, 4, 1), ("pbft", 6, 1, 1)]
)
def test_check_warns_from_one_fault_too_many(kind, count, down, byzantine) -> None:
    for more in (0, 1):
        attacked = network(kind, count, adversaries=twins(byzantine + more))
        crashed = network(kind, count, faults=crashes(down + more), expect=LIVE)
        assert sum("safety is expected" in each for each in warnings_of(attacked)) == more
        assert sum("liveness is expected" in each for each in warnings_of(crashed)) == more


@pytest.mark.parametrize(("kind", "halts"), [("alpenglow", False), ("pbft", True)])
def test_a_region_with_two_fifths_halts_only_some_protocols(kind: str, halts: bool) -> None:
    placement = {"aws:us-east-1": 4, "aws:us-east-2": 3, "aws:ca-central-1": 3}
    scenario = network(kind, **{"validators.placement": placement})
    halt = tolerance.worst_halt(scenario, "region", only_if_expected=True)
    assert (halt and halt.place) == ("aws:us-east-1" if halts else None)


@pytest.mark.integration
@pytest.mark.parametrize("kind", OF_TEN)
def test_twins_fork_a_protocol_only_beyond_its_stated_tolerance(kind: str) -> None:
    """The partition halves the honest validators. One more twin gives both sides a quorum."""
    duration = "600 ms" if kind in DAGS else "1500 ms"
    scenario = network(kind, clients={"rate": "50 /s"}, duration=duration)
    _, byzantine = fault_tolerance(scenario, 10)
    within = probe(to_plain(scenario.set(adversaries=twins(byzantine))))
    assert within == ProbeResult((), over=False, conflicts=False)
    attack = {"adversaries": twins(byzantine + 1), "expect": [{"safety": "violated"}]}
    assert probe(to_plain(scenario.set(attack))).conflicts


def test_fuzz_expects_no_safety_beyond_the_tolerance() -> None:
    found = probe(to_plain(network("alpenglow", adversaries=twins(3), duration="100 ms")))
    assert found.over


@pytest.mark.slow
def test_check_and_plan_print_the_same_tolerance(tmp_path: Path) -> None:
    file = tmp_path / "net.yaml"
    place = {"placement": ["aws:us-east-1"]}
    plain = {"duration": "3 s", "protocol": {"kind": "alpenglow"}, "agents": {"count": 100} | place}
    plain |= {"validators": {"count": 10} | place, "consensus": {"min_block_interval": "400 ms"}}
    file.write_text(json.dumps(plain))
    stated = "stays live with any 4 validators down, and safe with any 1 Byzantine"
    assert stated in CliRunner().invoke(app, ["check", str(file)]).output
    options = {"keep_validators": True, "replicates": 1, "workers": 0, "progress": False}
    plan = sim.plan(file, survive="none", out=tmp_path / "plan", **options)
    assert set(plan.frame()["may_be_down", "may_be_dishonest"].rows()) == {(4, 1)}
