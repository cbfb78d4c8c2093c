"""Machine types drive runs and plans alike, and a machine or disk that is too small is reported."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

import sim
from sim.engine.judging.utilisation import station_loads
from sim.engine.stations.servers import GATEWAY_STATIONS
from sim.export.deploy import plans
from sim.scenario import sizing
from sim.scenario.hardware import hardware_of
from sim.scenario.loading.load import load_scenario
from sim.scenario.model import Scenario
from sim.scenario.notes.warnings import warnings_of

WEST, EAST, AZURE = "aws:us-gov-west-1", "aws:us-gov-east-1", "az:usgovtexas"
LOAD = {"clients": {"rate": "1000 /s", "size": "1 kB"}}


def scenario(more: dict[str, Any] | None = None, **validators: Any) -> Scenario:
    placed = {"count": 4, "placement": {WEST: 2, EAST: 1, AZURE: 1}} | validators
    return sim.load_scenario({"duration": "1 s", "validators": placed} | (more or {}))


def figures(asked: Scenario) -> list[tuple[float, int, int]]:
    return [
        (each.bandwidth_bits_per_s / 1e9, each.consensus_workers, each.agent_workers)
        for each in hardware_of(asked.network, asked.validators)
    ]


def test_a_region_wins_over_its_provider_and_others_keep_the_defaults() -> None:
    asked = scenario(machine={"aws": "aws:m6i.4xlarge", EAST: "C6IN.8xlarge"})
    assert figures(asked) == [(6.25, 4, 4), (6.25, 4, 4), (50, 8, 8), (10, 4, 4)]
    assert [
        (group.machine and group.machine.type, group.is_assumed) for group in sizing.fleet(asked)
    ] == [
        ("m6i.4xlarge", False),
        ("c6in.8xlarge", False),
        ("Standard_D16s_v5", True),
    ]


@pytest.mark.parametrize("machine", ["aws:m6i.4xlarge", {"aws": "m6i.large", AZURE: "m6i.xlarge"}])
def test_the_key_is_stored_as_it_was_written(machine: Any, tmp_path: Path) -> None:
    asked = scenario(machine=machine, disk={"retention": "1 d"})
    (file := tmp_path / "stored.yaml").write_text(asked.to_yaml())
    assert load_scenario(file) == asked


@pytest.mark.slow
def test_a_machine_gives_the_run_of_its_bandwidth_and_cores(tmp_path: Path) -> None:
    work = {"transactions": {"arrivals": {"kind": "poisson", "rate": "2 /s"}}}
    agents = {"agents": {"count": 40, "workload": work}}
    named = sim.run(scenario(agents, machine="aws:m6i.xlarge"), out=tmp_path)
    network = {"network": {"bandwidth": "1562 Mbit/s"}}
    stated = scenario(agents | network, workers={"consensus": 1, "agents": 1})
    same = sim.run(stated, out=tmp_path)
    assert named.digest == same.digest
    # Only a machine type says how many cores there are in all, and they limit a gateway's servers.
    ours = {(each.station, each.lane): each for each in station_loads(named, named.scenario)}
    theirs = {(each.station, each.lane): each for each in station_loads(same, stated)}
    assert ours.keys() - theirs.keys() == {("cpu", "whole")}
    assert all(ours[key] == load for key, load in theirs.items() if key[0] not in GATEWAY_STATIONS)
    ingress = "ingress", "agents"
    assert ours[ingress].peak_ppm == pytest.approx(2 * theirs[ingress].peak_ppm, abs=1)


def test_unknown_types_and_places_are_reported_at_their_keys(tmp_path: Path) -> None:
    file = tmp_path / "a.yaml"
    machines = "  machine:\n    aws: aws:m6i.4xlarg\n    gcp: aws:m6i.large\n    az: az:m6i.large\n"
    file.write_text(f"validators:\n  count: 5\n{machines}")
    with pytest.raises(sim.ScenarioErrors) as raised:
        load_scenario(file)
    assert [(error.line, error.column) for error in raised.value.errors] == [
        (4, 10),
        (5, 5),
        (6, 9),
    ]
    assert "`aws:m6i.4xlarge`" in raised.value.errors[0].message


@pytest.mark.integration
def test_a_table_without_bandwidth_or_cores_is_used_and_kept_with_the_run(tmp_path: Path) -> None:
    file = tmp_path / "types.csv"
    file.write_text(
        "NAME;CPUS;SHARED_CPU;MEMORY_GB\nn2-standard-16;16;False;64.00\ne2-micro;2;True;1.00\n"
    )
    own = {"placement": ["gcp:us-east1"], "machine_types": {"file": str(file)}}
    asked = scenario(machine="gcp:n2-standard-16", **own)
    assert figures(asked) == [(10, 4, 4)] * 4
    assert any("no bandwidth is listed for n2-standard-16" in text for text in warnings_of(asked))
    assert sizing.fleet_lines(sizing.fleet(scenario(**own)))[0].startswith("4 x n2-standard-16")
    run = sim.run(asked, out=tmp_path)
    file.unlink()
    assert sim.cost(run.path).frame()["detail"][0] == "n2-standard-16"


def test_a_table_replaces_a_built_in_type_and_reports_its_mistakes(tmp_path: Path) -> None:
    file, head = tmp_path / "types.csv", "name,cores,bandwidth\n"
    file.write_text(f"{head}aws:m6i.4xlarge,6,5 Gbit/s\n")
    own = {"machine": "m6i.4xlarge", "machine_types": {"file": str(file)}}
    assert figures(scenario(**own)) == [(5, 3, 3)] * 4
    file.write_text(f"{head}a,0,5 Gbit/s\nb,4,5 kg\nc,,1 Gbit/s\nb,4,1 bit/s\n")
    with pytest.raises(sim.ScenarioErrors) as raised:
        scenario(**own)
    places = [error.message.split("types.csv:")[1][:3] for error in raised.value.errors]
    assert places == ["2:2", "3:3", "4:1", "5:1", "5:3"]


@pytest.mark.parametrize(
    ("bandwidth", "workers", "aws", "azure"),
    [
        ("1 Gbit/s", 1, "m6i.xlarge", "Standard_D4s_v5"),
        ("6250 Mbit/s", 4, "m6i.4xlarge", "Standard_D16s_v5"),
        ("10 Gbit/s", 4, "m6i.8xlarge", "Standard_D16s_v5"),
        ("80 Gbit/s", 4, "c6in.16xlarge", "Standard_D192s_v6"),
    ],
)
def test_an_assumed_machine_sustains_what_is_simulated(bandwidth, workers, aws, azure) -> None:
    each = {"consensus": workers, "agents": workers}
    asked = scenario({"network": {"bandwidth": bandwidth}}, workers=each)
    assert [site.machine for site in plans.deployment(asked).sites] == [aws, aws, azure]
    assert sizing.shortfalls(asked) == []


def test_a_bandwidth_that_no_machine_sustains_is_reported() -> None:
    asked = scenario({"network": {"bandwidth": "100 Gbit/s"}})
    assert plans.sizes(asked)["warning"] == [
        "az:Standard_D192s_v6 sustains 82 Gbit/s, but the scenario simulates 100 Gbit/s."
    ]


def test_machines_and_disks_that_are_too_small_are_reported() -> None:
    small = scenario(LOAD, machine="aws:c6i.large", disk={"size": "10 GiB", "retention": "1 d"})
    found = "\n".join(warnings_of(small))
    assert "workers" not in found
    stated = scenario(LOAD, machine="aws:c6i.large", workers={"agents": 2})
    assert "fewer than the 6 `validators.workers`" in "\n".join(warnings_of(stated))
    assert "aws:c6i.large has 4 GiB of memory, but a validator needs about 4.1 GiB" in found
    assert "but its disk has only 10 GiB" in found
    roomy = scenario(LOAD, machine="aws:m6i.4xlarge", disk={"retention": "1 d"})
    assert not [text for text in warnings_of(roomy) if text.startswith("validators.")]


def test_the_volume_holds_the_state_of_a_snapshot() -> None:
    asked = scenario({"consensus": {"state_sync": {"application_state": "400 GiB"}}})
    assert sizing.volume_gib(asked) == 600  # 400 GiB, a few blocks and a quarter more


def test_a_local_disk_takes_the_place_of_the_volume() -> None:
    asked = scenario(placement=[WEST], machine="aws:i4i.4xlarge")
    assert sizing.disk_bytes(asked, sizing.fleet(asked)) == 3_750 * 10**9


@pytest.mark.slow
def test_plans_have_the_machine_and_a_volume_for_the_retention(tmp_path: Path) -> None:
    paced = LOAD | {"consensus": {"timer_base": "2 s", "min_block_interval": "1 s"}}
    asked = scenario(paced, machine="aws:c6in.4xlarge", disk={"retention": "7 d"})
    files = {plan.path: plan.text for plan in plans.write(asked, tmp_path)}
    machine = json.loads(files["aws/us-gov-west-1.template.json"])["Resources"]["Machine"]
    assert machine["Properties"]["LaunchTemplateData"]["InstanceType"] == "c6in.4xlarge"
    assert '"vmSize": "Standard_D64s_v5"' in files["azure/usgovtexas.template.json"]
    # 7 days of 1 MB/s and of one block with 5 signatures per second are 576 GiB; 721 with margin.
    assert "storage: 800Gi" in files["kubernetes/aws-us-gov-west-1.yaml"]
    assert (
        "1 x az:Standard_D64s_v5 (32 physical cores, 256 GiB, 30 Gbit/s), assumed"
        in files["README.md"]
    )


def listed(folder: Path, text: str, machine: str) -> Scenario:
    (file := folder / "types.csv").write_text(text)
    types = {"file": str(file)}
    return scenario(placement={WEST: 3, AZURE: 1}, machine=machine, machine_types=types)


@pytest.mark.parametrize(
    ("provider", "named", "rented"),
    [
        ("", "aws:own.large", ["aws:own.large", None]),
        ("", "own.large", ["aws:own.large", "az:own.large"]),
        ("Amazon Web Services", "own.large", ["aws:own.large", None]),
        ("Azure", "azure:own.large", [None, "az:own.large"]),
    ],
)
def test_a_named_type_is_rented_however_its_provider_is_given(
    provider: str, named: str, rented: list[str | None], tmp_path: Path
) -> None:
    groups = sizing.fleet(listed(tmp_path, f"name,vcpus,cloud\nown.large,4,{provider}\n", named))
    assert [None if it.is_assumed else it.machine and it.machine.name for it in groups] == rented


@pytest.mark.parametrize(
    ("storage", "network", "gigabytes", "gigabits"),
    [
        ("EBS only", "25 Gigabit", 0, 25),
        ("EBS-Only", "Up to 12.5 Gigabit", 0, 10),
        ("2 x 950 GB NVMe SSD", "Up to 5000 Megabit", 1_900, 5),
        ("1900 GB (2 * 950 GB NVMe SSD)", "4x 100 Gigabit", 1_900, 400),
        ("118 GB NVMe SSD", "Moderate", 118, 10),
    ],
)
def test_the_wording_of_a_catalogue_is_read_and_a_burst_is_only_a_ceiling(
    storage: str, network: str, gigabytes: int, gigabits: int, tmp_path: Path
) -> None:
    text = f"API Name,vCPUs,Instance Storage,Network Performance\nown,4,{storage},{network}\n"
    asked = listed(tmp_path, text, "aws:own")
    machine = sizing.fleet(asked)[0].machine
    assert machine is not None
    assert (machine.disk_bytes, figures(asked)[0][0]) == (gigabytes * 10**9, gigabits)
    assert any("an unknown part" in it for it in warnings_of(asked)) == ("Up to" in network)
