"""Checks deployment plans for what they must never lack, before they are written.

The checks read the finished templates, so they also apply to plans that were edited by hand.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from functools import wraps
from ipaddress import IPv4Network
from itertools import combinations
from typing import Any, TypeAlias

from sim.world.cloud.custody import KEY_SPEC
from sim.world.cloud.deployment import CloudDeployment, Site

Plan: TypeAlias = Mapping[str, Any]
Plans: TypeAlias = Mapping[str, Plan]
"""Template by region."""
Check: TypeAlias = Callable[[CloudDeployment, Plans], Iterator[str]]
RegionCheck: TypeAlias = Callable[[CloudDeployment, Site, Plan], Iterator[str]]

ADMINISTRATIVE_PORTS = (22, 3389, 6443, 10250)
CHECKS: dict[str, Check] = {}


def inspect(deployment: CloudDeployment, plans: Plans) -> list[tuple[str, str]]:
    """Run every check on the plans, and return (check name, message) for each violation."""
    return [(name, found) for name, check in CHECKS.items() for found in check(deployment, plans)]


def _register_check(function: Check) -> Check:
    CHECKS[function.__name__] = function
    return function


def _check_each(function: RegionCheck) -> RegionCheck:
    """Register a check of one region's plan as a check of all plans."""

    @wraps(function)
    def check(deployment: CloudDeployment, plans: Plans) -> Iterator[str]:
        for site in deployment.sites:
            if site.region in plans:
                for found in function(deployment, site, plans[site.region]):
                    yield f"{site.region}: {found}"

    CHECKS[function.__name__] = check
    return function


# -- reading templates --------------------------------------------------------------------------


def _at(plan: Plan, *paths: str) -> list[Any]:
    """Return all values at some paths of the form `KIND KEY KEY ...`.

    The keys start at the properties of each resource of that kind, and lists on the way are
    flattened. A kind belongs to one provider, so only that provider's paths match in a plan.
    """
    resources = plan.get("Resources", plan.get("resources", {}))
    every = list(resources.values() if isinstance(resources, Mapping) else resources)
    found: list[Any] = []
    for path in paths:
        kind, *keys = path.split()
        there = [
            {**resource, **resource.get("properties", resource.get("Properties", {}))}
            for resource in every
            if kind in (resource.get("Type"), resource.get("type"))
        ]
        for key in keys:
            values = [each[key] for each in there if key in each]
            there = [v for value in values for v in (value if isinstance(value, list) else [value])]
        found += there
    return found


def _openings(plan: Plan) -> Iterator[tuple[str, int, int]]:
    """Yield the address block, first port and last port of every rule that admits traffic."""
    for rule in _at(plan, "AWS::EC2::SecurityGroup SecurityGroupIngress"):
        everything = rule["IpProtocol"] == "-1"
        ports = (0, 65_535) if everything else (int(rule["FromPort"]), int(rule["ToPort"]))
        yield rule.get("CidrIp", ""), *ports
    for rule in _at(plan, "Microsoft.Network/networkSecurityGroups securityRules properties"):
        source = rule["sourceAddressPrefix"]
        let_in = (rule["direction"], rule["access"]) == ("Inbound", "Allow")
        if let_in and source != "AzureLoadBalancer":
            low, _, high = rule["destinationPortRange"].replace("*", "0-65535").partition("-")
            block = "0.0.0.0/0" if source in ("*", "Internet") else source
            yield block, int(low), int(high or low)


def _let_in(plan: Plan, port: int) -> set[str]:
    """Return the blocks from which a port can be reached."""
    return {block for block, first, last in _openings(plan) if first <= port <= last}


def _network(plan: Plan) -> IPv4Network | None:
    """Return the block of a region's network."""
    azure = "Microsoft.Network/virtualNetworks addressSpace addressPrefixes"
    return next(map(IPv4Network, _at(plan, "AWS::EC2::VPC CidrBlock", azure)), None)


# -- the checks ---------------------------------------------------------------------------------


@_register_check
def every_region_planned(deployment: CloudDeployment, plans: Plans) -> Iterator[str]:
    """Each region of the scenario has one template, and there are no other templates."""
    regions = [site.region for site in deployment.sites]
    yield from (f"{region} has no template" for region in regions if region not in plans)
    yield from (
        f"{region} has a template but no validators" for region in plans if region not in regions
    )


