"""Find the faults and attacks that a scenario states but that never occur in its run.

This module writes the warnings, before and after a run. The verdict decides what they mean for an
expectation.
"""

from __future__ import annotations

from collections.abc import Iterator, Set
from itertools import islice, product
from typing import TYPE_CHECKING, Any

from sim.attacks.message_kinds import BALLOTS
from sim.attacks.message_rules import MessageRules
from sim.attacks.rule_settings import DrawnPeers, MessageRule
from sim.attacks.triggers import ByEpochs, ByHeights, ByProbability, ByViews
from sim.engine.faults.resolve import fault_injections
from sim.engine.genesis import Census, census_of
from sim.faults.base import TimedFault, ValidatorFault
from sim.scenario.model import Scenario
from sim.world.chance import Chance
from sim.world.network.links import FOREVER_NS

if TYPE_CHECKING:
    from sim.engine.attacks.attach import TimedAttack
    from sim.engine.resolved import ResolvedScenario

_RUNS_FORESEEN = 32
"""The number of a study's runs whose faults are drawn in advance."""


def absent_entries(resolved: ResolvedScenario) -> dict[str, str]:
    """Return the faults and attacks that never occurred in a replicate, each with the reason."""
    scenario = resolved.scenario
    found = dict.fromkeys(_idle_faults(scenario, resolved.census), "it never occurred")
    for fault in resolved.triggered:
        if fault.began_ns == FOREVER_NS and resolved.variation.keeps("faults", fault.window.index):
            name = f"faults.{fault.window.index} ({fault.settings.kind})"
            found[name] = "its trigger never fired"
    owning = [timed for each in resolved.validator_attacks.values() for timed in each]
    begun: list[Any] = [*resolved.agent_attacks, *(t for t in owning if t.attack.has_struck)]
    triggers = {timed.place: timed.trigger for timed in begun}
    for place, attack in enumerate(scenario.adversaries):
        name = f"adversaries.{place} ({attack.kind})"
        if not resolved.variation.keeps("adversaries", place):
            continue
        if place not in triggers:
            found[name] = "it never occurred"
        elif triggers[place] is not None and not triggers[place].has_held:
            found[name] = "its trigger never fired"
    for timed in timed_attacks(resolved):
        if isinstance(timed.attack, MessageRules):
            rules = idle_rules(timed.place, timed.attack, timed.attack.applied)
            found |= dict.fromkeys(rules, "it never matched a message")
    items = scenario.late_items().items()
    late = sorted(name for path, name in items if path[0] not in ("expect", "record"))
    return found | dict.fromkeys(late, "the run was shortened")


def left_to_chance(scenario: Scenario) -> list[str]:
    """Return the recurring faults of a study, for which not occurring is one of the outcomes."""
    if scenario.replicates == 1 and scenario.until is None:
        return []
    faults = enumerate(scenario.faults)
    return [f"faults.{index} ({e.kind})" for index, e in faults if getattr(e, "every", None)]


def timed_attacks(resolved: ResolvedScenario) -> list[TimedAttack]:
    """Return the attacks by validators that were not left out and became active, in order."""
    by_place = {t.place: t for each in resolved.validator_attacks.values() for t in each}
    return [
        timed
        for place, timed in sorted(by_place.items())
        if resolved.variation.keeps("adversaries", place)
        and timed.attack.has_struck
        and (timed.trigger is None or timed.trigger.has_held)
    ]


def rules_outside(
    place: int, attack: MessageRules, used: Set[MessageRule]
) -> dict[str, MessageRule]:
    """Return by name the rules of an attack that are meant to act, and are not among `used`."""
    return {
        f"adversaries.{place}.rules.{index} ({rule.action})": rule
        for index, rule in enumerate(attack.rules)
        if rule.action != "pass" and rule not in used
    }


def idle_rules(place: int, attack: MessageRules, used: Set[MessageRule]) -> list[str]:
    """Return the names of an attack's rules that were expected to apply but are not in `used`.

    If other rules of the attack did act, one that waits for an occasion may well have had none.
    """
    idle = rules_outside(place, attack, used)
    if all(rule.action == "pass" for rule in used):
        return list(idle)
    return [name for name, rule in idle.items() if not _may_wait(rule)]


def _may_wait(rule: MessageRule) -> bool:
    """Return whether a rule has a condition, or names messages that not every view has."""
    if rule.phase or rule.needs_leaders or rule.probability_ppm is not None:
        return True
    is_drawn = isinstance(rule.source or rule.target, DrawnPeers)
    return not is_drawn and rule.message not in ("votes", BALLOTS)


def untested_warnings(scenario: Scenario) -> list[str]:
    """Return a warning for each part of a scenario that is known in advance to go untested."""
    found: dict[str, list[str]] = {}
    points = scenario.points()
    runs = list(islice(product(range(scenario.replicates), points), _RUNS_FORESEEN))
    for number, point in runs:
        where = f" at point {point.index}" if len(points) > 1 else ""
        where += f" in replicate {number}" if scenario.replicates > 1 else ""
        for sentence in _replicate_warnings(point.scenario, number):
            found.setdefault(sentence, []).append(where)
    return [text if len(at) == len(runs) else f"{text}, first{at[0]}" for text, at in found.items()]


def _replicate_warnings(scenario: Scenario, replicate: int) -> Iterator[str]:
    """Yield a warning for each fault or attack that this replicate cannot test."""
    late = scenario.fallen_away()
    if late:
        yield f"the shortened run ends too early to test {', '.join(late)}"
    if any(getattr(fault, "every", None) for fault in scenario.faults):
        idle = _idle_faults(scenario, census_of(scenario, Chance(scenario.seed, replicate)))
        known = (*late, *left_to_chance(scenario))
        yield from (f"{name} never occurs with this seed" for name in idle if name not in known)
    for place, attack in enumerate(scenario.adversaries):
        if _is_out_of_reach(attack.when, scenario):
            yield f"adversaries.{place} ({attack.kind}) has a trigger that can never fire"


def _idle_faults(scenario: Scenario, census: Census) -> Iterator[str]:
    """Yield the names of the faults that never begin, or that affect no validator."""
    injected = {
        each.index
        for each in fault_injections(scenario, census)
        if each.nodes or not isinstance(each.fault, ValidatorFault)
    }
    for index, fault in enumerate(scenario.faults):
        if isinstance(fault, TimedFault) and not fault.depends_on_run and index not in injected:
            yield f"faults.{index} ({fault.kind})"


def _is_out_of_reach(when: Any, scenario: Scenario) -> bool:
    """Return True if a trigger has probability 0, or needs more views than fit into the run."""
    consensus = scenario.consensus
    match when:
        case ByProbability():
            return not when.probability_ppm
        case ByHeights(heights=numbers) | ByViews(views=numbers):
            views = numbers.lowest - 2
        case ByEpochs():
            views = (when.epochs.lowest - 2) * consensus.epoch_blocks
        case _:
            return False
    view_ns = min(consensus.min_block_interval_ns, consensus.timer_base_ns)
    # Allow twice the duration, since fast clocks and leaders that do not wait shorten views.
    return scenario.protocol.has_paced_views and views * view_ns > 2 * scenario.duration_ns
