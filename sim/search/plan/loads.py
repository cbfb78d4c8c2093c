"""Read how busy a deployment's resources are from the account of the later part of a run.

The start is left out, so that queues have settled and agents have failed over. The tables of a
thinned run are first scaled up to the population that it stands for.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace

import polars as pl

from sim.engine.judging.machine_use import MachineAccount, ResourceUse
from sim.engine.judging.token_buckets import ADMISSION, BUCKETS, BUDGET
from sim.engine.judging.utilisation import ceiling_ppm, resource_name
from sim.engine.stations.servers import LEADER, WHOLE
from sim.protocol.units import PPM, SECOND_NS
from sim.record.metrics.outcomes import Tables
from sim.scenario.model import Scenario
from sim.scenario.sizing import BASE_MEMORY_BYTES, memory_bytes, volumes
from sim.search.plan.records import FULL, Limit, LimitKind
from sim.search.plan.variants import STAGES, agents_of
from sim.world.agents.parameters import work_ns
from sim.world.cloud.limits import most_volumes

LINKS = ("uplink", "downlink", "relay_uplink", "relay_downlink")
MEMORY = "memory (estimated)"
_RELIEVED_BY: dict[str, LimitKind] = {"cpu": "cores"}
_RELIEVED_BY |= dict.fromkeys((*LINKS, BUDGET), "bandwidth")


@dataclass(frozen=True, slots=True)
class MachineWork:
    """What one station does: the mean number of its servers that are busy, and its jobs.

    `ceiling` is the share of its servers that the scenario's expectations allow it to use.
    `access_bits_per_s` is the traffic of its gateway with agents, in the busier direction, and
    `agents` the most that were connected to that gateway.
    """

    station: str
    lane: str
    node: int
    region: str
    busy: float
    jobs_per_s: float
    ceiling: float
    access_bits_per_s: float = 0.0
    agents: int = 0


def scaled_up(tables: Tables, scale: float, scenario: Scenario) -> Tables:
    """Return the tables of a thinned run as they would be with `scale` times as many agents.

    Transactions are not thinned. Where a column mixes them with other traffic, it gets the factor
    of the whole network's mixture.
    """
    if scale == 1:
        return tables
    lane = pl.col("lane")
    station = pl.col("class")
    is_thinned = (lane == "gateways") | ((lane == "agents") & (pl.col("kind") != "transaction"))
    growth = pl.when(is_thinned).then(scale).otherwise(1.0)
    offered = tables("traffic").filter(outcome="offered")

    def factor(column: str, rows: pl.Expr) -> float:
        sums = offered.filter(rows).select((pl.col(column) * growth).sum(), own=pl.sum(column))
        grown, own = sums.collect().row(0)
        return float(grown / own) if own else 1.0

    requests = factor("messages", lane == "agents")
    is_ingress = station == "ingress"
    is_scaled = (lane == "agents") & ~station.is_in(["cpu", "execution"])
    stations = pl.when(is_scaled).then(scale).otherwise(1.0)
    # Signed requests take longer at ingress, so the transactions' time there is taken out again.
    agents = agents_of(scenario)
    sent = agents.workload.transactions
    each_ns = work_ns(agents.ingress.station(), sent.size_bytes) if sent else 0
    unthinned_ns = is_ingress * pl.col("served") * (scale - requests) * each_ns
    factors = {
        "traffic": [pl.col("bytes") * growth],
        "lookups": [pl.col("lookups") * scale],
        "stations": [
            (pl.col("busy_ns") * stations - unthinned_ns).clip(lower_bound=0),
            pl.col("served") * pl.when(is_ingress).then(requests).otherwise(stations),
        ],
        "machines": [
            pl.col("sent_bytes", "received_bytes") * factor("bytes", lane != "agents"),
            pl.col("from_users_bytes") * factor("bytes", lane == "agents"),
            pl.col("to_users_bytes", "agents") * scale,
        ],
    }
    return lambda name: tables(name).with_columns(e.cast(pl.Int64) for e in factors.get(name, ()))


def work_of(account: MachineAccount, first: int) -> list[MachineWork]:
    """Return the work of every station from the second `first` on."""
    machines = account.machines(first)
    found = []
    for station, lane, node, busy, _, jobs in account.uses(first):
        if lane not in (WHOLE, LEADER):
            region = account.regions[node]
            own = machines[node]
            users = own.users_bits_per_s, own.agents
            ceiling = _utilisation_ceiling(account.scenario, station, region)
            found.append(MachineWork(station, lane, node, region, busy, jobs, ceiling, *users))
    return found


def _utilisation_ceiling(scenario: Scenario, station: str, region: str) -> float:
    return max(1, ceiling_ppm(scenario, station, region)) / PPM


def gateway_share(work: list[MachineWork]) -> float:
    """Return the largest share of the agents' requests that one gateway receives."""
    jobs = [each.jobs_per_s for each in work if each.station == "ingress"]
    return max(jobs, default=0.0) / (sum(jobs) or 1.0)


