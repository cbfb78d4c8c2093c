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
from sim.scenario.estimate import estimate, estimate_text, view_s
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
    monkeypatch.setattr("sim.scenario.estimate.core", lambda: "compiled")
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
    monkeypatch.setattr("sim.scenario.estimate.machine_memory_bytes", lambda: 4 << 30)
    for setting, words in (
        ("validators.count=5000", r"\d+ [hd] of CPU and \d+ GiB \(this machine has only 4 GiB\)"),
        ("duration=10 h", r"\d+ min of CPU and \d+ MiB,"),
        ("replicates=1000", r"\d+ min of CPU and 160 MiB,"),
    ):
        asked = load_scenario(find("threats/double_voting"), [setting])
        assert re.search(words, estimate_text(asked))


def test_check_and_run_print_the_estimate(tmp_path: Path) -> None:
    scenario(tmp_path, duration="500 ms")
    for command in (["check"], ["run", "--out", str(tmp_path)]):
        result = CliRunner().invoke(app, [*command, str(tmp_path / "case.yaml")])
        assert "roughly 1 s of CPU and 160 MiB, signature costs of pycryptodome" in result.stdout
