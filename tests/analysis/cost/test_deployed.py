"""The bill and the exported plans are of one deployment, which keeps to the providers' limits."""

from __future__ import annotations

import json
import re
from collections import defaultdict
from dataclasses import replace
from itertools import product
from math import ceil
from pathlib import Path
from typing import Any

import polars as pl
import pytest
from hypothesis import given
from hypothesis import strategies as st
from ruamel.yaml import YAML

import sim
from sim.analysis.cost.bill import price_usage
from sim.analysis.cost.prices import price_table
from sim.analysis.cost.usage import Usage
from sim.engine.judging.machine_use import MachineAccount
from sim.export.deploy.plans import deployment, quotas, sizes, write
from sim.export.deploy.render import template
from sim.scenario import sizing
from sim.search.plan.sizing import offers
from sim.world.cloud.limits import MIB, tunnel_units, volumes_for
from tests.support.programs import output_of, program

PER_MONTH = 730 * 3600 / 2**30
VIRGINIA, TEXAS, OHIO, EAST = "az:usgovvirginia", "az:usgovtexas", "aws:us-east-2", "az:eastus"


def network(regions: list[str], rate: str = "10 /s", clouds: Any = None, **validators: Any) -> Any:
    """Return a network of 3,000 agents. At 10 per second each, they write 153.6 MB per second.

    Its tunnels are bought for the traffic that a test states.
    """
    workload = {"transactions": {"arrivals": {"kind": "poisson", "rate": rate}}}
    settings = {
        "validators": {"count": 2 * max(2, len(regions)), "placement": regions} | validators,
        "network": {"between_clouds": "unlimited"},
        "consensus": {"timer_base": "1 s", "min_block_interval": "100 ms", "store_blocks": 1024},
        "agents": {"count": 3_000, "placement": regions, "workload": workload},
    }
    return sim.load_scenario(settings | ({"clouds": clouds} if clouds else {}))


def bill_of(scenario: Any, flows: Any = None, **more: Any) -> Any:
    return price_usage(scenario, Usage(flows or {}, 0, sizing.expected_growth(scenario), **more))


def test_both_sides_pay_for_a_peering_on_azure() -> None:
    flows = {("batches", VIRGINIA, TEXAS): 1_000 / PER_MONTH}
    lines = bill_of(network([VIRGINIA, TEXAS]), flows).frame().filter(item="egress between regions")
    assert dict(lines.select("region", "usd").rows()) == pytest.approx({VIRGINIA: 44, TEXAS: 44})


@pytest.mark.parametrize(
    ("item", "region", "usd"),
    [
        ("internet", "az:brazilsouth", 0.181),
        ("region", "az:brazilsouth", 0.16),
        *(("internet", f"az:{at}", 0.12) for at in ("japaneast", "uaenorth", "southafricanorth")),
        ("internet", "az:uksouth", 0.087),
    ],
)
def test_azure_has_its_own_prices_on_each_continent(item: str, region: str, usd: float) -> None:
    assert price_table().find(item, region, EAST * (item == "region"))[0].usd == usd


def test_machines_of_aws_cost_more_in_sao_paulo() -> None:
    price = price_table().machine_hour("m6i.large", "aws:sa-east-1")
    assert (price.usd, price.is_assumed) == (0.153, False)


@given(st.sampled_from(["aws", "az"]), st.integers(1, 3 * 10**6), st.integers(0, 10**10))
def test_volumes_suffice_and_exist(provider: str, gib: int, bytes_per_s: int) -> None:
    bought = volumes_for(provider, gib, bytes_per_s)
    speed = (125 + bought.extra_mib_per_s) * MIB if provider == "aws" else bought.most_bytes_per_s
    assert bought.number * bought.gib >= gib
    assert bought.number * speed >= bytes_per_s
    assert bought.gib <= {"aws": 65_536, "az": 32_767}[provider]
    assert speed <= {"aws": 750 * MIB, "az": 900e6}[provider]


