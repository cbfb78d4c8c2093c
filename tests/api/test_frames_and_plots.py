"""Frames, their CSV and JSON, plots with their data, and comparisons."""

from __future__ import annotations

import html
import io
import json
import shutil
from pathlib import Path

import polars as pl
import pytest
from matplotlib.colors import to_hex
from matplotlib.figure import Figure
from polars.testing import assert_frame_equal
from typer.testing import CliRunner

import sim
from sim.analysis.formatting import compact, metric_label, rate_text
from sim.analysis.frames import csv_text
from sim.analysis.results import settings_text
from sim.cli.main import app
from sim.plots.catalogue import RUN_PLOTS
from sim.plots.run import KIND_COLOURS
from sim.plots.style import literal, new_figure, svg

ROOT = Path(__file__).parents[2]
NET = {"duration": "1500 ms", "validators": {"count": 4}}
INTERVAL, GUARD = "consensus.min_block_interval", "quorum.liveness_guard"


@pytest.fixture(scope="module")
def run(tmp_path_factory: pytest.TempPathFactory) -> sim.Result:
    attacked = sim.load_scenario(NET).with_attack("silent", nodes={"ids": [3]}, start="1 s")
    return sim.run(attacked, tmp_path_factory.mktemp("run"))


@pytest.fixture(scope="module")
def study(tmp_path_factory: pytest.TempPathFactory) -> sim.Result:
    axes = {INTERVAL: ["100 ms", "0.2 s"], GUARD: [True], "validators.count": [4]}
    return sim.sweep(NET, axes, replicates=2, workers=0, out=tmp_path_factory.mktemp("study"))


def printed(*words: object) -> str:
    result = CliRunner().invoke(app, [str(word) for word in words])
    assert result.exit_code == 0, result.output
    return result.stdout


def test_a_table_has_nulls_and_seconds_where_minus_one_and_nanoseconds_are_stored(
    run: sim.Result,
) -> None:
    stored, frame = run.table("blocks").collect(), run.frame("blocks")
    assert -1 in stored["committed_ns"]
    expected = [None if time_ns == -1 else time_ns / 1e9 for time_ns in stored["committed_ns"]]
    assert frame["committed_s"].to_list() == pytest.approx(expected)
    assert run.frame("validators")["uptime_percent"].max() == 100
    buckets = run.frame("latency")
    assert (buckets["latency_to_s"] / buckets["latency_from_s"]).is_between(1, 1.032).all()
    for name in run.tables():
        assert not [column for column in run.frame(name).columns if column.endswith("_ns")]


def test_the_frame_of_a_study_has_typed_settings_and_metrics(study: sim.Result) -> None:
    frame = study.frame(metrics=["block_latency_p50", "commit_latency_p50_s"])
    assert frame.select("point", "replicate", INTERVAL, f"{INTERVAL}_s", GUARD).rows() == [
        (0, 0, "100 ms", 0.1, True),
        (0, 1, "100 ms", 0.1, True),
        (1, 0, "0.2 s", 0.2, True),
        (1, 1, "0.2 s", 0.2, True),
    ]
    assert frame.schema["validators.count"] == pl.Int64
    stored = [result.metrics["block_latency_p50_ns"] / 1e9 for result in study.results]
    assert frame["block_latency_p50_s"].to_list() == pytest.approx(stored)
    assert frame["commit_latency_p50_s"].null_count() == 4
    mean, upper = study.means("block_latency_p50").select("mean", "upper").row(0)
    assert mean == pytest.approx((stored[0] + stored[1]) / 2)
    # Student's t at 97.5 % with one degree of freedom is 12.706.
    assert upper - mean == pytest.approx(12.706 * abs(stored[0] - stored[1]) / 2, rel=1e-4)


@pytest.mark.integration
def test_show_prints_the_frame_as_csv_and_json(study: sim.Result) -> None:
    for words, frame in (
        ((), study.frame(empty=True)),
        (("--table", "epochs"), study.frame("epochs")),
    ):
        text = printed("show", study.path, "--csv", *words)
        assert_frame_equal(pl.read_csv(io.StringIO(text), schema=frame.schema), frame)
        assert json.loads(printed("show", study.path, "--json", *words)) == frame.to_dicts()
    for words in (["--csv", "--json"], ["--table", "blocks"], ["--csv", "--table", "block"]):
        assert CliRunner().invoke(app, ["show", str(study.path), *words]).exit_code == 2


