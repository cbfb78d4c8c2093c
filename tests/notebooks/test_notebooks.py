"""Notebooks run from top to bottom on the data beside them, and hold what their last cell says."""

from __future__ import annotations

import ast
import functools
import json
import os
import re
from pathlib import Path
from typing import Any

import polars as pl
import pytest

import sim
from sim import load_scenario, open_run
from sim.docs.notebook_data import (
    CAPACITY,
    FOLDER,
    FRAMES,
    PLAN,
    RUNS,
    SLOWDOWNS,
    execute,
    main,
    simulate,
)
from sim.docs.starters import notebook_text, notebooks
from sim.engine.probe import Probe
from sim.experiments.validation import suite
from sim.record.folder.runs import Run
from sim.study.runner import WorkerPool

ROOT = Path(__file__).resolve().parent.parent.parent
NOTEBOOKS = sorted((ROOT / "notebooks").glob("*.ipynb"))
QUICK = ("first_run",)
MOST_BYTES = 1_100_000
"""The limit on all stored results together, which ship in the wheel."""


def _cells(path: Path, kind: str) -> list[str]:
    cells = json.loads(path.read_text(encoding="utf-8"))["cells"]
    return ["".join(cell["source"]) for cell in cells if cell["cell_type"] == kind]


def _name(path: Path) -> str:
    return path.stem


def test_notebooks_are_numbered_and_named_in_the_readme() -> None:
    numbers = [path.stem[:2] for path in NOTEBOOKS]
    assert numbers == [f"{number:02d}" for number in range(1, len(NOTEBOOKS) + 1)]
    assert len(NOTEBOOKS) >= 9
    readme = (ROOT / "notebooks" / "README.md").read_text(encoding="utf-8")
    for path in NOTEBOOKS:
        question = _cells(path, "markdown")[0].splitlines()[0].removeprefix("# ")
        assert question.endswith("?")
        assert f"| {path.stem} | {question} |" in readme


@pytest.mark.parametrize("path", NOTEBOOKS, ids=_name)
def test_a_notebook_carries_the_outputs_of_one_run_from_top_to_bottom(path: Path) -> None:
    text = path.read_text(encoding="utf-8")
    code = [cell for cell in json.loads(text)["cells"] if cell["cell_type"] == "code"]
    assert [cell["execution_count"] for cell in code] == list(range(1, len(code) + 1))
    assert "image/png" in _shown(text), _remedy("outputs")
    assert len(text) < 600_000
    assert not re.search(r"[ '\"(]/(?:home|root|Users|work|tmp)/|site-packages", text)


def _private_names(code: str) -> list[str]:
    """Return what the code imports or uses beyond Polars and the public names of `sim`."""
    public = {"sim": sim.__all__}
    public |= {
        f"sim.{name}": getattr(sim, name).__all__ for name in ("experiments", "plots", "stats")
    }
    found = []
    for node in ast.walk(ast.parse(code)):
        if isinstance(node, ast.ImportFrom):
            found.append(str(node.module))
        elif isinstance(node, ast.Import):
            found += [alias.name for alias in node.names if alias.name not in ("sim", "polars")]
        elif isinstance(node, ast.Attribute):
            name, allowed = ast.unparse(node), public.get(ast.unparse(node.value), [node.attr])
            if node.attr.startswith("_") or (node.attr not in allowed and name not in public):
                found.append(name)
    return found


def test_private_names_are_noticed() -> None:
    code = "from sim.engine import run\nimport sim.study\nsim.engine\nsim.experiments.dht\nx._y"
    assert len(_private_names(code)) == 5
    assert not _private_names("import sim\nsim.experiments.example('split')")


@pytest.mark.parametrize("path", NOTEBOOKS, ids=_name)
def test_a_notebook_uses_only_the_public_api(path: Path) -> None:
    code = _cells(path, "code")
    assert not _private_names("\n".join(code))
    assert "\nSCENARIO = None\n" in code[0]
    assert "\nRUN = None\n" in code[0]
    assert code[-1].startswith("if IS_EXAMPLE:")
    assert "assert " in code[-1]


def _run(path: Path, **own: object) -> dict[str, Any]:
    """Run all cells in this process, with other values for the variables of the first cell."""
    code, names = _cells(path, "code"), {"display": repr}
    for name, value in own.items():
        code[0] = code[0].replace(f"{name} = None", f"{name} = {str(value)!r}")
    for number, text in enumerate(code):
        exec(compile(text, f"{path.name}, cell {number}", "exec"), names)
    return names


