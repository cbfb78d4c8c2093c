"""Each notebook takes the user's run as a parameter, and leaves the user's results alone."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

import sim
from sim.api.notebooks import TRIALS
from sim.docs.starters import notebook_text
from tests.notebooks.cells import FILES, cells, sources
from tests.support.paths import python_path

MINE = """\
duration: 2 s
request_deadline: 1 s
validators: {count: 4, placement: [aws:eu-west-1, aws:eu-north-1]}
consensus: {min_block_interval: 100 ms}
"""
AGENTS = "agents: {count: 20, workload: {messages: {arrivals: {kind: poisson, rate: 5 /s}}}}\n"
READ_ONLY = {"load_scenario", "notebook_result", "notebook_scenario", "notebook_tables", "open_run"}


def parameter(name: str) -> str:
    return sources(name)[0].splitlines()[-1].partition(" = ")[0]


@pytest.fixture
def clone(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("mine.yaml").write_text(MINE)
    Path("notebooks").mkdir()
    return tmp_path


@pytest.mark.parametrize("name", FILES)
def test_the_first_cell_holds_the_parameter_that_the_opening_advertises(name):
    tagged = ["parameters" in cell["metadata"].get("tags", ()) for cell in cells(name, "code")]
    assert tagged == [True] + [False] * (len(tagged) - 1)
    assert f'`{parameter(name)} = "' in sources(name, "markdown")[0]
    lines = "\n".join(sources(name)[1:]).splitlines()
    executed = (line for line in lines if not line.startswith(("def ", " ")))
    first_use = next(line for line in executed if re.search(rf"\b{parameter(name)}\b", line))
    assert re.match(rf"{parameter(name)} = sim\.notebook_\w+\({parameter(name)}\)", first_use)


@pytest.mark.parametrize("name", FILES)
def test_a_notebook_stores_its_runs_only_among_the_trials(name):
    code = "\n".join(sources(name))
    for node in ast.walk(ast.parse(code)):
        match node:
            case ast.Call(ast.Attribute(ast.Name("sim"), function)) if function not in READ_ONLY:
                assert "TRIALS" in ast.unparse(node)
                assert f'TRIALS = "{TRIALS}"' in code


@pytest.mark.integration
def test_paths_start_beside_or_above_the_notebooks(clone, monkeypatch):
    mine = sim.run("mine.yaml")
    trial = sim.notebook_result("mine.yaml")
    assert trial.digest == mine.digest
    monkeypatch.chdir("notebooks")
    for path in ("results/mine/latest", "../results/mine/latest", clone / mine.path):
        assert sim.notebook_result(path).path.name == mine.path.name
        assert "notebook-trials" not in sim.notebook_result(path).path.parts
    for path in ("mine.yaml", "results/mine/latest"):
        assert sim.notebook_scenario(path).validators.count == 4
    with pytest.raises(sim.RunError, match="typo"):
        sim.notebook_result("results/typo/latest")
    Path("mine.yaml").write_text(MINE)
    with pytest.raises(ValueError, match="is ambiguous"):
        sim.notebook_result("mine.yaml")


@pytest.mark.slow
@pytest.mark.filterwarnings("default")  # Jupyter's own, of its event loops and folders
@pytest.mark.parametrize(
    ("name", "given", "kernel_folder"),
    [("main_run", "results/mine/latest", "notebooks"), ("retry_storm", "mine.yaml", ".")],
)
def test_papermill_sets_the_parameter(name, given, kernel_folder, clone, monkeypatch):
    papermill = pytest.importorskip("papermill")
    monkeypatch.setenv("PYTHONPATH", python_path())
    Path("mine.yaml").write_text(MINE + AGENTS * (name == "retry_storm"))
    sim.run("mine.yaml")
    before = sorted(Path("results/mine").iterdir()), Path("results/mine/latest").resolve()
    Path("copy.ipynb").write_text(notebook_text(name), "utf-8")
    assert list(papermill.inspect_notebook("copy.ipynb")) == [parameter(name)]
    book = papermill.execute_notebook(
        "copy.ipynb", None, {parameter(name): given}, cwd=kernel_folder, progress_bar=False
    )
    assert (sorted(Path("results/mine").iterdir()), Path("results/mine/latest").resolve()) == before
    if name == "main_run":
        assert "The run lasted 2 s" in str(book.cells)
    else:
        assert sim.open_run(f"{TRIALS}/mine/latest").state == "complete"
