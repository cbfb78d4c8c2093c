"""Warnings about a scenario that is valid but may not do what its author expects."""

from __future__ import annotations

import math
import re
import unicodedata
from collections.abc import Iterator
from dataclasses import replace

from sim.faults.effects import with_own_classes
from sim.inputs.load import NS_NHZ
from sim.protocol.units import PPM
from sim.protocol.weighted_voting import WeightParameters, effective_cap_ppm
from sim.scenario.geography import longest_round_trip_ns, mean_round_trip_ns
from sim.scenario.model import Scenario
from sim.scenario.notes.attacker_notes import attacker_warnings
from sim.scenario.notes.data_notes import graph_warnings, latency_warnings
from sim.scenario.notes.exposure import byzantine_ppm, unavailable_ppm
from sim.scenario.notes.fault_model import fault_model_of, fault_model_warnings
from sim.scenario.notes.notable import is_reweighted
from sim.scenario.notes.offered import offered_requests
from sim.scenario.notes.stake_notes import knows_weights, stake_warnings
from sim.scenario.sections.chain import Weights
from sim.scenario.sections.checks import CountCheck, LivenessCheck, Safety
from sim.scenario.sizing import machine_warnings
from sim.scenario.stakes import WeightRules, genesis_stakes, voting_weights
from sim.settings.quantities import DURATION, SHARE
from sim.settings.user_code.trust import received_from
from sim.world.agents.directory_settings import AgentNodes, OneHop

SIGMAS = 6
"""A count that is more standard deviations than this above the mean of Poisson arrivals is reached
in less than one run in a billion."""
OF = {
    "messages_offered": "messages",
    "messages_delivered": "messages",
    "transactions_committed": "transactions",
}
"""The offered load that limits each metric."""
_DELAYS_PER_TIMER = 16
"""The argument for liveness assumes a view timer of at least this many message delays."""


def warnings_of(scenario: Scenario) -> list[str]:
    """Return one sentence for each warning, in a fixed order."""
    found = [*_look_alikes("title", scenario.title), *_look_alikes("question", scenario.question)]
    if scenario.protocol.has_weight_formula:
        found += _effective_cap(scenario)
    if scenario.protocol.has_quorum_levels:
        found += [*_unstable(scenario), *_unsafe_quorum_warnings(scenario)]
    if not received_from(scenario.protocol.kind):  # Only its class knows its fault model.
        found += [*_beyond_tolerance(scenario), *fault_model_warnings(scenario)]
    found += stake_warnings(scenario) + latency_warnings(scenario)
    found += graph_warnings(scenario) + attacker_warnings(scenario)
    return found + _demand(scenario) + _late_hops(scenario) + machine_warnings(scenario)


def _look_alikes(key: str, text: str) -> list[str]:
    """Warn of invisible differences in a text, which change the digest."""
    if re.search(r"[^\W\d_]\u00a0[^\W\d_]", text):
        what = "no-break spaces (U+00A0) between words"
    elif unicodedata.normalize("NFC", text) != text:
        what = "combining accents (Unicode NFD)"
    else:
        return []
    return [f"{key}: contains {what}; retyping it would look the same but change the digest"]


def _effective_cap(scenario: Scenario) -> list[str]:
    """Warn if the weight cap is infeasible or distorts a custom rule.

    The default cap is reported as infeasible only if it levels unequal stakes.
    """
    weights = scenario.weights
    least = scenario.ledger.min_stake
    stakes = [stake for stake in genesis_stakes(scenario.validators) if stake >= least]
    members = len(stakes)
    if weights.cap_ppm == Weights().cap_ppm and weights.rule is not None:
        return _cap_on_rule(scenario) if knows_weights(scenario) else []
    if weights.cap_ppm == Weights().cap_ppm and not is_reweighted(stakes, [1] * members):
        return []
    parameters = WeightParameters(
        stake_ppm=weights.stake_ppm,
        reputation_ppm=weights.reputation_ppm,
        uptime_ppm=weights.uptime_ppm,
        cap_ppm=weights.cap_ppm,
        combine=weights.combine,
    )
    effective = effective_cap_ppm(members, parameters)
    if effective <= weights.cap_ppm:
        return []
    return [
        f"weights.cap: {SHARE.format(weights.cap_ppm)} is too low for {members} members, whose "
        f"weights must add up to 100 %; the effective cap is {SHARE.format(effective)}"
    ]


def _cap_on_rule(scenario: Scenario) -> list[str]:
    """Warn if the default cap notably changes the weights that a custom rule gives at genesis."""
    stakes = genesis_stakes(scenario.validators)
    uncapped = replace(scenario, weights=replace(scenario.weights, cap_ppm=PPM))
    if not is_reweighted(voting_weights(uncapped, stakes), voting_weights(scenario, stakes)):
        return []
    cap = SHARE.format(scenario.weights.cap_ppm)
    return [f"weights.cap: the {cap} default alters the rule's weights; `cap: 100 %` disables it"]


