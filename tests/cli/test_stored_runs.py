"""Stored runs in `list`, and the name of a scenario in place of the folder of its latest run."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest
from typer import Exit
from typer.main import get_command
from typer.testing import CliRunner, Result

import sim
from sim.cli.main import app
from sim.cli.stored_runs import run_folder
from sim.record.folder import listing

TINY = "name: tiny\nduration: 500 ms\nvalidators: {count: 4, placement: [aws:us-gov-west-1]}\n"
TINY += "consensus: {min_block_interval: 100 ms}\n"
OLD = Path("results/tiny/20240102T030405Z-0123abcd")
NEW = Path("results/tiny/20250607T080910Z-0123abcd")
RUN_NAMES = ("RUN", "RUN...", "A", "B", "[C]...", "[OTHER]")


def call(*words: object) -> Result:
    return CliRunner().invoke(app, [str(word) for word in words])


@pytest.fixture(scope="module")
def original(tmp_path_factory: pytest.TempPathFactory) -> Path:
    file = tmp_path_factory.mktemp("original") / "tiny.yaml"
    file.write_text(TINY)
    return sim.run(file, file.parent, progress=False).path


@pytest.fixture(autouse=True)
def project(original: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A working folder with `mine.yaml`, whose scenario is called `tiny`, and two of its runs."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("sim.cli.listing.FIRST", ("smoke",))
    Path("mine.yaml").write_text(TINY)
    for path, started in ((OLD, "2024-01-02T03:04:05Z"), (NEW, "2025-06-07T08:09:10Z")):
        _restate(shutil.copytree(original, path), started_utc=started)
    NEW.with_name("latest").symlink_to(NEW.name)


def _restate(run: Path, **facts: object) -> None:
    file = run / "manifest.json"
    file.write_text(json.dumps(json.loads(file.read_text()) | facts))


def _rows(result: Result) -> list[list[str]]:
    assert result.exit_code == 0, result.output
    return [line.split() for line in result.stdout.partition("stored run\n")[2].splitlines()]


def test_list_shows_date_verdict_and_size() -> None:
    _restate(OLD, verdict="violated")
    size = sum(file.stat().st_size for file in OLD.rglob("*") if file.is_file())
    (OLD / "replicate=000" / "more").write_bytes(bytes(1_230_000 - size))
    old, new = _rows(call("list"))
    assert old == ["2024-01-02", "03:04", "violated", "1.23", "MB", str(OLD)]
    assert (new[:3], new[-1]) == (["2025-06-07", "08:09", "met"], str(NEW))
    assert _rows(call("list", "results")) == _rows(call("list", "results/tiny")) == [old, new]
    assert "Untitled" not in call("list", "results/tiny").stdout


@pytest.mark.parametrize("manifest", ["", "[]", "{}", '{"schema": "creto-sim-run/1"}', None])
def test_a_damaged_run_is_listed_as_such(manifest: str | None) -> None:
    (OLD / "manifest.json").unlink()
    if manifest is not None:
        (OLD / "manifest.json").write_text(manifest)
    assert [row[2] for row in _rows(call("list", "results"))] == ["damaged", "met"]


def test_an_unfinished_run_is_never_listed_as_met() -> None:
    _restate(OLD, state="interrupted")
    (NEW / "DONE").unlink()
    renamed = OLD.rename(OLD.with_name("before"))
    rows = _rows(call("list", "results"))
    assert [(row[0], row[2], row[-1]) for row in rows] == [
        ("2024-01-02", "interrupted", str(renamed)),
        ("2025-06-07", "died", str(NEW)),
    ]


def test_of_a_thousand_runs_only_the_newest_are_opened(monkeypatch: pytest.MonkeyPatch) -> None:
    for number in range(998):
        OLD.with_name(f"20230102T030405Z-0123abcd-{number}").mkdir()
    opened = []
    open_run = listing.open_run
    monkeypatch.setattr(listing, "open_run", lambda path: opened.append(path) or open_run(path))
    monkeypatch.setattr(listing, "manifest_of", opened.append)
    result = call("list")
    assert "the newest 3 of 1,000; all: creto-sim list results" in result.stdout
    assert [path for path in opened if path.parent == OLD.parent][-2:] == [OLD, NEW]
    assert len(opened) == 4  # The folder of the scenario, and three runs.


@pytest.mark.parametrize("name", ["tiny", "mine", "mine.yaml"])
def test_a_scenario_means_its_latest_run(name: str) -> None:
    assert run_folder(Path(name)) == NEW
    NEW.with_name("latest").unlink()
    assert run_folder(Path(name)) == NEW


def test_a_shipped_scenario_is_found_under_its_own_name() -> None:
    NEW.parent.rename("results/equivocation")
    assert run_folder(Path("threats/equivocation")) == Path("results/equivocation", NEW.name)


def test_a_folder_and_the_files_of_a_run_mean_themselves() -> None:
    shutil.copytree(OLD, "tiny")
    for path in (Path("tiny"), OLD, OLD / "scenario.yaml", Path("elsewhere/tiny")):
        assert run_folder(path) == path


def test_report_says_which_run_it_took(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sim.api.folders.report", lambda run, out: run / "report.html")
    result = call("report", "mine")
    assert (result.exit_code, result.stdout) == (0, f"{NEW / 'report.html'}\n")
    assert result.stderr == f"the latest run of mine is {NEW}\n"


@pytest.mark.parametrize(
    ("added", "options", "remark"),
    [
        ("# A comment changes nothing.", [], ""),
        (
            "seed: 2",
            [],
            "warning: this run does not match mine.yaml as it is now: they differ in seed;",
        ),
        ("seed: 2", ["--set", "seed=1"], "note: this run was made with --set seed=1"),
        ("seed: 2", ["--seed=1"], "note: this run was made with --seed 1"),
        ("seed: 2\ntitle: New", ["--seed", "1"], "as it is now: they differ in title;"),
        ("sead: 2", [], "warning: mine.yaml now has errors"),
    ],
)
def test_a_file_that_differs_from_its_latest_run_is_remarked_on(
    added: str, options: list[str], remark: str, capsys: pytest.CaptureFixture[str]
) -> None:
    Path("mine.yaml").write_text(f"{TINY}{added}\n")
    _restate(NEW, command=["creto-sim", "run", "mine.yaml", *options])
    assert run_folder(Path("mine.yaml")) == NEW
    said = capsys.readouterr().err.partition("\n")[2]
    assert remark in said
    assert bool(said) == bool(remark)


@pytest.mark.integration
def test_list_qualifies_a_met_run_that_served_few() -> None:
    jammed = {"clients": {"rate": "500 /s"}, "consensus.max_block_transactions": 1}
    sim.run(sim.load_scenario("mine.yaml", jammed | {"waive": ["load", "service"]}), "jam")
    assert " met, relaxed " in call("list", "jam").stdout


@pytest.mark.integration
def test_every_parameter_for_a_run_follows_the_rule() -> None:
    tried = set()
    for name, command in get_command(app).commands.items():
        arguments = [each for each in command.params if each.param_type_name == "argument"]
        for parameter in (each for each in command.params if each.metavar in RUN_NAMES):
            if parameter in arguments:
                words = [OLD] * max(len(arguments), 1)
                words[arguments.index(parameter)] = "smoke"
            else:
                words = [parameter.opts[0], "smoke"]
            with pytest.raises(Exit) as ended:
                command.make_context(name, [str(word) for word in words])
            assert ended.value.exit_code == 2, (name, parameter.name)
            tried.add(name)
    assert tried == {
        *("resume", "verify", "compare", "cost", "report", "view", "timeline", "replay"),
        *("targets", "export", "metrics", "evidence"),
    }
    assert "results/smoke has no run" in call("report", "smoke").stderr


def test_show_prints_the_scenario_unless_an_option_asks_for_a_result() -> None:
    assert "name: tiny" in call("show", "mine").stdout
    rows = call("show", "mine", "--csv")
    assert (rows.exit_code, rows.stdout) == (0, call("show", NEW, "--csv").stdout)


@pytest.mark.integration
@pytest.mark.parametrize(
    ("typed", "offered"),
    [
        ("run smo", ["smoke"]),
        ("check smoke threats/equiv", ["threats/equivocation"]),
        ("show own", ["own/disorder"]),
        ("targets --topology smo", ["smoke"]),
        ("run mine", []),  # The shell then completes the names of files.
        ("run mi", ["million_agents", "mine.yaml"]),
        ("report t", ["tiny"]),
        ("compare smoke t", ["tiny"]),
        ("list thr", ["threats"]),
    ],
)
def test_the_shell_completes_names(typed: str, offered: list[str]) -> None:
    asked = {
        "_CRETO_SIM_COMPLETE": "complete_bash",
        "COMP_WORDS": f"creto-sim {typed}",
        "COMP_CWORD": str(len(typed.split())),
    }
    result = CliRunner().invoke(app, env=asked)
    found = result.stdout.split()
    assert set(offered) <= set(found)
    assert bool(found) == bool(offered)
    assert all(each.startswith(typed.split()[-1]) for each in found)
    assert result.stderr == ""
