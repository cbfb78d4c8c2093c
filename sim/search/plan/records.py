"""What a plan is asked and what it finds, as plain values that are stored as JSON."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import Literal, TypeAlias

from sim.search.capacity.bottleneck import UpgradeTest
from sim.settings.quantities import merged

Survive: TypeAlias = Literal["none", "zone", "region", "provider"]
Stage: TypeAlias = Literal["arithmetic", "pilot", "rehearsal", "full run"]
"""The ways to test a deployment, from the cheapest to the most certain."""
Storage: TypeAlias = Literal["validators", "object_storage", "archive_nodes"]
AS_EDGES = " as edge gateways"
"""What follows the machine type of edge gateways in a fleet."""
LimitKind: TypeAlias = Literal["cores", "bandwidth", "memory", "connections", "fixed"]
MARGIN = 0.03
"""The share of each resource that a plan leaves idle, as room for chance."""
FULL = 1 - MARGIN
"""A resource that uses more of its allowance than this fails a run."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PlanRequest:
    """The planner's question. `demands` holds the agents of `expected`, `low` and `high` demand."""

    demands: dict[str, int]
    headroom_ppm: int
    survive: Survive
    validators: tuple[int, ...]
    """The numbers of validators that are considered, ascending."""
    replicates: int
    keep_government: bool = False
    """Whether the agents of government regions must stay in such regions after a loss."""
    ranges: tuple[tuple[str, ...], ...] = ()
    """The uncertain assumptions, each with its low and its high value."""
    edge_gateways: bool = False
    """Whether edge gateways may be added where a validator cannot hold its connections."""
    recover_from: str = ""
    """A spike or an outage from which the deployment must recover, or "" if none is asked about."""
    runners_up: bool = False
    """Whether the second and third best deployments are rehearsed."""
    months: int = 0
    """The horizon of the budget, over which the expected demand grows to the high one."""
    storage: Storage = "validators"
    """Where the older history is kept. The planner chooses this before it searches."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Deployment:
    """The choices that a plan makes. `machines` holds a machine type for each provider."""

    validators: int
    relays: bool
    machines: tuple[tuple[str, str], ...]
    block_interval_ns: int
    timer_ns: int
    """The view timer, which is what each lost leader costs."""
    consensus_share_ppm: int
    dissemination_share_ppm: int
    consensus_workers: int
    agent_workers: int
    admitted_per_s: int
    """The rate limit of each gateway."""
    leader_reputation: bool = False
    """Whether the plan has had to turn on leader reputation, with a slowly growing view timer."""
    servers: tuple[tuple[str, int], ...] = ()
    """The servers of each stage of a gateway, by its section under `agents`."""
    zone_relays: bool = False
    """Whether each zone has a relay too."""
    edges: tuple[tuple[str, int], ...] = ()
    """The edge gateways in front of each validator, by region."""
    coded: bool = False
    """Whether the plan has turned on coded dissemination of blocks."""


@dataclass(frozen=True, slots=True)
class Limit:
    """How much of a resource is in use at its busiest validator. 1 is all that it may use."""

    resource: str
    region: str
    used: float
    kind: LimitKind
    """What a larger machine must have more of to relieve it. No machine relieves a fixed one."""
    is_bought: bool = True
    """False if the plan has set the limit itself, and could raise it at no cost."""
    station: str = ""
    """The class of the station, with its `lane` and `node`; empty if runs do not simulate it."""
    lane: str = ""
    node: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class BindingTest:
    """The rehearsals with more `agents` that test which resource of a deployment binds first.

    `reliefs` has the resources that were doubled there. If there are none, `why` gives the reason.
    """

    agents: int = 0
    reliefs: tuple[UpgradeTest, ...] = ()
    why: str = ""
    has_held: bool | None = None
    """Whether the rehearsal with `agents` held, or None if that is not known."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TestedLoad:
    """The result of testing a deployment at the demand plus its headroom, over `runs` runs.

    `lost` names the place that failed in these runs, if one did. The limits and the metrics are the
    worst of any run, and the busiest resource comes first.
    """

    stage: Stage
    lost: str = ""
    runs: int = 0
    missed: tuple[str, ...] = ()
    limits: tuple[Limit, ...] = ()
    metrics: dict[str, int] = field(default_factory=dict)
    gateway_share: float = 0.0
    """The share of all requests of agents that the busiest gateway receives."""
    folder: str = ""
    stopped_after_s: int = 0
    """The length of the short run that has shown an overload, or 0 for runs of full length."""
    setting: str = ""
    """The key of the scenario that bears most on the first of `missed`, if that is known."""
    spares_chain: bool = False
    """Whether all that was missed concerns requests that do not wait for the chain."""
    damage: tuple[str, ...] = ()
    """The expectations that the loss breaks once, while it disturbs the service."""
    pauses_too_long: bool = False
    """Whether one of those bounds the time without a commit."""
    is_undecided: bool = False
    """Whether the runs cannot tell if `missed` is met. A plan does not rely on such a test."""

    @property
    def full(self) -> set[str]:
        """The kinds of the resources that had no room left."""
        return {limit.kind for limit in self.limits if limit.used > FULL}

    @property
    def outcome(self) -> str:
        """The words for a test that has not held."""
        return "is inconclusive" if self.is_undecided else "fails"

    @property
    def blames_leaders(self) -> bool:
        """Whether a loss was not survived although every resource had room."""
        return bool(self.lost and self.missed and not self.full)

    @property
    def asks_for_reputation(self) -> bool:
        """Whether leader reputation, which skips failed leaders, might fix the failure."""
        return self.pauses_too_long or (self.blames_leaders and not self.spares_chain)

    @property
    def reason(self) -> str:
        """The first reason for which the deployment failed, or "" if it held."""
        outage = f"with {self.lost} down, " if self.lost else ""
        return f"{outage}{self.missed[0]}" if self.missed else ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Cost:
    """A monthly bill at the demand, in US dollars. Unless it `is_complete`, prices are missing."""

    usd: float
    items: dict[str, float]
    is_complete: bool
    per_million_transactions_usd: float | None
    remarks: tuple[str, ...]
    history: str = ""
    """How much of the chain the disks keep."""
    storage: str = ""
    """Where the chain is kept, and for how long."""
    usd_per_further_day: float | None = None
    ranges: tuple[tuple[str, float, float], ...] = ()
    """The lowest and highest bill with all assumptions varied, and then with each of them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Option:
    """A deployment with its cost, and its tests in the order in which they ran."""

    deployment: Deployment
    fleet: dict[str, int]
    """The number of machines of each type. Candidate validators need one too."""
    cost: Cost
    evidence: tuple[TestedLoad, ...]
    binding_test: BindingTest | None = None
    """Only the best deployment has one."""

    @property
    def reason(self) -> str:
        """Why the deployment failed, or "" if it passed every test."""
        return "" if self.failure is None else self.failure.reason

    @property
    def is_untested(self) -> bool:
        """Whether the deployment has only been sized analytically, and never simulated."""
        return all(each.stage == "arithmetic" for each in self.evidence)

    @property
    def failure(self) -> TestedLoad | None:
        """The last test that the deployment failed, which is the most certain one."""
        return next((each for each in reversed(self.evidence) if each.missed), None)


@dataclass(frozen=True, slots=True)
class Month:
    """A month of the budget, counted from 1, with the demand whose deployment is rented."""

    month: int
    agents: int
    deployment: str
    storage_usd: float
    list_usd: float
    reserved_usd: float


@dataclass(frozen=True, slots=True)
class Rejection:
    """A number of validators that no machine type could save. `relays` is None for either way."""

    validators: int
    relays: bool | None
    stage: Stage
    reason: str
    setting: str = ""
    """The key of the scenario that stands in the way, if that is known."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DemandPlan:
    """The answer for one demand.

    `best` is the cheapest deployment that held in full runs, or None if there is none. `others` are
    the next best: they are untested, or held in rehearsals if `PlanRequest.runners_up` asked for
    that. `failed` are those that were simulated and failed, the dearest first.
    """

    name: str
    agents: int
    best: Option | None
    others: tuple[Option, ...]
    failed: tuple[Option, ...]
    rejected: tuple[Rejection, ...]
    changes: tuple[tuple[str, str, str], ...] = ()
    """The settings in which the best deployment differs from the scenario: key, before, after."""
    places_tested: int = 0
    """The number of zones, regions or providers whose loss the best deployment has survived."""
    is_exhaustive: bool = True
    """False if the search gave up before it had considered every cheaper candidate."""
    peaks: tuple[str, ...] = ()
    """The busiest times at which a load that changes with time was tested, in words."""
    holds_spikes: bool = False
    """Whether spikes were tested as a lasting load."""
    sized_headroom_ppm: int | None = None
    """The headroom that it took to recover from `PlanRequest.recover_from`, if that was asked."""
    nearest: Option | None = None
    """The deployment that comes nearest to the demand, if there is no `best`."""
    obstacle: str = ""
    """The key of the scenario that then stands in the way."""
    caveats: tuple[str, ...] = ()
    """What the planner that made a stored plan left out."""
    remedy: str = ""
    """What pilots with other settings showed of a missed expectation, in a sentence."""
    months: tuple[Month, ...] = ()
    """The months of the budget whose demand `best` was tested with."""

    def sized_for(self, request: PlanRequest) -> PlanRequest:
        """Return a request with the headroom for which this plan was made."""
        if self.sized_headroom_ppm is None:
            return request
        return replace(request, headroom_ppm=self.sized_headroom_ppm)

    @property
    def undecided(self) -> Option | None:
        """The cheapest rejected deployment of which the runs cannot tell whether it holds."""
        found = [each for each in self.failed if each.failure and each.failure.is_undecided]
        return found[-1] if found else None

    @property
    def next_cheaper(self) -> Option | None:
        """The most expensive failed deployment that costs less than the best one, or None."""
        return None if self.best is None else next_cheaper(self.best, self.failed)


