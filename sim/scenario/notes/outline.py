"""Describes a scenario in a few lines of text, for the terminal and for notebooks."""

from __future__ import annotations

import shlex
from dataclasses import MISSING, fields
from typing import Any

from sim.scenario.hardware import hardware_of
from sim.scenario.model import Scenario
from sim.scenario.notes.estimate import estimate_text
from sim.scenario.notes.stake_notes import file_notes
from sim.scenario.sections.checks import LivenessCheck, Safety, place_of
from sim.scenario.sections.sweep import Sobol, value_text
from sim.scenario.sizing import fleet, fleet_lines
from sim.settings.fields import to_plain, yaml_key
from sim.settings.quantities import BANDWIDTH, DURATION, SHARE, plural

_MOST_LINES = 8


def size_of(scenario: Scenario, *, needs: bool = True) -> str:
    """Return the size of a scenario in one line: validators, agents, time, points, replicates.

    With `needs`, the line ends with an estimate of CPU time and memory.
    """
    parts = [_validators(scenario)]
    needs = needs and scenario.protocol.kind != "program"  # Only the program knows its needs.
    parts += [plural(scenario.agents.count, "agent")] if scenario.agents is not None else []
    return ", ".join([*parts, _runs(scenario)]) + (f"; {estimate_text(scenario)}" if needs else "")


def outline(scenario: Scenario) -> dict[str, list[str]]:
    """Return the main settings as lines of text under their headings. Some lists may be empty."""
    agents = scenario.agents
    sweep = scenario.sweep
    hardware = hardware_of(scenario.network, scenario.validators)
    rates = [own.bandwidth_bits_per_s for own in hardware]
    bandwidth = " to ".join(map(BANDWIDTH.format, sorted({min(rates), max(rates)})))
    protocol = [scenario.protocol.kind]
    if scenario.protocol.has_quorum_levels:
        quorum = scenario.quorum
        kind = "initial" if quorum.may_change else "fixed"
        protocol.append(f"{kind} quorum {SHARE.format(quorum.levels_ppm[quorum.initial_level])}")
        protocol += [f"{key} {rule.kind}" for key, rule in scenario.own_rules().items()]
        if scenario.consensus.leader_reputation is not None:
            protocol.append("leader reputation")
        if scenario.consensus.leader_seed == "vrf":
            protocol.append("leaders seeded by a VRF")
        elif scenario.consensus.leader_seed == "hash_chain":
            protocol.append("secret leaders")
        if scenario.weights.one_vote_each:
            protocol.append("one vote per validator")
        if scenario.quorum.liveness_guard:
            protocol.append("liveness guard on")
    timer = f"view timer {DURATION.format(scenario.consensus.timer_base_ns)}"
    protocol.append(shlex.join(getattr(scenario.protocol, "command", ())) or timer)
    axes = None
    if sweep is not None:
        axes = sweep.sobol if isinstance(sweep, Sobol) else sweep.axes
    between = " to " if isinstance(sweep, Sobol) else ", "
    sections = {
        "validators": [
            f"{_validators(scenario)}, {scenario.validators.stake.kind} stakes, {bandwidth} each",
            *file_notes(scenario),
        ],
        "machines": fleet_lines(fleet(scenario)) if any(each.machine for each in hardware) else [],
        "agents": [] if agents is None else [f"{agents.count:,}"],
        "protocol": [", ".join(protocol)],
        "attacks": [_event(attack) for attack in scenario.adversaries],
        "faults": [_event(fault) for fault in scenario.faults],
        "sweep": [
            f"{path}: {between.join(map(value_text, values))}" for path, values in axes or ()
        ],
        "expects": [_expectation_text(check) for check in scenario.expect],
        "run": [_runs(scenario), estimate_text(scenario)],
    }
    return {heading: _shorten_lines(lines) for heading, lines in sections.items()}


def _shorten_lines(lines: list[str]) -> list[str]:
    """Truncate lines to 200 characters, and replace the end of a long list with `and N more`."""
    kept = [line if len(line) <= 200 else f"{line[:197]}..." for line in lines]
    if len(kept) <= _MOST_LINES + 1:
        return kept
    return [*kept[:_MOST_LINES], f"and {len(kept) - _MOST_LINES} more"]


def _validators(scenario: Scenario) -> str:
    """Return a phrase such as `150 validators in 5 regions`."""
    count = scenario.validators.count
    placement = scenario.validators.placement
    regions = sum(amount > 0 for amount in placement.counts(count))
    return f"{plural(count, 'validator')} in {plural(regions, 'region')}"


def _runs(scenario: Scenario) -> str:
    """Return the simulated duration, the sweep points, the replicates and the seed as text."""
    parts = [f"{DURATION.format(scenario.duration_ns)} simulated"]
    if scenario.sweep is not None and scenario.sweep.size > 1:
        parts.append(f"{scenario.sweep.size} points")
    if scenario.until is not None:
        parts.append(f"{scenario.replicates} to {scenario.until.max_replicates} replicates")
    elif scenario.replicates > 1:
        parts.append(f"{scenario.replicates} replicates")
    return ", ".join([*parts, f"seed {scenario.seed}"])


def _event(item: Any) -> str:
    """Return the kind of a fault or attack, with the settings that differ from their defaults."""
    plain = to_plain(item)
    stated = [
        yaml_key(field.name)
        for field in fields(item)
        if field.name != "kind"
        and (field.default is MISSING or getattr(item, field.name) != field.default)
    ]
    details = ", ".join(f"{key} {value_text(plain[key])}" for key in stated if key in plain)
    return f"{item.kind}: {details}" if details else str(item.kind)


def _expectation_text(check: Any) -> str:
    """Return an expectation in words, such as `safety holds`."""
    if isinstance(check, Safety):
        return "safety holds" if check.safety == "held" else "safety is violated"
    plain = to_plain(check)
    if isinstance(check, LivenessCheck):
        bound = plain["liveness"]
        after = f" after {bound['after']}" if "after" in bound else ""
        return f"at most {bound['commit_within']} without a commit{after}"
    subject, bounds = (
        ("quorum level", plain["level"]) if "level" in plain else (check.metric, plain)
    )
    words = (
        f"{key.replace('_', ' ')} {value:{',' if isinstance(value, int) else ''}}"
        for key, value in bounds.items()
        if key not in ("metric", "region", "label")
    )
    place = f" in {place_of(check)}" if "region" in plain or "label" in plain else ""
    return f"{subject.replace('_', ' ')}{place} {' and '.join(words)}"
