"""Build the scenarios that a plan runs: a deployment at a demand, thinned, or with a place lost."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from math import ceil, floor, log, log10
from typing import Any

from sim.answers.errors import Unworkable
from sim.attacks.base import ValidatorAttack
from sim.engine.judging.aftermath import retry_horizon_ns
from sim.engine.judging.service_levels import bounds_damage, needs_whole_run
from sim.faults.base import TimedFault
from sim.protocol.leader_reputation import TURNS_PER_BLOCK
from sim.protocol.units import SECOND_NS
from sim.scenario import demand
from sim.scenario.demand import at_mean
from sim.scenario.geography import peer_source, placed_regions
from sim.scenario.model import Scenario
from sim.scenario.notes.estimate import view_s
from sim.scenario.notes.offered import offered_requests
from sim.scenario.sections.chain import LeaderReputation
from sim.scenario.sections.checks import Safety, traits_of
from sim.scenario.sections.dissemination import Coded
from sim.scenario.sections.sweep import Zip
from sim.scenario.sections.validators import Workers
from sim.scenario.sizing import volume_gib, volumes, write_bytes_per_s
from sim.scenario.spikes import spikes_of
from sim.search.capacity import resources
from sim.search.capacity.resize import with_validator_count
from sim.search.plan.records import Deployment, Survive
from sim.settings.fields import Placement, to_plain
from sim.study.survival.load import LEAST_TIMERS
from sim.study.survival.losses import outage, places, without_events
from sim.world.agents.directory_settings import AgentNodes, OneHop
from sim.world.agents.settings import Agents, ClosedLoop, Failover, TransactionRelays
from sim.world.cloud.machines import GIB, Disk
from sim.world.network.regions import known_regions, spread_over_zones

THIN_AGENTS = 100_000
"""The population of a pilot or a rehearsal."""
LOSS_AT = 1 / 15
"""The part of a run after which a place is lost."""
_LEFT_TO_JUDGE = 1 / 3
"""A run with a loss is first made so long that this part should follow the disturbance."""
LEAST_MEASURED_S = 5
"""The load under a fault or an attack is measured only if the run goes on for so long."""
STAGES = {name: name for name in ("ingress", "egress", "execution")}
STAGES |= {"shard": "directory", "relay": "next_hop"}
"""The stations of a gateway, with the section under `agents` that sets the servers of each."""
_REPLICAS = 3
"""The copies of each directory record with which a majority outlives one region."""
_LOST_RECORDS = 1e-4
"""The share of a DHT's records that may lose all their replicas with one place."""
_SLOW_BACKOFF_PPM = 1_100_000
_WORTH_WARMING_S = 0.2
_SUSPENDED_VIEWS = 15_000
"""A plan keeps a failed leader away for at least this many views, which is about an hour. By
default, one of four would be tried every 400 views, and its pauses would spoil a percentile."""


def agents_of(scenario: Scenario) -> Agents:
    """Return the agents of a scenario. A plan is made only for one that has some."""
    assert scenario.agents is not None
    return scenario.agents


def round_up(value: float) -> int:
    """Round up to two significant digits."""
    unit = 10 ** max(0, floor(log10(max(1.0, value))) - 1)
    return int(ceil(value / unit) * unit)


def at_demand(scenario: Scenario, agents: int, *, with_rules: bool = True) -> Scenario:
    """Return the scenario with this many agents, and its expected traffic in proportion."""
    made = resources.trial_scenario(
        scenario,
        "agents",
        agents,
        duration_ns=scenario.duration_ns,
        replicates=1,
        with_rules=with_rules,
    )
    return replace(made, name=scenario.name)


def at_mean_load(scenario: Scenario) -> Scenario:
    """Return the scenario with its load held at the mean, on the volumes that its peak needs."""
    made = with_disk_speed_of(resources.with_load_of(scenario, at_mean(scenario)), scenario)
    return with_disk_size_of(made, scenario)


def with_disk_size_of(made: Scenario, scenario: Scenario, **changes: Any) -> Scenario:
    """Return a variant that holds the load at one moment, on disks of its scenario's size."""
    if (gib := volume_gib(scenario)) == volume_gib(made):
        return made
    disk = replace(scenario.validators.disk or Disk(), size_bytes=gib * GIB, **changes)
    return replace(made, validators=replace(made.validators, disk=disk))


def with_disk_speed_of(scenario: Scenario, busier: Scenario) -> Scenario:
    """Return the scenario with disks that are fast enough for a busier one."""
    disk = scenario.validators.disk or Disk()
    disk = replace(disk, write_per_second_bytes=write_bytes_per_s(busier))
    made = replace(scenario, validators=replace(scenario.validators, disk=disk))
    return scenario if volumes(made) == volumes(scenario) else made