def test_a_spreadsheet_gets_no_formula() -> None:
    frame = pl.DataFrame({"text": ["=1+1", "@a", "-x", "a=b"], "number": [-1, 2, 3, 4]})
    assert csv_text(frame) == "text,number\n'=1+1,-1\n'@a,2\n'-x,3\na=b,4\n"


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"name": "latancy"}, "did you mean `latency`"),
        ({"name": "throughput"}, "needs agents or clients"),
        ({"name": "latency", "point": 1}, "there is no point 1"),
        ({"name": "latency", "replicate": 1}, "there is no replicate 1"),
        ({"name": "forks", "kind": "pie"}, "must be one of curves, heat_map"),
    ],
)
def test_a_plot_that_cannot_be_drawn_says_why(
    run: sim.Result, arguments: dict[str, object], message: str
) -> None:
    with pytest.raises(sim.RunError, match=message):
        run.plot(**arguments)


def test_plots_draw_into_the_callers_axes(run: sim.Result, study: sim.Result) -> None:
    figure = Figure()
    left, middle, right = figure.subplots(1, 3)
    assert sim.plots.latency(run, ax=left) is figure
    assert run.plot("consensus", ax=middle) is figure
    assert study.plot("blocks_committed", ax=right) is figure
    assert all(axes.has_data() for axes in figure.axes)
    below = figure.axes[3].get_position()
    assert (below.x0, below.x1) == pytest.approx(tuple(middle.get_position().intervalx))
    assert below.y1 < middle.get_position().y0
    assert set(RUN_PLOTS) <= set(sim.plots.__all__)


@pytest.mark.integration
def test_the_data_of_plots_agree_with_the_metrics(run: sim.Result) -> None:
    metrics = run.results[0].metrics
    assert run.plot_data("latency")["count"].sum() == metrics["blocks_committed"]
    assert run.plot_data("consensus").height == metrics["blocks_committed"]
    # The last step lasts half a second.
    bits = pl.col("bit_per_s") * (pl.col("to_s") - pl.col("from_s"))
    sent = run.plot_data("traffic").select(bits.sum()).item()
    assert sent == pytest.approx(8 * metrics["network_bytes"])
    attackers = run.plot_data("weights").filter("is_attacker")
    assert attackers.select("validator", "weight_percent").unique().rows() == [(3, 25.0)]
    assert "attackers 25 %" in svg(run.plot("weights"))


def test_a_kind_of_request_has_one_colour_in_all_plots() -> None:
    stored = sim.open_run(ROOT / "tests/release/stored/smoke")
    lines = {line.get_label().split(" (")[0]: line for line in stored.plot("latency").axes[0].lines}
    for axes, kind in zip(stored.plot("throughput").axes, ("message", "transaction"), strict=True):
        assert lines[kind].get_color() == KIND_COLOURS[kind]
        assert to_hex(axes.patches[0].get_edgecolor()) == KIND_COLOURS[kind].lower()


@pytest.mark.slow
def test_every_plot_is_saved_with_its_data(run: sim.Result, tmp_path: Path) -> None:
    files = run.save_plots(tmp_path / "figures")
    names = ["consensus", "events", "latency", "stations", "traffic", "weights", "block_tree"]
    kinds = ("svg", "png", "pdf", "csv")
    assert [file.name for file in files] == [f"{name}.{kind}" for name in names for kind in kinds]
    assert files[2].read_bytes().startswith(b"%PDF")
    assert_frame_equal(pl.read_csv(files[3]), run.plot_data("consensus"))


@pytest.mark.integration
def test_each_listed_plot_of_a_study_has_data(study: sim.Result) -> None:
    names = study.plots()
    assert {"blocks_committed", "blocks_committed_differences", "verdicts", "latency"} <= {*names}
    assert all(study.plot_data(name).height for name in names)
    assert study.plot("blocks_committed", kind="replicates").axes[0].lines


