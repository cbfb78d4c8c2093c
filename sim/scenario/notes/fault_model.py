"""Find the parts of a scenario that lie outside the fault model that its protocol declares.

A protocol promises nothing under such faults, so a violation that follows them is not its bug.
`check` warns of them, and the verdict and `fuzz` do not blame the protocol.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import accumulate
from math import gcd
from typing import Any, NamedTuple

from sim.attacks.base import ValidatorAttack
from sim.attacks.twins import Twins
from sim.faults.effects import FaultEffect, FaultEffects, stated_effects, with_own_classes
from sim.faults.kinds import Incidents, OnLinks
from sim.faults.places import members
from sim.protocol.rules import FaultModel
from sim.scenario.files.incidents import IncidentSetting, injections_of
from sim.scenario.geography import network_tables
from sim.scenario.model import Scenario
from sim.scenario.notes.exposure import ids_of
from sim.scenario.notes.stake_notes import knows_weights
from sim.scenario.sections.protocols import ProgramSettings, rules_of
from sim.scenario.stakes import WeightRules, genesis_stakes, voting_weights
from sim.settings.quantities import DURATION, plural
from sim.settings.user_code.trust import received_from
from sim.world.network.links import CORRUPT, DELAY, DROP, LinkRule


class UntoleratedFault(NamedTuple):
    """A part of a scenario that its protocol does not claim to tolerate, and its earliest start."""

    key: str
    reason: str
    from_ns: int = 0

    def __str__(self) -> str:
        return f"{self.key} {self.reason}"


class _StatedFault(NamedTuple):
    """An entry of `faults`, or one incident of its table, with what it does."""

    key: str
    fault: Any
    effects: FaultEffects

    def untolerated(self, reason: str) -> UntoleratedFault:
        return UntoleratedFault(self.key, reason, _start_ns(self.fault.at_ns))


def fault_model_of(scenario: Scenario, level: int | None = None) -> FaultModel:
    """Return the fault model of a scenario's protocol. `level` counts only if it has levels."""
    if scenario.protocol.has_quorum_levels:
        return scenario.quorum.fault_model(level)
    if isinstance(scenario.protocol, ProgramSettings):
        return scenario.protocol.fault_model()
    return FaultModel.declared(*rules_of(scenario.protocol), scenario.consensus.timer_base_ns)


