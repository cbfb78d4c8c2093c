"""The figures of the experiments show what their data says, and hide nothing."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import polars as pl
import pytest
from matplotlib.figure import Figure

import sim
from sim import experiments
from sim.analysis.message_trace import ReplayEvent, Scene, Stretch, _branches
from sim.experiments.phase_diagram import DiagramCell, frame
from sim.experiments.phase_plot import draw as draw_phase
from sim.experiments.validation import plots, rows
from sim.plots import spacetime
from sim.plots.attacks import attackers_weight, block_tree, owned_share
from sim.plots.style import PALETTE, SERIES
from sim.search.capacity.search import open_capacity
from tests.support.paths import EARLIER_RESULTS


def words(texts: Any) -> list[str]:
    return [text.get_text() for text in texts]


@pytest.mark.parametrize("sheet", ["report/base.html.j2", "viewer/viewer.css"])
def test_pages_use_the_palette_of_the_plots(sheet: str) -> None:
    text = (Path(sim.__file__).parent / "export" / sheet).read_text("utf-8").upper()
    assert [name for name, colour in PALETTE.items() if colour not in text] == []


def test_no_series_has_the_colour_of_an_event() -> None:
    assert not {PALETTE[name] for name in ("fault", "attack", "stall", "failure")} & set(SERIES)


def test_a_log_axis_has_plain_labels_and_periods_share_a_legend_entry() -> None:
    axes = Figure().subplots()
    sim.plots.shade(axes, [(1, 2), (3, 4)], "red", "stall")
    sim.plots.log_axis(axes, "y", [0.1, 10_000])
    assert (axes.get_yscale(), words(axes.get_yticklabels())) == ("log", ["0.1", "10,000"])
    assert (len(axes.patches), axes.get_legend_handles_labels()[1]) == (2, ["stall"])


def test_every_exported_name_resolves_and_completes() -> None:
    assert all(callable(getattr(experiments, name)) for name in experiments.__all__)
    assert dir(experiments) == sorted(experiments.__all__)


@pytest.mark.integration
def test_commits_resume_within_the_bound_after_a_short_partition() -> None:
    found = experiments.measure_healing(1, [10**9, 5 * 10**9])
    assert set(found["pace"]) == {"steady", "growing"}
    assert found.select(pl.col("waited_ns").is_between(1, "bound_ns").all()).item()


def test_a_cell_on_the_wrong_side_of_its_limit_is_explained() -> None:
    plain = frame([DiagramCell("safety_violated", 0, 13, 1, 3, 0)])
    assert "whole validators" not in words(draw_phase(plain, 1).texts)[0]
    rounded = frame([DiagramCell("safety_violated", 2, 10, 7, 3, 0)])
    assert "whole validators" in words(draw_phase(rounded, 1).texts)[0]


def test_conflicting_histories_are_drawn_apart_under_their_partition() -> None:
    axis = Figure().subplots()
    assert block_tree(sim.open_run(EARLIER_RESULTS / "fork"), ax=axis) is axis.figure
    one, other = (dots for dots in axis.collections if "branch" in dots.get_label())
    assert one.get_offsets()[0][1] == other.get_offsets()[0][1]
    assert (one.get_facecolor() != other.get_facecolor()).any()
    assert [patch.get_label() for patch in axis.patches] == ["twins: 1 s to 9 s"]


@pytest.mark.integration
def test_the_halt_limit_follows_the_quorum_and_the_caption_names_each_seed(tmp_path: Path) -> None:
    network = sim.load_scenario(
        {
            "duration": "1 s",
            "validators": {"count": 4, "placement": ["aws:us-gov-west-1"]},
            "consensus": {"timer_base": "100 ms"},
            "adversaries": [{"kind": "silent", "nodes": {"ids": [3]}}],
        }
    )
    runs = {
        str(level): sim.run(network.set({"quorum.initial_level": level}, seed=level + 1), tmp_path)
        for level in (0, 2)
    }
    assert owned_share(runs["2"])["share_ppm"][0] == 250_000
    figure = attackers_weight(runs, 330_000)
    limits = [axis.patches[0].get_data().values[0] for axis in figure.axes]
    assert limits == pytest.approx([33, 18], abs=0.01)
    assert "seed 1" in words(figure.texts)[0]
    assert "seed 3" in words(figure.texts)[0]


def test_attacks_show_their_size_and_their_cost_in_a_panel_of_its_own() -> None:
    table = pl.DataFrame(
        {
            "attack": ["double_voting", "lazy_votes"],
            "attackers": [2, 3],
            "validators": [10, 7],
            "weight_percent": [20.0, 300 / 7],
            "lost_percent": [70.0, 0.0],
            "blocks_per_s": [17.0, 4.5],
            "gap_ns": [65 * 10**6, 400 * 10**6],
        }
    ).with_columns(seed=1, served_percent=None, lower_bounds=None)
    pace, _, cost = experiments.plot_attacks(table).axes
    labels = words(pace.get_yticklabels())
    burned = dict(zip(labels, (bar.get_width() for bar in cost.patches), strict=True))
    assert burned["lazy votes\n3 of 7 validators, 42.9 % of the weight"] == 0
    assert burned["double voting\n2 of 10 validators, 20 % of the weight"] > 0


def test_attacks_are_measured_only_where_there_is_one() -> None:
    with pytest.raises(ValueError, match=r"smoke: .* `adversaries`"):
        experiments.measure_attacks(["smoke"])


@pytest.mark.integration
def test_the_capacity_has_a_tick_at_each_trial_and_forecasts_in_per_cent() -> None:
    found = open_capacity(EARLIER_RESULTS / "capacity")
    axis = Figure().subplots()
    assert found.plot(ax=axis) is axis.figure
    ticks = sorted([*axis.get_xticks(), *axis.get_xticks(minor=True)])
    assert ticks == found.frame().filter(pl.col("doubled").is_null())["load"].sort().to_list()
    assert {"0.477", "1", "3.82"} <= set(words(axis.get_xticklabels()))
    assert words(axis.get_legend().texts)[0].startswith("uplink for transaction batches: bottle")
    # By hand, the busiest uplink is 24.5 % busy with one million agents.
    ahead = found.forecast_frame().row(0, named=True)
    assert ahead["lower_percent"] < 245 < ahead["upper_percent"]
    assert "3.82x passes, 4.2x fails" in repr(found)


@pytest.mark.integration
def test_depths_have_error_bars_and_a_legend_outside() -> None:
    depths = experiments.measure_dht("depth", nodes=1024, lookups=200, replicates=2)
    figure = experiments.plot_dht("depth", depths)
    assert [axis.get_legend() for axis in figure.axes] == [None, None]
    assert len(figure.axes[1].containers) == len(figure.legends[0].texts) == 5


@pytest.mark.integration
def test_protocols_have_their_own_markers_and_plain_numbers() -> None:
    figure = experiments.plot_protocols(experiments.measure_protocols([4, 7]))
    figure.draw_without_rendering()
    assert len({line.get_marker() for line in figure.axes[1].lines}) == 6
    assert {"100", "200"} <= set(words(figure.axes[0].get_yticklabels()))


def test_hotstuff_keeps_its_colour_and_no_point_is_shifted() -> None:
    def compared(part: str, case: str) -> rows.ComparedValue:
        return rows.ComparedValue(part, case, 6, 5, 5, 0, 1)

    parts, kinds = ("delays a block", "messages a block"), ("creto", "hotstuff")
    steps = rows.frame(compared(part, kind) for part in parts for kind in kinds)
    left, _, right = plots.draw_steps(steps, rows.frame([compared("clique", "chained")])).axes
    colours = {line.get_label(): line.get_color() for line in left.lines}
    assert {line.get_color() for line in right.lines} == {colours["HotStuff"]} != {colours["Creto"]}
    assert {x for line in left.lines for x in line.get_xdata()} == {6}


def test_a_comparison_far_off_the_scale_gets_an_arrow() -> None:
    found = [("delays, cut", "p99", 1, 362, 100, 1, 9), ("waits", "M/M/1", 1, 1, 2, 1, 9)]
    (axis,) = experiments.plot_validation(rows.frame(rows.ComparedValue(*x) for x in found)).axes
    assert words(axis.texts) == ["-262 standard errors"]
    assert words(axis.get_yticklabels())[0] == "delay with a truncated tail"


def test_conflicting_commits_are_numbered_by_their_history() -> None:
    blocks = pl.DataFrame({"block": [1, 2, 3, 4, 5], "parent": [0, 1, 1, 3, 2]})
    commits = blocks.with_columns(height=pl.Series([1, 2, 2, 3, 3]), time_ns="block")
    assert _branches(commits, blocks) == {2: 1, 3: 2, 4: 2, 5: 1}
    assert _branches(commits.head(2), blocks) == {}


def test_a_replay_marks_attackers_and_histories_and_keeps_its_labels_whole() -> None:
    start, end = 3_190_029_825, 3_290_029_825
    events = (
        ReplayEvent(start, "committed", 0, branch=1),
        ReplayEvent(end, "committed", 1, branch=2),
        ReplayEvent(end, "violated", 1, note="agreement"),
    )
    numbers = dict.fromkeys(("source", "destination"), pl.Int64)
    messages = pl.DataFrame(
        schema=numbers | dict.fromkeys(("reason", "kind", "outcome"), pl.String)
    )
    figure = spacetime.draw(
        Scene(Stretch(0, 0, start, end), 3, events, messages, (2,)), 1, range(3)
    )
    figure.draw_without_rendering()
    (axis,) = figure.axes
    (label,) = axis.texts
    assert label.get_text() == "agreement violated"
    assert label.get_window_extent().x1 < axis.get_window_extent().x1
    assert words(axis.get_yticklabels()) == ["0", "1", "2 (attacker)"]
    assert "3,200" in words(axis.get_xticklabels())
    assert len({line.get_color() for line in axis.lines if "branch" in line.get_label()}) == 2
