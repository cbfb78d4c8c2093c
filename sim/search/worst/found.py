"""The best attack of a step with its scenarios, and the run that shows a halt to deny service."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from sim.scenario.model import Scenario, validate
from sim.search.worst.networks import findings_text, with_load_of
from sim.search.worst.result import Attempt
from sim.search.worst.runs import AttackRuns
from sim.search.worst.trial import DEADLINES, AttackOutcome, Job
from sim.settings.quantities import DURATION

_LENGTHENINGS = (2, 8)
"""A run with the load lasts so many times as long as the halt took without it, and some deadlines.
Twice is enough to deny half of the requests, unless the load delays the blocks and so the halt."""


@dataclass(frozen=True, slots=True)
class FoundAttack:
    """An attack at full size that may become the answer, with all that describes it."""

    attempt: Attempt
    plains: tuple[dict[str, Any], ...]
    """The YAML values of its scenario under each seed, without those of the outcome's proof."""
    curve: tuple[Attempt, ...] = ()
    refuted: tuple[Attempt, ...] = ()


def under_load(halt: FoundAttack, scenario: Scenario, runs: AttackRuns) -> FoundAttack:
    """Return an attack that halts the chain, as judged by the requests of a scenario's load."""
    plains = []
    outcomes = []
    for unloaded, halted in zip(halt.plains, halt.attempt.outcomes, strict=True):
        for times in _LENGTHENINGS:
            duration_ns = times * halted.ended_ns + DEADLINES * scenario.deadline_ns
            plain = with_load_of(scenario, unloaded) | {"duration": DURATION.format(duration_ns)}
            denied = _denial(plain, runs)
            if denied.reached or denied.error:
                break
        plains.append(plain)
        # Only the run without the load has measured the attacker's weight and losses.
        judged = replace(halted, reached=denied.reached, damage=denied.damage, error=denied.error)
        outcomes.append(replace(judged, ended_ns=duration_ns, proof=denied.proof))
        if not denied.reached:
            break
    attempt = replace(halt.attempt, outcomes=tuple(outcomes), aims_at_halt=False)
    return FoundAttack(attempt, tuple(plains))


def _denial(plain: dict[str, Any], runs: AttackRuns) -> AttackOutcome:
    scenario, findings = validate(plain)
    if scenario is None:
        return AttackOutcome(error=f"cannot rerun the halt under load: {findings_text(findings)}")
    # The control of a job that has `until_ns` keeps the scenario's faults.
    until_ns = scenario.duration_ns if scenario.faults else 0
    job = Job(scenario=scenario, goal="deny", blocks=0, epoch_blocks=0, until_ns=until_ns)
    return runs.outcomes([job])[0]
