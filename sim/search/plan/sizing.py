"""Size machines by arithmetic, from the work that pilot runs measured on ample hardware.

For each combination of machine types, this module divides the bandwidth and the cores, gives each
stage of a gateway its servers, and predicts whether all of that suffices. Runs decide; the
prediction only says which candidates are worth a run.

A machine must hold consensus, the checks of all transactions and its gateway's servers. Its link
must carry each lane, and all of them together with the traffic of its own agents. Its memory must
hold the estimate for the gateway with the most agents. It must be able to attach the volumes that
the history would need with the headroom.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import product
from math import ceil, inf

from sim.analysis.cost.prices import HOURS_PER_MONTH, Prices, candidates
from sim.engine.judging.machine_use import ON_CORES
from sim.engine.judging.token_buckets import BUDGET
from sim.protocol.units import PPM, SECOND_NS
from sim.scenario.model import Scenario
from sim.scenario.notes.estimate import usual_view_s
from sim.scenario.notes.offered import offered_requests
from sim.scenario.sections.checks import CountCheck
from sim.scenario.sizing import fleet, memory_bytes, volumes
from sim.search.plan.loads import LINKS, MachineWork, gateway_share, memory_needed
from sim.search.plan.obstacles import WORKLOAD
from sim.search.plan.records import FULL, Deployment
from sim.search.plan.variants import STAGES, agents_of, deployed, round_up, servers_of, with_shape
from sim.world.cloud.limits import most_volumes, provider_limit
from sim.world.cloud.machines import Machine
from sim.world.cloud.zones import is_offered
from sim.world.crypto.costs import load_costs

_AMPLE_BITS_PER_S = 600 * 10**9
_AMPLE_LANES = {"consensus": 0.5, "batches": 0.25, "agents": 0.25}
_AMPLE_SERVERS = 256
_MOST_ADMITTED = 1_000_000
_FOR_BURSTS = 2
"""A gateway gets this many times the servers and the rate limit that its mean load needs."""
_LANE_USE = 0.9
"""On a tight link, the lanes of agents get so much that they are this busy."""
_LEAST_SHARE = 0.02
_SLOW_BLOCKS = "blocks take too long to send"
_VIEWS_PER_TIMER = 4
"""A shortened view timer lasts this many views (assumption). With fewer than three, the voters of a
calm network with leader reputation would ask for the certificate in every view."""
_LEAST_TIMER_S = 0.5
"""A shortened view timer lasts at least this long (assumption)."""
_PACES_MS = (100, 250, 500, 1_000, 2_000, 5_000)
"""The minimum block intervals that are considered besides the scenario's own."""


def ample(scenario: Scenario, validators: int, *, relays: bool) -> Scenario:
    """Return the scenario of a pilot, whose hardware and rate limits hold nothing back."""
    deployment = replace(
        as_stated(with_shape(scenario, validators, relays=relays)),
        machines=(),
        consensus_share_ppm=PPM // 2,
        dissemination_share_ppm=PPM // 2,
        consensus_workers=16,
        agent_workers=1_024,
        admitted_per_s=_MOST_ADMITTED,
        servers=tuple((name, max(n, _AMPLE_SERVERS)) for name, n in servers_of(scenario).items()),
    )
    made = deployed(scenario, deployment)
    network = replace(made.network, bandwidth_bits_per_s=_AMPLE_BITS_PER_S, lanes="isolated")
    network = replace(network, between_clouds="unlimited")
    return replace(made, network=network)


