"""Turn the plain values that a search has put together into a scenario."""

from __future__ import annotations

from typing import Any

from sim.answers.errors import Unworkable
from sim.scenario.model import Scenario, validate


def valid_scenario(plain: dict[str, Any], why: str = "the scenario is invalid") -> Scenario:
    """Return the scenario of some YAML values. Raises Unworkable with `why` and all errors."""
    scenario, findings = validate(plain)
    if scenario is None:
        errors = "; ".join(f"{'.'.join(map(str, path))}: {text}" for path, text in findings)
        raise Unworkable(f"{why}: {errors}")
    return scenario
