"""A bill prices the cheapest machine that holds its run, unless the scenario states hardware."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import sim
from sim.analysis.cost.fitting import fitted_fleet
from sim.analysis.cost.usage import Usage
from sim.scenario import sizing

OHIO, AZURE = "aws:us-east-2", "az:eastus"
NETWORK = {
    "duration": "3 s",
    "validators": {"count": 4, "placement": [OHIO, AZURE]},
    "consensus": {"timer_base": "1 s", "min_block_interval": "100 ms"},
    "clients": {"rate": "500 /s", "size": "10 kB"},
    "expect": [{"safety": "held"}, {"metric": "commit_latency_p99", "at_most": "1 s"}],
}
SMALL = ["c6i.xlarge", "Standard_D4ls_v5"]


@pytest.mark.parametrize(
    ("changes", "used", "types"),
    [
        ({}, {}, SMALL),
        # A c6i.xlarge sustains 1,562 Mbit/s, which is less than 1,300 and a quarter.
        ({}, {"peak_bits_per_s": 1.3e9}, ["c6in.xlarge", "Standard_D4ls_v5"]),
        ({}, {"peak_cores": 1.7}, ["c6i.2xlarge", "Standard_D8ls_v5"]),
        ({}, {"connections": {AZURE: 90_000}}, ["c6i.xlarge", "Standard_D8ls_v5"]),
        # A minute of batches takes 2.8 GiB beside the base of 4 GiB, and 8 GiB lack the margin.
        (
            {"clients.rate": "5000 /s", "consensus.timer_max": "60 s"},
            {},
            ["m6i.xlarge", "Standard_D4s_v5"],
        ),
        # That is 12 volumes on Azure, where four virtual CPUs attach eight.
        ({"validators.disk.retention": "730 d"}, {}, ["c6i.xlarge", "Standard_D8ls_v5"]),
        # Stated values bind even if they equal the defaults.
        ({"network.bandwidth": "10 Gbit/s"}, {}, ["c6in.2xlarge", "Standard_D4ls_v5"]),
        ({"validators.workers.consensus": 4}, {}, ["c6i.4xlarge", "Standard_D16ls_v5"]),
        ({"network.lanes": "isolated"}, {}, ["c6in.2xlarge", "Standard_D4ls_v5"]),
        ({"validators.machine": {"aws": "m6i.8xlarge"}}, {}, ["m6i.8xlarge", "Standard_D4ls_v5"]),
        ({}, {"peak_bits_per_s": 0}, ["m6i.8xlarge", "Standard_D16s_v5"]),
    ],
)
def test_each_need_can_decide_the_type(changes: Any, used: Any, types: list[str]) -> None:
    scenario = sim.load_scenario(NETWORK).set(changes)
    peaks = {"peak_bits_per_s": 1e8, "peak_cores": 0.5} | used
    groups = fitted_fleet(scenario, Usage({}, 0, sizing.expected_growth(scenario), **peaks))
    assert [group.machine and group.machine.type for group in groups] == types


@pytest.mark.slow
def test_the_billed_machines_are_exported_and_sustain_the_run(tmp_path: Path) -> None:
    run = sim.run(NETWORK, tmp_path, progress=False)
    bill = sim.cost(run.path)
    # Each validator receives all 40 Mbit/s of transactions, and a leader sends three copies.
    assert 40e6 * 3 / 4 < bill.usage.peak_bits_per_s <= 3.5 * 40e6
    assert [group.machine.type for group in bill.machines] == SMALL
    assert bill.by_item()["machines"] == pytest.approx(4 * 730 * 0.17)
    assert sizing.FITTED in bill.notes
    sim.export_plans(NETWORK, tmp_path / "plans", run=run)
    guide = (tmp_path / "plans/README.md").read_text(encoding="utf-8")
    assert all(f"| 2 of {name} |" in guide for name in SMALL)
    assert all(line in guide for line in bill.fleet_lines)
    machines = {group.region: group.machine.name for group in bill.machines}
    named = sim.load_scenario(NETWORK, {"validators.machine": machines})
    assert sim.run(named, tmp_path, progress=False).verdict.outcome == "met"
