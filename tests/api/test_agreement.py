"""The Python API agrees with itself: in shares, names, classes, columns and comparisons."""

from __future__ import annotations

import inspect
import json
import pickle
import subprocess
import sys
from pathlib import Path

import polars as pl
import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.settings.quantities import SHARE
from tests.support.paths import EARLIER_RESULTS

NET = {"duration": "1 s", "validators": {"count": 4}}
INTERVAL = "consensus.min_block_interval"


@pytest.fixture(scope="module")
def runs(tmp_path_factory: pytest.TempPathFactory) -> list[sim.Result]:
    out = tmp_path_factory.mktemp("runs")
    return [sim.run(sim.load_scenario(NET, {INTERVAL: f"{ms} ms"}), out) for ms in (100, 200, 300)]


@pytest.mark.parametrize(("fraction", "ppm"), [(0.493, 493_000), (1 / 3, 333_333), (1, 10**6)])
def test_a_share_is_accepted_and_the_same_bare_number_is_refused(fraction: float, ppm: int) -> None:
    net, share = sim.load_scenario(NET), pickle.loads(pickle.dumps(sim.Share(fraction)))
    assert share == fraction
    assert SHARE.parse(share) == ppm
    assert net.set({"weights.cap": share}).weights.cap_ppm == ppm
    swept = net.with_sweep({"weights.cap": [share]})
    assert swept.points()[0].scenario.weights.cap_ppm == ppm
    with pytest.raises(sim.ScenarioErrors, match="has no unit"):
        net.set({"weights.cap": fraction})


@pytest.mark.integration
def test_the_headroom_of_a_capacity_is_accepted_by_a_plan(monkeypatch, tmp_path) -> None:
    found = sim.open_capacity(EARLIER_RESULTS / "capacity")
    monkeypatch.setattr("sim.api.planning.make_plan", lambda scenario, request, *rest: request)
    request = sim.plan("smoke", headroom=found.headroom, out=tmp_path)
    assert request.headroom_ppm == round(found.headroom * 10**6) > 0
    with pytest.raises(ValueError, match="expected a percentage"):
        sim.plan("smoke", headroom=float(found.headroom))


def test_each_operation_on_a_result_is_a_method_and_a_function() -> None:
    def takes_a_result(function: object) -> bool:
        return any(
            first.name == "result" or {"Run", "ResultLike"} & {*str(first.annotation).split(" | ")}
            for first in list(inspect.signature(function).parameters.values())[:1]
        )

    public = {name: getattr(sim, name) for name in sim.__all__}
    functions = {n for n, f in public.items() if inspect.isfunction(f) and takes_a_result(f)}
    methods = {n for n, f in vars(sim.Result).items() if inspect.isfunction(f) and n[0] != "_"}
    # Some functions make an answer or a scenario, some methods serve its display, and
    # `sim.plots` is a module.
    others = {"validator_names", "point_names", "card", "values", "frames", "plots"}
    makers = {
        "open_run",
        "resume_study",
        "resume",
        "targets",
        "notebook_result",
        "notebook_scenario",
        "notebook_tables",
    }
    assert functions - makers == methods - others
    assert {"report", "cost", "compare", "timeline", "diagnosis", "view"} <= functions


@pytest.mark.integration
def test_a_function_gives_what_the_method_gives(runs: list[sim.Result]) -> None:
    a, b, _ = runs
    assert sim.frame(str(a.path), "blocks").equals(a.frame("blocks"))
    assert sim.means(a, ["blocks_committed"]).equals(a.means(["blocks_committed"]))
    assert repr(sim.diagnosis(a.path)) == repr(a.diagnosis())
    assert repr(a.compare(b)) == repr(sim.compare(a, b))
    assert a.cost().total_usd == sim.cost(a).total_usd
    assert a.timeline(b).equals(sim.timeline(a, b))


def test_a_frame_leaves_out_empty_columns_unless_they_are_named(runs: list[sim.Result]) -> None:
    frame, whole, name = runs[0].frame(), runs[0].frame(empty=True), "halted_since_s"
    assert frame.columns == [each.name for each in whole if not each.null_count()]
    assert name in whole.columns
    assert name in runs[0].frame(metrics=["halted_since"]).columns
    assert name not in frame.columns
    assert frame[name].equals(whole[name], check_dtypes=True)
    assert frame.filter(point=0).sort("point")[name].to_list() == [None]
    assert frame.select(pl.col(each) for each in ("point", name)).rows() == [(0, None)]
    assert frame.row(0, named=True)[name] is None
    assert frame.group_by("point").agg(pl.col(name).max()).rows() == [(0, None)]
    with pytest.raises(pl.exceptions.ColumnNotFoundError):
        frame.select("halted")