def _unsafe_quorum_warnings(scenario: Scenario) -> list[str]:
    """Warn if two quorums of the lowest level may overlap in a third of the weight or less."""
    model = scenario.quorum.fault_model()
    if 3 * (limit_ppm := model.safety_limit() + 1) > PPM or model.levels_ppm is None:
        return []
    overlap = f"overlap in only {SHARE.format(limit_ppm)}" if limit_ppm > 0 else "need not overlap"
    return [
        f"quorum.levels: two quorums of {SHARE.format(model.levels_ppm[0])} {overlap}; the "
        "`quorum_overlap` invariant requires over a third of the weight, even without a fork"
    ]


def _beyond_tolerance(scenario: Scenario) -> Iterator[str]:
    """Warn of expectations that the protocol does not guarantee under the scenario's faults."""
    weights, ledger = WeightRules.of(scenario.protocol, scenario.weights, scenario.ledger)
    faults = with_own_classes(scenario.faults)
    exposed = scenario.validators, weights, scenario.adversaries, faults, ledger
    model = fault_model_of(scenario, scenario.quorum.initial_level)
    # Whole validators count: two of six are too many for n >= 3f + 1, but round to 33.3333 %.
    stakes = genesis_stakes(scenario.validators)
    total = PPM if model.levels_ppm or not any(stakes) else sum(stakes) // math.gcd(*stakes)
    down, bad = (each(total) * PPM // total for each in (model.liveness_limit, model.safety_limit))
    if LivenessCheck in map(type, scenario.expect) and (away := unavailable_ppm(*exposed)) > down:
        yield (
            "expect: liveness is expected, but validators that are Byzantine or permanently down "
            f"hold {SHARE.format(away)} of the voting weight at genesis; this quorum guarantees "
            f"liveness only up to {SHARE.format(down)} (1 - q)"
        )
    is_safe = (
        model.byzantine
        and not model.levels_ppm
        and Safety(safety="violated") not in scenario.expect
    )
    if is_safe and (share := byzantine_ppm(*exposed)) > bad:
        yield (
            f"expect: safety is expected, but validators that can equivocate hold "
            f"{SHARE.format(share)} of the voting weight; it holds only up to {SHARE.format(bad)}"
        )


def _unstable(scenario: Scenario) -> list[str]:
    """Warn if the mean link delay exceeds the bound that `stable_from` assumes."""
    consensus = scenario.consensus
    if consensus.stable_from_ns is None:
        return []
    homes = scenario.validators.placement.each(scenario.validators.count)
    allowed_ns = consensus.timer_base_ns // _DELAYS_PER_TIMER
    if mean_round_trip_ns(scenario.network, homes) <= 2 * allowed_ns:
        return []
    return [
        f"consensus.stable_from: assumes a message delay of at most {DURATION.format(allowed_ns)} "
        "(`timer_base` / 16), but the mean link delay is longer, so a `bounded_waits` violation "
        "would not indicate a protocol bug"
    ]


def _late_hops(scenario: Scenario) -> list[str]:
    """Warn of a DHT whose nodes stop waiting before a distant response can arrive."""
    if scenario.agents is None or isinstance(routing := scenario.agents.directory.routing, OneHop):
        return []
    trip_ns = round(longest_round_trip_ns(scenario.network, scenario.validators.regions()))
    if isinstance(routing.nodes, AgentNodes):
        trip_ns += 4 * max(each.delay_ns for each in scenario.agents.access)
    if trip_ns < routing.rpc_timeout_ns:
        return []
    return [
        f"agents.directory.routing.rpc_timeout: {DURATION.approximate(routing.rpc_timeout_ns, 3)} "
        f"is shorter than a round trip of {DURATION.approximate(trip_ns, 3)} between DHT nodes, so "
        "their requests to each other time out"
    ]


def _demand(scenario: Scenario) -> list[str]:
    """Warn of expected counts that exceed what the agents offer."""
    supply = offered_requests(scenario)
    senders = "agents"
    if scenario.clients is not None:
        submitted = scenario.clients.profile().integral(scenario.duration_ns) // NS_NHZ
        supply = {"transactions": submitted}
        senders = "clients"
    found = []
    for index, check in enumerate(scenario.expect):
        if not isinstance(check, CountCheck) or check.at_least is None or check.metric not in OF:
            continue
        what = OF[check.metric]
        mean = supply.get(what, 0)
        if check.at_least > mean + SIGMAS * math.sqrt(mean):
            found.append(
                f"expect.{index}.at_least: {check.at_least:,} {check.metric} are expected, but the "
                f"{senders} offer only about {mean:,} {what} in the run"
            )
    return found
