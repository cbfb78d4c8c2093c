"""The monthly bill against hand arithmetic, its price tables, and the command that prints it."""

from __future__ import annotations

import csv
import io
import json
import math
import re
import shlex
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

import sim
from sim.analysis.cost.bill import MonthlyCosts, price_usage
from sim.analysis.cost.prices import candidates, mean_usd, price_table
from sim.analysis.cost.usage import Usage
from sim.cli.main import app
from sim.inputs.errors import TableErrors
from sim.scenario.sizing import Growth
from sim.world.cloud.machine_types import machine_types
from sim.world.network.regions import known_regions

GOV, OHIO, AZURE = "aws:us-gov-west-1", "aws:us-east-2", "az:eastus"
GIB, MONTH_S = 2**30, 730 * 3600
PER_MONTH = MONTH_S / GIB
"""Turns bytes per second into GiB per month."""
AZURE_DISKS_GIB = 2 * (256 * 1.1249 + 128 * 1.1665)
"""The disks of two small machines, as GiB at the price of a disk of 1,024 GiB."""
SMALL: dict[str, Any] = {
    "duration": "5 s",
    "validators": {"count": 6, "placement": {GOV: 3, OHIO: 1, AZURE: 2}},
    "network": {"between_clouds": "unlimited", "connections": None},
    "consensus": {"timer_base": "2 s", "min_block_interval": "200 ms", "store_blocks": 1024},
    "agents": {
        "count": 400,
        "placement": {GOV: "50 %", OHIO: "25 %", AZURE: "25 %"},
        "workload": {
            "transactions": {"arrivals": {"kind": "poisson", "rate": "2 /s"}, "size": "20 kB"},
            "messages": {"arrivals": {"kind": "poisson", "rate": "1 /s"}, "size": "1 kB"},
        },
    },
}
TINY: dict[str, Any] = {"duration": "1 s", "validators": {"count": 4, "placement": [GOV, AZURE]}}


