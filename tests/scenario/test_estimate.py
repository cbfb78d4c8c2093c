"""Estimates of time and memory agree with real runs, and are said before a run."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

from sim import load_scenario
from sim.cli.main import app
from sim.cli.scenarios import find
from sim.scenario.notes.estimate import compile_advice, estimate, estimate_text, view_s
from tests.engine.worlds import EAST, EUROPE, WEST, on_disk, scenario


@pytest.mark.parametrize(
    "sections",
    [
        {"duration": "200 ms"},
        {"duration": "2 s", "validators": {"count": 6, "placement": [WEST, EAST, EUROPE]}},
        {"duration": "2 s", "validators": {"count": 10}, "network": {"bandwidth": "50 Mbit/s"}},
    ],
    ids=["signing", "distance", "bandwidth"],
)
def test_the_pace_is_foreseen_whatever_limits_it(sections: dict[str, Any], tmp_path: Path) -> None:
    done = on_disk(
        tmp_path, **sections, consensus={"min_block_interval": "0 s", "epoch_blocks": 100}
    )
    asked = load_scenario(done.run.path / "scenario.yaml")
    assert 0.5 < asked.duration_ns / 1e9 / view_s(asked) / done.metric("blocks_committed") < 2


@pytest.mark.parametrize(
    ("count", "gbits", "timer_s", "seconds", "cpu_s", "mib"),
    [
        (60, 10, 2, 120, 5.2, 223),
        (400, 1, 2, 9, 6.1, 200),
        (600, 10, 600, 20, 1.8, 190),
        (2_000, 10, 600, 110, 9.2, 448),
    ],
)
def test_runs_that_were_measured_with_compiled_validators(
    count: int,
    gbits: int,
    timer_s: int,
    seconds: int,
    cpu_s: float,
    mib: int,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("sim.scenario.notes.estimate.core", lambda: "compiled")
    asked = scenario(
        tmp_path,
        duration=f"{seconds} s",
        validators={"count": count, "placement": ["aws:us-east-1", "aws:us-west-2"]},
        network={"bandwidth": f"{gbits} Gbit/s"},
        consensus={"timer_base": f"{timer_s} s", "min_block_interval": "0 s"},
    )
    found = estimate(asked)
    assert 1 / 3 < found.cpu_s / cpu_s < 3
    assert found.memory_bytes / 2**20 == pytest.approx(mib, rel=0.2)


@pytest.mark.parametrize(
    ("name", "settings", "mib"),
    [
        ("million_agents", [], 690),
        ("million_agents", ["duration=1 h"], 1_142),
        ("million_agents", ["duration=3 s", "agents.count=100000"], 390),
        ("million_agents", ["duration=3 s", "agents.count=3000000"], 758),
        ("million_agents", ["duration=3 s", "agents.count=10000000"], 1_273),
        ("million_agents", ["duration=3 s", "agents.workload.messages.arrivals.rate=2.2/s"], 651),
        ("million_agents_dht", [], 839),
    ],
)
def test_memory_of_runs_with_agents_that_were_measured(name, settings, mib) -> None:
    found = estimate(load_scenario(find(name), settings))
    assert found.memory_bytes / 2**20 == pytest.approx(mib, rel=0.15)


def test_what_is_large_or_long_is_said(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sim.scenario.notes.estimate.machine_memory_bytes", lambda: 4 << 30)
    for setting, words in (
        ("validators.count=5000", r"\d+ [hd] of CPU and \d+ GiB \(this machine has only 4 GiB\)"),
        ("duration=10 h", r"\d+ min of CPU and \d+ MiB,"),
        ("replicates=1000", r"\d+ min of CPU and 160 MiB,"),
    ):
        asked = load_scenario(find("threats/double_voting"), [setting])
        assert re.search(words, estimate_text(asked))


def test_a_run_far_above_the_memory_is_refused_unless_asked_for(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("sim.scenario.notes.estimate.machine_memory_bytes", lambda: 100 << 20)
    scenario(tmp_path, duration="500 ms")
    command = ["run", str(tmp_path / "case.yaml"), "--out", str(tmp_path / "out")]
    refused = CliRunner().invoke(app, command)
    assert refused.exit_code == 2
    said = " ".join(refused.output.split())
    assert "needs roughly 160 MiB of memory, and this machine has 100 MiB: simulate fewer" in said
    assert "--ignore-memory" in said
    assert not (tmp_path / "out").exists()
    assert CliRunner().invoke(app, [*command, "--ignore-memory"]).exit_code == 0


@pytest.mark.parametrize(
    ("name", "core", "switch", "spent_s", "saving"),
    [
        ("clouds/dr_two_regions_warm", "interpreted", "", 200, "about 110 s"),
        ("clouds/dr_two_regions_warm", "interpreted", "", 40, None),
        ("clouds/dr_two_regions_warm", "compiled", "", 200, None),
        ("clouds/dr_two_regions_warm", "interpreted", "0", 200, None),
        # A first run spends most of its time on compiling kernels, which is no reason.
        ("million_agents", "interpreted", "", 120, None),
    ],
)
def test_compiling_is_advised_where_it_saves_half_a_minute(
    name, core, switch, spent_s, saving, monkeypatch
) -> None:
    monkeypatch.setattr("sim.scenario.notes.estimate.core", lambda: core)
    monkeypatch.setenv("CRETO_SIM_COMPILED", switch)
    advice = compile_advice(load_scenario(find(name)), spent_s)
    assert advice == (saving and f"`creto-sim compile`, run once, would have saved {saving} of CPU")


def test_run_prints_that_advice_before_the_path(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("sim.scenario.notes.estimate._WORTH_SAVING_S", 0)
    monkeypatch.setattr("sim.scenario.notes.estimate.core", lambda: "interpreted")
    monkeypatch.delenv("CRETO_SIM_COMPILED")
    scenario(tmp_path, duration="500 ms")
    result = CliRunner().invoke(app, ["run", str(tmp_path / "case.yaml"), "--out", str(tmp_path)])
    assert result.stdout.splitlines()[-2].startswith("`creto-sim compile`, run once, would have")


def test_check_and_run_print_the_estimate(tmp_path: Path) -> None:
    scenario(tmp_path, duration="500 ms")
    for command in (["check"], ["run", "--out", str(tmp_path)]):
        result = CliRunner().invoke(app, [*command, str(tmp_path / "case.yaml")])
        assert "roughly 1 s of CPU and 160 MiB, signature costs of pycryptodome" in result.stdout
