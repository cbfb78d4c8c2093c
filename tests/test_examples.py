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
from sim.cli.main import app

pytestmark = pytest.mark.integration

ROOT = Path(__file__).parents[1]
COMMANDS: Any = typer.main.get_command(app)
READMES = [
    file
    for file in sorted(ROOT.rglob("README.md"))
    if not any(part.startswith(".") for part in file.relative_to(ROOT).parts)
]
SOURCES = sorted((ROOT / "sim").rglob("*.py"))


def blocks(language: str) -> list[tuple[str, str]]:
    """Return (README, text) of every block of code."""
    return [
        (str(file.relative_to(ROOT)), block)
        for file in READMES
        for block in re.findall(rf"```{language}\n(.*?)```", file.read_text("utf-8"), re.S)
    ]


def commands() -> list[str]:
    """Return the commands that READMEs, the manual and sources show."""
    found: list[str] = []
    for file in [*READMES, *sorted(ROOT.glob("sim/docs/**/*.md")), *SOURCES]:
        found += re.findall(r"`(creto-sim [a-z]+ [^`]*)`", file.read_text("utf-8"))
    return sorted({each for each in found if not re.search(r"\b[A-Z]{1,}\b|,", each)})


@pytest.fixture(scope="module")
def place(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a folder like a clone in which the runs that examples name are there."""
    folder = tmp_path_factory.mktemp("clone")
    (folder / "scenarios").symlink_to(ROOT / "scenarios")
    path = sim.run(ROOT / "scenarios/smoke.yaml", folder / "results").path
    # The last is where the name `{folder}` in a message of the sources leads.
    for name in ("a", "b", "million_agents", "thousand_agents", "erasure", "outage", "_folder_"):
        (folder / "results" / name).mkdir()
        (folder / "results" / name / "latest").symlink_to(path)
    (folder / "failing.yaml").symlink_to(ROOT / "scenarios/drills/registry_alone.yaml")
    return folder


# `tests/docs/test_pages.py` runs the examples of the main README, which depend on each other.
@pytest.mark.parametrize(("readme", "code"), [e for e in blocks("python") if e[0] != "README.md"])
def test_python_runs(readme: str, code: str, place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(place)
    exec(compile(code, readme, "exec"), {})


def test_docstrings_run(place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(place)
    files = [file for file in SOURCES if ">>> " in file.read_text("utf-8")]
    assert files
    for file in files:
        name = ".".join(file.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")
        failed, tried = doctest.testmod(pkgutil.resolve_name(name))
        assert failed == 0 < tried, name


@pytest.mark.parametrize("example", commands())
def test_commands_are_understood(
    example: str, place: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(place)
    _, name, *rest = shlex.split(example.partition(" > ")[0])
    COMMANDS.commands[name].make_context(name, rest)


class WorkBegan(BaseException):
    """A command has accepted its input and is about to begin its long work."""


def begin(*_: object, **__: object) -> None:
    raise WorkBegan


LONG_WORK: dict[str, tuple[str, object]] = {
    "run": ("sim.engine.run.run", begin),
    # The run of the example is complete, which `resume` notices before it begins its work.
    "resume": ("sim.record.folder.runs.check_resumable", begin),
    "evidence": ("sim.export.report.controls.write_evidence", begin),
    "capacity": ("sim.answers.work.Work.study", begin),
    "plan": ("sim.answers.work.Work.study", begin),
    "curve": ("sim.search.curve.runs.CurveRuns.complete", begin),
    "worst": ("sim.search.worst.search._run_search", begin),
    "targets": ("sim.experiments.targets.timed_figures", begin),
    "timeline": ("sim.engine.run.run", begin),
    "recovery": ("sim.experiments.work.ExperimentWork.starmap", begin),
    "fuzz": ("sim.search.fuzz.campaign._Campaign.run", begin),
    "shrink": ("sim.search.fuzz.shrink.probe", begin),
    "explore": ("sim.search.explore.portfolio._PortfolioSearch.run", begin),
    "live": ("sim.live.comparison.compare", begin),
    "compile": ("sim.compiled.build.build", begin),
    "calibrate": ("sim.world.crypto.costs.calibrate", begin),
}
"""By command: what does its long work, and its stand-in. Other examples run to their end."""


@pytest.mark.slow
@pytest.mark.parametrize("name", COMMANDS.commands)
def test_the_example_in_the_help_passes_validation(
    name: str, place: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(place)
    example = COMMANDS.commands[name].epilog.removeprefix("Example: creto-sim ")
    words: list[str] = []
    for word in shlex.split(example.partition(" > ")[0]):
        words += map(str, Path().glob(word)) if "*" in word else [word]
    if name not in LONG_WORK:
        assert COMMANDS.main(words, standalone_mode=False) == 0, capsys.readouterr().err
        return
    target, stand_in = LONG_WORK[name]
    # A module that is first imported while the stand-in is in place would keep it for ever.
    for module in ("sim.study.runner", "sim.search.fuzz.campaign", "sim.search.fuzz.shrink"):
        pkgutil.resolve_name(module)
    monkeypatch.setattr(target, stand_in)
    with pytest.raises(WorkBegan):
        COMMANDS.main(words, standalone_mode=False)


@pytest.mark.slow
def test_a_study_takes_a_path_and_a_number_of_workers(tmp_path: Path) -> None:
    smoke = ROOT / "scenarios/smoke.yaml"
    assert sim.run_study(smoke, tmp_path, workers=2).digest == sim.run(smoke, tmp_path).digest