def next_cheaper(best: Option, options: Iterable[Option]) -> Option | None:
    """Return the dearest failed option that costs less than `best` and has other machines."""
    cheaper = (each for each in options if each.reason and each.cost.usd < best.cost.usd)
    others = (each for each in cheaper if each.fleet != best.fleet)
    return max(others, key=lambda each: each.cost.usd, default=None)


def rough(usd: float) -> str:
    """Format an amount in whole dollars with at most three significant digits."""
    return f"${float(f'{usd:.3g}'):,.0f}"


def rough_ends(low_usd: float, high_usd: float) -> list[str]:
    """Format both ends of a range with `rough`, or one amount if they hardly differ."""
    return list(dict.fromkeys(map(rough, merged((round(low_usd), round(high_usd))))))


def money(cost: Cost) -> str:
    """Format a monthly cost, as a lower bound if a price is missing."""
    return f"{'at least ' if not cost.is_complete else ''}{rough(cost.usd)}"


def scenario_name(demand: str) -> str:
    """Return the name of the file with the scenario of a demand's best deployment."""
    return "best.yaml" if demand == "expected" else f"best-{demand}.yaml"


def provisional_name(demand: str) -> str:
    """Return the name of the file with a demand's best deployment so far, until the plan ends."""
    return scenario_name(demand).replace("best", "provisional")
