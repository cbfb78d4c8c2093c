"""The notebooks, documented examples and scenarios of each release run against today's code."""

from __future__ import annotations

import ast
import json
import pkgutil
import re
from pathlib import Path
from typing import Any

import matplotlib.pyplot as plt
import polars as pl
import pytest
from matplotlib.figure import Figure

import sim
from tests.compatibility.releases import since
from tests.docs.examples import RUN_ONLY, run_examples
from tests.release.commands import commands
from tests.tiers import slow_after

NOTEBOOKS = {
    "2e66ae2": (2, 3, 5, 6, 8),
    "38c7d23": range(1, 12),
    "4149a9c1": (4, 5, 6, 12),
    "fcdf6e9e": range(1, 13),
    "96e2b87a": range(1, 15),
    "c250e0f8": range(1, 10),
}
"""The numbers of each release's notebooks, except those whose code the next release kept."""
_HOW_TOS = (
    *("how-to/use-the-python-api", "how-to/build-scenarios-in-python", "how-to/write-an-attack"),
    *("how-to/bring-your-own-network", "how-to/explore", "how-to/find-the-capacity"),
    "model/outcomes",
)
_GUIDES = (
    *("first-study", "guide/python", "guide/write-an-attack", "guide/cheapest-attack"),
    *("guide/cost", "guide/curves", "guide/faults", "guide/long-runs", "guide/searches"),
    *("guide/slowdowns", "guide/studies", "guide/write-a-protocol", "model/network"),
)
PAGES = {
    "4149a9c1": _HOW_TOS,
    "fcdf6e9e": (
        *_HOW_TOS,
        *("tutorial/first-study", "how-to/read-results", "how-to/add-simpy-processes"),
        *("how-to/draw-a-curve", "how-to/estimate-the-monthly-bill", "how-to/fit-a-testbed"),
        *("how-to/plan-a-deployment", "how-to/run-the-experiments", "how-to/small-runs"),
        *("how-to/table-files", "how-to/view-a-run", "how-to/run-a-search", "how-to/use-a-graph"),
        *("how-to/find-the-cheapest-attack", "how-to/list-validators-in-a-file"),
    ),
    "96e2b87a": _GUIDES,
    "c250e0f8": (*_GUIDES, "contributing/add-an-attack", "guide/experiments", "model/machines"),
}
"""The pages that use the Python API, except those whose examples the next release kept."""
API_PAGES = ("how-to/use-the-python-api",)
"""These run on every commit, and the others with the slow tests."""
SAMPLE = (
    "seven_nodes",
    "smoke",
    "baselines/pbft_primary_down",
    "clouds/narrow_rules",
    "compliance/revocation_race",
    "faults/bad_links",
    "threats/double_voting",
)
CORRECTED = {
    "04_weights": {"[17.3, 18.5]": "[17.3, 18.4]"},
    "08_sensitivity": {
        "max(bandwidth.lower, interval.lower) < min(bandwidth.upper, interval.upper)": (
            "bandwidth.estimate > interval.estimate"
        )
    },
}
"""Results that released notebooks assert, and that the fair sharing of links moved."""
QUOTED = {"LazyVote": "sim.attacks.voting", "SlowNode": "sim.faults.of_machines"}
"""Classes that the docs quote without their imports, and the module that has those imports."""


def run_cell(code: str, where: str, names: dict[str, Any]) -> Any:
    """Run a cell as Jupyter does: return the value of its last expression."""
    tree = ast.parse(re.sub(r"(?m)^%.*", "", code))
    last = tree.body.pop().value if isinstance(tree.body[-1], ast.Expr) else ast.Constant(None)
    exec(compile(tree, where, "exec"), names)
    return eval(compile(ast.fix_missing_locations(ast.Expression(last)), where, "eval"), names)


@pytest.fixture
def figures(monkeypatch):
    """Collect the figures of `plt.show`, and undo a notebook's display settings."""
    shown = []
    plt.switch_backend("agg")
    monkeypatch.setattr(plt, "show", lambda: shown.append(plt.gcf()))
    with plt.rc_context(), pl.Config():
        yield shown
    plt.close("all")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("release", "notebook"),
    [(release, number) for release, numbers in NOTEBOOKS.items() for number in numbers],
    indirect=["release"],
)
def test_a_notebook_runs_on_its_own_data(release, notebook, figures, monkeypatch):
    monkeypatch.chdir("notebooks")
    (name,) = (file.stem for file in Path().glob(f"{notebook:02}_*.ipynb"))
    cells = json.loads(Path(f"{name}.ipynb").read_text("utf-8"))["cells"]
    names = {"display": repr}
    for number, cell in enumerate(cells):
        if cell["cell_type"] == "code":
            code = "".join(cell["source"])
            for before, now in CORRECTED.get(name, {}).items():
                code = code.replace(before, now)
            shown = run_cell(code, f"{name}, cell {number}", names)
            is_call = re.match(r"(?!print|plt\.)[\w.]+\(", code.splitlines()[-1])
            assert shown is not None or not is_call, f"cell {number} shows nothing"
            figures += [shown] if isinstance(shown, Figure) else []
    assert figures


