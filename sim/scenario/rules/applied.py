"""All rules between settings, applied to the sections of a scenario.

A module's rules are in force once it is imported: a new one is listed here.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from sim.scenario import sweep  # noqa: F401
from sim.scenario.rules import (  # noqa: F401
    adversaries,
    agents,
    alerts,
    clouds,
    compliance,
    expect,
    faults,
    protocol,
    validators,
)
from sim.scenario.rules.rulebook import RULES, Finding
from sim.settings.fields import Derived


def broken_rules(valid: Mapping[str, Any]) -> list[Finding]:
    """Return what all rules find in the sections that are valid by themselves."""
    if isinstance(valid.get("expect"), Derived):
        # The rules judge what the user expects. Default expectations fit every scenario.
        valid = {**valid, "expect": ()}
    return [finding for rule in RULES for finding in rule(valid)]
