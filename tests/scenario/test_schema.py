"""The committed JSON Schema is fresh, says what loading says, and every scenario names it."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from dataclasses import MISSING, fields
from pathlib import Path
from typing import Any

import pytest

from sim.scenario.loading.load import load_scenario
from sim.scenario.model import Scenario
from sim.scenario.schema import classes_in, committed_text, schema, schema_text
from sim.settings.fields import Marker, marker_of, members_of, yaml_key

ROOT = Path(__file__).parents[2]
FILES = sorted((ROOT / "scenarios").glob("*.yaml"))


def test_the_committed_schema_is_fresh() -> None:
    assert committed_text() == schema_text(), "regenerate: python -m sim schema --write"


@pytest.mark.integration
def test_loading_reads_no_sources() -> None:
    """Descriptions of fields stand in the sources, and only the schema needs them."""
    code = (
        "import inspect, sim, sys;"
        "inspect.findsource = lambda _: sys.exit('read a source');"
        "print(sim.load_scenario('scenarios/smoke.yaml').name)"
    )
    done = subprocess.run(
        [sys.executable, "-c", code], cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert (done.stdout, done.returncode) == ("smoke\n", 0), done.stderr


@pytest.mark.integration
@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_every_scenario_names_the_schema_and_loads(path: Path) -> None:
    first = path.read_text(encoding="utf-8").splitlines()[0]
    assert first == "# yaml-language-server: $schema=../sim/scenario/schema.json"
    target = first.rsplit("=", 1)[1]
    assert (path.parent / target).resolve() == ROOT / "sim" / "scenario" / "schema.json"
    assert len(load_scenario(path).question) > 40


def test_the_four_scenarios_of_the_main_job_are_there() -> None:
    names = [path.stem for path in FILES]
    for name in ("million_agents", "smoke", "seven_nodes", "thousand_agents"):
        assert name in names


@pytest.mark.integration
@pytest.mark.parametrize("kind", classes_in(Scenario), ids=lambda kind: kind.__name__)
def test_every_field_is_documented(kind: Any) -> None:
    whole = schema()
    part = whole if kind is Scenario else whole["$defs"][kind.__name__]
    assert part["description"]
    assert part["additionalProperties"] is False
    for item in fields(kind):
        text = part["properties"][yaml_key(item.name)]["description"]
        assert text.endswith((".", "?")), item.name


@pytest.mark.integration
@pytest.mark.parametrize("kind", classes_in(Scenario), ids=lambda kind: kind.__name__)
def test_every_default_is_one_that_a_file_could_state(kind: Any) -> None:
    for item in fields(kind):
        marker = marker_of(members_of(kind)[yaml_key(item.name)], Marker)
        if marker is None or item.default is MISSING or item.default is None:
            continue
        if isinstance(item.default, tuple):
            continue
        assert marker.parse(marker.plain(item.default)) == item.default, item.name


def test_patterns_take_what_parsing_takes() -> None:
    duration = schema()["properties"]["duration"]["pattern"]
    assert re.search(duration, "80 ms")
    assert re.search(duration, "1.5 h")
    assert not re.search(duration, "80")
    assert not re.search(duration, "1e3 ms")


def test_a_file_that_extends_needs_less() -> None:
    whole = schema()
    assert "required" not in whole
    assert whole["then"]["required"] == ["validators"]
    either = whole["then"]["properties"]["validators"]["anyOf"]
    assert either == [{"required": ["count"]}, {"required": ["file"]}]
    assert "required" not in whole["$defs"]["Validators"]
    json.dumps(whole)