@_register_check
def networks_apart(deployment: CloudDeployment, plans: Plans) -> Iterator[str]:
    """No two networks share addresses: neither peering nor tunnels could tell them apart."""
    regions = [site.region for site in deployment.sites if site.region in plans]
    blocks = [(region, block) for region in regions if (block := _network(plans[region]))]
    for (region, block), (other, its) in combinations(blocks, 2):
        if block.overlaps(its):
            yield f"{region} and {other} have overlapping address ranges {block} and {its}"


@_check_each
def zones_have_subnets(_: CloudDeployment, site: Site, plan: Plan) -> Iterator[str]:
    """Each zone has a subnet of its own inside the region's network."""
    block = _network(plan)
    subnets = _at(plan, "AWS::EC2::Subnet CidrBlock")
    for each in _at(plan, "Microsoft.Network/virtualNetworks subnets"):
        if each["name"] != "GatewaySubnet":
            subnets.append(each["properties"]["addressPrefix"])
    if len(subnets) != site.zones:
        yield f"{len(subnets)} subnets for {site.zones} zones"
    for subnet in subnets:
        if not (block and IPv4Network(subnet).subnet_of(block)):
            yield f"subnet {subnet} lies outside {block or 'any network'}"


@_check_each
def administration_closed(_: CloudDeployment, site: Site, plan: Plan) -> Iterator[str]:
    """No administrative port is open to the whole Internet."""
    for port in ADMINISTRATIVE_PORTS:
        if "0.0.0.0/0" in _let_in(plan, port):
            yield f"port {port} is open to the internet"


@_check_each
def validators_reached_by_peers_only(
    deployment: CloudDeployment, site: Site, plan: Plan
) -> Iterator[str]:
    """The validators' port is open to exactly the other regions that may send in a run."""
    wanted = {peer.block for peer in deployment.peers(site)} - {site.block}
    found = _let_in(plan, deployment.clouds.ports.validators) - {site.block}
    yield from (f"{block} is blocked" for block in sorted(wanted - found))
    yield from (f"{block} must not reach validators" for block in sorted(found - wanted))


@_check_each
def gateways_reached_by_agents(
    deployment: CloudDeployment, site: Site, plan: Plan
) -> Iterator[str]:
    """The gateways' port is open to the networks that agents come from."""
    found = _let_in(plan, deployment.clouds.ports.agents)
    for block in deployment.networks("agents"):
        if block not in found:
            yield f"agents from {block} are blocked"


@_check_each
def keys_rotate(deployment: CloudDeployment, site: Site, plan: Plan) -> Iterator[str]:
    """Keys for data at rest rotate as often as the scenario states."""
    days = deployment.key_rotation_days
    keys = _at(plan, "AWS::KMS::Key", "Microsoft.KeyVault/vaults/keys")
    at_rest = [key for key in keys if "KeySpec" not in key]
    if not at_rest or not all(_rotates_every(key, days) for key in at_rest):
        yield f"keys do not rotate every {days} days"


def _rotates_every(key: Mapping[str, Any], days: int) -> bool:
    """Return whether an AWS or Azure key definition rotates automatically every `days` days."""
    actions = key.get("rotationPolicy", {}).get("lifetimeActions", ())
    return (
        key.get("EnableKeyRotation") is True and key.get("RotationPeriodInDays") == days
    ) or any(
        each["action"]["type"] == "rotate" and each["trigger"]["timeAfterCreate"] == f"P{days}D"
        for each in actions
    )


@_check_each
def votes_signed_as_simulated(_: CloudDeployment, site: Site, plan: Plan) -> Iterator[str]:
    """If a key service signs votes, each validator has an ML-DSA-87 key that only it can use."""
    keys = [key for key in _at(plan, "AWS::KMS::Key") if "KeySpec" in key]
    wanted = 0 if site.custody is None else site.validators
    good = [key for key in keys if key["KeySpec"] == KEY_SPEC]
    if len(keys) != wanted or len(good) != wanted:
        yield f"{len(good)} {KEY_SPEC} keys for {wanted} validators"
    owners = [owner for key in good for owner in _signers(key)]
    if len(dict.fromkeys(owners)) != len(good) or "" in owners:
        yield "signing keys are not restricted to their own validator"


