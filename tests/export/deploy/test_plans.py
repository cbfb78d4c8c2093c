"""Deployment plans: what is exported is what was simulated, and nothing careless gets through."""

from __future__ import annotations

import copy
import gzip
import json
import re
import subprocess
import warnings
from pathlib import Path
from typing import Any

import pytest

from sim.export.deploy import render as deployer
from sim.export.deploy.checks import CHECKS, inspect
from sim.export.deploy.dashboards import dashboards, prometheus_rules
from sim.export.deploy.plans import PlanRefused, deployment, write
from sim.monitor.alerts import exported_name, promql
from sim.scenario.loading.load import load_scenario
from sim.scenario.model import Scenario
from sim.settings.alerting import METRICS
from sim.world.cloud.deployment import CloudDeployment
from sim.world.cloud.machine_types import machine_types
from sim.world.cloud.zones import zone_ids
from sim.world.network.regions import known_regions
from tests.export.deploy.aws_double import carry_out, read_back
from tests.support.paths import ROOT
from tests.support.programs import PATIENCE_S, program

SCENARIOS = ("million_agents", "seven_nodes", "clouds/narrow_rules")


def scenario(name: str, *settings: str) -> Scenario:
    return load_scenario(ROOT / "scenarios" / f"{name}.yaml", settings)


def templates(whole: CloudDeployment) -> dict[str, dict[str, Any]]:
    return {site.region: deployer.template(whole, site) for site in whole.sites}


@pytest.fixture(scope="module")
def main() -> CloudDeployment:
    return deployment(scenario("million_agents"))


@pytest.fixture(scope="module")
def made(main: CloudDeployment) -> dict[str, dict[str, Any]]:
    return templates(main)


@pytest.mark.integration
@pytest.mark.parametrize("name", SCENARIOS)
def test_plans_pass_their_own_inspection(name: str) -> None:
    whole = deployment(scenario(name))
    assert inspect(whole, templates(whole)) == []


@pytest.mark.integration
def test_both_ends_of_a_tunnel_agree_on_their_as_numbers(made: dict[str, dict[str, Any]]) -> None:
    own = {}
    expected = []
    for region, template in made.items():
        for each in template.get("resources", ()):
            if each["type"] == "Microsoft.Network/virtualNetworkGateways":
                own[re.sub(r"\W", "", region)] = each["properties"]["bgpSettings"]["asn"]
        for name, each in template.get("Resources", {}).items():
            if "AmazonSideAsn" in each.get("Properties", ()):
                own[re.sub(r"\W", "", region)] = each["Properties"]["AmazonSideAsn"]
            elif each["Type"] == "AWS::EC2::CustomerGateway":
                expected.append(
                    (name.removeprefix("End")[:-1].lower(), each["Properties"]["BgpAsn"])
                )
    assert set(expected) == own.items()
    assert len(set(own.values())) == len(made)
    assert all(64_512 <= number < 65_515 for number in own.values())


def test_there_are_the_thirteen_checks_of_the_source_document() -> None:
    """And one more, of where votes are signed, which it leaves open."""
    assert len(set(CHECKS) - {"votes_signed_as_simulated"}) == 13
    assert all(check.__doc__ for check in CHECKS.values())


# -- planted faults -----------------------------------------------------------------------------


def _aws(made: dict[str, Any], name: str) -> dict[str, Any]:
    return made["aws:us-gov-west-1"]["Resources"][name]["Properties"]


def _azure(made: dict[str, Any], kind: str) -> dict[str, Any]:
    found = [r for r in made["az:usgovvirginia"]["resources"] if r["type"] == kind]
    return found[0]["properties"]


def _open_shell(made: dict[str, Any]) -> None:
    _aws(made, "Validators")["SecurityGroupIngress"].append(
        {"IpProtocol": "tcp", "FromPort": 20, "ToPort": 25, "CidrIp": "0.0.0.0/0"}
    )


def _open_shell_azure(made: dict[str, Any]) -> None:
    group = _azure(made, "Microsoft.Network/networkSecurityGroups")
    rule = copy.deepcopy(group["securityRules"][0])
    rule["properties"] |= {"sourceAddressPrefix": "*", "destinationPortRange": "22"}
    group["securityRules"].append(rule)


