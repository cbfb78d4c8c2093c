"""Every view of a paired difference shows what the data leaves open."""

from dataclasses import replace
from math import nan
from types import SimpleNamespace

import pytest

import sim
from sim.analysis.paired import difference
from sim.analysis.results import metric_of
from sim.analysis.study_frames import differences
from sim.analysis.sweep_axes import Study
from sim.export.report.study import study_section
from sim.settings.quantities import Approximate, AtLeast

S = 10**9
RECOVERY = metric_of("agent_recovery_time")


def between(least_s, most_s):
    return Approximate(most_s * S, least_s * S, most_s * S)


def paired(left, right):
    def replicates(values):
        results = [SimpleNamespace(metrics={RECOVERY.name: v}, tables=object()) for v in values]
        return dict(enumerate(results))

    return difference(0, (), RECOVERY, replicates(left), replicates(right), 0.95)


@pytest.mark.parametrize(
    ("left", "right", "cells"),
    [
        (5 * S, 6 * S, ["5 s", "6 s", "1 s", "+20 %"]),
        (5 * S, between(3, 15), ["5 s", "3 s to 15 s", "-2 s to 10 s", ""]),
        (5 * S, between(6, 15), ["5 s", "6 s to 15 s", "1 s to 10 s", "+20 % to +200 %"]),
        (between(4, 8), 2 * S, ["4 s to 8 s", "2 s", "-6 s to -2 s", "-75 % to -50 %"]),
        (between(0, 2), 4 * S, ["0 ns to 2 s", "4 s", "2 s to 4 s", ""]),
        (5 * S, between(5.999, 6.001), ["5 s", "6 s", "999 ms to 1.001 s", "+20 %"]),
        (9 * S, between(9.7, 9.76), ["9 s", "9.7 s", "700 ms to 760 ms", "+7.8 % to +8.4 %"]),
        (5 * S, AtLeast(9 * S), ["5 s", "> 9 s", "> 4 s", ""]),
    ],
)
def test_the_cells_of_a_single_pair(left, right, cells):
    row = paired([left], [right])
    assert [*row.mean_texts(), row.change_text(), row.relative_text()] == cells
    assert row.shows_range == any(" to " in cell for cell in cells)


@pytest.mark.parametrize(
    ("other", "mean", "relative"),
    [(8 * S, "6 s to 10 s", "+50 % to +150 %"), (AtLeast(8 * S), "> 6 s", "")],
)
def test_a_mean_keeps_the_ranges_of_its_values(other, mean, relative):
    row = paired([4 * S] * 20, [between(4, 12), other] * 10)
    assert row.mean_texts() == ["4 s", mean]
    assert row.relative_text() == relative


def test_a_relative_range_does_not_settle_a_sign_that_the_scatter_leaves_open():
    row = paired([4 * S, 4 * S], [between(4, 12), 8 * S])
    assert row.may_be_chance
    assert row.relative_text() == ""


def test_an_estimated_share_keeps_its_nines():
    row = paired([10**6], [Approximate(999_700, 999_690, 999_710)])
    assert replace(row, metric=metric_of("served_in_time")).mean_texts() == ["100 %", "99.97 %"]


@pytest.fixture(scope="module")
def study(tmp_path_factory):
    """At the second point, the outage outlasts the run."""
    settings = {
        "duration": "4 s",
        "validators": {"count": 4},
        "agents": {
            "count": 100,
            "retries": {"limit": 0},
            "failover": None,
            "workload": {"messages": {"arrivals": {"kind": "poisson", "rate": "5 /s"}}},
        },
        "faults": [{"kind": "crash", "nodes": {"share": "100 %"}, "at": "1 s", "until": "2 s"}],
        "expect": [{"metric": "agent_recovery_time", "at_most": "2 s"}],
        "sweep": {"grid": {"faults.0.until": ["2 s", "9 s"]}},
    }
    folder = tmp_path_factory.mktemp("study")
    return sim.run_study(sim.load_scenario(settings), folder, workers=0, progress=False)


@pytest.mark.integration
def test_a_study_marks_a_lower_bound_in_its_frame_and_its_report(study):
    assert differences(Study(study), RECOVERY)["has_lower_bound"].to_list() == [True]
    (row,) = study_section(study, with_figures=False)["pairs"]
    ((text, _),) = row["values"]
    assert text.startswith("> ")


@pytest.mark.integration
def test_the_picture_draws_only_the_change_that_is_certain(study):
    rows = [paired([5 * S], [between(least_s, 15)]) for least_s in (3, 6)]
    rows.append(paired([5 * S, 5 * S], [4 * S, 9 * S]))
    comparison = replace(sim.compare(study, study), differences=rows)
    (axes,) = comparison.plot().axes
    assert [bar.get_width() for bar in axes.patches] == pytest.approx([nan, 20, nan], nan_ok=True)
    remarks = [label.get_text().partition("(")[2] for label in axes.get_yticklabels()]
    assert remarks == ["change: -2 s to 10 s)", "+20 % to +200 %)", "no clear difference)"]
