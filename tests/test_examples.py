"""Examples in READMEs, docstrings and help texts work: code runs, commands are understood."""

from __future__ import annotations

import doctest
import pkgutil
import re
import shlex
from pathlib import Path
from typing import Any

import pytest
import typer

import sim
from sim.attacks import voting
from sim.cli.main import app
from sim.faults import kinds
from sim.scenario.load import load_scenario

ROOT = Path(__file__).parents[1]
COMMANDS: Any = typer.main.get_command(app)
READMES = [
    file
    for file in sorted(ROOT.rglob("README.md"))
    if not any(part.startswith(".") for part in file.relative_to(ROOT).parts)
]
SOURCES = sorted((ROOT / "sim").rglob("*.py"))
HOMES = {"LazyVote": voting, "SlowNode": kinds}
"""Where a class stands that the map quotes: the quotation uses that module's imports."""


def blocks(language: str) -> list[tuple[str, str]]:
    """Return (README, text) of every block of code."""
    return [
        (str(file.relative_to(ROOT)), block)
        for file in READMES
        for block in re.findall(rf"```{language}\n(.*?)```", file.read_text("utf-8"), re.S)
    ]


def commands() -> list[str]:
    """Return the example of each command's help, and the commands that READMEs and sources show."""
    helps = [command.epilog or "" for command in COMMANDS.commands.values()]
    found = [text.removeprefix("Example: ") for text in helps if text.startswith("Example: ")]
    for file in READMES + SOURCES:
        found += re.findall(r"`(creto-sim [a-z]+ [^`]*)`", file.read_text("utf-8"))
    return sorted({each for each in found if not re.search(r"\b[A-Z]{1,}\b|,", each)})


@pytest.fixture(scope="module")
def place(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a folder like a clone in which the runs that examples name are there."""
    folder = tmp_path_factory.mktemp("clone")
    (folder / "scenarios").symlink_to(ROOT / "scenarios")
    path = sim.run(ROOT / "scenarios/smoke.yaml", folder / "results").path
    for name in ("a", "b", "million_agents", "erasure"):
        (folder / "results" / name).mkdir()
        (folder / "results" / name / "latest").symlink_to(path)
    return folder


@pytest.mark.parametrize(("readme", "code"), blocks("python"))
def test_python_runs(readme: str, code: str, place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(place)
    quoted = re.search(r"^class (\w+)", code, re.M)
    names: dict[str, Any] = {} if quoted is None else dict(vars(HOMES[quoted[1]]))
    exec(compile(code, readme, "exec"), names)


def test_docstrings_run(place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(place)
    files = [file for file in SOURCES if ">>> " in file.read_text("utf-8")]
    assert files
    for file in files:
        name = ".".join(file.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")
        failed, tried = doctest.testmod(pkgutil.resolve_name(name))
        assert failed == 0 < tried, name


@pytest.mark.parametrize(("readme", "text"), blocks("yaml"))
def test_yaml_is_read(readme: str, text: str, tmp_path: Path) -> None:
    starter = (ROOT / "sim/cli/starter.yaml").read_text("utf-8")
    keys = re.findall(r"^(\w+):", text, re.M)
    rest = re.sub(rf"^({'|'.join(keys)}):.*\n(?:[ ].*\n)*", "", starter, flags=re.M)
    file = tmp_path / "example.yaml"
    file.write_text(rest + text, "utf-8")
    assert load_scenario(file).points()


@pytest.mark.parametrize("example", commands())
def test_commands_are_understood(
    example: str, place: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(place)
    _, name, *rest = shlex.split(example.partition(" > ")[0])
    COMMANDS.commands[name].make_context(name, rest)


def test_a_study_takes_a_path_and_a_number_of_workers(tmp_path: Path) -> None:
    smoke = ROOT / "scenarios/smoke.yaml"
    assert sim.run_study(smoke, tmp_path, workers=2).digest == sim.run(smoke, tmp_path).digest
