"""The report: complete, self-contained, and legible in a real browser."""

from __future__ import annotations

import html
import os
import re
import shutil
import sys
from pathlib import Path

import numpy as np
import polars as pl
import pytest

from sim import load_scenario, run
from sim.analysis.events import active_spans, lanes
from sim.analysis.formatting import compact, quantity
from sim.analysis.replicate import RunData
from sim.analysis.series import pair_quantiles, utilisation
from sim.cli.main import main
from sim.export.report.page import (
    FIGURES,
    alert_rows,
    biases,
    fork_rows,
    render,
    write_report,
)
from sim.plots import over_time as figures
from sim.plots.registry import registry
from sim.plots.run import consensus, region_tails
from sim.plots.style import svg
from sim.record.folder.errors import DamagedRun
from sim.record.folder.runs import Run, open_run
from sim.record.metrics.histogram import bucket_edges
from tests.support.browsers import problems_in
from tests.support.paths import ROOT

SECOND = 10**9
SCENARIO = """\
title: A <small> world
question: Is everything in its report?
duration: 8 s
validators: {count: 7, placement: [aws:us-gov-west-1, az:usgovvirginia, aws:eu-central-1]}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 1 s, epoch_blocks: 6}
agents:
  count: 600
  placement: [aws:us-gov-west-1, az:usgovvirginia, aws:eu-central-1]
  workload:
    messages: {arrivals: {kind: poisson, rate: 2 /s}}
    transactions: {arrivals: {kind: poisson, rate: 0.2 /s}}
    lookups: {by_id: {arrivals: {kind: poisson, rate: 0.2 /s}}}
faults:
  - {kind: crash, nodes: {ids: [6]}, at: 2 s, until: 4 s}
  - {kind: slow_node, nodes: {ids: [2]}, at: 3 s, until: 6 s, factor: 2}
adversaries:
  - {kind: double_vote, nodes: {ids: [1]}, start: 1 s}
expect:
  - safety: held
  - {metric: blocks_committed, at_least: 5}
replicates: 2
"""


@pytest.fixture(scope="module")
def finished(tmp_path_factory: pytest.TempPathFactory) -> Run:
    folder = tmp_path_factory.mktemp("report")
    path = folder / "small.yaml"
    path.write_text(SCENARIO)
    outcome = run(load_scenario(path), folder / "results")
    return open_run(outcome.path)


@pytest.fixture(scope="module")
def page(finished: Run) -> str:
    return render(finished)


@pytest.mark.slow
def test_every_figure_is_drawn_and_takes_the_colours_of_the_page(finished: Run) -> None:
    data = RunData(finished, load_scenario(finished.path / "scenario.yaml"))
    for draw in FIGURES:
        figure = draw(data)
        assert figure is not None, draw.__name__
        text = svg(figure)
        assert text.startswith("<svg")
        assert "currentColor" in text
        assert "#010203" not in text
        assert ", replicate 0" in text
        assert svg(draw(data)) == text


@pytest.mark.integration
def test_the_map_of_latencies_counts_the_messages_that_it_leaves_out(finished: Run) -> None:
    data = RunData.of(finished)
    metrics = finished.summary["replicates"][0]["metrics"]
    left_out = metrics["messages_failed"] + metrics["messages_waiting"]
    title = region_tails(data).axes[0].get_title("left")
    assert title.endswith(f"(delivered only; {left_out:,} failed or still pending)")


@pytest.mark.integration
def test_no_legend_covers_the_consensus_plot(finished: Run) -> None:
    figure = consensus(RunData.of(finished))
    figure.draw_without_rendering()
    legends = [legend for axes in figure.axes if (legend := axes.get_legend())]
    assert len(legends) == 2
    for legend in legends:
        assert not legend.get_frame_on(), "a frame would hide light text on white paper"
        assert not any(legend.get_window_extent().overlaps(axes.bbox) for axes in figure.axes)


@pytest.mark.integration
def test_utilisation_is_busy_time_over_capacity(finished: Run) -> None:
    data = RunData(finished, load_scenario(finished.path / "scenario.yaml"))
    rows = {(row["class"], row["lane"]): row for row in utilisation(data).iter_rows(named=True)}
    stations = data.table("stations").collect()
    ingress = stations.filter(class_ := stations["class"] == "ingress")
    assert class_.any()
    busy = ingress["busy_ns"].sum() / (4 * 7 * 8e9) * 100
    assert rows["ingress", "agents"]["mean"] == pytest.approx(busy)
    assert rows["ingress", "agents"]["largest"] == ingress["busy_ns"].max() / 4e9 * 100


