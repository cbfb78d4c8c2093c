"""Read the protocol that a search for bugs is to test, in any of the forms in which it is given."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any, TypeAlias

from sim.answers.errors import Unworkable
from sim.scenario.loading import own
from sim.scenario.loading.load import load_scenario
from sim.scenario.loading.received import admit
from sim.scenario.model import Scenario, validate
from sim.scenario.sections.protocols import Protocol
from sim.settings.errors import ScenarioErrors
from sim.settings.fields import kinds_of, to_plain
from sim.settings.user_code.own import OwnKind, is_own
from sim.settings.user_code.own_cells import kind_of

ProtocolLike: TypeAlias = str | os.PathLike[str] | type | Scenario | Mapping[str, Any]
"""A kind, a class, "FILE.py:Class", a scenario or its file, or a scenario's section `protocol`."""
WITH_RULES = ("weights", "quorum", "consensus")
"""The sections of a scenario that can name a custom rule of the main protocol."""


def parts_of(protocol: ProtocolLike) -> dict[str, Any]:
    """Return the YAML values that select a protocol. Raises Unworkable and ScenarioErrors.

    Of a scenario, the user-defined attacks, faults, monitors and rules that it names are included.
    """
    parts: dict[str, Any] = {}
    if isinstance(protocol := _load_protocol(protocol), Scenario):
        parts = custom_rules(protocol)
        plain = to_plain(protocol)
        protocol = plain.pop("protocol")
        for (section, _), part in own.own_parts(plain):
            if section not in WITH_RULES:
                kept = {key: part[key] for key in ("kind", "settings") if key in part}
                parts.setdefault(str(section), []).append(kept)
    given = protocol if isinstance(protocol, Mapping) else {"kind": protocol}
    if given.get("kind") == "tendermint":  # Its overrides select validators of another network.
        given = {key: value for key, value in given.items() if key != "overrides"}
    parts = {"protocol": {**given, "kind": _kind(given.get("kind", "creto"))}, **parts}
    admit(parts)
    findings, errors = own.check_classes(parts)
    if errors:
        raise ScenarioErrors(errors)
    if findings:
        raise Unworkable(*(text for _, text in findings))
    return parts


def custom_rules(scenario: Scenario) -> dict[str, Any]:
    """Return the YAML values of a scenario's custom rules and quorum levels, by section.

    `weights` and `quorum` are whole, because their other keys are part of the policy under test.
    """
    found = {}
    if scenario.weights.rule is not None:
        found["weights"] = to_plain(scenario.weights)
    if scenario.quorum.rule is not None or scenario.quorum.levels is not None:
        found["quorum"] = to_plain(scenario.quorum)
    if scenario.consensus.fork_choice is not None:
        rule = to_plain(scenario.consensus.fork_choice)
        found["consensus"] = {"fork_choice": rule, "on_safety_violation": "reconcile"}
    return found


def scenario_of(protocol: ProtocolLike) -> Scenario:
    """Return a scenario that has the protocol, as which a search's folder keeps it and its code."""
    if isinstance(protocol := _load_protocol(protocol), Scenario):
        admit(protocol)
        return protocol
    heading = {"name": "protocol", "title": "The protocol under test"}
    network = {"duration": "1 s", "validators": {"count": 7}}
    scenario, findings = validate(heading | network | parts_of(protocol))
    if scenario is None:
        raise Unworkable(*(text for _, text in findings))
    return scenario


def short_name(protocol: Mapping[str, Any]) -> str:
    """Return the kind or the class of a protocol in lower case, for the names of files."""
    return str(protocol["kind"]).rpartition(":")[2].lower()


def is_scenario(protocol: ProtocolLike) -> bool:
    """Return whether a protocol is given as a scenario or its file."""
    if isinstance(protocol, str | os.PathLike):
        return os.fspath(protocol).endswith((".yaml", ".yml"))
    return isinstance(protocol, Scenario)


def _load_protocol(protocol: ProtocolLike) -> ProtocolLike:
    """Load the scenario that a name or path refers to; return other protocols without loading."""
    if not isinstance(protocol, str | os.PathLike):
        return protocol
    name = os.fspath(protocol)
    return load_scenario(name) if is_scenario(name) else name


def _kind(given: object) -> str:
    """Return the `kind` of a protocol, with the content of its files."""
    kind = kind_of(given) if isinstance(given, type) else given
    if not isinstance(kind, str):
        raise Unworkable('the protocol must be a class or a string such as "FILE.py:Class"')
    if is_own(kind):
        is_unread = ".py:" in kind and not isinstance(kind, OwnKind)
        return OwnKind.read(kind, Path()) if is_unread else kind
    if kind.endswith(".py"):
        raise Unworkable(f"{kind}: add the protocol's class, as in {kind}:Class")
    known = [each for each in kinds_of(Protocol) if not is_own(each)]
    if kind.lower() not in (*known, "core"):
        listed = ", ".join(known)
        raise Unworkable(f"{kind}: unknown protocol; use FILE.py:Class or one of {listed}")
    return "creto" if kind.lower() == "core" else kind.lower()