def test_a_fast_chain_buys_throughput_or_a_larger_class() -> None:
    """With the margin, the disks take 193 MB/s: 60 MiB/s more than gp3 includes, or a P30."""
    scenario = network([OHIO, EAST], disk={"retention": "1 min"})
    lines = bill_of(scenario).frame().filter(item="disks")
    usd = {(region, detail): usd for region, detail, usd in lines["region", "detail", "usd"].rows()}
    assert usd[OHIO, "throughput"] == pytest.approx(2 * 60 * 0.04)
    assert usd[EAST, "chain: 1 x Premium SSD P30"] == pytest.approx(2 * 135.17, rel=1e-4)


def test_a_long_history_takes_several_volumes_and_a_machine_that_attaches_them() -> None:
    """In 30 days that is 453 TiB with the margin: 8 volumes on AWS and 15 on Azure."""
    scenario = network([OHIO, EAST], disk={"retention": "30 d"})
    bill = bill_of(scenario)
    assert "On az, this needs 15 volumes of 32 TiB (Premium SSD P80)." in bill.disk.sentences()
    assert not bill.warnings
    assert min(each.vcpus for each in offers(scenario, price_table())["az"]) == 8
    (warning,) = bill_of(scenario.set({"validators.disk.retention": "90 d"})).warnings
    assert "attaches at most 32 volumes, but the disk's size and speed require 43" in warning


def test_aws_sells_each_tunnel_and_azure_one_gateway() -> None:
    rates = {(OHIO, EAST): 3e9, (EAST, OHIO): 1e9, (OHIO, TEXAS): 1e6, (TEXAS, VIRGINIA): 9e9}
    assert tunnel_units(rates) == {OHIO: 3 + 1, EAST: 4, TEXAS: 1}


def test_a_bill_names_the_limits_that_it_exceeds_unless_the_scenario_has_its_own() -> None:
    """A mean of 6 Gbit/s fits a gateway, but a peak of twice that does not."""
    flows, more = {("batches", OHIO, EAST): 6e9 / 8}, {"connections": {EAST: 1_000_000}}
    assert not bill_of(network([OHIO, EAST]), flows).warnings
    first, second = bill_of(network([OHIO, EAST]), flows, peak_factor=2, **more).warnings
    assert "az:eastus needs 120 % of the limit of 10 Gbit/s per VPN gateway" in first
    assert "az:eastus needs 143 % of the limit of 700,000 connections" in second
    link = {"tunnels": {"bandwidth": "100 Gbit/s"}}
    own = network([OHIO, EAST], clouds=link, max_connections=10**6)
    assert not bill_of(own, flows, peak_factor=2, **more).warnings


@pytest.mark.parametrize(
    ("vcpus", "most"), [(4, 100_000), (8, 500_000), (16, 700_000), (48, 800_000), (64, 1_000_000)]
)
def test_azure_allows_more_connections_on_a_larger_machine(vcpus: int, most: int) -> None:
    scenario = network([EAST], "0.001 /s", machine=f"az:Standard_D{vcpus}s_v5")
    assert not bill_of(scenario, connections={EAST: most}).warnings
    (warning,) = bill_of(scenario, connections={EAST: 2 * most}).warnings
    assert f"200 % of the limit of {most:,} connections" in warning


def test_too_many_agents_for_a_machine_are_known_before_a_run() -> None:
    """Eight edge gateways for each validator are as small as it is, but share its agents."""
    scenario = network([EAST], "0.0001 /s", machine="az:Standard_D4s_v5")
    scenario = scenario.set({"agents.count": 1_600_000})
    words = "az:eastus needs 400 % of the limit of 100,000 connections"
    assert any(words in text for text in sizing.machine_warnings(scenario))
    assert any(words in text for text in sizes(scenario)["warning"])
    assert not sizing.crowding_notes(scenario.set({"agents.edge_gateways": {EAST: 8}}))
    assert not sizing.crowding_notes(scenario.set({"validators.max_connections": 10**6}))


