"""Choose the cheapest machine types that hold what a run used, where its scenario names none.

Bills and exports share this choice, so it follows the built-in prices and never a user's.
"""

from __future__ import annotations

import math
from dataclasses import replace

from sim.analysis.cost.prices import price_table
from sim.analysis.cost.usage import Usage
from sim.scenario import sizing
from sim.scenario.formats.filling import is_defaulted
from sim.scenario.hardware import Hardware
from sim.scenario.model import Scenario
from sim.scenario.sizing import VOLUME_MARGIN, MachineGroup
from sim.world.cloud.limits import most_connections, most_volumes
from sim.world.cloud.machine_types import machine_types
from sim.world.cloud.machines import Machine
from sim.world.cloud.zones import is_offered


def fitted_fleet(scenario: Scenario, usage: Usage | None) -> list[MachineGroup]:
    """Return `sizing.fleet`, with the assumed types fitted to a usage that knows its peak."""
    groups = sizing.fleet(scenario)
    if usage is None or not usage.peak_bits_per_s:
        return groups
    return [each if each.simulated.machine else _fitted(scenario, each, usage) for each in groups]


def _needed(scenario: Scenario, had: Hardware, usage: Usage) -> Hardware:
    """Return the hardware that a validator had, with its peak in place of what was not stated.

    All are sized for the busiest one, because any may lead and a short run shows few leaders.
    """
    network, validators = scenario.network, scenario.validators
    if validators.hardware_factors is not None:
        return had
    rows = validators.roster.entries if validators.roster else ()
    is_own = had.bandwidth_bits_per_s != network.bandwidth_bits_per_s
    is_own |= any(row.bandwidth_bits_per_s for row in rows)
    # An isolated lane cannot borrow from the others, so the peak of the whole link would not do.
    if is_defaulted(scenario, "network.bandwidth") and network.lanes == "shared" and not is_own:
        had = replace(had, bandwidth_bits_per_s=math.ceil(VOLUME_MARGIN * usage.peak_bits_per_s))
    if is_defaulted(scenario, "validators.workers") and had.cores is None:
        each = max(1, math.ceil(VOLUME_MARGIN * usage.peak_cores / 2))
        had = replace(had, consensus_workers=each, agent_workers=each)
    return had


def _fitted(scenario: Scenario, group: MachineGroup, usage: Usage) -> MachineGroup:
    """Return a group on the cheapest type that fits, or unchanged if none does."""
    region, provider = group.region, group.region.partition(":")[0]
    needed = _needed(scenario, group.simulated, usage)
    memory = math.ceil(VOLUME_MARGIN * sizing.memory_bytes(scenario))
    volumes = sizing.volumes(scenario)[provider].number
    has_edges = scenario.agents is not None and scenario.agents.edges_in(region)
    connections = 0 if has_edges else VOLUME_MARGIN * usage.connections.get(region, 0)
    places = set(scenario.validators.regions())  # Any of them may be the site of a standby.

    def cost(machine: Machine) -> tuple[float, int, int]:
        price = price_table().machine_hour(machine.name, region)
        return price.usd if price else math.inf, machine.cores, machine.memory_bytes or 0

    # Signature costs were measured on x86, and exports claim volumes in place of a local disk.
    fitting = [
        each
        for each in machine_types(scenario.validators.machine_types).values()
        if sizing.runs_in(each, provider)
        and not (each.is_arm or each.disk_bytes or any(sizing.lacks(each, needed, memory)))
        and volumes <= most_volumes(each)
        and connections <= most_connections(region, each)
        and all(is_offered(place, each.type) for place in places)
    ]
    if not fitting:
        return group
    return replace(group, machine=min(fitting, key=cost), simulated=needed, is_fitted=True)
