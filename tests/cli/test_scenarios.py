"""Scenarios by name: from any folder, the user's own first, and what is said of unknown ones."""

from __future__ import annotations

import re
import shutil
import tomllib
from collections.abc import Callable
from pathlib import Path

import pytest
from typer.testing import CliRunner, Result

from sim.cli import scenarios
from sim.cli.listing import FIRST
from sim.cli.main import app
from sim.docs import starters
from sim.record.folder.runs import open_run
from sim.scenario.loading.load import load_scenario
from sim.scenario.notes.warnings import warnings_of

ROOT = Path(__file__).parents[2]
SHIPPED = ROOT / "scenarios"
STARTER = ROOT / "sim" / "cli" / "starter.yaml"


@pytest.fixture
def call(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., Result]:
    """Call the command line in an empty folder."""
    monkeypatch.chdir(tmp_path)
    return lambda *args: CliRunner().invoke(app, [str(arg) for arg in args])


def _own(path: Path, title: str) -> None:
    path.parent.mkdir(exist_ok=True)
    path.write_text(STARTER.read_text(encoding="utf-8").replace("My first network", title), "utf-8")


@pytest.mark.integration
def test_every_scenario_that_ships_is_found_by_name(call: Callable[..., Result]) -> None:
    names = [f.relative_to(SHIPPED).with_suffix("").as_posix() for f in SHIPPED.rglob("*.yaml")]
    assert len(names) > 100
    for name in names:
        assert scenarios.find(name) == SHIPPED / f"{name}.yaml"
        assert scenarios.find(f"scenarios/{name}.yaml") == SHIPPED / f"{name}.yaml"
    # Those that extend one another find their parents from anywhere.
    result = call("check", "million_agents_dht", "clouds/lose_any_region", "scenarios/smoke.yaml")
    assert result.exit_code == 0, result.output
    assert result.stdout.startswith("million_agents_dht (built in): ok: ")


@pytest.mark.integration
def test_a_file_of_the_user_wins_over_one_that_ships(
    call: Callable[..., Result], tmp_path: Path
) -> None:
    assert scenarios.label(scenarios.find("smoke")) == "smoke (built in)"
    _own(tmp_path / "smoke.yaml", "Mine")
    result = call("run", "smoke", "--set", "duration=6 s", "--set", "expect=[{safety: held}]")
    assert result.exit_code == 0, result.output
    assert result.stdout.splitlines()[1:3][0] == "scenario: smoke.yaml"
    assert result.stdout.splitlines()[2].startswith("Mine: ")
    _own(tmp_path / "scenarios" / "smoke.yaml", "The project's")
    assert str(scenarios.find("smoke")) == "scenarios/smoke.yaml"
    assert str(scenarios.find("smoke.yaml")) == "smoke.yaml"


@pytest.mark.integration
def test_unknown_names_bring_the_nearest(call: Callable[..., Result], tmp_path: Path) -> None:
    _own(tmp_path / "scenarios" / "harbour.yaml", "Harbour")
    for name, nearest in (
        ("smokee", "smoke"),
        ("double_voting", "threats/double_voting"),
        ("threats/double_votes", "threats/double_voting"),
        ("harbor", "harbour"),
    ):
        result = call("run", name)
        assert result.exit_code == 2
        assert f"{name}: no such scenario; did you mean {nearest}" in result.stderr
    assert "no such scenario; run creto-sim list to see all" in call("run", "zzz").stderr
    assert "list its scenarios with creto-sim list threats" in call("run", "threats").stderr
    for outside in ("../smoke", "../sim/cli/starter", "/smoke"):
        assert call("check", outside).exit_code == 2


@pytest.mark.parametrize("command", ["run", "check", "show", "capacity", "recovery", "shrink"])
def test_every_command_looks_in_the_same_places(call: Callable[..., Result], command: str) -> None:
    result = call(command, "threats/double_votes")
    assert result.exit_code == 2
    assert "did you mean threats/double_voting" in result.stderr


def _listed(result: Result) -> list[str]:
    """Return the names in the rows of `list`."""
    assert result.exit_code == 0, result.output
    return re.findall(r"^  (\S+)  ", result.stdout, re.M)


@pytest.mark.integration
def test_list_fits_a_screen_and_starts_with_the_quickest_scenario(
    call: Callable[..., Result], tmp_path: Path
) -> None:
    assert _listed(call("list")) == list(FIRST)
    for number in range(9):
        _own(tmp_path / "scenarios" / f"harbour{number}.yaml", "Harbour")
        (tmp_path / "results" / "old" / f"2023010{number + 1}T030405Z-0123abcd").mkdir(parents=True)
    full = call("list")
    assert _listed(full) == ["harbour0", "harbour1", "harbour2", *FIRST]
    lines = full.stdout.splitlines()
    assert len(lines) <= 24
    assert max(map(len, lines)) <= 80
    assert f"threats ({len(list(SHIPPED.glob('threats/*.yaml')))})" in full.stdout