def as_stated(scenario: Scenario) -> Deployment:
    """Return the deployment that a scenario has itself, on its named or assumed machines."""
    agents = agents_of(scenario)
    groups = fleet(scenario)
    machines = {provider_of(each.region): each.machine.name for each in groups if each.machine}
    return Deployment(
        validators=scenario.validators.count,
        relays=agents.transaction_relays is not None,
        zone_relays=agents.has_zone_relays,
        edges=_edges_by_region(scenario),
        machines=tuple(machines.items()),
        block_interval_ns=scenario.consensus.min_block_interval_ns,
        timer_ns=scenario.consensus.timer_base_ns,
        consensus_share_ppm=scenario.network.consensus_share_ppm,
        dissemination_share_ppm=scenario.network.dissemination_share_ppm,
        consensus_workers=scenario.validators.workers.consensus,
        agent_workers=scenario.validators.workers.agents,
        admitted_per_s=-(-agents.admission.rate_nhz // SECOND_NS),
    )


def _edges_by_region(scenario: Scenario) -> tuple[tuple[str, int], ...]:
    """Return (region, number of edge gateways) for each validator region that has any."""
    regions = dict.fromkeys(scenario.validators.regions())
    agents = agents_of(scenario)
    return tuple((region, n) for region in regions if (n := agents.edges_in(region)))


def short_timer_ns(scenario: Scenario, view_s: float, pace_ns: int) -> int:
    """Return a view timer that limits what lost leaders cost, and is no longer than the scenario's.

    It is several times a view, and leaves room for the block interval.
    """
    wanted_s = max(_LEAST_TIMER_S, _VIEWS_PER_TIMER * view_s, 2 * pace_ns / 1e9)
    return min(scenario.consensus.timer_base_ns, ceil(10 * wanted_s) * SECOND_NS // 10)


def provider_of(region: str) -> str:
    """Return the key of `validators.machine` for a region: its provider, or its own name."""
    return region.partition(":")[0]


def offers(scenario: Scenario, prices: Prices, memory: int = 0) -> dict[str, dict[Machine, float]]:
    """Return each provider's types that are worth renting, with the monthly price of its machines.

    A type needs a price in all regions of its provider, a known bandwidth, enough memory, and a
    core each for consensus and for transactions. It is left out if a cheaper one is as large.
    It must attach the volumes. Arm types count only if the scenario names one, because the costs
    of signatures depend on the processor.
    `memory` is the bytes that the busiest validator needs, if a pilot has shown that.
    """
    memory = max(memory, memory_bytes(scenario))
    bought = volumes(scenario)
    may_be_arm = any(group.machine and group.machine.is_arm for group in fleet(scenario))
    by_provider = defaultdict[str, dict[str, int]](dict)
    for region, count in Counter(scenario.validators.regions()).items():
        by_provider[provider_of(region)][region] = count
    found: dict[str, dict[Machine, float]] = {}
    for provider, counts in by_provider.items():
        usd = {}
        attached = min(bought[provider].number, provider_limit(provider, "volumes"))
        for machine in candidates(scenario, next(iter(counts)), prices):
            hourly = [(prices.machine_hour(machine.name, at), n) for at, n in counts.items()]
            fits = machine.cores >= 2 and (machine.memory_bytes or memory) >= memory
            fits &= most_volumes(machine) >= attached and (may_be_arm or not machine.is_arm)
            fits &= all(is_offered(region, machine.type) for region in counts)
            if fits and machine.bandwidth_bits_per_s and all(price for price, _ in hourly):
                usd[machine] = HOURS_PER_MONTH * sum(price.usd * n for price, n in hourly if price)
        kept = found[provider] = {}
        for machine in sorted(usd, key=lambda each: (usd[each], -each.cores, -_rate(each))):
            if not any(o.cores >= machine.cores and _rate(o) >= _rate(machine) for o in kept):
                kept[machine] = usd[machine]
    return found


@dataclass(frozen=True, slots=True)
class Candidate:
    """A deployment with its predicted monthly cost and the size of its smallest machine.

    `shortage` says why arithmetic expects it to fail, and is empty if it is worth a run.
    `connections` are those that a validator holds with its edge gateways, by region.
    """

    deployment: Deployment
    usd: float
    cores: int
    bits_per_s: int
    view_s: float
    shortage: str
    connections: Mapping[str, float] = field(default_factory=dict)
    obstacle: str = WORKLOAD
    """The key of the scenario that is behind the `shortage`."""


class MachineNeeds:
    """What the busiest validator of each provider needs, in the worst of a scenario's pilots.

    `pilot_view_s` is the mean time between blocks in the pilot without a lost place. If
    `has_losses`, candidates get a shorter view timer where their views allow it.
    """

    def __init__(
        self,
        scenario: Scenario,
        pilots: Iterable[list[MachineWork]],
        pilot_view_s: float,
        *,
        has_losses: bool,
    ):
        self.scenario = scenario
        self.pilot_view_s = pilot_view_s
        self._has_losses = has_losses
        self._bits = defaultdict[tuple[str, str], float](float)
        self._access_bits = defaultdict[str, float](float)
        self._other_cores = defaultdict[str, float](float)
        self._servers = defaultdict[str, float](float)
        self.memory_bytes = 0
        self._consensus_cores = self._batches_per_s = self._requests_per_s = 0.0
        self._cpu_ceiling = 1.0
        for work in pilots:
            self._add_workload(work)
        self._verify_s = load_costs(scenario.crypto.costs, scenario.crypto.suite).verify_ns / 1e9
        self._transactions_per_s = (
            offered_requests(scenario).get("transactions", 0) * SECOND_NS / scenario.duration_ns
        )
        self._sent_bits = _bits_to_a_quorum(scenario)

    def _add_workload(self, work: list[MachineWork]) -> None:
        """Raise the peak CPU, memory and bandwidth requirements to cover a measured workload."""
        cores = defaultdict[tuple[int, str], float](float)
        memory = memory_needed(self.scenario, gateway_share(work))
        self.memory_bytes = max(self.memory_bytes, ceil(memory / FULL))
        for each in work:
            provider = provider_of(each.region)
            if (stage := STAGES.get(each.station)) is not None:
                self._servers[stage] = max(self._servers[stage], each.busy / each.ceiling)
            self._access_bits[provider] = max(self._access_bits[provider], each.access_bits_per_s)
            if each.station in (*LINKS, BUDGET) and each.lane != "consensus":
                bits = each.busy * _AMPLE_BITS_PER_S * _AMPLE_LANES[each.lane] / each.ceiling
                self._bits[provider, each.lane] = max(self._bits[provider, each.lane], bits)
            elif (each.station, each.lane) == ("cpu", "agents"):
                self._batches_per_s = max(self._batches_per_s, each.jobs_per_s)
                self._cpu_ceiling = min(self._cpu_ceiling, each.ceiling)
            elif each.station in ON_CORES:
                cores[each.node, provider] += each.busy
            if each.station == "ingress":
                self._requests_per_s = max(self._requests_per_s, each.jobs_per_s)
            if (each.station, each.lane) == ("cpu", "consensus"):
                self._consensus_cores = max(self._consensus_cores, each.busy / each.ceiling)
        for (_, provider), busy in cores.items():
            self._other_cores[provider] = max(self._other_cores[provider], busy)

    def paces_ns(self) -> list[int]:
        """Return the scenario's block interval, and the longer ones that it could meet."""
        own_ns = self.scenario.consensus.min_block_interval_ns
        longest_s = self._longest_view_s()
        slower = (ms for ms in _PACES_MS if max(own_ns / 1e9, self.pilot_view_s) < ms / 1e3)
        return [own_ns, *(ms * 10**6 for ms in slower if ms / 1e3 <= longest_s)]

    def candidates(
        self, priced: Mapping[str, Mapping[Machine, float]], pace_ns: int, other_usd: float
    ) -> Iterator[Candidate]:
        """Yield a candidate for each way to choose one type per provider.

        `other_usd` is the monthly cost of everything but the machines.
        """
        for chosen in product(*priced.values()):
            machines = dict(zip(priced, chosen, strict=True))
            usd = other_usd + sum(priced[name][machine] for name, machine in machines.items())
            yield self._candidate(machines, pace_ns, usd)

    def is_only_slow(self, candidate: Candidate) -> bool:
        """Return whether a candidate may fail, and only because its leaders send for too long."""
        is_slow = candidate.view_s > self._longest_view_s()
        return is_slow and candidate.shortage in ("", _SLOW_BLOCKS)

    def _candidate(self, machines: dict[str, Machine], pace_ns: int, usd: float) -> Candidate:
        """Configure a deployment on each provider's machine type, noting its first shortage."""
        scenario = self.scenario
        agents = agents_of(self.scenario)
        cores = min(machine.cores for machine in machines.values())
        bits_per_s = min(map(_rate, machines.values()))
        consensus, batches, messages = self._shares(machines)
        workers = min(cores - 1, max(1, ceil(2 * self._consensus_cores)))
        unpaced_s = self.pilot_view_s + self._sent_bits / (consensus * bits_per_s)
        view = max(pace_ns / 1e9, unpaced_s)
        timer_ns = short_timer_ns(scenario, unpaced_s, pace_ns)
        admitted = min(_MOST_ADMITTED, round_up(_FOR_BURSTS * self._requests_per_s))
        own_limit = -(-agents.admission.rate_nhz // SECOND_NS)
        deployment = Deployment(
            validators=scenario.validators.count,
            relays=agents.transaction_relays is not None,
            zone_relays=agents.has_zone_relays,
            edges=_edges_by_region(scenario),
            machines=tuple((name, machine.name) for name, machine in machines.items()),
            block_interval_ns=pace_ns,
            timer_ns=timer_ns if self._has_losses else scenario.consensus.timer_base_ns,
            consensus_share_ppm=_per_cent(consensus),
            dissemination_share_ppm=_per_cent(batches / (batches + messages)),
            consensus_workers=workers,
            agent_workers=cores - workers,
            admitted_per_s=max(own_limit, admitted),
            servers=tuple(
                (name, max(own, min(cores, ceil(_FOR_BURSTS * self._servers[name]))))
                for name, own in servers_of(scenario).items()
            ),
        )
        shortages = [
            *(self._lacking_cores(name, m, workers / cores) for name, m in machines.items()),
            ("the links lack bandwidth" if consensus <= _LEAST_SHARE else ""),
            (_SLOW_BLOCKS if view > 1.5 * self._longest_view_s() else ""),
        ]
        return Candidate(
            deployment, usd, cores, bits_per_s, view, next(filter(None, shortages), "")
        )

    def _shares(self, machines: dict[str, Machine]) -> tuple[float, float, float]:
        """Divide the links among consensus, batches and messages, in proportion to their needs.

        Consensus needs its bandwidth in bursts, to send a block within half of the longest view.
        """
        lanes = [
            max(self._bits[name, lane] / _rate(machine) for name, machine in machines.items())
            for lane in ("batches", "agents")
        ]
        burst = self._sent_bits / (self._longest_view_s() / 2) / min(map(_rate, machines.values()))
        factor = max(1 / _LANE_USE, 1 / (burst + sum(lanes)))
        batches, messages = (max(_LEAST_SHARE, factor * need) for need in lanes)
        access = max(self._access_bits[name] / _rate(machine) for name, machine in machines.items())
        is_short = sum(lanes) + access > _LANE_USE
        consensus = _LEAST_SHARE if is_short else max(2 * _LEAST_SHARE, 1 - batches - messages)
        return consensus, batches, messages

    def _lacking_cores(self, provider: str, machine: Machine, consensus_share: float) -> str:
        """Say why a machine has too few cores. A batch holds all workers until it is checked."""
        workers = machine.cores - max(1, int(machine.cores * consensus_share + 1e-9))
        batch = self._transactions_per_s / self._batches_per_s if self._batches_per_s else 0.0
        rounds = max(1.0, (batch + (workers - 1) / 2) / workers)
        used = self._batches_per_s * rounds * self._verify_s
        total = used * workers + self._other_cores[provider]
        is_short = used > FULL * self._cpu_ceiling or total > FULL * machine.cores
        return f"{machine.name} has too few cores" if is_short else ""

    def _longest_view_s(self) -> float:
        """Return the longest view that stays clear of the timer and gives the expected blocks."""
        scenario = self.scenario
        sizes = {"blocks_committed": 1, "epochs": scenario.consensus.epoch_blocks}
        blocks = [
            (check.at_least - (check.metric == "epochs")) * sizes[check.metric]
            for check in scenario.expect
            if isinstance(check, CountCheck) and check.metric in sizes and check.at_least
        ]
        expected_s = scenario.duration_ns / 1e9 / max(blocks) if any(blocks) else inf
        timer_s = scenario.consensus.timer_base_ns / 2e9
        return max(self.pilot_view_s, min(timer_s, expected_s))


def _bits_to_a_quorum(scenario: Scenario) -> float:
    """Return the bits that a view waits for on the lane of consensus."""
    unpaced = replace(scenario, consensus=replace(scenario.consensus, min_block_interval_ns=0))
    slow, fast = (
        usual_view_s(replace(unpaced, network=replace(unpaced.network, bandwidth_bits_per_s=rate)))
        for rate in (10**9, 10**18)
    )
    return max(1.0, (slow - fast) * 10**9 * scenario.network.consensus_share_ppm / PPM)


def _rate(machine: Machine) -> int:
    return machine.bandwidth_bits_per_s or 0


def _per_cent(share: float) -> int:
    """Return a share in ppm, rounded to whole per cent within what a scenario may state."""
    return 10_000 * min(99, max(1, round(100 * share)))