def _all_ports(made: dict[str, Any]) -> None:
    _aws(made, "Validators")["SecurityGroupIngress"].append(
        {"IpProtocol": "-1", "CidrIp": "0.0.0.0/0"}
    )


def _no_rotation(made: dict[str, Any]) -> None:
    _aws(made, "Key")["EnableKeyRotation"] = False


def _no_rotation_azure(made: dict[str, Any]) -> None:
    del _azure(made, "Microsoft.KeyVault/vaults/keys")["rotationPolicy"]


def _no_trail(made: dict[str, Any]) -> None:
    del made["aws:us-gov-west-1"]["Resources"]["Trail"]


def _trail_off(made: dict[str, Any]) -> None:
    _aws(made, "Trail")["IsLogging"] = False


def _no_trail_azure(made: dict[str, Any]) -> None:
    resources = made["az:usgovvirginia"]["resources"]
    resources[:] = [each for each in resources if "diagnosticSettings" not in each["type"]]


def _erasable(made: dict[str, Any]) -> None:
    rule = _aws(made, "TrailBucket")["ObjectLockConfiguration"]["Rule"]
    rule["DefaultRetention"]["Mode"] = "GOVERNANCE"


def _erasable_azure(made: dict[str, Any]) -> None:
    account = _azure(made, "Microsoft.Storage/storageAccounts")
    policy = account["immutableStorageWithVersioning"]["immutabilityPolicy"]
    policy["immutabilityPeriodSinceCreationInDays"] = 30


def _no_copy(made: dict[str, Any]) -> None:
    del _aws(made, "TrailBucket")["ReplicationConfiguration"]


def _plain_disks(made: dict[str, Any]) -> None:
    data = _aws(made, "Machine")["LaunchTemplateData"]
    del data["BlockDeviceMappings"][0]["Ebs"]["KmsKeyId"]


def _plain_disks_azure(made: dict[str, Any]) -> None:
    del _azure(made, "Microsoft.ContainerService/managedClusters")["diskEncryptionSetID"]


def _no_backup(made: dict[str, Any]) -> None:
    del made["aws:us-gov-west-1"]["Resources"]["BackedUp"]


def _same_addresses(made: dict[str, Any]) -> None:
    _aws(made, "Vpc")["CidrBlock"] = "10.0.0.0/8"


def _subnet_outside(made: dict[str, Any]) -> None:
    _aws(made, "Zone1")["CidrBlock"] = "192.168.0.0/24"


def _too_few(made: dict[str, Any]) -> None:
    _aws(made, "Nodes1")["ScalingConfig"]["DesiredSize"] -= 1


def _uneven(made: dict[str, Any]) -> None:
    _aws(made, "Nodes1")["ScalingConfig"]["DesiredSize"] += 1
    _aws(made, "Nodes3")["ScalingConfig"]["DesiredSize"] -= 1


def _strangers(made: dict[str, Any]) -> None:
    ingress = _aws(made, "Validators")["SecurityGroupIngress"]
    ingress[0] = {**ingress[0], "CidrIp": "172.16.0.0/12"}


def _no_agents(made: dict[str, Any]) -> None:
    ingress = _aws(made, "Validators")["SecurityGroupIngress"]
    ingress[:] = [rule for rule in ingress if rule["FromPort"] != 443]


def _no_plan(made: dict[str, Any]) -> None:
    del made["az:usgovtexas"]


PLANTED = (
    (_open_shell, "administration_closed"),
    (_open_shell_azure, "administration_closed"),
    (_all_ports, "administration_closed"),
    (_no_rotation, "keys_rotate"),
    (_no_rotation_azure, "keys_rotate"),
    (_no_trail, "trail_on"),
    (_trail_off, "trail_on"),
    (_no_trail_azure, "trail_on"),
    (_erasable, "trail_kept"),
    (_erasable_azure, "trail_kept"),
    (_no_copy, "trail_copied"),
    (_plain_disks, "disks_encrypted"),
    (_plain_disks_azure, "disks_encrypted"),
    (_no_backup, "backups_planned"),
    (_same_addresses, "networks_apart"),
    (_subnet_outside, "zones_have_subnets"),
    (_too_few, "validators_all_there"),
    (_uneven, "validators_all_there"),
    (_strangers, "validators_reached_by_peers_only"),
    (_no_agents, "gateways_reached_by_agents"),
    (_no_plan, "every_region_planned"),
)