def test_a_bill_says_that_a_region_does_not_sell_a_machine() -> None:
    (warning,) = bill_of(network(["aws:eu-central-2"], machine="aws:c6i.8xlarge")).warnings
    assert "c6i.8xlarge is not available in aws:eu-central-2" in warning


@pytest.mark.parametrize(("bits_per_s", "has_transit"), [(0.3e9, False), (0.8e9, True)])
def test_all_tunnels_of_a_private_gateway_share_its_bandwidth(bits_per_s, has_transit) -> None:
    """Each of three regions needs one tunnel. With the margin, they carry 1.125 or 3 Gbit/s."""
    far = [EAST, TEXAS, VIRGINIA]
    scenario = network([OHIO, *far])
    bill = bill_of(scenario, {("batches", OHIO, region): bits_per_s / 8 for region in far})
    usd = bill.frame().filter(item="tunnels", region=OHIO)["usd"].sum()
    of_transit = 730 * 4 * 0.05 + 3 * bits_per_s / 8 * PER_MONTH * 0.02
    assert usd == pytest.approx(730 * 3 * 0.05 + has_transit * of_transit)
    whole = deployment(scenario, bill.usage.tunnel_rates(scenario))
    types = [each["Type"] for each in template(whole, whole.sites[0])["Resources"].values()]
    kinds = ("VPNConnection", "TransitGateway", "VPNGateway")
    assert [types.count(f"AWS::EC2::{kind}") for kind in kinds] == [3, has_transit, not has_transit]


@pytest.mark.integration
def test_the_shipped_network_keeps_to_the_limits_of_gateways_and_load_balancers() -> None:
    """A region of GovCloud divides its quota of 50 tunnels evenly among twelve far ends."""
    whole = deployment(sim.load_scenario("million_agents"))
    with_transit = [site for site in whole.sites if site.has_transit]
    assert [site.partition for site in with_transit] == ["aws-us-gov"] * 2 + ["aws"] * 5
    assert not quotas(whole)
    exported = template(whole, with_transit[0])["Resources"]
    assert sum(each["Type"] == "AWS::EC2::VPNConnection" for each in exported.values()) == 12 * 4
    assert "VpnGateway" not in exported
    attributes = exported["Gateways"]["Properties"]["TargetGroupAttributes"]
    assert attributes == [{"Key": "preserve_client_ip.enabled", "Value": "true"}]


@pytest.mark.slow
def test_more_tunnels_than_the_quota_of_a_region_are_named(tmp_path: Path) -> None:
    scenario = network([OHIO, "aws:us-gov-west-1"])
    bill = bill_of(scenario, {("batches", OHIO, "aws:us-gov-west-1"): 51e9 / 8})
    words = "aws:us-east-2 needs 51 VPN connections, but the default regional quota is 50"
    assert any(words in warning for warning in bill.warnings)
    write(scenario, tmp_path, bill.usage.tunnel_rates(scenario))
    assert words in (tmp_path / "README.md").read_text()


@pytest.mark.integration
def test_graviton_is_planned_only_if_named_and_gets_an_image_for_arm(tmp_path: Path) -> None:
    plain, named = network([OHIO]), network([OHIO], machine="aws:c7g.4xlarge")
    assert not any(each.is_arm for each in offers(plain, price_table())["aws"])
    assert any(each.is_arm for each in offers(named, price_table())["aws"])
    assert any("measured on x86" in text for text in sizing.machine_warnings(named))
    write(named, tmp_path)
    assert "AL2023_ARM_64_STANDARD" in (tmp_path / "aws/us-east-2.template.json").read_text()


@pytest.fixture(scope="module", params=[{}, {"retention": "30 d"}], ids=["two days", "a month"])
def deployed(request: Any, tmp_path_factory: pytest.TempPathFactory) -> tuple[Any, Path]:
    """The bill and the plans of two peered regions in each cloud, once with edge gateways."""
    regions, folder = [OHIO, "aws:us-east-1", VIRGINIA, TEXAS], tmp_path_factory.mktemp("plans")
    scenario = network(
        regions, clouds={"custody": {"aws": {"kind": "service"}}}, disk=request.param
    )
    edges = {"clouds": None, "agents.edge_gateways": {OHIO: 1, TEXAS: 3}}
    scenario = scenario if request.param else scenario.set(edges)
    write(scenario, folder)
    pairs = product(("batches", "agents"), regions, regions)
    return bill_of(scenario, dict.fromkeys(pairs, 1e6)), folder