@pytest.mark.integration
def test_the_page_says_what_the_run_says(finished: Run, page: str) -> None:
    text = html.unescape(re.sub(r"<[^>]*>", " ", re.sub(r"<svg.*?</svg>", "", page, flags=re.S)))
    assert "A <small> world" in text
    assert "<small>" not in page
    assert finished.digest is not None
    for said in (
        finished.digest,
        "2 of 2",
        "crash (faults.0)",
        "double vote (adversaries.0)",
        "safety held",
        "Government regions",
        "aws:us-gov-west-1",
        "mean of 2 replicates",
    ):
        assert said in text, said
    for name, metric in finished.summary["replicates"][0]["metrics"].items():
        assert f"{name}" in text
        assert quantity(name, metric) in text


@pytest.mark.slow
def test_a_damaged_table_is_named(finished: Run, tmp_path: Path) -> None:
    copy = tmp_path / "copy"
    shutil.copytree(finished.path, copy, symlinks=False)
    file = copy / "replicate=000" / "alerts.parquet"
    file.write_bytes(file.read_bytes()[:200])
    with pytest.raises(DamagedRun, match=r"alerts\.parquet: not a complete Parquet file"):
        render(open_run(copy))


@pytest.mark.integration
def test_the_page_needs_nothing_from_outside(page: str) -> None:
    assert "<script" not in page
    assert not re.search(r"(?:src|href)=\"(?!#|data:)", page)
    assert not re.search(r"url\((?!#)", page)
    assert "@import" not in page


@pytest.mark.slow
def test_the_report_lies_in_the_run_and_is_small(finished: Run) -> None:
    path = write_report(finished)
    assert path == finished.path / "report.html"
    assert path.stat().st_size < 5_000_000


def test_quantities_carry_their_unit() -> None:
    assert quantity("commit_latency_p99_ns", 939_524_095) == "939.5 ms"
    assert quantity("longest_commit_gap_ns", 12_000_000_000) == "12 s"
    assert quantity("consensus_bytes", 33_229_065_267) == "33.23 GB"
    assert quantity("blocks_committed", 1234) == "1,234"
    assert quantity("blocks_committed", 12.5) == "12.5"
    assert quantity("commit_latency_p99_ns", None) == "nothing to measure"


def test_every_bias_has_a_part_a_method_and_an_effect() -> None:
    heading, rows = biases()
    assert heading == ["part", "how it is modelled", "effect on results"]
    assert len(rows) > 10
    assert all(len(row) == 3 and all(row) for row in rows)


@pytest.mark.integration
def test_what_happened_stands_on_one_time_axis(finished: Run) -> None:
    data = RunData(finished, load_scenario(finished.path / "scenario.yaml"))
    found = {lane.name: lane for lane in lanes(data)}
    assert found["crash 0"].spans == ((2 * SECOND, 4 * SECOND),)
    assert found["slow_node 1"].spans == ((3 * SECOND, 6 * SECOND),)
    assert found["slow_node 1"].label == "slow node"
    assert found["double_vote 0"].spans == ((SECOND, 8 * SECOND),)
    assert [found[name].group for name in ("crash 0", "double_vote 0")] == ["faults", "attacks"]
    struck = data.table("evidence").filter(pl.col("event") == "punished").collect()
    assert [at for at, _ in found["punished"].spans] == sorted(set(struck["time_ns"]))
    alerts = data.table("alerts").collect()
    assert alerts.height
    rules = {lane.name: lane for lane in lanes(data) if lane.group == "alerts"}
    assert sorted(rules) == sorted(set(alerts["rule"]))
    for row in alert_rows(data):
        mine = alerts.filter(rule=row["rule"])
        assert (row["times"], row["first_ns"]) == (mine.height, min(mine["fired_ns"]))
        assert rules[row["rule"]].first_ns == row["first_ns"]


