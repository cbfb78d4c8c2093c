"""List the keys that give a user's file the defaults of release 0.7, for `check --upgrade`."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from sim.record.migrations.defaults import earlier_defaults, with_value
from sim.scenario.gateways import gateways_and_regions
from sim.scenario.loading.load import load_scenario, stated_values
from sim.scenario.model import Scenario
from sim.settings.document import yaml_text
from sim.settings.errors import ScenarioErrors


def restoring_keys(file: Path, overrides: Sequence[str], loaded: Scenario) -> dict[str, Any]:
    """Return the earlier defaults that differ from those with which a file was `loaded`."""
    regions = gateways_and_regions(loaded.agents, loaded.validators)[1] if loaded.agents else 0
    swept = [path for path, _ in loaded.sweep.axes] if loaded.sweep else []
    found: dict[str, Any] = {}
    digests = _digests(loaded)
    for key, value in earlier_defaults(stated_values(file, overrides), regions).items():
        if any(_is_within(key, path) or _is_within(path, key) for path in swept):
            continue
        stated = [f"{path}={json.dumps(own)}" for path, own in {**found, key: value}.items()]
        try:
            after = _digests(load_scenario(file, [*overrides, *stated], run_code=False))
        except ScenarioErrors:
            continue  # The earlier release refused this file, so there is nothing to restore.
        found |= {key: value} if after != digests else {}
        digests = after
    return found


def upgrade_lines(file: Path, overrides: Sequence[str], loaded: Scenario) -> list[str]:
    """Return a heading, and the `restoring_keys` of a file as YAML."""
    plain: dict[str, Any] = {}
    for key, value in restoring_keys(file, overrides, loaded).items():
        plain = with_value(plain, key, value)
    caveat = ["  # The keys that the sweep sets were not compared."] if loaded.sweep else []
    if not plain:
        return ["it has the same settings as in release 0.7", *caveat]
    heading = "to get the more optimistic defaults of release 0.7, merge these keys into the file:"
    return [heading, *(f"  {line}" for line in yaml_text(plain).splitlines()), *caveat]


def _is_within(key: str, outer: str) -> bool:
    return f"{key}.".startswith(f"{outer}.")


def _digests(scenario: Scenario) -> list[str]:
    return [point.scenario.digest for point in scenario.points()]
