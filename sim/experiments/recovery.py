"""Estimate a network's recovery time (RTO) and data loss (RPO) when a place is lost.

A place is a zone, a region or a provider. Runs show whether the chain goes on without it, and when
the agents have moved. Many losses are then drawn from the model of the stages of recovery.
`lose_region` checks that model against a full simulation. If a network has agents, it has
recovered only when the chain commits and the agents are served again.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any, NamedTuple, TypeAlias

import polars as pl

from sim.analysis.stats.intervals import Interval, proportion_interval
from sim.engine.genesis import validator_regions
from sim.experiments.agent_recovery import AgentExposure
from sim.protocol.units import PPM
from sim.scenario.loading.load import scenario_of
from sim.scenario.model import Scenario
from sim.scenario.standby import slow_streams
from sim.settings.distributions import BuiltInDistribution
from sim.study.survival.chain import next_commit_ns
from sim.study.survival.losses import MACHINE, Loss, places, without_events, without_load
from sim.study.survival.outcomes import GOES_ON, HALTS, LossSurvival
from sim.study.survival.stages import BY_ITS_END, BY_ITSELF, Episode, sample_recovery
from sim.study.survival.trials import Trials
from sim.world.chance import Chance
from sim.world.network.links import FOREVER_NS
from sim.world.network.regions import provider_of

# The targets of the Phase 7 design, from its section "Multi-Region Replication".
RTO_NS = 30 * 60 * 10**9
RPO_NS = 15 * 60 * 10**9

SCOPES = ("zone", "region", "provider")
LOSS_NS = 5 * 10**9
"""The time at which `lose_region` loses a region. Blocks have been committed by then."""
_INCIDENTS = {"aws": "incident_aws", "az": "incident_azure", "gcp": "incident_gcp"}

Survivals: TypeAlias = Mapping[Loss, LossSurvival]


def lose_places(scenario: Scenario, scope: str) -> list[dict[str, Any]]:
    """Lose each place of a scope, and return the fields of each `LossSurvival`."""
    some = _places_of(scenario, scope)
    trials = Trials(scenario)
    needed = [] if scenario.agents is None else _telling(AgentExposure(scenario), trials, some)
    return [asdict(each) for each in trials.survives_each(some, needed=needed)]


def _places_of(scenario: Scenario, scope: str) -> list[Loss]:
    """Return all places of a scope. Of the machines, the heaviest and the busiest stand for all."""
    if scope != MACHINE:
        return places(scenario, scope)
    weights = Trials(scenario).weights
    nodes = [weights.index(max(weights))]
    if scenario.agents is not None:
        nodes.append(AgentExposure(scenario).busiest_gateway())
    regions = validator_regions(scenario)
    return [
        Loss(f"{regions[node]}/validator {node}", frozenset({node}), MACHINE)
        for node in dict.fromkeys(nodes)
    ]


def _telling(agents: AgentExposure, trials: Trials, some: Sequence[Loss]) -> list[Loss]:
    """Return the places to simulate, from which the agents' recovery time at all others follows.

    These are the one that cuts off most agents and, of those that cut off none, one that serves
    agents and one that does not. Among equals, the heaviest is taken, since it is run anyway.
    """
    cut_off = {place: agents.cut_off(place.validators).total() for place in some}
    kinds: dict[tuple[bool, bool], list[Loss]] = {}
    for place in some:
        if cut_off[place] or trials.prediction(place).chain != HALTS:
            kind = cut_off[place] > 0, agents.serves_agents(place.validators)
            kinds.setdefault(kind, []).append(place)
    return [
        max(alike, key=lambda each: (cut_off[each], -trials.prediction(each).left_ppm))
        for alike in kinds.values()
    ]


def survivals_of(
    scenario: Scenario, results: Mapping[str, Sequence[Mapping[str, Any]] | None]
) -> Survivals:
    """Return the answer for each place, from the results of `lose_places` by scope.

    A scope whose runs were not made has None, and gets what arithmetic expects.
    """
    found = dict[Loss, LossSurvival]()
    for scope, result in results.items():
        some = _places_of(scenario, scope)
        if result is None:
            answers = list(map(Trials(scenario).prediction, some))
        else:
            answers = [LossSurvival(**fields) for fields in result]
        found |= dict(zip(some, answers, strict=True))
    return found


def simulate_losses(scenario: Scenario, scopes: Sequence[str] = SCOPES) -> Survivals:
    """Run the losses of the places of some scopes in this process."""
    return survivals_of(scenario, {scope: lose_places(scenario, scope) for scope in scopes})


def recoveries(scenario: Scenario, draws: int, survivals: Survivals | None = None) -> pl.DataFrame:
    """Draw `draws` losses of each scope, taking its places in turn. Return one row per loss.

    `survivals` has the places, and what their loss does; by default, `simulate_losses` finds out. A
    chain that may halt is taken to halt. The draws depend only on the seed and the place, so two
    topologies that share a place see the same incidents there. Raises ValueError for fewer than one
    draw.
    """
    if draws < 1:
        raise ValueError(f"draws must be at least 1, got {draws}")
    survivals = survivals or simulate_losses(scenario)
    trials = Trials(scenario)
    agents = None if scenario.agents is None else AgentExposure(scenario)
    rows = list[dict[str, object]]()
    for scope in (MACHINE, *SCOPES):
        some = {place: found for place, found in survivals.items() if place.scope == scope}
        if not some:
            continue
        moves = dict.fromkeys(some, _Move(0, 0)) if agents is None else _moves(agents, some)
        for number, (place, found) in enumerate(some.items()):
            count = draws // len(some) + (number < draws % len(some))
            rows += _draw(scenario, trials, place, found, moves[place], count)
    return pl.DataFrame(rows)


class _Move(NamedTuple):
    """The agents that a loss cuts off, and when agents are served again without the place."""

    agents: int
    back_ns: int | None
    """None if they wait for the lost validators, and 0 if they never notice."""


def _moves(agents: AgentExposure, survivals: Survivals) -> dict[Loss, _Move]:
    """Map each place to its failover: simulated, or scaled from the run with most agents.

    Among equally crowded places that is the slowest run, so that one lucky run decides nothing.
    """
    estimates = {place: agents.failover_ns(place.validators) for place in survivals}
    counts = {place: agents.cut_off(place.validators).total() for place in survivals}

    def rank(place: Loss) -> tuple[bool, int, int]:
        found = survivals[place]
        return found.agents_cut_off > 0, counts[place], found.agents_recovery_ns or FOREVER_NS

    largest = max(survivals, key=rank)
    moves = {}
    for place, found in survivals.items():
        cut_off = counts[place]
        back_ns = estimates[place] if cut_off else 0
        if found.agents_cut_off or found.load:
            back_ns = found.agents_recovery_ns
        elif back_ns and survivals[largest].agents_cut_off and (estimate_ns := estimates[largest]):
            run_ns = survivals[largest].agents_recovery_ns
            back_ns = run_ns and back_ns * run_ns // estimate_ns
        elif not cut_off and found.chain == GOES_ON:
            back_ns = _slowest_alike_ns(agents, place, survivals)
        moves[place] = _Move(cut_off, back_ns)
    return moves


def _slowest_alike_ns(agents: AgentExposure, place: Loss, survivals: Survivals) -> int | None:
    """Return the agents' longest recovery in the runs in which all kept a gateway.

    Only places that serve agents, or that serve none, as this one does, count if any was run.
    """
    runs = {each: run for each, run in survivals.items() if run.load and not run.agents_cut_off}
    serves = agents.serves_agents(place.validators)
    alike = [run for each, run in runs.items() if agents.serves_agents(each.validators) == serves]
    times_ns = [run.agents_recovery_ns for run in alike or runs.values()]
    if None in times_ns:
        return None
    return max(filter(None, times_ns), default=0)


def _draw(
    scenario: Scenario, trials: Trials, place: Loss, survival: LossSurvival, move: _Move, count: int
) -> Iterator[dict[str, object]]:
    """Sample `count` outages of one place, and yield a row with the recovery times of each."""
    has_standby = scenario.clouds is not None and scenario.clouds.recovery.standby != "none"
    weights = trials.weights
    lost = place.validators
    stream = Chance(scenario.seed, 0).stream(f"recovery/{place.scope}/{place.name}")
    restarts = Chance(scenario.seed, 0).stream(f"recovery/{place.scope}/{place.name}/gateways")
    provider = provider_of(place.name.partition("/")[0])
    incidents = BuiltInDistribution(kind="known", figure=_INCIDENTS.get(provider, "incident_aws"))
    uncopied = _without_replica(scenario, place) | (lost & _behind(scenario))
    needed = _weight_needed(trials, place, survival)
    for _ in range(count):
        length = incidents.draw_ns(stream)
        ends_before_the_rise = survival.has_risen and length < (survival.stopped_ns or 0)
        quorum = trials.quorum if ends_before_the_rise else needed
        found = back = sample_recovery(scenario, weights, lost, quorum, length, stream, uncopied)
        if move.back_ns != 0 and found.how != BY_ITS_END and (found.how == BY_ITSELF or uncopied):
            # The chain did not wait for all lost validators, but their agents do.
            back = sample_recovery(
                scenario, weights, lost, sum(weights), length, restarts, uncopied
            )
        if uncopied or not has_standby:
            # Records have no copy either if the chain waits for the outage to end.
            found = replace(found, records_lost_ns=-1)
        waited_ns = min(
            back.rto_ns - back.consensus_ns, FOREVER_NS if move.back_ns is None else move.back_ns
        )
        of_agents = {"agents_cut_off": move.agents, "agents_rto_ns": waited_ns}
        yield _episode_row(place.scope, place.name, length, found) | of_agents


def _weight_needed(trials: Trials, place: Loss, survival: LossSurvival) -> int:
    """Return the weight with which the chain commits, so that the stages agree with the runs."""
    total = sum(trials.weights)
    left = total - trials.weight(place)
    if survival.chain == GOES_ON:
        return min(trials.quorum, left)
    risen = total * survival.quorum_ppm // PPM if survival.has_risen else 0
    return max(trials.quorum, risen, left + 1)


def measure_recovery(
    scenarios: Iterable[Scenario | str | Path], draws: int = 2_000
) -> pl.DataFrame:
    """Estimate recovery time and data loss after a zone, region or provider outage.

    Runs first establish whether the chain survives each outage and when its agents fail over.

    Args:
        scenarios: The topologies to compare, as objects, paths or shipped names.
        draws: The number of outages sampled for each of the three scopes.

    Returns:
        One row per outage, with the duration of each recovery stage and their sum, `rto_ns`, which
        is the chain's RTO. `chain_lost_ns` and `records_lost_ns` are the age of the lost data; the
        latter is -1 if no replica survives. `agents_cut_off` counts agents that lose both gateways,
        and `agents_rto_ns` is the time until agents are served again. If a run is inconclusive on
        that, they are assumed to wait for the failed validators.
    """
    named = by_name([scenario_of(each) for each in scenarios]).items()
    return pl.concat(recoveries(s, draws).with_columns(scenario=pl.lit(name)) for name, s in named)


def by_name(scenarios: Sequence[Scenario]) -> dict[str, Scenario]:
    """Return scenarios by their names. A repeated name gets the scenario's position after it."""
    named: dict[str, Scenario] = {}
    for position, each in enumerate(scenarios, 1):
        named[f"{each.name} ({position})" if each.name in named else each.name] = each
    return named