@pytest.mark.integration
def test_faults_and_attacks_keep_their_lanes_where_alerts_would_crowd_them_out(
    finished: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    data = RunData(finished, load_scenario(finished.path / "scenario.yaml"))
    causes = [lane.label for lane in lanes(data) if lane.group != "alerts"]
    monkeypatch.setattr(figures, "MOST_LANES", len(causes))
    axis = figures.events(data).axes[0]
    assert [label.get_text() for label in axis.get_yticklabels()] == causes
    assert axis.get_title(loc="left").endswith("more not shown)")


@pytest.mark.slow
def test_forks_are_counted_once_however_many_saw_them(tmp_path: Path) -> None:
    asked = load_scenario(ROOT / "scenarios" / "threats" / "equivocation.yaml", ["duration=3 s"])
    finished = open_run(run(asked, tmp_path).path)
    data = RunData(finished, asked)
    seen = data.table("forks").collect()
    (row,) = fork_rows(data)
    assert row["kind"] == "equivocation"
    ids = seen.select("parent", "first", "second").unique()
    assert row["count"] == ids.height
    assert row["first_ns"] == min(seen["time_ns"])
    assert "<td>two blocks in one view</td>" in render(finished)
    assert not any("fork" in lane.label for lane in lanes(data) if lane.group == "chain")


@pytest.mark.integration
def test_the_registrys_load_is_by_host(finished: Run) -> None:
    data = RunData(finished, load_scenario(finished.path / "scenario.yaml"))
    figure = registry(data)
    assert figure is not None
    rows = data.table("registry").filter(pl.col("event").is_in(["read", "write"])).collect()
    bars = list(figure.axes[1].patches[0].get_data().values)
    assert len(bars) == rows["node"].n_unique()
    assert bars == sorted(bars, reverse=True)
    assert sum(bars) == pytest.approx(100, abs=0.01)
    assert {text.get_text() for text in figure.axes[0].get_legend().texts} >= {"reads"}


@pytest.mark.integration
def test_a_pair_of_regions_has_its_median_and_its_tail(finished: Run) -> None:
    data = RunData(finished, load_scenario(finished.path / "scenario.yaml"))
    middle, tail = pair_quantiles(data, 50), pair_quantiles(data, 99)
    assert middle.height == tail.height == 9
    assert (tail["latency_s"] >= middle["latency_s"]).all()
    pair = {"source_region": "aws:eu-central-1", "destination_region": "az:usgovvirginia"}
    rows = data.table("latency").filter(**pair, kind="message").sort("bucket").collect()
    samples = np.repeat(rows["bucket"].to_numpy(), rows["count"].to_numpy())
    at = samples[int(np.ceil(samples.size / 2)) - 1]
    least, most = bucket_edges(int(at))
    position = (np.ceil(samples.size / 2) - (samples < at).sum() - 0.5) / (samples == at).sum()
    wanted_ns = least + position * (most - least)
    assert middle.filter(**pair)["latency_s"][0] == pytest.approx(wanted_ns / 1e9)


@pytest.mark.slow
@pytest.mark.parametrize("dark", [False, True], ids=["light", "dark"])
@pytest.mark.parametrize("width", [390, 1280], ids=["phone", "desktop"])
def test_nothing_is_clipped_or_overlaps_in_a_browser(
    page: str, tmp_path: Path, width: int, dark: bool
) -> None:
    seen = problems_in(page, tmp_path, width, dark)
    assert seen["figures"] == len(FIGURES)
    assert seen["width"] == width
    assert seen["dark"] is dark
    assert seen["ink"] == ("rgb(228, 231, 235)" if dark else "rgb(27, 31, 36)")
    assert seen["problems"] == []
    assert width < 1280 or seen["opening_px"] < 600


@pytest.mark.integration
def test_without_matplotlib_the_page_has_its_picture_and_names_the_extra(
    finished: Run,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.setitem(sys.modules, "matplotlib", None)
    page = html.unescape(render(finished))
    assert "Blocks committed" in page
    assert "The other figures need Matplotlib" in page
    assert sys.prefix not in page
    monkeypatch.setattr(sys, "argv", ["creto-sim", "report", str(finished.path)])
    with pytest.raises(SystemExit) as ended:
        main()
    assert ended.value.code == 0
    assert "pip install 'matplotlib>=" in capsys.readouterr().err
    command = ["creto-sim", "report", str(finished.path), "--figures", str(tmp_path)]
    monkeypatch.setattr(sys, "argv", command)
    with pytest.raises(SystemExit) as ended:
        main()
    assert ended.value.code == 2
    assert "pip install 'matplotlib>=" in capsys.readouterr().err


def test_stretches_of_a_fault_are_those_of_its_validators_together() -> None:
    """Ends pair with begins on the same validator; what overlaps is shaded once."""
    rows = [
        (0, "begin", 1),
        (2, "begin", 2),
        (5, "end", 2),
        (8, "end", 1),
        (10, "begin", 2),
        (12, "end", 2),
        (20, "begin", 1),
    ]
    frame = pl.DataFrame(rows, schema=["time_ns", "event", "node"], orient="row")
    found = active_spans(frame.with_columns(target=pl.lit("")), 30)
    assert found == [(0, 8), (10, 12), (20, 30)]


@pytest.mark.benchmark
def test_the_report_of_a_million_agents_is_small_and_opens(tmp_path: Path) -> None:
    asked = load_scenario(ROOT / "scenarios" / "million_agents.yaml")
    page = render(open_run(run(asked, tmp_path / "out").path))
    assert len(page.encode()) < 5_000_000
    for number, (width, dark) in enumerate([(390, True), (1280, False)]):
        folder = tmp_path / str(number)
        folder.mkdir()
        seen = problems_in(page, folder, width, dark)
        assert seen["problems"] == []
        print(
            f"\n{len(page.encode()) / 1e6:.2f} MB, open after {seen['opened_ms']:.0f} ms at "
            f"{width} px (load {os.getloadavg()[0]:.1f})"
        )


def test_counts_in_legends_have_no_exponent() -> None:
    counts = (999, 999_600, 12_100_000_000)
    assert [compact(count) for count in counts] == ["999", "1M", "12.1G"]
