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