class RecoverySummary(NamedTuple):
    """Recovery time (RTO) and data loss (RPO) over many outages, and the shares on target."""

    unaided: float
    rto_p50_ns: int
    rto_p95_ns: int
    meets_rto: Interval
    rpo_p95_ns: int | None
    meets_rpo: Interval


def summary(rows: pl.DataFrame) -> RecoverySummary:
    """Summarise rows of `recoveries`. An outage that leaves no copy misses the RPO target.

    The recovery time is that of the chain or of the agents, whichever is longer.
    """
    rto = [service_ns(row) for row in rows.iter_rows(named=True)]
    in_rpo = sum(map(_meets_rpo, rows.iter_rows(named=True)))
    return RecoverySummary(
        rows.filter(how=BY_ITSELF).height / rows.height,
        quantile(rto, 0.5),
        quantile(rto, 0.95),
        proportion_interval(sum(time <= RTO_NS for time in rto), rows.height),
        rpo_ns(rows),
        proportion_interval(in_rpo, rows.height),
    )


def service_ns(row: Mapping[str, int]) -> int:
    """Return when both the chain and the agents have recovered. Older frames have no agents."""
    return max(row["rto_ns"], row.get("agents_rto_ns", 0))


def _without_replica(scenario: Scenario, place: Loss) -> frozenset[int]:
    """Return the validators that have no copy left when their zone, region or provider is lost.

    If a scenario names no `sites`, copies are assumed to be in another region, and with another
    provider if the network has one.
    """
    regions = validator_regions(scenario)
    sites = {} if scenario.clouds is None else scenario.clouds.recovery.sites
    if not sites:
        alone = all(provider_of(region) == place.name for region in regions)
        return place.validators if alone else frozenset()
    kept = {region for region, site in sites.items() if provider_of(site) != place.name}
    return frozenset(node for node in place.validators if regions[node] not in kept)