@pytest.mark.integration
def test_list_takes_a_folder_or_a_word(call: Callable[..., Result], tmp_path: Path) -> None:
    drills = sorted(f"drills/{file.stem}" for file in SHIPPED.glob("drills/*.yaml"))
    assert _listed(call("list", "drills")) == drills
    _own(tmp_path / "scenarios" / "harbour.yaml", "A `retry` storm at sea")
    found = call("list", "RETRY")
    assert {"harbour", "retry_storm"} <= set(_listed(found))
    assert "smoke" not in _listed(found)
    whole = call("list", "retry", "--all").stdout
    assert "Does the network recover" in whole
    assert "`" not in found.stdout + whole
    assert "folders are baselines, clouds" in call("list", "nonesuch").stderr


@pytest.mark.integration
def test_the_checkout_is_listed_once(
    call: Callable[..., Result], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(ROOT)
    assert call("list").stdout.count("Smoke test") == 1


def test_an_installed_package_has_them_inside(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shutil.copytree(SHIPPED, tmp_path / "sim" / "scenarios")
    monkeypatch.setattr("sim.scenario.loading.library._PACKAGE", tmp_path / "sim")
    monkeypatch.chdir(tmp_path)
    assert scenarios.find("smoke") == tmp_path / "sim" / "scenarios" / "smoke.yaml"


def test_the_wheel_includes_the_scenarios() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
    wheel = project["tool"]["hatch"]["build"]["targets"]["wheel"]
    assert "scenarios" in wheel["only-include"]
    assert wheel["sources"]["scenarios"] == "sim/scenarios"


@pytest.mark.integration
def test_new_writes_a_notebook(call: Callable[..., Result], tmp_path: Path) -> None:
    assert "jupyter lab forks.ipynb" in call("new", "forks", "--notebook").stdout
    for words in (("--notebook",), ("targets.ipynb",)):
        assert call("new", *words).exit_code == 0
    for name in ("forks", "main_run", "targets"):
        assert (tmp_path / f"{name}.ipynb").read_text("utf-8") == starters.notebook_text(name)
    assert "already exists" in call("new", "forks", "--notebook").stderr
    unknown = call("new", "mine.ipynb")
    assert (unknown.exit_code, "choose one of main_run, " in unknown.stderr) == (2, True)
    assert not (tmp_path / "mine.ipynb").exists()
    assert all(name in call("new", "--help").stdout for name in starters.notebook_files())


@pytest.mark.parametrize(
    "words",
    [[], ["--protocol", "mine.py"], ["--program", "go"], ["--validators", "stakes.csv"]],
    ids=["scenario", "protocol", "program", "network"],
)
def test_new_tells_editors_where_the_schema_is(
    call: Callable[..., Result], tmp_path: Path, words: list[str]
) -> None:
    (tmp_path / "stakes.csv").write_text("name,stake\na,5\nb,5\nc,5\nd,5\n")
    assert call("new", "mine.yaml", *words).exit_code == 0
    (file,) = (each for each in tmp_path.iterdir() if "language-server" in each.read_text("utf-8"))
    assert file.name == "mine.yaml"
    in_package = ROOT.resolve() / "sim" / "scenario" / "schema.json"
    assert in_package.is_file()
    first = file.read_text("utf-8").splitlines()[0]
    assert first == f"# yaml-language-server: $schema={in_package.as_uri()}"


@pytest.mark.integration
def test_new_writes_what_runs_in_seconds(call: Callable[..., Result], tmp_path: Path) -> None:
    result = call("new", "mine.yaml")
    assert result.exit_code == 0
    assert result.stdout == "wrote mine.yaml; next: creto-sim run mine.yaml\n"
    checked = call("check", "mine")
    assert (checked.exit_code, checked.stderr) == (0, "")
    ran = call("run", "mine", "-q")
    assert ran.exit_code == 0
    assert open_run(tmp_path / ran.stdout.strip()).verdict == "met"
    again = call("new", "mine")
    assert again.exit_code == 2
    assert "mine.yaml: already exists" in again.stderr
    assert call("new", "no/folder/mine.yaml").exit_code == 2


def test_what_the_new_scenario_proposes_works(tmp_path: Path) -> None:
    """Its comments hold agents and a sweep, which work when they are uncommented."""
    text = STARTER.read_text(encoding="utf-8")
    head, proposed = text.split("uncomment these lines:\n", 1)
    bare = re.sub(r"^# (?!To run)", "", proposed, flags=re.M)
    file = tmp_path / "more.yaml"
    file.write_text(f"{head}\n{bare}", encoding="utf-8")
    loaded = load_scenario(file)
    assert loaded.agents is not None
    assert loaded.agents.count == 1_000
    assert len(loaded.points()) == 3
    assert warnings_of(loaded) == []
    for name in re.findall(r"creto-sim (?:run|list) ([a-z_]+/[a-z_]+)", text):
        assert scenarios.find(name).is_file()
