"""The generated reference is current and complete, and its examples load."""

from __future__ import annotations

from dataclasses import fields
from pathlib import Path
from typing import Any

import pytest
import typer

from notebooks.evidence.reference.pages import COMMAND, MANUAL, generated_pages
from sim.cli.main import GROUPS, app
from sim.docs.key_examples import _example_values, as_yaml, base, example_of, merged
from sim.docs.keys import DocumentedKey, root
from sim.scenario.loading.load import load_scenario
from sim.scenario.model import Scenario, validate
from sim.scenario.schema import classes_in
from sim.settings.fields import to_plain, yaml_key

PROGRAM: Any = typer.main.get_command(app)
NAME_A_FILE = ("extends", "start_from", "policies", "schema_file", "sheet")
"""Keys whose example loads only beside the file that it names."""
REMEDY = "give the key a value that loads in sim/docs/key_examples.toml"


@pytest.fixture(autouse=True)
def _beside_the_data_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for name, text in _example_values()["files"].items():
        Path(name).write_text(text, "utf-8")


@pytest.fixture(scope="module")
def pages() -> dict[str, str]:
    return generated_pages(PROGRAM)


@pytest.fixture(scope="module")
def keys() -> list[DocumentedKey]:
    """Return every key and kind, but those of a map that many keys take only once."""
    distinct: dict[object, DocumentedKey] = {}
    for key in root().descendants():
        distinct.setdefault(
            key.path if key.path.count(".") < 3 else (id(key.schema), key.name), key
        )
    return [key for key in distinct.values() if key.name not in NAME_A_FILE]


@pytest.mark.integration
def test_the_generated_pages_are_current(pages: dict[str, str]) -> None:
    stale = [name for name, text in pages.items() if text != (MANUAL / name).read_text("utf-8")]
    assert not stale, f"run `{COMMAND}` and commit the result"


@pytest.mark.integration
def test_every_field_of_the_settings_is_on_a_page(pages: dict[str, str]) -> None:
    text = "".join(pages.values())
    names = {yaml_key(item.name) for kind in classes_in(Scenario) for item in fields(kind)}
    assert len(names) > 300
    assert not [name for name in sorted(names) if f"| `{name}` |" not in text]


@pytest.mark.integration
def test_every_key_has_an_example_that_is_valid(keys: list[DocumentedKey]) -> None:
    errors = {key.path: validate(merged(base(), example_of(key)))[1] for key in keys}
    assert len(errors) > 1000
    assert not {path: found for path, found in errors.items() if found}, REMEDY


@pytest.mark.integration
def test_the_printed_examples_load_as_the_page_says(
    keys: list[DocumentedKey], tmp_path: Path
) -> None:
    (tmp_path / "base.yaml").write_text(as_yaml(base()), "utf-8")
    file = tmp_path / "example.yaml"
    for key in keys:
        if key.children and "mine.py" not in as_yaml(example_of(key)):
            stated = {"title": "An example", "question": "Does it load?"} | example_of(key)
            file.write_text(f"extends: base.yaml\n{as_yaml(stated)}", "utf-8")
            assert load_scenario(file).points(), key.path


@pytest.mark.parametrize(
    "path", ["consensus.late_vote_leaders", "agents.ingress.servers", "agents.egress.service"]
)
def test_a_stated_default_is_the_one_that_runs_use(path: str) -> None:
    scenario, _ = validate(merged(base(), example_of(root().at("agents"))))
    value = to_plain(scenario)
    for step in path.split("."):
        value = value[step]
    assert root().at(path).default == value


def test_every_command_is_in_a_group_of_the_help() -> None:
    assert list(PROGRAM.commands) == [name for names in GROUPS.values() for name in names]
