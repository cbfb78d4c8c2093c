"""Applies all rules between settings to the sections of a scenario.

A module's rules take effect when it is imported, so a new module must be listed here.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from sim.scenario.rules import (  # noqa: F401
    adversaries,
    agents,
    alerts,
    batch_certificates,
    block_size,
    clouds,
    compliance,
    expect,
    fault_effects,
    faults,
    lockstep,
    machines,
    message_rules,
    network,
    partial_synchrony,
    policies,
    programs,
    protocol,
    script,
    sweep,
    timetables,
    validators,
)
from sim.scenario.rules.rulebook import RULES, Finding


def broken_rules(valid: Mapping[str, Any]) -> list[Finding]:
    """Return the findings of all rules on the sections that are valid by themselves."""
    return [finding for rule in RULES for finding in rule(valid)]