def resources(file: Path) -> list[dict[str, Any]]:
    listed = json.loads(file.read_text())
    return listed.get("resources") or list(listed["Resources"].values())


@pytest.mark.integration
def test_every_exported_resource_is_billed_or_listed_and_every_billed_one_exported(deployed):
    bill, folder = deployed
    guide = (folder / "README.md").read_text()
    table = guide.partition("| resources | cost items |\n|---|---|\n")[2].partition("\n\n")[0]
    rows = [row.strip("| ").split(" | ") for row in table.splitlines()]
    files = folder.glob("a*/*.template.json")
    exported = {each.get("Type") or each["type"] for file in files for each in resources(file)}
    assert exported <= set(re.findall("`(.*?)`", table))
    exported |= {"StatefulSet"}
    there = [items for names, items in rows if any(name in names for name in exported)]
    priced_items = (items for items in there if not items.startswith(("free", "excluded")))
    assert {item for items in priced_items for item in items.split(", ")} == set(bill.by_item())


@pytest.mark.integration
def test_each_region_has_the_tunnels_balancer_and_machines_of_its_bill(deployed) -> None:
    bill, folder = deployed
    for region in bill.by_region():
        lines = bill.frame().filter(region=region)
        (file,) = folder.glob(f"a*/{region.partition(':')[2]}.template.json")
        own = defaultdict(list)
        for each in resources(file):
            kind = re.split("::|/", each.get("Type") or each["type"])[-1]
            own[kind].append(each.get("Properties") or each.get("properties"))
        hours = dict(lines.filter(unit="hour").group_by("item").agg(pl.sum("quantity")).rows())
        assert hours["tunnels"] == 730 * len(own["VPNConnection"] + own["virtualNetworkGateways"])
        assert 2 * len(own["VPNConnection"]) + len(own["connections"]) == 4
        assert hours["load balancers"] == 730 * len(own["LoadBalancer"] + own["loadBalancers"])
        pools = [pool for each in own["managedClusters"] for pool in each["agentPoolProfiles"]]
        counts = [each["count"] for each in pools]
        counts += [each["ScalingConfig"]["DesiredSize"] for each in own["Nodegroup"]]
        assert hours["machines"] + hours.get("edge gateways", 0) == 730 * sum(counts)
        types = {each["LaunchTemplateData"]["InstanceType"] for each in own["LaunchTemplate"]}
        billed = lines.filter(pl.col("item").is_in(["machines", "edge gateways"]))["detail"]
        assert types | {each["vmSize"] for each in pools} == {n.split(":")[1] for n in billed}


@pytest.mark.slow
def test_several_tunnels_to_a_region_are_exported_and_billed_with_a_transit_gateway(tmp_path):
    """3 Gbit/s and a quarter more take three tunnels, and a gateway of 5 Gbit/s on Azure."""
    scenario = network([OHIO, EAST, TEXAS])
    flows = {(OHIO, EAST): 3e9 / 8, (EAST, OHIO): 1e8, (OHIO, TEXAS): 1e6, (EAST, TEXAS): 1e6}
    bill = bill_of(scenario, {("batches", *pair): rate for pair, rate in flows.items()})
    usd = bill.frame().filter(item="tunnels", region=OHIO)["usd"].sum()
    assert usd == pytest.approx(730 * (4 + 5) * 0.05 + (3e9 / 8 + 1.01e8) * PER_MONTH * 0.02)
    write(scenario, tmp_path, {pair: 10 * rate for pair, rate in flows.items()})
    types = [each["Type"] for each in resources(tmp_path / "aws/us-east-2.template.json")]
    kinds = ("VPNConnection", "TransitGateway", "TransitGatewayAttachment", "VPNGateway")
    assert [types.count(f"AWS::EC2::{kind}") for kind in kinds] == [4, 1, 1, 0]
    azure = json.loads((tmp_path / "azure/eastus.template.json").read_text())
    assert azure["parameters"]["gateway-size"]["defaultValue"] == "VpnGw4AZ"
    assert "- aws:us-east-2: 4 connections" in (tmp_path / "README.md").read_text()