def _behind(scenario: Scenario) -> frozenset[int]:
    """Return the validators whose replication lag is unbounded, leaving no usable replica."""
    slow = {stream.region for stream in slow_streams(scenario)}
    return frozenset(node for node, at in enumerate(validator_regions(scenario)) if at in slow)


def rpo_ns(rows: pl.DataFrame) -> int | None:
    """Return the 95th percentile of the age of lost data, or None if too many have no copy."""
    found = quantile(lost_ages_ns(rows), 0.95)
    return None if found == FOREVER_NS else found


def lost_ages_ns(rows: pl.DataFrame) -> list[int]:
    """Return the age of the data that each loss takes, or FOREVER_NS if that has no copy."""
    ages = rows.select("chain_lost_ns", "records_lost_ns").iter_rows()
    return [FOREVER_NS if records < 0 else max(chain, records) for chain, records in ages]


def meets(row: Mapping[str, int]) -> bool:
    """Return True if a recovery meets the RTO and RPO targets; without a replica it does not."""
    return _meets_rto(row) and _meets_rpo(row)


def _meets_rto(row: Mapping[str, int]) -> bool:
    return service_ns(row) <= RTO_NS


def _meets_rpo(row: Mapping[str, int]) -> bool:
    gone_ns = max(row["chain_lost_ns"], row["records_lost_ns"])
    return row["records_lost_ns"] >= 0 and gone_ns <= RPO_NS


