"""Say what a reader must know before relying on the best deployment of a plan."""

from __future__ import annotations

from collections.abc import Iterator

from sim.analysis.formatting import time_text
from sim.scenario.model import Scenario
from sim.scenario.notes.estimate import usual_view_s
from sim.scenario.sizing import disk_bytes, fleet, volume_gib
from sim.scenario.spikes import spiked_kinds
from sim.search.plan import pauses, tolerance
from sim.search.plan.records import DemandPlan, Option, PlanRequest, TestedLoad
from sim.search.plan.search import scenarios_for
from sim.search.plan.variants import (
    LEAST_MEASURED_S,
    STAGES,
    agents_of,
    deployed,
    government_regions,
    last_measurable_second,
    lasting_starts,
    settled_second,
)
from sim.world.cloud.machines import GIB

_FEATURES = {
    "agents.transaction_relays": "transactions are sent once per region and relayed inside it",
    "agents.transaction_relays.per": "transactions enter each zone only once",
    "agents.edge_gateways": "machines that are not validators hold the agents' connections",
    "agents.failover": "agents move to another gateway when theirs is down",
    "agents.failover.regions": "all agents fail over only to government regions",
    "agents.directory.replicas": "the directory has replicas in other regions",
    "agents.admission.rate": "gateways admit more requests per second",
    **{f"agents.{name}.servers": "gateways use more cores" for name in STAGES.values()},
    "consensus.dissemination.kind": "blocks travel as erasure-coded chunks",
    "consensus.timer_base": "views time out sooner, so that a lost leader costs less",
    "consensus.max_block_transactions": "blocks hold more transactions",
    "consensus.max_block_refs": "blocks hold more transactions",
}
"""The changed settings that need more than renting machines, in words."""
_NOTABLE_PPM = 5_000
"""From this share on, a reader is told of requests that fail or are retried after a loss."""
_MANY_CONNECTIONS = 100_000
"""From this number on, a reader is told of the agents per gateway."""


def cautions(scenario: Scenario, request: PlanRequest, plan: DemandPlan) -> Iterator[str]:
    """Yield the cautions about the best deployment of a demand, which must have one."""
    assert plan.best is not None
    best = plan.best
    usual, made = (
        deployed(s, best.deployment) for s in scenarios_for(scenario, request, plan.name)
    )
    if losses := [test for test in best.evidence if test.lost]:
        share = max(tolerance.places(made, request.survive).values())
        yield from filter(None, [tolerance.quorum_caveat(made, share)])
        yield _of_pauses(made, losses, share)
        yield from _of_agents(made, losses)
    else:
        yield "The plan does not provide for the loss of a zone, region or provider."
    if spiked_kinds(scenario) and not plan.holds_spikes:
        yield (
            "An earlier release made this plan. It billed the spikes as if every run's length had "
            "them, and may have left them out of the utilisations. Make it again."
        )
    yield from too_late(made)
    yield from _unchecked_needs(made, best)
    if (larger := volume_gib(made)) > (billed := disk_bytes(usual, fleet(usual)) // GIB):
        yield (
            f"The price has {billed:,} GiB for each validator's history. If the headroom is used "
            f"for good, that must grow to {larger:,} GiB."
        )
    changed = {key for key, _, after in plan.changes if after != "none"}
    if needed := dict.fromkeys(text for key, text in _FEATURES.items() if key in changed):
        yield f"The plan relies on what the scenario does not have: {'; '.join(needed)}."


def too_late(made: Scenario) -> Iterator[str]:
    """Name the lasting faults and attacks that begin too late for their load to be measured."""
    last = max(last_measurable_second(made), settled_second(made))
    if late := [name for name, second in lasting_starts(made).items() if second > last]:
        yield (
            f"The plan cannot tell whether the deployment carries its load under "
            f"{' and '.join(late)}, because less than {LEAST_MEASURED_S} s of the run are left by "
            "then. Raise `duration`."
        )


def _of_pauses(made: Scenario, losses: list[TestedLoad], share: float) -> str:
    """Say how long lost leaders paused the chain, and whether chance may bring a longer pause."""
    longest = time_text(max(test.metrics.get("longest_commit_gap_ns", 0) for test in losses), 2)
    if not made.consensus.leader_reputation:
        return (
            f"Lost leaders keep their turns, which paused the chain for up to {longest}. Over a "
            "long outage, chance will bring longer pauses; `consensus.leader_reputation` makes "
            "them rare."
        )
    text = f"A loss paused the chain for up to {longest}."
    if turns := pauses.suspended_turns(made):
        text += (
            f" Each lost validator pauses it when its turn comes, and again after about {turns:,} "
            "of its turns. The measured latencies may lack those later pauses."
        )
    text += " The length of a pause is a matter of chance"
    if (bound_ns := pauses.bound_ns(made)) is None:
        return f"{text}, and now and then it is longer."
    odds = _odds(pauses.per_loss(made, share, usual_view_s(made)))
    text += f": by calculation, {odds} losses exceed the allowed {time_text(bound_ns)}."
    if (per_hour := pauses.per_hour(made, share, usual_view_s(made))) > pauses.TOLERATED_PER_HOUR:
        text += f" A long outage exceeds it about {_one_digit(per_hour):g} times per hour."
    return text


def _odds(probability: float) -> str:
    if probability > 2 / 3:
        return "most"
    return (
        f"about 1 in {_one_digit(1 / probability):,.0f}"
        if probability > 1e-3
        else "under 1 in 1,000"
    )


def _one_digit(value: float) -> float:
    return float(f"{value:.1g}")


def _of_agents(made: Scenario, losses: list[TestedLoad]) -> Iterator[str]:
    """Say how the agents fared in the runs with a loss, once the disturbance was over."""
    yield "The load was tested with a place down. `creto-sim recovery` also cuts places off."
    failed_ppm = max(test.metrics.get("failed_afterwards_ppm", 0) for test in losses)
    if failed_ppm >= _NOTABLE_PPM:
        yield (
            f"After a loss, up to {failed_ppm / 1e4:.1f} % of the requests kept failing. The plan "
            "allows for that where their receivers were offline in the lost place."
        )
    if _may_leave_government(made):
        yield (
            "After a loss, agents of government regions may be served by commercial ones. "
            "`--keep-government` rules that out."
        )


def _may_leave_government(scenario: Scenario) -> bool:
    """Return True if a loss may take agents from a government region to a commercial one.

    The agents of a region with one validator have their second gateway in the nearest region.
    """
    agents = agents_of(scenario)
    validators = scenario.validators
    regions = validators.placement.each(validators.count)
    government = government_regions()
    homes = government & set(agents.placement.regions)
    targets = agents.failover and agents.failover.regions
    if not targets or any(regions.count(home) < 2 for home in homes):
        targets = tuple(regions)
    return bool(homes) and not government >= set(targets)


def _unchecked_needs(made: Scenario, best: Option) -> Iterator[str]:
    """Name the needs that grow with the agents, and that the plan has not checked."""
    if not best.cost.history:
        yield (
            "An earlier release made this plan, without the providers' limits on connections, "
            "disks and tunnels, and billed less than `export` builds. Make it again."
        )
    connected = max(test.metrics.get("connections", 0) for test in best.evidence)
    if connected >= _MANY_CONNECTIONS and not made.validators.max_connections:
        yield (
            f"With the headroom, the busiest machine serves {float(f'{connected:.2g}'):,.0f} "
            "agents at once. Only Azure documents a limit for that, so test it on a real machine."
        )