@pytest.mark.slow
def test_plans_from_a_run_have_the_tunnels_of_its_bill(tmp_path: Path) -> None:
    """Half of 2.6 Gbit/s of transactions go to each of two validators in the other cloud."""
    sections = {"duration": "2 s", "validators": {"count": 4, "placement": [OHIO, EAST]}}
    sections["clients"] = {"rate": "20000 /s", "size": "16 KiB", "batches": {"size": "2 MB"}}
    scenario = sim.load_scenario(sections)
    run = sim.run(scenario, tmp_path, progress=False)
    sim.export_plans(scenario, tmp_path / "sized", run=run)
    hours = sim.cost(run).frame().filter(region=OHIO, item="tunnels")["quantity"][0]
    types = [each["Type"] for each in resources(tmp_path / "sized/aws/us-east-2.template.json")]
    assert types.count("AWS::EC2::VPNConnection") == hours / 730 > 1


@pytest.mark.parametrize(
    ("changes", "busiest", "tunnels", "gateway"),
    [
        ({"network.between_clouds": "limited"}, 0.1e9, 1, 1),
        ({"network.between_clouds": "limited"}, 0.3e9, 3, 4),
        ({"network.between_clouds": "limited"}, 3e9, 8, 8),
        ({"clouds.tunnels": {"bandwidth": "5 Gbit/s"}}, 0.1e9, 4, 4),
        ({"network.between_clouds": "unlimited"}, 28.8e9, 29, 32),
    ],
)
def test_a_bill_never_buys_less_than_the_run_used(changes, busiest, tunnels, gateway) -> None:
    scenario = network([OHIO, EAST]).set(changes)
    quiet = bill_of(scenario, {("batches", OHIO, EAST): 1e6}).usage
    usage = replace(quiet, busiest_rates={(OHIO, EAST): busiest})
    lines = price_usage(scenario, usage).lines
    bought = [line.quantity / 730 for line in lines if line.priced_as == "tunnel"]
    assert bought == [tunnels, gateway]
    sites = deployment(scenario, usage.tunnel_rates(scenario)).sites
    assert [site.tunnel_units for site in sites] == bought


def test_a_load_balancer_is_billed_for_both_directions_or_for_its_connections() -> None:
    bill = bill_of(network([OHIO, EAST]), {("agents", EAST, EAST): 1e6})
    sent = 1_500 * 10 * 5_120 * PER_MONTH
    by_hand = 730 * (0.0225 + 0.025) + sent * 0.006 + (sent + 1e6 * PER_MONTH) * 0.005
    assert bill.by_item()["load balancers"] == pytest.approx(by_hand)
    idle = network([OHIO], "0.0001 /s").set({"agents.count": 1_000_000})
    assert bill_of(idle).by_item()["load balancers"] == pytest.approx(730 * (0.0225 + 10 * 0.006))


@pytest.mark.slow
def test_with_a_relay_per_zone_each_batch_is_billed_once_for_each_further_zone(tmp_path) -> None:
    """Ohio has three zones. Of 11 copies of a batch, 8 leave their zone, or else 2."""
    usd = {}
    for per in ("region", "zone"):
        scenario = network([OHIO, EAST], "0.1 /s", count=24).set(duration="3 s")
        scenario = scenario.set({"agents.count": 300, "agents.transaction_relays": {"per": per}})
        run = sim.run(scenario, tmp_path, progress=False)
        assert run.verdict == "met"
        lines = sim.cost(run).frame().filter(item="egress between zones", region=OHIO)
        usd[per] = lines.filter(detail="transaction batches")["usd"].item()
    assert usd["zone"] == pytest.approx(2 * 30 * 5_184 * PER_MONTH * 0.02, rel=0.3)
    assert usd["region"] == pytest.approx(4 * usd["zone"], rel=0.02)


