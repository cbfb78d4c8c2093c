"""Writes deployment plans with the topology, rules and settings that a scenario simulates.

Nothing is written unless all plans pass the checks in `checks`.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TypeAlias

from sim.analysis.cost.disk import disk_use
from sim.analysis.cost.prices import price_table
from sim.export.deploy import render as deployer
from sim.export.deploy.checks import CHECKS, inspect
from sim.export.deploy.files import PlanFile
from sim.export.deploy.kubernetes import IMAGE, kubernetes_plans
from sim.export.deploy.monitoring import monitoring, namespace_of
from sim.live.deployed import only_simulated
from sim.record.folder.store import write_together
from sim.scenario import sizing
from sim.scenario.geography import placed_regions
from sim.scenario.model import Scenario
from sim.world.cloud.custody import Custody, custody_of
from sim.world.cloud.deployment import (
    PROVIDERS,
    CloudDeployment,
    Site,
    default_blocks,
    default_replica,
)
from sim.world.cloud.limits import (
    RegionRates,
    beyond_quota,
    gateway_bits_per_s,
    needs_transit,
    tunnel_counts,
    tunnel_units,
)
from sim.world.cloud.machines import GIB, Machine
from sim.world.cloud.settings import Clouds
from sim.world.cloud.zones import zone_count, zone_ids

_DAY_NS = 86_400 * 10**9
_HOUR_NS = 3_600 * 10**9
Fleet: TypeAlias = Sequence[sizing.MachineGroup]


class PlanRefused(Exception):
    """Plans that failed their checks. Each of the `findings` names a check and what is wrong."""

    def __init__(self, findings: list[tuple[str, str]]) -> None:
        super().__init__(f"{len(findings)} findings")
        self.findings = findings


def deployment(
    scenario: Scenario, rates: RegionRates | None = None, groups: Fleet = ()
) -> CloudDeployment:
    """Return the deployment of a scenario, with default cloud settings if it has no `clouds`.

    Tunnels are sized for `rates` and the machines are `groups`. Both default to what a run of the
    scenario has.

    Raises ValueError for a region of an unsupported provider or without the machine type, and for a
    key service that should sign votes but has no ML-DSA-87 keys.
    """
    clouds = scenario.clouds or Clouds()
    regions = placed_regions(scenario.validators)
    for region in regions:
        if region.partition(":")[0] not in PROVIDERS:
            known = ", ".join(PROVIDERS)
            raise ValueError(f"{region}: unsupported provider; export supports only {known}")
    blocks = {**default_blocks(list(regions)), **clouds.networks}
    copies = {region: default_replica(region, list(regions)) for region in regions}
    copies.update(clouds.replicas)
    groups = groups or sizing.fleet(scenario)
    edges = {group.region: group.machine for group in sizing.edge_fleet(scenario)}
    rates = rates or sizing.tunnel_rates(scenario, None)
    rates = rates or {(here, there): 0 for here in regions for there in regions}
    tunnels = tunnel_counts(rates)
    units = tunnel_units(rates, is_vpn=sizing.has_largest_vpn(scenario))
    sites = []
    for region, count in regions.items():
        custody = _signing_custody(clouds, region)
        machine, workers = _machine(scenario, groups, region)
        site = Site(
            region=region,
            block=blocks[region],
            zones=len(zone_ids(region, machine.type)) or zone_count(region, machine.type),
            validators=count,
            replica=copies[region],
            custody=custody,
            machine=machine.type,
            workers=workers,
            vcpus=machine.vcpus,
            is_arm=machine.is_arm,
            edges=scenario.agents.edges_in(region) if scenario.agents else 0,
            edge_machine=edges.get(region),
            tunnels=tuple((to, n) for to, n in tunnels.get(region, {}).items() if n > 1),
            tunnel_units=units.get(region, 1),
        )
        sites.append(site)
    whole = CloudDeployment(
        name=namespace_of(scenario),
        sites=tuple(sites),
        clouds=clouds,
        key_rotation_days=clouds.keys.rotation_ns // _DAY_NS,
        audit_retention_days=-(-clouds.audit.retention_ns // _DAY_NS),
        backup_hours=clouds.backups.every_ns // _HOUR_NS,
        backup_keep_days=-(-clouds.backups.keep_ns // _DAY_NS),
        memory_gib=-(-sizing.memory_bytes(scenario) // GIB),
        has_agents=scenario.agents is not None,
    )
    return _with_transit(whole, rates)


def _with_transit(whole: CloudDeployment, rates: RegionRates) -> CloudDeployment:
    """Return a deployment with a transit gateway at each site whose tunnels need one."""
    carried = gateway_bits_per_s(rates)
    sites = []
    for site in whole.sites:
        bits_per_s = carried.get(site.region, 0)
        has_transit = needs_transit(site.region, whole.tunnel_count(site), bits_per_s)
        sites.append(replace(site, has_transit=has_transit))
    return replace(whole, sites=tuple(sites))


def quotas(whole: CloudDeployment) -> list[str]:
    """Return a sentence for each default quota that the plans exceed, besides that of vCPUs."""
    return beyond_quota({site.region: whole.tunnel_count(site) for site in whole.sites})


def _machine(scenario: Scenario, groups: Fleet, region: str) -> tuple[Machine, int]:
    """Return the machine type of a region, the largest if it has several, and the CPUs to ask."""
    there = [group for group in groups if group.region == region]
    there = there or [sizing.move_group(scenario, groups[0], region)]
    machines = [group.machine for group in there if group.machine is not None]
    machine = max(machines, key=lambda each: (each.cores, each.bandwidth_bits_per_s or 0))
    workers = max(g.simulated.consensus_workers + g.simulated.agent_workers for g in there)
    if workers > machine.vcpus:
        raise ValueError(
            f"{region}: {workers} workers, but {machine.name} has {machine.vcpus} virtual CPUs"
        )
    return machine, workers


def sizes(scenario: Scenario, groups: Fleet = ()) -> dict[str, list[str]]:
    """Return sentences on the machines and disks of the plans, and on what is too small."""
    groups = groups or sizing.fleet(scenario)
    growth = sizing.expected_growth(scenario)
    edges = sizing.fleet_lines(sizing.edge_fleet(scenario))
    machines = sizing.fleet_lines(groups) + [f"{line}, as edge gateways" for line in edges]
    machines += sizing.assumptions(groups)
    if edges:
        machines.append(sizing.EDGES_ASSUMED)
    types = Counter(region for region, _ in dict.fromkeys((g.region, g.machine) for g in groups))
    mixed = [
        f"{region} has several instance types; its template uses the largest for all validators."
        for region, count in types.items()
        if count > 1
    ]
    # The plans always claim a volume, also on machines that have a local disk.
    disk = disk_use(scenario, [replace(g, machine=None) for g in groups], growth, price_table())
    small = [f"{text}." for text in sizing.shortfalls(scenario) + sizing.crowding_notes(scenario)]
    if any(sizing.local_disk_bytes(scenario, group.machine) for group in groups):
        small.append("The chart claims volumes, which `cost` omits without `validators.disk.size`.")
    return {
        "machines": machines,
        "disk": [*disk.sentences(), "These figures are estimates from the scenario's mean load."],
        "warning": [*small, *mixed, *disk.warnings()],
    }


def _signing_custody(clouds: Clouds, region: str) -> Custody | None:
    """Return a region's key custody, if any, raising ValueError if it cannot sign votes."""
    custody = custody_of(clouds, region)
    if custody is not None and not custody.offer.signs:
        raise ValueError(
            f"{region}: {custody.offer.service} has no ML-DSA-87 keys, so it can sign votes only "
            "in simulation; set `kind: local` for it in `clouds.custody`"
        )
    return custody