@pytest.fixture(scope="module")
def tiny(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return sim.run(sim.load_scenario(TINY), out=tmp_path_factory.mktemp("tiny")).path


def call(*words: object) -> Any:
    return CliRunner().invoke(app, [str(word) for word in words], env={"COLUMNS": "110"})


def bill_of(
    flows: Any = None, prices: Any = None, growth: Any = (10, 0, 0), **more: Any
) -> MonthlyCosts:
    usage = Usage(flows or {}, 100.0, Growth(*growth), more.pop("signatures", {}))
    return price_usage(sim.load_scenario(TINY | more), usage, prices)


@pytest.mark.integration
def test_a_small_bill_agrees_with_hand_arithmetic(tmp_path: Path) -> None:
    found = sim.cost(sim.run(sim.load_scenario(SMALL), out=tmp_path))
    # Every validator receives every transaction. Consensus adds less than 1 % to that.
    copy = 400 * 2 * 20_000 * PER_MONTH
    messages = 400 * 1_000 * PER_MONTH

    def tiered(gib: float, first: float, second: float) -> float:
        assert 10_240 < gib < 51_200
        return 10_240 * first + (gib - 10_240) * second

    by_hand = {
        # Two cores suffice, which are a c6i.xlarge or a Standard_D4ls_v5.
        "machines": 730 * (3 * 0.204 + 1 * 0.17 + 2 * 0.17),
        # The three validators of GovCloud are in three zones. Azure charges nothing for zones.
        "egress between zones": 0.5 * copy * 2 * 0.02,
        "egress between regions": 0.5 * copy * 1 * 0.03 + 0.25 * copy * 3 * 0.02,
        "egress between clouds": tiered(0.5 * copy * 2, 0.155, 0.115)
        + tiered(0.25 * copy * 2, 0.09, 0.085)
        + tiered(0.25 * copy * 4, 0.087, 0.083),
        "egress to agents": messages * (0.5 * 0.125 + 0.25 * 0.0876 + 0.25 * 0.084),
        # Two days and a quarter more take 3,300 GiB. Azure sells disks of 256 and 4,096 GiB.
        "disks": (200 + 3_300) * (3 * 0.096 + 1 * 0.08) + 2 * (38.01 + 495.57),
        # Each region of AWS backs up one disk: its two days, and the 839 hours before them.
        "backups": (48 + 839) / 730 * copy * (0.0625 + 0.05),
        # Each region of AWS has a tunnel to each other region, and Azure has one gateway.
        "tunnels": 730 * (2 * 0.065 + 2 * 0.05 + 0.49),
        "clusters": 2 * (730 * 0.1 + 1) + 730 * 5 * 3 * (0.0125 + 0.01) + 730 * 0.025 + 5,
        # Transactions pass a load balancer once, and messages twice.
        "load balancers": 730 * (0.032 + 0.0225 + 0.025)
        + (copy + 2 * messages) * (0.5 * 0.0075 + 0.25 * 0.006 + 0.25 * 0.005),
    }
    assert found.by_item() == pytest.approx(by_hand, rel=0.05)
    millions = 800 * MONTH_S / 1e6
    assert found.per_million_transactions_usd == pytest.approx(
        sum(by_hand.values()) / millions, rel=0.05
    )
    assert found.disk.growth_bytes_per_day == pytest.approx(800 * 20_000 * 86_400, rel=0.05)
    assert sum(found.by_region().values()) == pytest.approx(found.total_usd)
    assert not found.warnings


def test_tiers_are_shared_by_all_that_a_region_sends_to_the_internet() -> None:
    rate = 100_000 / PER_MONTH
    found = bill_of({("batches", GOV, AZURE): rate, ("agents", GOV, GOV): rate})
    whole = 10_240 * 0.155 + 40_960 * 0.115 + 102_400 * 0.09 + 46_400 * 0.065
    sums = found.by_item()
    assert sums["egress between clouds"] == sums["egress to agents"] == pytest.approx(whole / 2)


@pytest.mark.parametrize(("count", "crossing"), [(2, 1.0), (4, 10 / 12), (6, 24 / 30)])
def test_only_bytes_that_leave_their_zone_are_charged(count: int, crossing: float) -> None:
    validators = {"count": count + 2, "placement": {GOV: count, AZURE: 2}}
    found = bill_of({("consensus", GOV, GOV): 1_000 / PER_MONTH}, validators=validators)
    assert found.by_item()["egress between zones"] == pytest.approx(1_000 * crossing * 0.02)


def test_a_missing_price_is_never_zero() -> None:
    google = "gcp:us-east1"
    validators = {"count": 4, "placement": [GOV, google]}
    found = bill_of({("consensus", google, GOV): 1e6}, validators=validators)
    assert not found.is_complete
    assert google not in found.by_region()
    assert "egress between clouds" not in found.by_item()
    assert found.frame().filter(region=google)["usd"].to_list() == [None] * 4
    assert found.headline.startswith("at least $")
    amounts = {row[0]: row[2] for row in found.table().rows}
    assert amounts["egress between clouds"] == "no price"
    assert amounts["machines"] == "> $2,827"
    assert "excludes 4 unpriced items" in found.warnings[0]
    assert found.price_frame().filter(item="internet")["usd"].to_list() == [None]


def test_a_price_without_a_source_is_an_assumption() -> None:
    validators = {"count": 4, "placement": [GOV, "az:usgovtexas"]}
    rows = bill_of(validators=validators).frame().filter(item="machines")
    assert rows.select("usd_per_unit", "is_assumed", "source", "date").rows() == [
        (1.936, False, "Karpenter for AWS", "2026-07-20"),
        (0.96, True, "assumption: 1.25 times the price of eastus", ""),
    ]


def test_an_estimate_is_a_rounded_range_that_only_assumed_prices_widen() -> None:
    """Two machines cost $1,413 each at a sourced price, and two $701 each at an assumed one."""
    bill = bill_of(validators={"count": 4, "placement": [GOV, "az:usgovtexas"]})
    machines = replace(bill, lines=tuple(bill.grouped()["machines"]))
    assert machines.estimate == (
        "$3,900 to $4,600 per month, allowing 25 % error in assumed prices; mainly machines (100 %)"
    )
    sourced = replace(bill, lines=tuple(each for each in machines.lines if not each.is_assumed))
    assert sourced.estimate == "about $2,800 per month; mainly machines (100 %)"


def test_every_region_of_aws_and_azure_has_all_prices() -> None:
    prices, scenario = price_table(), sim.load_scenario(TINY)
    for table in prices.tables:
        for tiers in table.values():
            assert tiers[0].above_gib == 0
            assert all(bool(tier.source) == bool(tier.date) for tier in tiers)
            assert all(tier.source or tier.note for tier in tiers)
    for name, region in known_regions().items():
        if region.provider in ("aws", "az"):
            for item in ("zone", "region", "internet", "disk", "backup", "key", "signature"):
                assert prices.find(item, name), (item, name)
            types = [each for each in machine_types().values() if each.provider == region.provider]
            assert len(candidates(scenario, name)) == len(types)


def test_keys_backups_and_standbys_follow_the_section_clouds() -> None:
    clouds = {
        "custody": {"aws": {"kind": "service"}},
        "backups": {"every": "1 d", "keep": "7 d"},
        "recovery": {"standby": "warm"},
    }
    validators = {"count": 4, "placement": [GOV], "disk": {"retention": "2 d", "size": "50 GiB"}}
    daily = (10, 10 * GIB / 86_400, 0)
    found = bill_of(growth=daily, signatures={GOV: 40.0}, clouds=clouds, validators=validators)
    assert found.by_item() == pytest.approx(
        {
            "machines": 8 * 730 * 1.936,
            "disks": 8 * 250 * 0.096,
            "backups": (20 + 6 * 10) * 0.0625,
            "egress between regions": 10 * MONTH_S / 86_400 * 0.03,
            "key services": 4 * 1 + 40 * MONTH_S / 10_000 * 0.15,
            "clusters": 730 * (0.1 + 6 * 3 * 0.0125) + 1,
        },
        rel=1e-4,
    )


@pytest.mark.parametrize(
    ("disk", "kept_gib", "full_after_s"),
    [
        ({"size": "100 GiB"}, 1_900.8, 100 / 0.011),
        ({"retention": "1 h", "size": "100 GiB"}, 39.6, None),
        ({"retention": "1 d", "size": "100 GiB"}, 950.4, 100 / 0.011),
        ({"retention": "2 d", "size": "100 GiB", "payload": False}, 173.824, 98.976 / 0.001),
    ],
)
def test_the_disk_is_full_when_it_cannot_hold_the_retention(
    disk: dict[str, Any], kept_gib: float, full_after_s: float | None
) -> None:
    validators = TINY["validators"] | {"disk": disk}
    more = {"validators": validators, "consensus": {"store_blocks": 1024}}
    found = bill_of(growth=(10, 0.001 * GIB, 0.01 * GIB), **more)
    assert found.disk.kept_bytes / GIB == pytest.approx(kept_gib, rel=1e-4)
    assert found.disk.full_after_s == (full_after_s and pytest.approx(full_after_s, rel=1e-4))
    assert found.disk.full_unpruned_after_s == pytest.approx(100 / 0.011, rel=1e-4)
    assert any("disks fill up" in text for text in found.warnings) == bool(full_after_s)


def test_a_machine_with_fewer_cores_than_the_run_keeps_busy_is_reported() -> None:
    scenario = sim.load_scenario(TINY, {"validators.machine": "aws:m6i.xlarge"})
    usage = Usage({}, 0.0, Growth(10, 0, 0), busy_cores={0: 1.9})
    assert not price_usage(scenario, usage).warnings
    (warning,) = price_usage(scenario, replace(usage, busy_cores={0: 1.9, 1: 2.5})).warnings
    assert "Validator 1 keeps 2.5 cores busy" in warning


def test_any_row_of_a_users_table_wins_over_the_built_in_ones(tmp_path: Path) -> None:
    file = tmp_path / "prices.csv"
    file.write_text(
        "Item;Type;From;USD;Source\nMachine;M6i.8xlarge;aws;1,5;Our contract\ndisk;;;0,01;\n"
    )
    found = bill_of(prices=file)
    assert found.by_item()["machines"] == pytest.approx(730 * 2 * (1.5 + 0.768))
    disks = found.frame().filter(item="disks")
    assert disks["usd"].sum() == pytest.approx(0.01 * (600 + AZURE_DISKS_GIB))
    assert disks["is_assumed"].all()


def test_a_source_that_is_not_available_is_no_source(tmp_path: Path) -> None:
    file = tmp_path / "prices.csv"
    for source in ("n/a", "Assumed", "TBD"):
        file.write_text(f"item,usd,source\ndisk,0.01,{source}\n")
        assert bill_of(prices=file).frame().filter(item="disks")["is_assumed"].all()


def test_a_column_of_providers_limits_a_price_to_its_provider(tmp_path: Path) -> None:
    file = tmp_path / "prices.csv"
    file.write_text("item,provider,usd\ndisk,aws,0.01\n")
    prices = price_table(file)
    assert mean_usd(prices.find("disk", GOV), 1) == 0.01
    assert mean_usd(prices.find("disk", "az:eastus"), 1) == pytest.approx(0.132)
    file.write_text("item,provider,region,usd\ndisk,aws,us-east-2,0.01\n")
    prices = price_table(file)
    assert mean_usd(prices.find("disk", OHIO), 1) == 0.01
    assert mean_usd(prices.find("disk", "aws:us-east-1"), 1) == 0.08


@pytest.mark.parametrize(
    "text",
    [
        "item,price (USD per Gb)\ninternet,0.01\n",
        "item,price\ninternet,$0.01/Gb\n",
        "item,usd,unit\ninternet,0.01,Gb\n",
        "item,price (USD/Gb/month)\ndisk,0.01\n",
        "item,price per Gb\ndisk,$0.01/month\n",
    ],
)
def test_a_price_per_gb_with_a_small_b_needs_its_meaning(text: str, tmp_path: Path) -> None:
    file = tmp_path / "prices.csv"
    file.write_text(text)
    with pytest.raises(TableErrors, match=r"`units: \{Gb: GiB\}` or `units: \{Gb: 0.125 GB\}`"):
        price_table(file)
    for meaning, usd in (("GiB", 0.01), ("0.125 GB", 0.08 * 2**30 / 10**9)):
        prices = price_table({"file": file, "units": {"Gb": meaning}})
        item = "disk" if "disk" in text else "internet"
        assert mean_usd(prices.find(item, GOV), 1) == pytest.approx(usd)


def test_a_title_with_a_price_per_gb_is_not_passed_over(tmp_path: Path) -> None:
    (tmp_path / "prices.csv").write_text("Prices in USD per Gb\nitem,price\ninternet,0.01\n")
    with pytest.raises(TableErrors, match="a title or note may give the unit"):
        price_table(tmp_path / "prices.csv")


def test_a_list_of_transfer_prices_needs_no_items(tmp_path: Path) -> None:
    file = tmp_path / "egress.csv"
    file.write_text("src,dst,cost\nus-gov-west-1,internet,0.2\nus-gov-west-1,us-east-2,0.04\n")
    prices = price_table(file)
    assert mean_usd(prices.find("internet", GOV), 1e6) == pytest.approx(0.2)
    assert mean_usd(prices.find("region", GOV, OHIO), 1) == 0.04
    assert mean_usd(prices.find("region", GOV, "aws:us-east-1"), 1) == 0.03


def test_all_mistakes_of_a_price_table_are_reported_at_their_cells(tiny: Path, tmp_path: Path):
    file = tmp_path / "prices.csv"
    rows = ["disc,aws,,1", "disk,aws,,-1", "zone,aws,,free", "internet,aws,100,1", "machine,az,,1"]
    file.write_text("\n".join(["item,from,above_gib,usd", *rows, "key,az,,1", "key,az,,2"]))
    told = call("cost", tiny, "--prices", file)
    assert told.exit_code == 2
    places = [line.removeprefix(f"{file}:").split(": ")[0] for line in told.stderr.splitlines()]
    assert places[:-1] == ["2:1", "3:4", "4:4", "5:3", "6:4", "8:4"]


@pytest.mark.integration
def test_the_advice_on_a_price_table_can_be_followed(tiny: Path, tmp_path: Path) -> None:
    file = tmp_path / "p.csv"
    file.write_text("Prices in EUR per month\nitem;from;price\nzone;aws;\ndisk;aws;0,08\n")
    options: list[str] = []
    while (told := call("cost", tiny, "--prices", file, *options)).exit_code and len(options) < 4:
        advice = re.findall(r"`(--table [^`]+)`", " ".join(told.stderr.split()))[0]
        options += shlex.split(advice.replace("RATE", "1.25"))
    assert options == ["--table", "units.price=EUR per month", "--table", "units.EUR=1.25 USD"]
    said = " ".join(told.stdout.replace("│", " ").split())
    assert "1 of 2 rows used" in said
    assert "disk: $0.1 per GiB" in said


def test_a_row_for_no_place_of_the_bill_is_reported(tmp_path: Path) -> None:
    file = tmp_path / "prices.csv"
    file.write_text("item,from,usd\ndisk,aws:us-gov-wets-1,0.01\n")
    assert "No row of your price table" in bill_of(prices=file).warnings[1]


def test_a_misspelt_row_is_reported_although_other_rows_apply(tmp_path: Path) -> None:
    file = tmp_path / "prices.csv"
    rows = ["disk,,Azure,0.01", "disk,,aws:eu-west-1,1", "machine,m6i.8xlarg,aws:government,1"]
    rows += ["zone,,aws:us-gov-west1,0", "zone,,eu-south-9,0"]
    file.write_text("\n".join(["item,type,from,usd", *rows]))
    found = bill_of(prices=file)
    assert found.by_item()["disks"] == pytest.approx(600 * 0.096 + AZURE_DISKS_GIB * 0.01)
    (warning,) = found.warnings
    assert warning.endswith(
        "types: `m6i.8xlarg` (did you mean `m6i.8xlarge`?), "
        f"`aws:us-gov-west1` (did you mean `{GOV}`?), `eu-south-9`."
    )


def test_the_notes_give_the_price_of_a_further_day() -> None:
    # Four disks at $0.096 or $0.154 per GiB grow by 864 GiB per day, and have a quarter spare.
    found = bill_of(growth=(5, 0.01 * GIB, 0))
    assert found.disk.usd_per_retained_day == pytest.approx(540, abs=0.5)
    assert "Each extra day on the validators adds $540 in volumes." in found.notes


def test_machines_beyond_the_validators_are_explained() -> None:
    validators = TINY["validators"] | {"candidates": {"placement": {GOV: 1}}}
    found = bill_of(validators=validators, clouds={"recovery": {"standby": "warm"}})
    assert found.fleet_lines[-1] == "for 4 validators, plus 1 candidate and 5 standby machines"
    assert len(bill_of().fleet_lines) == 2


@pytest.mark.integration
def test_a_scenario_or_a_plan_in_place_of_a_run_gets_advice(tmp_path: Path) -> None:
    (tmp_path / "ours.yaml").touch()
    (tmp_path / "runs" / "bill" / "latest").mkdir(parents=True)
    for path, advice in (
        (tmp_path / "ours.yaml", "needs a run"),
        (tmp_path, "runs/bill/latest"),
    ):
        told = call("cost", path)
        assert told.exit_code == 2
        assert advice in told.stderr


@pytest.mark.integration
def test_saved_prices_give_the_same_bill(tiny: Path, tmp_path: Path) -> None:
    file = tmp_path / "prices.csv"
    first = call("cost", tiny, "--csv", "--save-prices", file)
    assert call("cost", tiny, "--csv", "--prices", file).stdout == first.stdout
    assert call("cost", tiny, "--save-prices", file).exit_code == 2
    rows = list(csv.DictReader(io.StringIO(first.stdout)))
    assert sum(float(row["usd"]) for row in rows) == pytest.approx(sim.cost(tiny).total_usd)


@pytest.mark.integration
def test_the_command_prints_the_bill_and_draws_it(tiny: Path, tmp_path: Path) -> None:
    told = call("cost", tiny, "--by", "region", "--plot", tmp_path / "bill.svg")
    assert told.exit_code == 0
    assert "2 x aws:c6i.xlarge (2 physical cores, 8 GiB, 1.562 Gbit/s), assumed" in told.stdout
    assert f"${sim.cost(tiny).total_usd:,.0f} per month" in told.stdout
    assert AZURE in (tmp_path / "bill.svg").read_text()
    assert "Monthly cost" in sim.cost(tiny)._repr_html_()
    assert call("cost", tiny, "--plot", tmp_path / "bill.txt").exit_code == 2
    assert call("cost", tiny, "--replicate", 3).exit_code == 2


@pytest.mark.integration
def test_two_runs_differ_by_their_items(tiny: Path, tmp_path: Path) -> None:
    machines = {"aws": "aws:c6in.4xlarge", "az": "az:Standard_D16s_v5"}
    other = sim.run(sim.load_scenario(TINY, {"validators.machine": machines}), out=tmp_path)
    found = sim.cost(tiny, other)
    assert found.usd == pytest.approx(found.b.total_usd - found.a.total_usd)
    rows = json.loads(call("cost", tiny, other.path, "--json").stdout)
    hourly = price_table().machine_hour("c6in.4xlarge", GOV)
    assert hourly is not None
    assert rows[0]["difference_usd"] == pytest.approx(2 * 730 * (hourly.usd - 0.204 + 0.768 - 0.17))
    assert math.fsum(row["difference_usd"] for row in rows) == pytest.approx(found.usd)
    axes = found.plot().axes[0]
    assert len(axes.patches) == 2 * len(rows)
    assert "validators.machine: not set in A" in axes.get_title("right")
    assert "changes  validators.machine: not set in A" in str(found)


@pytest.mark.slow
def test_a_sweep_needs_its_point_and_a_missing_price_gives_exit_code_3(tmp_path: Path) -> None:
    grid = {"validators.placement": [[GOV], ["gcp:us-east1"]]}
    study = sim.run_study(
        sim.load_scenario(TINY | {"sweep": {"grid": grid}}), out=tmp_path, workers=0
    )
    assert "choose a point from 0 to 1" in call("cost", study.path).stderr
    assert call("cost", study.path, "--point", 0).exit_code == 0
    told = call("cost", study.path, "--point", 1)
    assert told.exit_code == 3
    assert "unknown, because no item has a price" in told.stdout
    assert "$0" not in told.stdout


@pytest.mark.integration
def test_the_machines_of_a_region_are_listed_with_their_prices() -> None:
    rows = json.loads(call("machines", "--region", GOV, "--json").stdout)
    (row,) = (row for row in rows if row["name"] == "aws:m6i.4xlarge")
    assert (row["cores"], row["bandwidth (Gbit/s)"], row["usd_per_hour"]) == (8, 6.25, 0.968)
    assert "az:Standard_D16s_v5" in call("machines").stdout
    assert GOV in call("machines", "--region", "aws:us-gov-west1").stderr


@pytest.mark.parametrize(
    ("recovery", "item"),
    [
        ({"standby": "warm"}, "egress between clouds"),
        ({"standby": "backup", "sites": {GOV: AZURE, AZURE: GOV}}, "egress between clouds"),
    ],
)
def test_each_region_pays_for_sending_the_chain_to_its_standby(recovery: Any, item: str) -> None:
    paced = {"consensus.min_block_interval": "100 ms"}
    scenario = sim.load_scenario(TINY | {"clouds": {"recovery": recovery}}, paced)
    usage = Usage({}, 100.0, Growth(2, 1e5, 9e5))
    # A plan prices the usage of a bill again.
    found = price_usage(scenario, price_usage(scenario, usage).usage)
    lines = [line for line in found.lines if line.detail == "replication to standbys"]
    assert [(line.item, line.region) for line in lines] == [(item, GOV), (item, AZURE)]
    assert [line.quantity for line in lines] == [pytest.approx(1e6 * PER_MONTH)] * 2
    assert all(line.usd for line in lines)