def pages(release: Path) -> list[str]:
    return [page.read_text("utf-8") for page in sorted(release.rglob("*.md"))]


@pytest.mark.slow
@pytest.mark.parametrize("release", ["2e66ae2", "38c7d23"], indirect=True)
def test_the_python_examples_run(release):
    blocks = re.findall(r"(?ms)^```python\n(.*?)^```", "\n".join(pages(release)))
    assert len(blocks) >= 3
    for code in blocks:
        quoted = re.search(r"(?m)^class (\w+)", code)
        names = dict(vars(pkgutil.resolve_name(QUOTED[quoted[1]]))) if quoted else {}
        exec(compile(code, "example", "exec"), names)


@pytest.mark.integration
@pytest.mark.parametrize(
    ("release", "page"),
    [
        pytest.param(release, page, marks=() if page in API_PAGES else pytest.mark.slow)
        for release, names in PAGES.items()
        for page in names
    ],
    indirect=["release"],
)
def test_the_examples_of_a_page_run(release, page, tmp_path):
    done = run_examples(release / "sim" / "docs" / f"{page}.md", tmp_path, RUN_ONLY)
    assert done.returncode == 0, done.stdout


def test_the_documented_commands_and_options_exist(release):
    known = commands()
    # A command inside `$(...)` has options of its own.
    text = "\n".join(pages(release)).replace("$(", "`")
    shown = re.findall(r"(?m)(?:^|`)(creto-sim [a-z]+)([^`#\n]*)", text)
    used = {
        f"{command} {option}".strip()
        for command, rest in shown
        for option in ["", *re.findall(r"--[a-z-]+", rest)]
    }
    assert len(used) > 20
    sentences = {f"creto-sim {verb}" for verb in ("is", "keeps", "reads", "simulates", "was")}
    assert used - sentences <= known.keys()


def test_the_documented_modules_and_names_exist(release):
    names = set(re.findall(r"(?:`|-m )(sim(?:\.\w+)+)", "\n".join(pages(release))))
    assert len(names) > 3
    for name in sorted(names):
        pkgutil.resolve_name(name)


@pytest.mark.parametrize("release", since("4149a9c1"), indirect=True)
def test_the_imports_of_all_examples_work(release):
    """This also covers the pages, and the blocks, that are not run."""
    files = [file.read_text("utf-8") for file in release.glob("scenarios/**/*.py")]
    text = "\n".join([*pages(release), *files])
    imports = set(re.findall(r"(?m)^ *(from sim[\w.]* import (?:\([^)]*\)|.*))", text))
    assert len(imports) > 20
    for statement in sorted(imports):
        exec(statement, {})


@pytest.mark.slow
def test_every_scenario_is_accepted(release):
    files = sorted(release.glob("scenarios/**/*.yaml"))
    assert len(files) > 100
    for file in files:
        assert sim.load_scenario(file).points(), file


@pytest.mark.integration
@pytest.mark.parametrize("name", slow_after(1, SAMPLE))
def test_a_scenario_runs(release, name, tmp_path):
    scenario = sim.load_scenario(f"scenarios/{name}.yaml", ["duration=2s"])
    run = sim.open_run(sim.run(scenario, tmp_path).path)
    assert run.state == "complete"
    assert run.verdict != "violated"
    assert run.summary["replicates"][0]["metrics"]["blocks_committed"] > 0


@pytest.mark.slow
@pytest.mark.parametrize("release", since("38c7d23"), indirect=True)
@pytest.mark.parametrize("name", ["disorder", "minimmit", "waves"])
def test_a_user_defined_class_runs(release, name, tmp_path):
    scenario = sim.load_scenario(f"scenarios/own/{name}.yaml", ["duration=2s"])
    run = sim.open_run(sim.run(scenario, tmp_path).path)
    assert run.state == "complete"
    assert run.summary["replicates"][0]["metrics"]["blocks_committed"] > 0


@pytest.mark.integration
def test_a_study_takes_the_workers_of_the_first_release(release, tmp_path):
    from sim.study.sweep import Workers, run_study

    scenario = sim.load_scenario("scenarios/seven_nodes.yaml", ["duration=1s"])
    workers = Workers(count=0, scheduler=None, time_limit_s=600.0, attempts=1)
    study = run_study(scenario, tmp_path, workers=workers)
    assert study.digest == sim.run(scenario, tmp_path).digest