@pytest.mark.parametrize("path", NOTEBOOKS, ids=_name)
def test_a_notebook_holds_what_it_claims(
    path: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert _run(path)["IS_EXAMPLE"]


OWN = """\
title: My own network
duration: 3 s
validators: {count: 4, placement: [aws:us-gov-west-1, aws:us-gov-east-1]}
consensus: {timer_base: 300 ms, min_block_interval: 100 ms}
agents:
  count: 40
  workload: {messages: {arrivals: {kind: poisson, rate: 2 /s}}}
  ingress: {servers: 1, service: 20 ms}
adversaries: [{kind: double_vote, nodes: {ids: [3]}, start: 1 s}]
expect: [{metric: delivery_latency_p99, at_most: 300 ms}]
"""
SOBOL = (
    "sweep: {base: 8, sobol: {network.loss: [0 %, 2 %], network.bandwidth: [1 Gbit/s, 2 Gbit/s]}}"
)


@pytest.mark.slow
@pytest.mark.parametrize("path", NOTEBOOKS, ids=_name)
def test_a_notebook_takes_the_users_scenario_and_run(
    path: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(suite, "measure_validation", functools.cache(suite.measure_validation))
    Path("mine.yaml").write_text(OWN + SOBOL * ("sensitivity" in path.name))
    names = _run(path, SCENARIO="mine.yaml")
    assert not names["IS_EXAMPLE"]
    made = {"06": "capacity", "08": "study"}.get(path.stem[:2])
    stored = names[made] if made else sim.run("mine.yaml")
    assert not _run(path, RUN=stored.path)["IS_EXAMPLE"]


def test_a_copy_is_found_by_name_or_number() -> None:
    assert notebooks()["attacks"] == "What do attacks do, and what do they cost the attacker?"
    text = NOTEBOOKS[4].read_text(encoding="utf-8")
    assert (
        notebook_text("attacks") == notebook_text("5") == notebook_text("05_Attacks.ipynb") == text
    )
    with pytest.raises(ValueError, match="choose one of first_run, quorum, "):
        notebook_text("nonesuch")
    with pytest.raises(ValueError, match=r"choose one of attacks\.parquet, "):
        sim.experiments.example("../README.md")


def _through_jupyter(path: Path, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Execute a notebook in a kernel; return the kinds of what it shows."""
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join([str(ROOT), os.environ.get("PYTHONPATH", "")]))
    return _shown(execute(path))


def _shown(text: str) -> list[str]:
    """Return the kinds of a notebook's outputs, none of which may be an error or a warning."""
    outputs = [output for cell in json.loads(text)["cells"] for output in cell.get("outputs", ())]
    assert not [one for one in outputs if "traceback" in one or one.get("name") == "stderr"]
    return [kind for output in outputs for kind in output.get("data", ())]


@pytest.mark.filterwarnings("default")  # Jupyter's own, of its event loops and folders
def test_the_first_notebook_shows_its_figures_in_jupyter(monkeypatch: pytest.MonkeyPatch) -> None:
    assert _through_jupyter(NOTEBOOKS[0], monkeypatch).count("image/png") == 4


@pytest.mark.slow
@pytest.mark.filterwarnings("default")
@pytest.mark.parametrize("path", NOTEBOOKS[1:], ids=_name)
def test_the_other_notebooks_show_their_plots(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert "image/png" in _through_jupyter(path, monkeypatch)


# -- the data -----------------------------------------------------------------------------------


def test_reference_data_is_small_and_has_a_maker() -> None:
    files = [path for path in FOLDER.rglob("*") if path.is_file()]
    assert sum(path.stat().st_size for path in files) < MOST_BYTES
    made = {*RUNS, CAPACITY, PLAN, SLOWDOWNS, *(f"{name}.parquet" for name in FRAMES)}
    assert {path.name for path in FOLDER.iterdir()} == made | {
        "sensitivity.yaml",
        "evidence",
        "findings",
        "plan",
        "split",
    }


def _digests(name: str, tmp_path: Path) -> tuple[dict[Any, str], dict[Any, str]]:
    """Return the digest of each table of a reference, as kept and as made again.

    Tables that runs have got since are left out: no notebook can have read them.
    """
    kept, again = open_run(FOLDER / name), simulate(name, tmp_path, WorkerPool(count=0))
    before, now = _tables(kept), _tables(again)
    return before, {place: digest for place, digest in now.items() if place in before}


def _tables(run: Run) -> dict[Any, str]:
    return {
        (entry["point"], entry["replicate"], table): told["digest"]
        for entry in run.manifest["digests"]
        for table, told in entry["tables"].items()
    }


def _remedy(name: str) -> str:
    return f"the program gives other data now: python -m sim.docs.notebook_data {name}"


@pytest.mark.parametrize("name", QUICK)
def test_a_reference_is_what_its_scenario_gives(name: str, tmp_path: Path) -> None:
    kept, again = _digests(name, tmp_path)
    assert kept == again, _remedy(name)


@pytest.mark.slow
@pytest.mark.parametrize("name", [name for name in RUNS if name not in QUICK])
def test_every_reference_is_what_its_scenario_gives(name: str, tmp_path: Path) -> None:
    kept, again = _digests(name, tmp_path)
    assert kept == again, _remedy(name)


@pytest.mark.slow
@pytest.mark.parametrize("name", list(FRAMES))
def test_every_table_is_what_its_study_gives(name: str) -> None:
    assert FRAMES[name]().equals(pl.read_parquet(FOLDER / f"{name}.parquet")), _remedy(name)


@pytest.mark.slow
def test_the_stored_slowdowns_repeat_under_another_seed(tmp_path: Path) -> None:
    for text in pl.read_parquet(FOLDER / SLOWDOWNS)["scenario"].drop_nulls():
        (file := tmp_path / "cell.yaml").write_text(text, encoding="utf-8")
        verdict = Probe(load_scenario(file, {"seed": 77})).run().verdict
        assert verdict.outcome == "met", (text, _remedy("slowdowns"))


@pytest.mark.parametrize("name", [CAPACITY, PLAN])
def test_a_stored_search_is_of_the_main_job_as_it_is(name: str) -> None:
    stored = load_scenario(FOLDER / name / "scenario.yaml")
    file = "million_agents_daily.yaml" if name == PLAN else "million_agents.yaml"
    shipped = load_scenario(ROOT / "scenarios" / file)
    worded = stored.set(title=shipped.title, question=shipped.question)
    assert worded == shipped, _remedy(name)


def test_a_reference_that_is_not_there_is_refused() -> None:
    with pytest.raises(SystemExit, match=r"nonesuch: choose from first_run, "):
        main(["nonesuch"])