BOTH_TARGETS = "both targets"
_CRITERIA = {BOTH_TARGETS: meets, "the RTO": _meets_rto, "the RPO": _meets_rpo}
"""Each criterion decides among the topologies that the earlier ones cannot tell apart."""
_ALIKE = 0.02
"""Shares that are known to lie within two percentage points need not be told apart."""


@dataclass(frozen=True, slots=True)
class Ranking:
    """Topologies ranked by the share of one kind of outage that meets the RTO and RPO targets.

    `best` has the first one and all others whose intervals overlap with its interval. Among several
    such topologies, the share that meets the RTO decides in the same way, and then that of the RPO.
    """

    scope: str
    shares: tuple[tuple[str, Interval], ...]
    best: tuple[str, ...]
    decided_by: str = BOTH_TARGETS
    """The last criterion that has ruled out a topology."""
    unresolved: tuple[str, ...] = ()
    """Those of `best` that more draws may rule out."""


def rankings(data: pl.DataFrame) -> list[Ranking]:
    """Rank the scenarios in a frame of `recoveries`, for each of zone, region and provider."""
    drawn = {scope: data.filter(scope=scope) for scope in SCOPES}
    return [_rank_topologies(scope, rows) for scope, rows in drawn.items() if rows.height]


def _rank_topologies(scope: str, drawn: pl.DataFrame) -> Ranking:
    """Rank topologies by the share of sampled incidents that meet each criterion, with ties."""
    shares: dict[str, dict[str, Interval]] = {criterion: {} for criterion in _CRITERIA}
    for (name,), rows in drawn.group_by("scenario", maintain_order=True):
        for criterion, is_met in _CRITERIA.items():
            met = sum(map(is_met, rows.iter_rows(named=True)))
            shares[criterion][str(name)] = proportion_interval(met, rows.height)
    names = sorted(shares[BOTH_TARGETS])
    names.sort(key=lambda name: [-share[name].estimate for share in shares.values()])
    best = names
    decided_by = BOTH_TARGETS
    behind = set[str]()
    for criterion, share in shares.items():
        first = max((share[name] for name in best), key=lambda each: each.estimate)
        kept = [name for name in best if share[name].upper >= first.lower]
        lower = (name for name in kept if share[name].estimate < first.estimate)
        behind.update(name for name in lower if first.upper - share[name].lower > _ALIKE)
        if kept != best:
            best, decided_by = kept, criterion
    ordered = tuple((name, shares[BOTH_TARGETS][name]) for name in names)
    unresolved = tuple(name for name in best if name in behind)
    return Ranking(scope, ordered, tuple(best), decided_by, unresolved)


def best_topologies(ranked: Sequence[Ranking]) -> tuple[str, ...]:
    """Return the topologies that are among the best for losses of zones, regions and providers."""
    first = ranked[0].shares if ranked else ()
    return tuple(name for name, _ in first if all(name in each.best for each in ranked))


def _episode_row(scope: str, place: str, incident_ns: int, found: Episode) -> dict[str, object]:
    names = ("how", "detection_ns", "decision_ns", "promotion_ns", "routing_ns", "consensus_ns")
    more = ("rto_ns", "chain_lost_ns", "records_lost_ns")
    shown = {name: getattr(found, name) for name in (*names, *more)}
    return {"scope": scope, "place": place, "incident_ns": incident_ns, **shown}


def lose_region(scenario: Scenario, number: int, regions: Sequence[str] = ()) -> tuple[str, int]:
    """Lose a region in a run. Return the region and the time to the next commit, or -1 for never.

    Each `number` loses the next of `regions` (by default all) for good, with another seed.
    """
    some = [each for each in places(scenario, "region") if not regions or each.name in regions]
    region = some[number % len(some)]
    alone = without_load(without_events(replace(scenario, seed=scenario.seed + number)))
    return region.name, next_commit_ns(alone, region, LOSS_NS)


def quantile(values: Sequence[int], q: float) -> int:
    """Return the q-quantile as one of the values."""
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(q * len(ordered)))]
