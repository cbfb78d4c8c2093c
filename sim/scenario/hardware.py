"""The bandwidth and the CPU workers of each validator, from all settings that can state them."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache
from itertools import zip_longest

from sim.inputs.errors import TableErrors
from sim.protocol.units import PPM
from sim.scenario.files.roster import RosterEntry
from sim.scenario.sections.chain import NetworkSettings
from sim.scenario.sections.validators import Validators
from sim.world.agents.settings import Agents, EntryGateway
from sim.world.cloud.deployment import PROVIDERS
from sim.world.cloud.machine_types import machine_named, machine_types
from sim.world.cloud.machines import EVERYWHERE, Machine, provider_in
from sim.world.cloud.settings import entry_at
from sim.world.network.graphs import Underlay, read_graph


@dataclass(frozen=True, slots=True)
class Hardware:
    """What one validator runs on. The bandwidth is that of its uplink, and of its downlink."""

    bandwidth_bits_per_s: int
    consensus_workers: int
    agent_workers: int
    machine: Machine | None = None
    """The machine type that the scenario names for the validator, if it names one."""
    cores: int | None = None
    """The cores that all its workers and servers share, if the scenario states them."""

    def at_once(self, servers: int) -> int:
        """Return how many of a queue's servers can work at the same time: one on each core."""
        return min(servers, self.cores or servers)


def hardware_of(network: NetworkSettings, validators: Validators) -> tuple[Hardware, ...]:
    """Return the hardware of every identity: genesis validators first, then candidates."""
    entries = () if validators.roster is None else validators.roster.entries
    by_place = dict(validators.machine or ())
    types = validators.machine_types
    named = cache(lambda name, region: _rented(name, region, machine_types(types)))
    found = []
    hosts = dict[str, dict[str, int]]()
    if isinstance(network.delays, Underlay):
        with suppress(TableErrors):  # A rule reports them.
            graph = read_graph(network.delays)
            hosts = {id_: graph.nodes[name] for id_, name in graph.graph["ids"].items()}
            hosts |= dict(graph.nodes.data())
    for region, entry in zip_longest(validators.regions(), entries):
        name = (entry and entry.machine) or entry_at(by_place, region) or by_place.get(EVERYWHERE)
        usual = hosts.get(region, {}).get("host_bits_per_s", network.bandwidth_bits_per_s)
        found.append(_hardware(usual, validators, entry, named(name, region) if name else None))
    return tuple(found)


def _rented(name: str, region: str, types: Mapping[str, Machine]) -> Machine | None:
    """Return a named type. If its table has no provider, the name or else the region gives it."""
    machine = machine_named(name, types)
    provider = provider_in(name) or provider_in(region)
    if machine is None or machine.provider or provider not in PROVIDERS:
        return machine
    return replace(machine, name=f"{provider}:{machine.type}")


def _hardware(
    usual_bits_per_s: int,
    validators: Validators,
    entry: RosterEntry | None,
    machine: Machine | None,
) -> Hardware:
    """Return one validator's hardware. Its row in the file comes first, then its machine type."""
    bits_per_s, cores = (entry.bandwidth_bits_per_s, entry.cores) if entry else (None, None)
    if machine is not None:
        bits_per_s = bits_per_s or machine.bandwidth_bits_per_s
        usual_bits_per_s = min(usual_bits_per_s, machine.burst_bits_per_s or usual_bits_per_s)
        cores = cores or machine.cores
    consensus, agents = _workers(validators, cores)
    bits_per_s = bits_per_s or usual_bits_per_s
    if (factors := validators.hardware_factors) is not None:
        bits_per_s = bits_per_s * factors.bandwidth_micro // PPM
        consensus = consensus * factors.consensus_workers
        agents = agents * factors.agent_workers
        cores = cores and cores * factors.cores
    return Hardware(bits_per_s, consensus, agents, machine, cores)


def lane_bits_per_s(
    network: NetworkSettings, agents: Agents | None, bits_per_s: int
) -> dict[str, int]:
    """Divide a link among the lanes `consensus`, `batches`, `agents` and `relay`."""
    rest = bits_per_s * (PPM - network.consensus_share_ppm) // PPM
    # The batches of clients have all that consensus leaves. Agents divide it once more.
    batches = rest if agents is None else rest * network.dissemination_share_ppm // PPM
    relay = 0
    if agents is not None and isinstance(hop := agents.next_hop, EntryGateway):
        relay = max(1, (rest - batches) * hop.link_share_ppm // PPM)
    lanes = {"batches": batches, "agents": rest - batches - relay, "relay": relay}
    return {"consensus": bits_per_s - rest, **lanes}


def _workers(validators: Validators, cores: int | None) -> tuple[int, int]:
    """Divide cores between consensus and agents in the ratio of `workers`, at least one each."""
    consensus = validators.workers.consensus
    agents = validators.workers.agents
    if cores is None:
        return consensus, agents
    for_consensus = max(1, cores * consensus // (consensus + agents))
    if validators.process is not None:
        for_consensus = 1  # `process` models a single thread.
    return for_consensus, max(1, cores - for_consensus)