def plans(whole: CloudDeployment) -> Iterator[PlanFile]:
    """Yield the cloud templates of a deployment. Raises PlanRefused if one fails a check."""
    templates = {site.region: deployer.template(whole, site) for site in whole.sites}
    findings = inspect(whole, templates)
    if findings:
        raise PlanRefused(findings)
    for site in whole.sites:
        folder = "aws" if site.provider == "aws" else "azure"
        what = "CloudFormation" if site.provider == "aws" else "ARM"
        text = json.dumps(templates[site.region], indent=2) + "\n"
        yield PlanFile(f"{folder}/{site.name}.template.json", what, text)


def _read_me(
    scenario: Scenario, whole: CloudDeployment, made: Sequence[PlanFile], groups: Fleet
) -> PlanFile:
    """Return a page that says how to use the plans, what was checked, and what was not."""
    pages = deployer.TEMPLATES.overlay(finalize=None, cache_size=0)
    text = pages.get_template("readme.md.j2").render(
        scenario=scenario,
        sites=whole.sites,
        partitions=sorted({site.partition for site in whole.sites}),
        has_agents=whole.has_agents,
        tunnel_count=whole.tunnel_count,
        as_number=whole.as_number,
        quotas=quotas(whole),
        signatures=scenario.signatures.kind if scenario.signatures else "ml-dsa-87",
        namespace=namespace_of(scenario),
        image=IMAGE,
        left_out=[f"`{key}`" for key in only_simulated(scenario)],
        folders={"".join(plan.path.partition("/")[:2]): plan.what for plan in made},
        sizes=[text for texts in sizes(scenario, groups).values() for text in texts],
        checks=[(check.__doc__ or "").strip() for check in CHECKS.values()],
    )
    return PlanFile("README.md", "deployment steps and checks", f"{text}\n")


def write(
    scenario: Scenario, folder: Path, rates: RegionRates | None = None, groups: Fleet = ()
) -> list[PlanFile]:
    """Write the plans of a scenario's `deployment` below `folder`, and return them.

    Raises PlanRefused or ValueError before anything is written, and FileExistsError if a file
    exists with other content. An existing README.md is left alone. An OSError leaves no file.
    """
    whole = deployment(scenario, rates, groups)
    made = [*kubernetes_plans(scenario, whole), *monitoring(scenario), *plans(whole)]
    guide = _read_me(scenario, whole, made, groups)
    mine = folder / guide.path
    if not mine.exists() or mine.read_bytes() == guide.content:
        made.append(guide)
    for plan in made:
        file = folder / plan.path
        if file.exists() and file.read_bytes() != plan.content:
            raise FileExistsError(
                f"{file} already exists with different contents; choose another folder"
            )
    write_together({folder / plan.path: plan.content for plan in made})
    return made