@pytest.mark.integration
def test_users_text_stays_text_in_a_figure_that_displays_by_itself() -> None:
    text = r"cost $5 to $\bad{"
    figure, (axes,) = new_figure(text)
    axes.plot([0], [0], label=literal("_mine"))
    axes.legend()
    assert figure._repr_mimebundle_()[0]["image/png"].startswith(b"\x89PNG")
    assert text in html.unescape(svg(figure))
    assert "_mine" in svg(figure)


@pytest.mark.integration
def test_a_comparison_says_when_versions_differ(run: sim.Result, tmp_path: Path) -> None:
    older = shutil.copytree(run.path, tmp_path / "older")
    manifest = {**run.manifest, "versions": {**run.manifest["versions"], "source": "0" * 64}}
    (older / "manifest.json").write_text(json.dumps(manifest))
    compared = sim.compare(older, run)
    assert "different versions" in repr(compared)
    assert "different versions" in " ".join(printed("compare", older, run.path).split())
    assert "different versions" not in repr(sim.compare(run, run))
    assert compared.frame()["difference"].unique().to_list() == [0]
    assert json.loads(printed("compare", older, run.path, "--json")) == compared.frame().to_dicts()


@pytest.mark.integration
def test_a_comparison_is_b_minus_a_in_real_units(run: sim.Result, tmp_path: Path) -> None:
    calm = sim.run(run.scenario.without("adversaries").set({INTERVAL: "200 ms"}), tmp_path)
    row = sim.compare(run, calm, "block_latency_p50").frame().row(0, named=True)
    a, b = (each.frame()["block_latency_p50_s"].item() for each in (run, calm))
    assert (row["a"], row["b"], row["difference"]) == pytest.approx((a, b, b - a))
    assert (row["metric"], row["lower"]) == ("block_latency_p50_s", None)


def test_labels_are_words_and_settings_are_told_apart() -> None:
    assert metric_label("block_latency_p99_ns") == "99th percentile block latency"
    assert (rate_text(9.5), compact(12_345)) == ("9.5/s", "12.3k")
    settings = (("agents.count", "9"), ("validators.count", "4"), ("faults.0.regions", "[az:a]"))
    assert settings_text(settings) == "agents.count 9, validators.count 4, regions [az:a]"


def test_a_metric_for_a_table_and_a_scenario_for_a_result_are_named_as_such(
    run: sim.Result,
) -> None:
    with pytest.raises(sim.RunError, match="'blocks_committed' is a metric, not a table"):
        run.frame("blocks_committed")
    with pytest.raises(TypeError, match="not a scenario"):
        sim.compare(run, run.scenario)


@pytest.mark.integration
def test_latencies_that_span_one_decade_have_plain_numbers_on_their_axis(tmp_path: Path) -> None:
    net = sim.load_scenario(NET).set({"duration": "6 s", "consensus.timer_base": "500 ms"})
    cut = net.with_fault("partition", groups=[{"ids": [0, 1]}], at="1 s", until="4 s")
    (axis,) = sim.run(cut, tmp_path).plot("latency").axes
    assert axis.get_xscale() == "log"
    labels = [label.get_text() for label in axis.get_xticklabels(which="both")]
    assert {"500", "1,000", "2,000"} <= set(labels)
    assert not any("10^" in label for label in labels)


@pytest.mark.integration
def test_the_consensus_plot_shows_the_available_weight_against_the_quorum(tmp_path: Path) -> None:
    four = sim.load_scenario({"duration": "3 s", "validators": {"count": 4}})
    down = four.with_fault("crash", nodes={"ids": [0, 1]}, at="1 s", until="2 s")
    steps = sim.run(down, tmp_path).plot("consensus").axes[-1].patches
    drawn = {each.get_label(): each.get_data() for each in steps if each.get_label()}

    def at(label: str) -> list[float]:
        values, edges, _ = drawn[label]
        return list(values[edges.searchsorted([0.5, 1.5, 2.5]) - 1])

    assert at("available") == pytest.approx([100, 50, 100])
    assert at("quorum") == pytest.approx([67] * 3, abs=0.01)
    assert at("no quorum") == pytest.approx([100, 67, 100], abs=0.01)
