"""Say what a reader must know before relying on the best deployment of a plan."""

from __future__ import annotations

from collections.abc import Iterator

from sim.analysis.formatting import time_text
from sim.analysis.story.terms import concession_text
from sim.scenario.model import Scenario
from sim.scenario.notes.estimate import usual_view_s
from sim.scenario.sizing import disk_bytes, fleet, volume_gib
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
    "agents.transaction_relays": "transaction relays",
    "agents.transaction_relays.per": "a relay in each zone",
    "agents.edge_gateways": "edge gateways for agent connections",
    "agents.failover": "gateway failover for agents",
    "agents.failover.regions": "failover restricted to government regions",
    "agents.directory.replicas": "more directory replicas",
    "agents.admission.rate": "a higher gateway rate limit",
    **{f"agents.{name}.servers": "more gateway cores" for name in STAGES.values()},
    "agents.execution.servers": "parallel execution of transactions",
    "consensus.dissemination.kind": "erasure-coded block dissemination",
    "consensus.timer_base": "a shorter view timeout, to skip failed leaders sooner",
    "consensus.max_block_transactions": "larger blocks",
    "consensus.max_block_refs": "larger blocks",
}
"""The changed settings that need more than renting machines, in words."""
_NOTABLE_PPM = 5_000
"""From this share on, a reader is told of requests that fail or are retried after a loss."""
_MANY_CONNECTIONS = 100_000
"""From this number on, a reader is told of the agents per gateway."""


def cautions(scenario: Scenario, request: PlanRequest, plan: DemandPlan) -> Iterator[str]:
    """Yield the cautions about the best deployment of a demand, which must have one."""
    assert plan.best is not None
    if conceded := concession_text(scenario.concessions):
        yield f"Without a loss, the deployment was checked {conceded}."
    best = plan.best
    usual, made = (
        deployed(s, best.deployment)
        for s in scenarios_for(scenario, request, plan.name, with_rules=False)
    )
    if losses := [test for test in best.evidence if test.lost]:
        share = max(tolerance.places(made, request.survive).values())
        yield from filter(None, [tolerance.quorum_caveat(made, share)])
        yield _of_pauses(made, losses, share)
        yield from _of_agents(made, losses)
    else:
        yield "The plan does not cover a zone, region or provider outage."
    yield from plan.caveats
    yield from too_late(made)
    yield from _unchecked_needs(made, best)
    if (larger := volume_gib(made)) > (billed := disk_bytes(usual, fleet(usual)) // GIB):
        yield (
            f"The cost includes {billed:,} GiB of history per validator. Using the headroom "
            f"permanently would require {larger:,} GiB."
        )
    changed = {key for key, _, after in plan.changes if after != "none"}
    if needed := dict.fromkeys(text for key, text in _FEATURES.items() if key in changed):
        yield f"The plan requires these additions to the scenario: {'; '.join(needed)}."


def too_late(made: Scenario) -> Iterator[str]:
    """Name the lasting faults and attacks that begin too late for their load to be measured."""
    last = max(last_measurable_second(made), settled_second(made))
    if late := [name for name, second in lasting_starts(made).items() if second > last]:
        yield (
            f"The load under {' and '.join(late)} could not be measured, because less than "
            f"{LEAST_MEASURED_S} s of the run remain by then. Raise `duration`."
        )


def _of_pauses(made: Scenario, losses: list[TestedLoad], share: float) -> str:
    """Say how long lost leaders paused the chain, and whether chance may bring a longer pause."""
    longest = time_text(max(test.metrics.get("longest_commit_gap_ns", 0) for test in losses), 2)
    if not made.consensus.leader_reputation:
        return (
            f"Failed leaders keep their turns, which stalled the chain for up to {longest}. A long "
            "outage will cause longer stalls; `consensus.leader_reputation` makes them rare."
        )
    text = f"An outage stalled the chain for up to {longest}."
    if turns := pauses.suspended_turns(made):
        text += (
            f" Each failed validator causes a stall on its first turn as leader, and again about "
            f"{turns:,} of its turns later. The measured latencies may omit these later stalls."
        )
    text += " Stall length is random"
    if (bound_ns := pauses.bound_ns(made)) is None:
        return f"{text}, so longer stalls will occasionally occur."
    odds = _odds_text(pauses.per_loss(made, share, usual_view_s(made)))
    text += f": we estimate that {odds} outages exceed the {time_text(bound_ns)} limit."
    if (per_hour := pauses.per_hour(made, share, usual_view_s(made))) > pauses.TOLERATED_PER_HOUR:
        text += f" A long outage exceeds the limit about {_one_digit(per_hour):g} times per hour."
    return text


def _odds_text(probability: float) -> str:
    """Express a probability as "most", "about 1 in N" or "fewer than 1 in 1,000"."""
    if probability > 2 / 3:
        return "most"
    return (
        f"about 1 in {_one_digit(1 / probability):,.0f}"
        if probability > 1e-3
        else "fewer than 1 in 1,000"
    )


def _one_digit(value: float) -> float:
    return float(f"{value:.1g}")


def _of_agents(made: Scenario, losses: list[TestedLoad]) -> Iterator[str]:
    """Say how the agents fared in the runs with a loss, once the disturbance was over."""
    yield "Outages were tested as crashes. Use `creto-sim recovery` to test partitions too."
    failed_ppm = max(test.metrics.get("failed_afterwards_ppm", 0) for test in losses)
    if failed_ppm >= _NOTABLE_PPM:
        yield (
            f"After an outage, up to {failed_ppm / 1e4:.1f} % of requests kept failing. The plan "
            "accepts failures whose recipients are offline because of the outage."
        )
    if _may_leave_government(made):
        yield (
            "After an outage, agents in government regions may fail over to commercial regions. "
            "Use `--keep-government` to prevent this."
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
    connected = max(test.metrics.get("connections", 0) for test in best.evidence)
    if connected >= _MANY_CONNECTIONS and not made.validators.max_connections:
        yield (
            f"With headroom, the busiest machine serves {float(f'{connected:.2g}'):,.0f} agents "
            "at once. Only Azure documents a connection limit, so test this on a real machine."
        )
