"""The simplest model, for tests of one mechanism whose figures are worked out by hand.

Connections have no state, links between clouds are unlimited, transactions cost no CPU time and
arrive evenly spaced, and the registry has one replica and starts cold, unless a test states
otherwise. The checks of the chain, the load and the service are waived, so that the expectations
alone give the verdict.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import sim
from sim.record.migrations.defaults import earlier_defaults, with_value
from sim.scenario.loading.library import find
from sim.scenario.loading.load import stated_values
from sim.scenario.sections.service import SAFETY_ALONE


def simple(values: Mapping[str, Any]) -> dict[str, Any]:
    """Return a scenario's values, with the simplest model for whatever they leave out."""
    written = {"waive": list(SAFETY_ALONE), **values}
    for key, value in earlier_defaults(values).items():
        written = with_value(written, key, value)
    return written


def simple_scenario(source: Mapping[str, Any] | Path | str, *overrides: str) -> sim.Scenario:
    """Load values, a file or a shipped scenario with the simplest model."""
    if isinstance(source, Mapping):
        return sim.load_scenario(simple(source), overrides)
    return sim.load_scenario(source, [*overrides, *simple_options(source, *overrides)])


def simple_options(source: Path | str, *overrides: str) -> list[str]:
    """Return the overrides that give a file or a shipped scenario the simplest model."""
    stated = stated_values(find(str(source)), overrides)
    swept = {key for axes in (stated.get("sweep") or {}).values() for key in axes or ()}
    waivers = {} if "waive" in stated else {"waive": list(SAFETY_ALONE)}
    found = (earlier_defaults(stated) | waivers).items()
    return [f"{key}={json.dumps(value)}" for key, value in found if key not in swept]