def memory_needed(scenario: Scenario, share: float) -> int:
    """Return the memory of a validator whose gateway serves this share of the agents."""
    agents = agents_of(scenario)
    no_store = replace(agents, store=replace(agents.store, messages_per_agent=0))
    even = memory_bytes(scenario)
    other = memory_bytes(replace(scenario, agents=no_store))
    return other + round((even - other) * max(1.0, share * scenario.validators.count))


def _lasting_uses(account: MachineAccount, first: int) -> list[ResourceUse]:
    """Return the uses from a second on, without a burst that a token bucket has paid for.

    Such a bucket is mostly idle again in the period's last third, which then stands for all of it.
    """
    late = account.uses(first + 2 * (account.ended_ns // SECOND_NS - first) // 3)
    paid = set(BUCKETS) - {use.station for use in late if 2 * use.used_ppm >= PPM}
    whole = [use for use in account.uses(first) if use.station not in paid]
    return whole + [use for use in late if use.station in paid]


def limits_of(account: MachineAccount, first: int) -> Iterator[Limit]:
    """Yield how much of its allowance each resource uses, and each machine of its memory."""
    scenario = account.scenario
    uses = _lasting_uses(account, first)
    requests = sum(use.jobs_per_s for use in uses if use.station == "ingress")
    for use in uses:
        region = account.regions[use.node]
        machine = account.servers.hardware[use.node].machine
        if use.lane != LEADER:
            used = use.used_ppm / PPM / _utilisation_ceiling(scenario, use.station, region)
            kind = _RELIEVED_BY.get(use.station, "fixed")
            is_share = use.station in LINKS and use.lane != WHOLE
            is_bought = not is_share and use.station not in (ADMISSION, *STAGES)
            name = resource_name(use.station, use.lane)
            yield Limit(name, region, used, kind, is_bought, use.station, use.lane, use.node)
        if use.station == "ingress" and machine and machine.memory_bytes is not None:
            needed = memory_needed(scenario, use.jobs_per_s / (requests or 1.0))
            spare = max(1, machine.memory_bytes - BASE_MEMORY_BYTES)
            yield Limit(MEMORY, region, (needed - BASE_MEMORY_BYTES) / spare, "memory")


def provider_limits(account: MachineAccount, first: int) -> Iterator[Limit]:
    """Yield the use of what the providers limit although runs do not: see `world.cloud.limits`."""
    scenario = account.scenario
    machines = account.machines(first)
    for use in account.provider_uses(first):
        kind: LimitKind = "connections" if use.is_of_connections else "fixed"
        yield Limit(use.name, use.region, use.used, kind)
    written = machines[0].written_bytes_per_s
    bought = volumes(scenario)
    for region in dict.fromkeys(account.regions):
        own = bought[region.partition(":")[0]]
        used = written / (own.number * own.most_bytes_per_s)
        yield Limit("write rate of the volumes", region, used, "fixed")
    for node, each in enumerate(account.servers.hardware):
        if each.machine and (number := bought[account.regions[node].partition(":")[0]].number) > 1:
            # A machine may attach all that it can, so this limit never fails a run.
            used = min(FULL, number / most_volumes(each.machine))
            yield Limit("number of volumes", account.regions[node], used, "fixed")


def busiest(limits: list[Limit]) -> tuple[Limit, ...]:
    """Return the busiest limit of each resource, the busiest first."""
    found: dict[str, Limit] = {}
    for limit in sorted(limits, key=lambda limit: -limit.used):
        found.setdefault(limit.resource, limit)
    return tuple(found.values())