@pytest.mark.integration
@pytest.mark.parametrize(("plant", "check"), PLANTED, ids=lambda x: getattr(x, "__name__", x))
def test_planted_faults_are_refused(
    plant: Any, check: str, main: CloudDeployment, made: dict[str, Any]
) -> None:
    broken = copy.deepcopy(made)
    plant(broken)
    assert check in {name for name, _ in inspect(main, broken)}


def test_every_check_has_a_planted_fault() -> None:
    """Those of signing keys are in tests/engine/clouds/test_custody.py."""
    assert {check for _, check in PLANTED} == set(CHECKS) - {"votes_signed_as_simulated"}


@pytest.mark.slow
def test_a_refused_plan_is_not_written(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    careful = deployer.template

    def careless(whole: CloudDeployment, site: Any) -> dict[str, Any]:
        template = careful(whole, site)
        if site.provider == "aws":
            template["Resources"]["Key"]["Properties"]["EnableKeyRotation"] = False
        return template

    monkeypatch.setattr(deployer, "template", careless)
    with pytest.raises(PlanRefused, match="findings") as refused:
        write(scenario("million_agents"), tmp_path / "plans")
    assert {name for name, _ in refused.value.findings} == {"keys_rotate"}
    assert not (tmp_path / "plans").exists()


# -- against the providers' own rules -----------------------------------------------------------


@pytest.mark.slow
def test_cloudformation_is_valid_for_its_region(made: dict[str, Any]) -> None:
    api = pytest.importorskip("cfnlint.api", reason="extra: cloud")
    config = pytest.importorskip("cfnlint.config")
    for region in ("aws:us-gov-west-1", "aws:us-gov-east-1", "aws:us-east-1"):
        name = region.partition(":")[2]
        text = json.dumps(made[region], indent=2)
        asked = config.ManualArgs(regions=[name])
        assert [str(match) for match in api.lint(text, config=asked)] == []


@pytest.mark.integration
def test_the_longest_name_fits_the_limits_of_both_providers() -> None:
    two = "validators.placement=[aws:us-gov-west-1, az:usgovvirginia]"
    aws, azure = templates(deployment(scenario("seven_nodes", f"name={'n' * 60}", two))).values()
    parts = {name: part["Properties"] for name, part in aws["Resources"].items()}
    assert len(parts["BackupVault"]["BackupVaultName"]) == 50
    assert len(parts["Backups"]["BackupPlan"]["BackupPlanName"]) == 50
    (cluster,) = (each for each in azure["resources"] if each["type"].endswith("/managedClusters"))
    start = cluster["properties"]["nodeResourceGroup"].split("'")[1]
    assert len(start) + 13 <= 80  # `uniqueString` returns 13 characters.


@pytest.mark.slow
def test_aws_plan_carried_out_is_the_simulated_topology(
    main: CloudDeployment, made: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    """CM-2, SC-7: what stands there is what was planned, read back service by service."""
    boto3, moto = (pytest.importorskip(name, reason="extra: cloud") for name in ("boto3", "moto"))
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.setenv(name, "testing")
    with moto.mock_aws(), warnings.catch_warnings():
        warnings.simplefilter("ignore")
        for site in main.sites[:2]:
            carry_out(boto3, made[site.region], site.name)
            found = read_back(boto3, site.name)
            zones = {each.zone: f"{site.name}{'abc'[each.zone - 1]}" for each in site.subnets()}
            assert found["network"] == site.block
            assert found["subnets"] == sorted((zones[s.zone], s.block) for s in site.subnets())
            assert found["machines"] == {zones[s.zone]: s.validators for s in site.subnets()}
            assert sum(found["machines"].values()) == site.validators
            peers = {(peer.block, main.clouds.ports.validators) for peer in main.peers(site)}
            others = {("0.0.0.0/0", main.clouds.ports.agents), (site.block, 443)}
            assert found["opened"] == peers | others
            assert found["rotating"] == [True]
            assert found["trails"] == [True]
            assert found["kept"] == [("COMPLIANCE", main.audit_retention_days)]
            assert found["backups"] == [main.backup_keep_days]


@pytest.mark.slow
def test_what_the_double_gets_wrong(monkeypatch: pytest.MonkeyPatch) -> None:
    """The double is not AWS: each of these would be otherwise there. One that fails is mended."""
    boto3, moto = (pytest.importorskip(name, reason="extra: cloud") for name in ("boto3", "moto"))
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.setenv(name, "testing")
    with moto.mock_aws(), warnings.catch_warnings():
        warnings.simplefilter("ignore")
        stacks = boto3.client("cloudformation", region_name="us-gov-west-1")
        zone = {"Fn::Select": [0, {"Fn::GetAZs": ""}]}
        network = {"Type": "AWS::EC2::VPC", "Properties": {"CidrBlock": "10.0.0.0/16"}}
        part = {"VpcId": {"Ref": "V"}, "CidrBlock": "10.0.0.0/24", "AvailabilityZone": zone}
        subnet = {"Type": "AWS::EC2::Subnet", "Properties": part}
        body = {"Resources": {"V": network, "S": subnet}}
        stacks.create_stack(StackName="a", TemplateBody=json.dumps(body))
        ec2 = boto3.client("ec2", region_name="us-gov-west-1")
        mine = [s for s in ec2.describe_subnets()["Subnets"] if s["CidrBlock"] == "10.0.0.0/24"]
        assert [s["AvailabilityZone"] for s in mine] == ["us-east-1a"]
        # Keys of AWS KMS sign with ML-DSA-87; the double does not know the algorithm.
        keys = boto3.client("kms", region_name="us-gov-west-1")
        with pytest.raises(keys.exceptions.ClientError, match="ML_DSA_87"):
            keys.create_key(KeySpec="ML_DSA_87", KeyUsage="SIGN_VERIFY")


def _bicep_findings(template: dict[str, Any], folder: Path) -> list[str]:
    """Return the codes of what Bicep's compiler finds. Its rules of style are left out."""
    bicep = Path(program("bicep"))
    (folder / "plan.json").write_text(json.dumps(template), encoding="utf-8")
    prefix = bicep.resolve().parents[1]  # conda-forge's script expects an activated environment.
    runtime = {"CONDA_PREFIX": prefix, "DOTNET_ROOT": prefix / "lib/dotnet", "HOME": folder}
    runtime["DOTNET_ROLL_FORWARD"] = "Major"
    command = [bicep, "decompile", "--force", "plan.json"]
    done = subprocess.run(
        command, cwd=folder, env=runtime, capture_output=True, text=True, timeout=PATIENCE_S
    )
    assert (folder / "plan.bicep").exists(), done.stderr
    return re.findall(r"(?:Warning|Error) (BCP\d+.*)", done.stderr)


@pytest.mark.slow
@pytest.mark.parametrize("region", ["az:usgovvirginia", "az:usgovtexas"])
def test_bicep_accepts_the_arm_templates(region: str, made: dict[str, Any], tmp_path: Path) -> None:
    assert _bicep_findings(made[region], tmp_path) == []


@pytest.mark.slow
def test_bicep_notices_an_unknown_api_version(made: dict[str, Any], tmp_path: Path) -> None:
    broken = copy.deepcopy(made["az:usgovtexas"])
    broken["resources"][0]["apiVersion"] = "2023-11-02"
    assert [found[:6] for found in _bicep_findings(broken, tmp_path)] == ["BCP081"]


def _of_type(template: dict[str, Any], kind: str) -> list[dict[str, Any]]:
    return [each["Properties"] for each in template["Resources"].values() if each["Type"] == kind]


@pytest.mark.integration
def test_one_stack_of_each_pair_creates_the_peering_and_both_route_through_it(main, made) -> None:
    sites = [site for site in main.sites if site.partition == "aws"]
    pairs = [
        frozenset((site.name, peering["PeerRegion"]))
        for site in sites
        for peering in _of_type(made[site.region], "AWS::EC2::VPCPeeringConnection")
    ]
    assert len(pairs) == len(set(pairs)) == len(sites) * (len(sites) - 1) // 2
    for site in sites:
        routes = _of_type(made[site.region], "AWS::EC2::Route")
        peered = {r["DestinationCidrBlock"] for r in routes if "VpcPeeringConnectionId" in r}
        assert peered == {s.block for s in sites} - {site.block}


@pytest.mark.integration
def test_aws_machines_can_start_pull_images_and_get_volumes(made: dict[str, Any]) -> None:
    plan = made["aws:us-east-1"]
    zones = {subnet["AvailabilityZoneId"] for subnet in _of_type(plan, "AWS::EC2::Subnet")}
    assert len(zones) == 5
    assert "use1-az3" not in zones
    endpoints = _of_type(plan, "AWS::EC2::VPCEndpoint")
    services = {each["ServiceName"]["Fn::Sub"].partition("}.")[2] for each in endpoints}
    assert services == {"ec2", "ecr.api", "ecr.dkr", "eks-auth", "s3", "sts"}
    assert "aws-ebs-csi-driver" in {each["AddonName"] for each in _of_type(plan, "AWS::EKS::Addon")}
    for statement in plan["Resources"]["Key"]["Properties"]["KeyPolicy"]["Statement"][2:]:
        role = statement["Condition"]["ArnEquals"]["aws:PrincipalArn"]["Fn::Sub"]
        assert role.endswith("/AWSServiceRoleForAutoScaling")
    (rule,) = _of_type(plan, "AWS::S3::Bucket")[0]["ReplicationConfiguration"]["Fn::If"][1]["Rules"]
    assert rule["SourceSelectionCriteria"] == {"SseKmsEncryptedObjects": {"Status": "Enabled"}}


@pytest.mark.integration
def test_a_failed_creation_leaves_nothing_that_blocks_the_next(made: dict[str, Any]) -> None:
    resources = made["aws:us-east-1"]["Resources"]
    kept = {name: r["DeletionPolicy"] for name, r in resources.items() if "DeletionPolicy" in r}
    named = ("Key", "TrailBucket", "Logs", "BackupVault")
    assert kept == dict.fromkeys(named, "RetainExceptOnCreate")
    before_the_trail = {"TrailBucketPolicy", "Nodes1", "Nodes5", "VolumeDriver", "BackedUp"}
    assert before_the_trail <= set(resources["Trail"]["DependsOn"])


@pytest.mark.integration
def test_azure_s_disks_may_read_their_key_before_they_are_created(made: dict[str, Any]) -> None:
    resources = made["az:usgovtexas"]["resources"]
    (disks,) = (each for each in resources if each["type"].endswith("/diskEncryptionSets"))
    (role,) = (each for each in resources if each["name"] in disks["dependsOn"])
    identity = "resourceId('Microsoft.ManagedIdentity/userAssignedIdentities', 'disks')"
    assert identity in role["properties"]["principalId"]
    assert identity in "".join(disks["identity"]["userAssignedIdentities"])
    assert "KeyVault" in role["scope"]
    assert "diskEncryptionSets" not in json.dumps(role)


@pytest.mark.integration
def test_a_plan_uses_only_zones_that_offer_its_machines() -> None:
    def planned(region: str, machine: str) -> CloudDeployment:
        settings = f"validators.placement=[{region}]", f"validators.machine={machine}"
        return deployment(scenario("seven_nodes", *settings))

    (plan,) = templates(planned("aws:us-west-2", "aws:c6in.8xlarge")).values()
    zones = [subnet["AvailabilityZoneId"] for subnet in _of_type(plan, "AWS::EC2::Subnet")]
    assert zones == ["usw2-az1", "usw2-az2", "usw2-az3"]
    groups = _of_type(plan, "AWS::EKS::Nodegroup")
    assert [group["ScalingConfig"]["DesiredSize"] for group in groups] == [3, 2, 2]
    with pytest.raises(ValueError, match="eu-central-2 does not offer instance type c6i"):
        planned("aws:eu-central-2", "aws:c6i.8xlarge")


@pytest.mark.integration
def test_the_zones_of_every_built_in_machine_type_offer_it() -> None:
    moto = pytest.importorskip("moto", reason="extra: cloud")
    folder = Path(moto.__file__).parent / "ec2/resources/instance_type_offerings"
    types = [each.type for each in machine_types().values() if each.provider == "aws"]
    regions = [name for name in known_regions() if re.match("aws:(?!us-gov)", name)]
    assert len(regions) > 20
    for region in regions:
        file = folder / "availability-zone-id" / f"{region.removeprefix('aws:')}.json.gz"
        offers = json.loads(gzip.decompress(file.read_bytes()))
        offered = {(each["InstanceType"], each["Location"]) for each in offers}
        every_zone = {zone for _, zone in offered}
        for machine in types:
            offering = {zone for zone in every_zone if (machine, zone) in offered}
            if offering:
                assert set(zone_ids(region, machine) or every_zone) <= offering, (region, machine)
            else:
                with pytest.raises(ValueError, match="does not offer"):
                    zone_ids(region, machine)


def test_a_cluster_s_services_avoid_the_networks_of_the_scenario() -> None:
    networks = 'clouds.networks={"aws:us-gov-west-1": 172.20.0.0/16}'
    assert str(deployment(scenario("seven_nodes", networks)).services_block()) == "172.21.0.0/20"


# -- what was simulated -------------------------------------------------------------------------


@pytest.mark.integration
def test_rules_that_close_a_link_are_exported_as_they_are_simulated() -> None:
    whole = deployment(scenario("clouds/narrow_rules"))
    port = whole.clouds.ports.validators
    for site in whole.sites:
        if site.provider != "aws":
            continue
        group = deployer.template(whole, site)["Resources"]["Validators"]["Properties"]
        blocks = {r["CidrIp"] for r in group["SecurityGroupIngress"] if r["FromPort"] == port}
        assert blocks == {peer.block for peer in whole.peers(site)}
        assert len(blocks) == (3 if site.region == "aws:us-gov-east-1" else 4)


@pytest.mark.integration
def test_files_are_repeatable_and_never_overwritten(tmp_path: Path) -> None:
    asked = scenario("seven_nodes")
    made = write(asked, tmp_path)
    assert write(asked, tmp_path) == made
    first = tmp_path / made[0].path
    first.write_text("mine")
    with pytest.raises(FileExistsError, match="choose another folder"):
        write(asked, tmp_path)
    assert first.read_text() == "mine"


@pytest.mark.integration
def test_their_readme_says_what_was_checked_and_what_was_not(tmp_path: Path) -> None:
    written = {plan.path for plan in write(scenario("seven_nodes"), tmp_path / "new")}
    assert "README.md" in written
    checked, unchecked = (tmp_path / "new/README.md").read_text().split("## Not checked")
    assert all(f"- {check.__doc__}" in checked for check in CHECKS.values())
    assert "never been deployed" in unchecked
    assert all(f"| {path.partition('/')[0]}" in checked for path in written - {"README.md"})
    mine = tmp_path / "mine/README.md"
    mine.parent.mkdir()
    mine.write_text("my notes")
    write(scenario("seven_nodes"), mine.parent)
    assert mine.read_text() == "my notes"


# -- what watches it ----------------------------------------------------------------------------


def test_prometheus_rules_are_those_that_runs_evaluate() -> None:
    """AU-6, SI-4: the same names, conditions, waits and thresholds, at least forty."""
    asked = scenario("million_agents")
    groups = prometheus_rules(asked)["groups"]
    entries = [entry for group in groups for entry in group["rules"]]
    rules = asked.alert_rules()
    assert len(entries) == len(rules) >= 40
    assert {entry["expr"] for entry in entries} == {promql(rule) for rule in rules}
    assert len({entry["alert"] for entry in entries}) == len(entries)
    for entry in entries:
        assert entry["expr"].count("(") == entry["expr"].count(")")
        assert entry["labels"]["severity"] in ("info", "warning", "critical")
        assert set(entry["annotations"]) - {"note"} == {"summary", "runbook"}


def test_a_changed_threshold_is_exported() -> None:
    rule = "{name: mine, metric: quorum_level, threshold: 1}"
    asked = scenario("seven_nodes", f"alerts={{rules: [{rule}]}}")
    text = str(prometheus_rules(asked))
    assert "creto_quorum_level > 1" in text


def test_dashboards_show_every_metric() -> None:
    made = {
        **dashboards(scenario("million_agents")),
        **dashboards(scenario("compliance/revocation_race", "clouds={}")),
    }
    assert len(made["consensus"]["panels"]) >= 16
    assert len(made["compliance"]["panels"]) >= 10
    shown = {
        target["expr"]
        for dashboard in made.values()
        for panel in dashboard["panels"]
        for target in panel["targets"]
    }
    assert all(any(exported_name(m.name) in expr for expr in shown) for m in METRICS)
    for dashboard in made.values():
        boxes = [tuple(panel["gridPos"].values()) for panel in dashboard["panels"]]
        assert len(set(boxes)) == len(boxes)
        assert all(x + width <= 24 for x, _, width, _ in boxes)
    assert list(dashboards(scenario("clouds/narrow_rules"))) == ["consensus"]