def fault_tolerance(scenario: Scenario, validators: int) -> tuple[int | None, int | None]:
    """Return how many of the heaviest validators may be down, and how many may be Byzantine."""
    if received_from(scenario.protocol.kind):
        return None, None  # Only the class knows, and somebody else's code may not run.
    stakes = genesis_stakes(replace(scenario.validators, count=validators))
    weights = voting_weights(scenario, stakes) if knows_weights(scenario) else stakes
    unit = gcd(*weights) or 1
    held = [0, *accumulate(weight // unit for weight in sorted(weights, reverse=True))]
    model = fault_model_of(scenario)
    down, byzantine = model.liveness_limit(held[-1]), model.safety_limit(held[-1])
    return bisect_right(held, down) - 1, bisect_right(held, byzantine) - 1


def tolerance_text(scenario: Scenario) -> str:
    """Say how many faults a scenario's validators tolerate, as `check` and `plan` do."""
    down, bad = fault_tolerance(scenario, scenario.validators.count)
    if down is None:
        return "the fault tolerance is unknown, because the protocol's code is not trusted"
    live = f"with any {plural(down, 'validator')} down" if down else "only if no validator is down"
    safe = f"safe with any {bad} Byzantine" if bad else "safe only if all are honest"
    if bad == -1:
        safe = "can fork even if all are honest"
    return f"the chain stays live {live}, and {safe}"


def excesses(scenario: Scenario) -> list[UntoleratedFault]:
    """Return the parts of a scenario that lie outside its protocol's fault model."""
    model = fault_model_of(scenario)
    found = list[UntoleratedFault]()
    if not model.byzantine:
        reason = "is Byzantine, but the protocol tolerates only crashes"
        found += [
            UntoleratedFault(key, reason, from_ns) for key, _, from_ns in _byzantine(scenario)
        ]
        reason = "erases validators' data, but the protocol tolerates only crashes"
        for each in _stated_faults(scenario):
            if each.effects.has(FaultEffect.DATA_LOST):
                found.append(each.untolerated(reason))
    if isinstance(scenario.protocol, ProgramSettings) and not scenario.protocol.restarts:
        reason = "restarts validators, but the program declares `restarts: false`"
        for each in _stated_faults(scenario):
            if each.effects.restarts:
                found.append(each.untolerated(reason))
    if (bound_ns := model.delay_bound_ns) is not None:
        bound = (
            f"the protocol assumes that every message arrives within {DURATION.format(bound_ns)}"
        )
        late = (*_late_in_network(scenario, bound_ns), *_late_in_lockstep(scenario, bound_ns))
        found += [each._replace(reason=f"{each.reason}, but {bound}") for each in late]
    earliest: dict[tuple[str, str], UntoleratedFault] = {}
    for excess in found:
        # The incidents of a table share their key, and come in the order of their starts.
        earliest.setdefault((excess.key, excess.reason), excess)
    return list(earliest.values())


def excuse(scenario: Scenario, time_ns: int) -> str:
    """Return why a violation at `time_ns` is not the protocol's bug, or an empty string."""
    return next((str(each) for each in excesses(scenario) if each.from_ns <= time_ns), "")


def fault_model_warnings(scenario: Scenario) -> list[str]:
    """Return a warning for each part of a scenario that lies outside the fault model."""
    return [
        f"{each.key}: {each.reason}; a violation will not count as a protocol bug"
        for each in excesses(scenario)
    ]


def _start_ns(instant: Any) -> int:
    """Return a fixed time, or 0 for one that is drawn at random."""
    return instant if isinstance(instant, int) else 0


def _stated_faults(scenario: Scenario) -> Iterator[_StatedFault]:
    """Yield each fault with its key and effects; an incident table yields each incident."""
    for index, fault in enumerate(with_own_classes(scenario.faults)):
        key = f"faults.{index} ({fault.kind})"
        if isinstance(fault, Incidents):
            setting = IncidentSetting(fault, scenario.network, scenario.validators)
            for each in injections_of(setting, index, scenario.duration_ns):
                yield _StatedFault(key, each.fault, FaultEffects.of(each))
        else:
            yield _StatedFault(key, fault, stated_effects(fault))


def _byzantine(scenario: Scenario) -> Iterator[tuple[str, list[int], int]]:
    """Yield the key, the validators (where they are known) and the start of each attack."""
    weight_rules = WeightRules.of(scenario.protocol, scenario.weights, scenario.ledger)
    for index, attack in enumerate(scenario.adversaries):
        # A validator that falls silent does what a crashed one does.
        if isinstance(attack, ValidatorAttack) and attack.kind != "silent":
            nodes = ids_of(attack.nodes, scenario.validators, weight_rules) or []
            yield f"adversaries.{index} ({attack.kind})", nodes, _start_ns(attack.start_ns)
    if (lockstep := scenario.lockstep) is not None:
        if lockstep.byzantine:
            yield "lockstep.byzantine", list(lockstep.byzantine), 0
        for index, action in enumerate(lockstep.deeds):
            if action.is_byzantine:
                key = f"lockstep.deeds.{index} ({action.does})"
                yield key, [action.node], action.round * lockstep.round_ns


def _spares_honest(scenario: Scenario, *ends: Any) -> bool:
    """Return whether one end of some links, given as lists of ids, is entirely Byzantine."""
    byzantine = {node for _, nodes, _ in _byzantine(scenario) for node in nodes}
    return any(ids is not None and set(ids) <= byzantine for ids in ends)


def _late_in_network(scenario: Scenario, bound_ns: int) -> Iterator[UntoleratedFault]:
    """Yield each delay, link rule, fault or partition that breaks the synchrony bound."""
    homes = sorted(set(scenario.validators.regions()))
    usual_ns = int(network_tables(scenario.network, homes).median_ns.max())
    if usual_ns > bound_ns:
        yield UntoleratedFault("network", f"has delays of {DURATION.approximate(usual_ns)}")
    for index, attack in enumerate(scenario.adversaries):
        if isinstance(attack, Twins) and attack.cut:
            key = f"adversaries.{index} (twins)"
            from_ns = _start_ns(attack.start_ns)
            yield UntoleratedFault(key, "partitions the honest validators", from_ns)
    slack_ns = bound_ns - usual_ns
    for index, rule in enumerate(scenario.network.rules):
        made = rule.link_rule(rule.kind, ((), ()), 0, None)
        if reason := _on_links(scenario, rule, [made], slack_ns):
            key = f"network.rules.{index} ({rule.kind})"
            yield UntoleratedFault(key, reason, _start_ns(rule.start_ns))
    for each in _stated_faults(scenario):
        on_links = _on_links(scenario, each.fault, each.effects.link_rules, slack_ns)
        if reason := on_links or _on_validators(each.effects):
            yield each.untolerated(reason)


def _on_links(scenario: Scenario, entry: Any, rules: Sequence[LinkRule], slack_ns: int) -> str:
    """Return how the link rules of an entry break synchrony, or an empty string if they do not."""
    if isinstance(entry, OnLinks):
        validators = scenario.validators
        stated = filter(None, (entry.source, entry.target, *(entry.between or ())))
        ends = (members(end, validators.regions(), validators.labels) for end in stated)
        if _spares_honest(scenario, *ends):
            return ""
    if any(rule.verdict in (DROP, CORRUPT) for rule in rules):
        return "drops messages"
    delays_ns = [rule.delay_ns + rule.jitter_ns for rule in rules if rule.verdict == DELAY]
    return "delays messages" if any(delay_ns > slack_ns for delay_ns in delays_ns) else ""


def _on_validators(effects: FaultEffects) -> str:
    """Return how a fault of validators breaks synchrony, or an empty string if it does not."""
    if effects.restarts:
        return "restarts validators that have missed messages"
    if effects.has(FaultEffect.FROZEN):
        return "delays messages at frozen validators"
    return "skews the clocks that measure delays" if effects.has(FaultEffect.WRONG_CLOCK) else ""


def _late_in_lockstep(scenario: Scenario, bound_ns: int) -> Iterator[UntoleratedFault]:
    """Yield each `lockstep` setting, action or script rule that breaks the synchrony bound."""
    if (lockstep := scenario.lockstep) is None:
        return
    round_ns = lockstep.round_ns
    if round_ns > bound_ns:
        yield UntoleratedFault("lockstep.round", f"is {DURATION.format(round_ns)}")
    for index, action in enumerate(lockstep.deeds):
        if action.does in ("early", "hasty") and not _spares_honest(scenario, [action.node]):
            key = f"lockstep.deeds.{index} ({action.does})"
            yield UntoleratedFault(key, "makes a timer expire early", action.round * round_ns)
    for index, rule in enumerate(lockstep.script or ()):
        is_late = rule.does == "drop" or (1 + (rule.rounds or 0)) * round_ns > bound_ns
        if (
            is_late
            and rule.does != "deliver"
            and not _spares_honest(scenario, rule.source, rule.target)
        ):
            reason = "drops messages" if rule.does == "drop" else "delays messages"
            yield UntoleratedFault(f"lockstep.script.{index}", reason)