def _signers(key: Mapping[str, Any]) -> Iterator[str]:
    """Yield the pods that may sign with a key. An empty name means any pod."""
    for statement in key["KeyPolicy"]["Statement"]:
        actions = statement["Action"]
        named = [actions] if isinstance(actions, str) else actions
        if any(action in ("*", "kms:*", "kms:Sign", "kms:S*") for action in named):
            tests = statement.get("Condition", {}).get("StringEquals", {})
            yield tests.get("aws:PrincipalTag/kubernetes-pod-name", "")


@_check_each
def disks_encrypted(_: CloudDeployment, site: Site, plan: Plan) -> Iterator[str]:
    """The machines' system disks are encrypted with the deployment's own keys."""
    aws = "AWS::EC2::LaunchTemplate LaunchTemplateData BlockDeviceMappings Ebs"
    disks = _at(plan, aws, "Microsoft.ContainerService/managedClusters")
    if not disks or not all(
        disk.get("diskEncryptionSetID") or (disk.get("Encrypted") and disk.get("KmsKeyId"))
        for disk in disks
    ):
        yield "disks are not encrypted with the deployment's key"


@_check_each
def trail_on(_: CloudDeployment, site: Site, plan: Plan) -> Iterator[str]:
    """The cloud's audit trail is on."""
    trails = _at(plan, "AWS::CloudTrail::Trail", "Microsoft.Insights/diagnosticSettings logs")
    if not any(
        trail.get("enabled") or (trail.get("IsLogging") and trail.get("EnableLogFileValidation"))
        for trail in trails
    ):
        yield "no audit trail"


@_check_each
def trail_kept(deployment: CloudDeployment, site: Site, plan: Plan) -> Iterator[str]:
    """A policy protects the records of the audit trail during the retention period."""
    days = deployment.audit_retention_days
    locks = _at(plan, "AWS::S3::Bucket ObjectLockConfiguration Rule DefaultRetention")
    kept = [lock.get("Days", 0) for lock in locks if lock.get("Mode") == "COMPLIANCE"]
    kept += _at(
        plan,
        "Microsoft.Storage/storageAccounts immutableStorageWithVersioning immutabilityPolicy "
        "immutabilityPeriodSinceCreationInDays",
    )
    if max(map(int, kept), default=0) < days:
        yield f"records can be deleted within {days} days"


@_check_each
def trail_copied(_: CloudDeployment, site: Site, plan: Plan) -> Iterator[str]:
    """A region's audit trail is copied to another region if it has a replica."""
    copies = _at(plan, "AWS::S3::Bucket ReplicationConfiguration")
    kinds = _at(plan, "Microsoft.Storage/storageAccounts sku name")
    copied = copies or any("GRS" in kind or "GZRS" in kind for kind in kinds)
    if site.replica is not None and not copied:
        yield f"the audit trail has no replica in {site.replica}"


@_check_each
def backups_planned(deployment: CloudDeployment, site: Site, plan: Plan) -> Iterator[str]:
    """On AWS, volumes are backed up, and their backups are kept, as the scenario states."""
    days = deployment.backup_keep_days
    rules = "AWS::Backup::BackupPlan BackupPlan BackupPlanRule"
    kept = _at(plan, f"{rules} Lifecycle DeleteAfterDays")
    is_due = site.provider == "aws" and deployment.is_backed_up(site)
    if is_due and not (days in kept and _at(plan, "AWS::Backup::BackupSelection")):
        yield f"no backup is kept for {days} days"


@_check_each
def validators_all_there(_: CloudDeployment, site: Site, plan: Plan) -> Iterator[str]:
    """There are as many machines as validators were simulated, spread evenly over the zones."""
    pools = _at(
        plan, "AWS::EKS::Nodegroup", "Microsoft.ContainerService/managedClusters agentPoolProfiles"
    )
    own = (each for each in pools if "Taints" not in each and "nodeTaints" not in each)
    counts = [
        int(each.get("ScalingConfig", {}).get("DesiredSize", each.get("count"))) for each in own
    ]
    if sum(counts) != site.validators:
        yield f"{sum(counts)} machines for {site.validators} validators"
    elif counts and max(counts) - min(counts) > 1:
        yield f"machines are spread unevenly across zones: {counts}"