def government_regions() -> set[str]:
    """Return the names of all government regions."""
    return {name for name, region in known_regions().items() if region.government}


def within_government(scenario: Scenario) -> Scenario:
    """Return the scenario in which agents fail over only to its government regions."""
    agents = agents_of(scenario)
    placed = placed_regions(scenario.validators)
    failover = agents.failover or Failover()
    government = government_regions()
    regions = tuple(each for each in failover.regions or placed if each in government)
    return replace(scenario, agents=replace(agents, failover=replace(failover, regions=regions)))


def prepare_scenario(scenario: Scenario, survive: Survive) -> Scenario:
    """Return the scenario with the settings that every deployment needs, whatever its size.

    A block must hold the transactions and the batches that arrive while one view times out. To
    outlive a place, agents must be able to fail over, and their directory records need replicas
    elsewhere.
    """
    consensus = scenario.consensus
    agents = agents_of(scenario)
    sent = offered_requests(scenario).get("transactions", 0)
    waiting = sent * consensus.timer_base_ns / scenario.duration_ns
    most = max(consensus.max_block_transactions, round_up(waiting))
    refs = consensus.max_block_refs
    if (flow := agents.workload.transactions) is not None:
        batch = agents.transaction_batch
        size = flow.size_bytes + flow.size_spread_bytes / 2
        filled = waiting / max(1, min(batch.count, batch.size_bytes // size))
        aged = scenario.validators.count * consensus.timer_base_ns / batch.age_ns
        refs = max(refs, round_up(filled + min(aged, waiting)))
    if survive != "none":
        directory = replace(agents.directory, replicas=_replicas(scenario, survive))
        agents = replace(agents, failover=agents.failover or Failover(), directory=directory)
    consensus = replace(consensus, max_block_transactions=most, max_block_refs=refs)
    return _with_warm_connections(replace(scenario, consensus=consensus, agents=agents))


def _replicas(scenario: Scenario, survive: Survive) -> int:
    """Return the number of replicas with which directory records outlive a place.

    Shards are spread over the regions. A DHT places replicas by key, so all r of them lie in a
    place that holds a share s of the nodes with probability s^r.
    """
    directory, count = agents_of(scenario).directory, scenario.validators.count
    needed = _REPLICAS if directory.replicas == 1 else 1
    share = max(len(place.validators) for place in places(scenario, survive)) / count
    if not isinstance(directory.routing, OneHop) and share < 1:
        # With few nodes, one replica more than the place can hold is certain to survive.
        needed = max(needed, min(ceil(log(_LOST_RECORDS, share)), round(share * count) + 1, 64))
    return max(directory.replicas, min(needed, count))


def _with_warm_connections(scenario: Scenario) -> Scenario:
    """Return the scenario without TCP slow start if that notably delays each proposal.

    Linux can keep the window of an idle connection open, and validators keep their connections.
    """
    if (tcp := scenario.network.connections) is None:
        return scenario
    network = replace(scenario.network, connections=replace(tcp, slow_start=None))
    unpaced = replace(scenario, consensus=replace(scenario.consensus, min_block_interval_ns=0))
    saved_s = view_s(unpaced) - view_s(replace(unpaced, network=network))
    return replace(scenario, network=network) if saved_s > _WORTH_WARMING_S else scenario


def with_shape(scenario: Scenario, validators: int, *, relays: bool) -> Scenario:
    """Return the scenario with a number of validators, and with or without relays for batches.

    Zones get relays too if any of them has several validators, since that can only save traffic.
    """
    made = with_validator_count(scenario, validators)
    zones = spread_over_zones(made.validators.regions())
    return _with_relays(made, relays=relays, per_zone=len(set(zones)) < len(zones))


def _with_relays(scenario: Scenario, *, relays: bool, per_zone: bool) -> Scenario:
    """Return the scenario with transaction relays off, on, or on in every zone."""
    agents = agents_of(scenario)
    if not relays:
        return replace(scenario, agents=replace(agents, transaction_relays=None))
    own = agents.transaction_relays or TransactionRelays()
    if per_zone != agents.has_zone_relays:
        own = replace(own, per="zone" if per_zone else None)
    agents = replace(agents, transaction_relays=own, transaction_fanout=None)
    return replace(scenario, agents=agents)


def with_edges(scenario: Scenario, edges: Iterable[tuple[str, int]]) -> Scenario:
    """Return the scenario with so many edge gateways in front of each validator, by region."""
    counts = dict(edges)
    placement = Placement(tuple(counts), tuple(counts.values())) if counts else None
    return replace(scenario, agents=replace(agents_of(scenario), edge_gateways=placement))


def skipping_lost_leaders(scenario: Scenario) -> Scenario:
    """Return the scenario with leader reputation, or itself if it has that or cannot have it.

    Reputation notices a lost leader only when its turn has failed. A view timer that grows slowly
    keeps several such turns in a row from pausing the chain for long.
    """
    consensus = scenario.consensus
    blocks = ceil(_SUSPENDED_VIEWS / (TURNS_PER_BLOCK * scenario.validators.count))
    lasting = LeaderReputation(blocks=max(blocks, LeaderReputation().blocks))
    skipping = replace(
        consensus,
        leader_reputation=consensus.leader_reputation or lasting,
        timer_backoff_ppm=min(consensus.timer_backoff_ppm, _SLOW_BACKOFF_PPM),
    )
    is_new = scenario.protocol.has_backup_leaders and skipping != consensus
    return replace(scenario, consensus=skipping) if is_new else scenario


def with_coded_blocks(scenario: Scenario) -> Scenario:
    """Return the scenario with blocks that travel as chunks, by the default code."""
    coded = Coded(kind="coded", graph=peer_source(scenario.consensus.dissemination))
    consensus = replace(scenario.consensus, dissemination=coded)
    return replace(scenario, consensus=consensus)


def deployed(scenario: Scenario, deployment: Deployment) -> Scenario:
    """Return the scenario with all choices of a deployment."""
    made = with_validator_count(scenario, deployment.validators)
    made = _with_relays(made, relays=deployment.relays, per_zone=deployment.zone_relays)
    made = with_edges(made, deployment.edges)
    made = skipping_lost_leaders(made) if deployment.leader_reputation else made
    made = with_coded_blocks(made) if deployment.coded else made
    workers = Workers(consensus=deployment.consensus_workers, agents=deployment.agent_workers)
    network = replace(
        made.network,
        consensus_share_ppm=deployment.consensus_share_ppm,
        dissemination_share_ppm=deployment.dissemination_share_ppm,
    )
    agents = agents_of(made)
    admission = replace(agents.admission, rate_nhz=deployment.admitted_per_s * SECOND_NS)
    stages = {name: replace(getattr(agents, name), servers=n) for name, n in deployment.servers}
    return replace(
        made,
        validators=replace(made.validators, machine=deployment.machines or None, workers=workers),
        network=network,
        consensus=replace(
            made.consensus,
            min_block_interval_ns=deployment.block_interval_ns,
            timer_base_ns=deployment.timer_ns,
        ),
        agents=replace(agents, admission=admission, **stages),
    )


def servers_of(scenario: Scenario) -> dict[str, int]:
    """Return the servers of each stage that a gateway has, by its section under `agents`."""
    stages = ((name, getattr(agents_of(scenario), name)) for name in STAGES.values())
    return {name: stage.servers for name, stage in stages if hasattr(stage, "servers")}


def thin_scenario(scenario: Scenario) -> Scenario:
    """Return a scenario that is quicker to simulate, with the same load on the chain.

    A few agents submit all transactions, so that consensus, batches and signature checks are as in
    the original. The other requests shrink with the population, and so do the directory's caches
    and its limits on registrations. The scenario is returned unchanged where fewer agents would
    behave differently: if they are DHT nodes, form a closed loop, or attack.
    """
    agents = agents_of(scenario)
    flow = agents.workload.transactions
    factor = agents.count / THIN_AGENTS
    if (
        factor < 2
        or isinstance(getattr(agents.directory.routing, "nodes", None), AgentNodes)
        or (flow is not None and isinstance(flow.arrivals, ClosedLoop))
        or not all(isinstance(attack, ValidatorAttack) for attack in scenario.adversaries)
    ):
        return scenario
    few = agents_of(resources.with_amount(scenario, "agents", THIN_AGENTS))
    flow = demand.scale_rates(few.workload.transactions, factor * resources.WHOLE)
    fewer = resources.expectations(scenario, 1 / factor, scenario.duration_ns).checks
    expect = (
        whole if traits_of(getattr(whole, "metric", "")).subject == "transactions" else thin
        for whole, thin in zip(scenario.expect, fewer, strict=True)
    )
    directory = replace(
        few.directory,
        cache_slots=round(few.directory.cache_slots / factor),
        registration_limits=demand.scale_rates(
            few.directory.registration_limits, resources.WHOLE / factor
        ),
    )
    few = replace(few, workload=replace(few.workload, transactions=flow), directory=directory)
    try:
        return resources.require_valid(replace(scenario, agents=few, expect=tuple(expect)), "")
    except Unworkable:
        return scenario


def with_losses(
    scenario: Scenario, survive: Survive, places: Sequence[str], stretch: int = 1
) -> Scenario:
    """Return a sweep in which each point permanently loses one place, `stretch` times as long.

    The loss replaces the scenario's own faults, attacks and operations, and the expectations about
    them. Spikes are load, and stay. So do the bounds on the damage of the loss. Service levels are
    left out, because they are judged only after the disturbance.
    """
    seconds = _seconds_with_a_loss(scenario)
    at_ns = ceil(10 * seconds * LOSS_AT) * SECOND_NS // 10
    kept = (check for check in scenario.expect if bounds_damage(check) or needs_whole_run(check))
    return replace(
        without_events(scenario),
        duration_ns=stretch * seconds * SECOND_NS,
        faults=(outage(survive, places[0], at_ns), *spikes_of(scenario)),
        compliance=scenario.compliance,
        expect=(Safety(safety="held"), *kept),
        sweep=Zip(zip=((f"faults.0.{survive}s.0", tuple(places)),)),
    )


def _seconds_with_a_loss(scenario: Scenario) -> int:
    """Return how long a run should be, by the agents' timers. One that is too short is repeated."""
    agents = agents_of(scenario)
    failover = agents.failover or Failover()
    moved_ns = failover.detection_ns + failover.jitter_ns + failover.timeout_ns
    least_ns = max(
        (moved_ns + retry_horizon_ns(agents)) / (1 - _LEFT_TO_JUDGE - LOSS_AT),
        LEAST_TIMERS * scenario.consensus.timer_base_ns,
    )
    return ceil(least_ns / SECOND_NS)


def settled_second(scenario: Scenario) -> int:
    """Return the second from which the loads of a run without a loss are measured."""
    return scenario.duration_ns // SECOND_NS // 2


def lasting_starts(scenario: Scenario) -> dict[str, int]:
    """Return the first whole second of each fault and attack that lasts to the end, by name."""
    end_ns = scenario.duration_ns
    starts_ns = {}
    for index, fault in enumerate(scenario.faults):
        if isinstance(fault, TimedFault) and fault.lasts_until(end_ns):
            starts_ns[f"faults.{index}"] = fault.at_ns
    for index, attack in enumerate(scenario.adversaries):
        if (attack.end_ns or end_ns) >= end_ns:
            starts_ns[f"adversaries.{index}"] = attack.start_ns
    return {name: ceil(at_ns / SECOND_NS) for name, at_ns in starts_ns.items()}


def last_measurable_second(scenario: Scenario) -> int:
    """Return the last second from which a run is long enough to measure a load."""
    return scenario.duration_ns // SECOND_NS - LEAST_MEASURED_S


def measured_seconds(scenario: Scenario) -> list[int]:
    """Return the first second of each period in which loads are measured. All end with the run.

    A lasting fault or attack that begins late has a period of its own, since a mean that includes
    the time before it would hide an overload.
    """
    settled = settled_second(scenario)
    last = last_measurable_second(scenario)
    late = [second for second in lasting_starts(scenario).values() if settled < second <= last]
    return [settled, max(late)] if late else [settled]


def changes(before: Scenario, after: Scenario) -> Iterator[tuple[str, str, str]]:
    """Yield each setting that a planner has to change, with its values before and after."""
    old = to_plain(before)
    new = to_plain(after)
    for key in _CHOSEN:
        values = []
        for value in (old, new):
            found: Any = value
            for step in key.split("."):
                found = found and found.get(step)
            values.append(found)
        if (texts := [_setting_text(key, value) for value in values])[0] != texts[1]:
            yield key, texts[0], texts[1]


_CHOSEN = (
    *("validators.count", "validators.placement", "validators.machine", "validators.workers"),
    *("validators.disk.write_per_second", "validators.disk.retention", "clouds.history"),
    "network.connections.slow_start",
    *("network.consensus_share", "network.dissemination_share"),
    *(
        "consensus.min_block_interval",
        "consensus.timer_base",
        "consensus.timer_backoff",
        "consensus.leader_reputation",
        "consensus.leader_reputation.blocks",
        "consensus.dissemination.kind",
        "consensus.max_block_transactions",
        "consensus.max_block_refs",
    ),
    *("agents.transaction_relays", "agents.transaction_relays.per", "agents.transaction_fanout"),
    *("agents.admission.rate", "agents.edge_gateways"),
    *(f"agents.{name}.servers" for name in STAGES.values()),
    *("agents.failover", "agents.failover.regions", "agents.directory.replicas"),
)
_SWITCHED_ON = ("agents.transaction_relays", "agents.failover", "consensus.leader_reputation")
"""The sections that a plan adds. Their keys that it chooses have rows of their own."""


def _setting_text(key: str, value: Any) -> str:
    if value is None:
        return "none"
    if key in _SWITCHED_ON:
        return "on"
    if isinstance(value, dict):
        return ", ".join(f"{name}: {each}" for name, each in value.items() if each)
    return ", ".join(value) if isinstance(value, list) else str(value)