@pytest.mark.slow
def test_edge_gateways_take_over_the_connections_and_the_servers_for_agents(tmp_path) -> None:
    scenario = network([EAST], "0.1 /s").set({"agents.count": 300, "duration": "2 s"})
    edged = scenario.set({"agents.edge_gateways": {EAST: 4}})
    run = sim.run(scenario, tmp_path, progress=False)
    plain, spared = (MachineAccount(each, run.table).machines()[0] for each in (scenario, edged))
    assert (plain.connections, spared.connections) == (plain.agents + 3, ceil(plain.agents / 4) + 1)
    uses = MachineAccount(scenario, run.table).uses()
    ingress = sum(use.busy for use in uses if (use.station, use.node) == ("ingress", 0))
    assert plain.cores - spared.cores == pytest.approx(ingress) != 0
    # Four edge gateways share eight servers, so each has two physical cores.
    bill = bill_of(edged)
    assert bill.by_item()["edge gateways"] == pytest.approx(16 * 730 * 0.192)
    assert bill.fleet_lines[-1].startswith("16 x az:Standard_D4s_v5")
    assert sizing.EDGES_ASSUMED in bill.notes
    exported = sim.export_plans(edged, tmp_path / "plans", run=run)
    assert exported.frame()["vCPUs"].item() == 4 * 4 + 16 * 4
    assert sizing.EDGES_ASSUMED in (tmp_path / "plans/README.md").read_text(encoding="utf-8")
    with pytest.raises(ValueError, match="there is no validator in aws:us-east-2"):
        scenario.set({"agents.edge_gateways": {OHIO: 1}})


@pytest.mark.integration
def test_the_exported_volumes_and_endpoints_are_those_of_the_bill(deployed) -> None:
    bill, folder = deployed
    for region in bill.by_region():
        lines = bill.frame().filter(pl.col("item") != "backups", region=region)
        billed = {detail.partition(":")[0]: n for detail, n in lines["detail", "quantity"].rows()}
        listed = YAML(typ="safe").load(folder / f"kubernetes/{region.replace(':', '-')}.yaml")
        objects = {each["kind"]: each for each in listed["items"]}
        pods, parameters = objects["StatefulSet"]["spec"], objects["StorageClass"]["parameters"]
        claims = [each["spec"]["resources"]["requests"] for each in pods["volumeClaimTemplates"]]
        gib = sum(int(each["storage"].removesuffix("Gi")) for each in claims)
        assert billed["chain"] == pods["replicas"] * gib
        extra = int(parameters.get("throughput", 125)) - 125
        assert billed.get("throughput", 0) == pods["replicas"] * len(claims) * extra
        if region.startswith("aws:"):
            own = resources(folder / f"aws/{region[4:]}.template.json")
            endpoints = [each["Properties"] for each in own if each["Type"].endswith("VPCEndpoint")]
            assert billed["endpoints"] == 730 * sum(len(e.get("SubnetIds", ())) for e in endpoints)


@pytest.mark.slow
def test_helm_claims_the_same_volumes_as_the_manifests(deployed) -> None:
    _, folder = deployed
    values, read = folder / "helm/az-usgovtexas.values.yaml", YAML(typ="safe")
    plain = read.load(folder / "kubernetes/az-usgovtexas.yaml")["items"]
    options = ("--values", values, "--namespace", plain[0]["metadata"]["name"])
    text = output_of(program("helm"), "template", folder / "helm/chart", *options, env={})
    ours, theirs = (
        next(each["spec"] for each in items if each["kind"] == "StatefulSet")
        for items in (plain, read.load_all(text))
    )
    assert ours == theirs