def test_to_pandas_names_the_missing_libraries(
    runs: list[sim.Result], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sim.extras.find_spec", lambda name: None)
    a, b, _ = runs
    for frame in (a.frame(), a.frame("blocks"), a.means(), a.timeline(), a.compare(b).frame()):
        with pytest.raises(ModuleNotFoundError, match=r"pip install pandas pyarrow( --python|$)"):
            frame.to_pandas()


@pytest.mark.integration
def test_several_results_are_each_compared_with_the_first(runs: list[sim.Result]) -> None:
    a, b, c = runs
    found = sim.compare(a, b, str(c.path))
    for side, other in (("B", b), ("C", c)):
        assert found.frame().filter(result=side).drop("result").equals(a.compare(other).frame())
    assert repr(found) == repr(sim.compare(a, [b, c])) == repr(a.compare(b, c))
    assert f"{INTERVAL}: 100 ms in A, 300 ms in C" in repr(found)
    words = ["compare", *(str(run.path) for run in runs)]
    data = CliRunner().invoke(app, [*words, "--json"]).stdout
    assert json.loads(data) == found.frame().to_dicts()
    assert f"C: {c.path}" in CliRunner().invoke(app, words).stdout


@pytest.mark.integration
@pytest.mark.parametrize("metrics", ["blocks_committed", ["blocks_committed"]])
def test_the_metrics_may_follow_the_results(runs: list[sim.Result], metrics: list[str]) -> None:
    for results in (runs[:2], runs):
        found = sim.compare(*results, metrics, 0.9)
        assert found.frame()["metric"].to_list() == ["blocks_committed"] * (len(results) - 1)
        assert found.confidence == 0.9


@pytest.mark.integration
def test_explain_gives_the_entry_of_the_reference() -> None:
    text = sim.explain("faults.crash")
    assert "kind: crash" in text
    assert repr(text) == text._repr_markdown_() == text
    with pytest.raises(ValueError, match=r"did you mean `faults\.crash`"):
        sim.explain("faults.crush")


ATTACK = """
from sim.attacks.base import Delayed, ValidatorAttack, own_vote
import sim.protocol.rules as rules

FACTOR = 2
effect = object()  # A method's argument of this name is not this value.

def longer(amount):
    return FACTOR * amount

class LateVotes(ValidatorAttack):
    amount_ns: int = 1_000

    def change(self, me, effect, now_ns):
        yield Delayed(effect, longer(self.amount_ns)) if own_vote(effect, me) else effect
"""
STUDY = """
net = sim.load_scenario({"duration": "1 s", "validators": {"count": 4}})
late = net.with_attack(LateVotes, nodes={"ids": [0, 1]})
axes = {"adversaries.0.settings": [{"amount": "1 ms"}, {"amount": "50 ms"}]}
here, there = (sim.sweep(late, axes, workers=count) for count in (0, 1))
assert here.state == "complete" and here.digest == there.digest
quick, slow = there.frame()["block_latency_p50_s"]
assert slow > quick + 0.09
assert sim.load_scenario(late.save("late.yaml")).digest == late.digest
assert sim.run(sim.open_run(there.path).scenario).digest == here.digest
"""
PROTOCOL = """
six = {"duration": "1 s", "validators": {"count": 6}}
from_cell = sim.run(sim.load_scenario(six).set(protocol=Minimmit)).frame()
from_file = sim.run(sim.load_scenario({**six, "protocol": {"kind": f"{FILE}:Minimmit"}})).frame()
assert from_cell["blocks_committed"][0] == from_file["blocks_committed"][0] > 0
"""
REFUSALS = """
def refusal(kind):
    try:
        net.with_attack(kind, nodes={"ids": [0]})
    except sim.ScenarioErrors as errors:
        return str(errors)

FACTOR = 3
assert net.with_attack(LateVotes, nodes={"ids": [0, 1]}).digest != late.digest
change, LateVotes.change = LateVotes.change, lambda self, me, effect, now_ns: [effect]
assert "method of `LateVotes` has changed" in refusal(LateVotes)
LateVotes.change = change
assert refusal(LateVotes) is None
LateVotes.amount_ns = 5
assert "rerun that cell" in refusal(LateVotes)
FACTOR = object()
assert "uses `FACTOR`" in refusal(LateVotes)
"""
NOTEBOOK = """
import json, sys
from IPython import InteractiveShell

shell = InteractiveShell.instance()
for cell in json.load(sys.stdin):
    shell.run_cell(cell, store_history=True).raise_error()
"""


@pytest.mark.integration
def test_classes_from_cells_run_in_workers_and_are_kept_with_the_run(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    pytest.importorskip("IPython")
    monkeypatch.setenv("IPYTHONDIR", str(tmp_path))
    file = Path(__file__).parents[2] / "scenarios/own/minimmit.py"
    first = f"import sim\nFILE = {str(file)!r}"
    cells = [first, ATTACK, STUDY, file.read_text("utf-8"), PROTOCOL, REFUSALS]
    done = subprocess.run(
        [sys.executable, "-c", NOTEBOOK],
        input=json.dumps(cells),
        cwd=tmp_path,
        capture_output=True,
        encoding="utf-8",
    )
    assert done.returncode == 0, done.stdout + done.stderr
