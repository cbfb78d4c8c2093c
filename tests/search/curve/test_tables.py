"""Measured points as papers state them: their units, and their place beside simulated curves."""

from __future__ import annotations

from pathlib import Path

import polars as pl
import pytest

import sim
from sim.plots.curve import plot_curves
from sim.search.curve.curves import colour_indices, measured_line
from sim.search.curve.measured import read_points


@pytest.mark.parametrize(
    ("header", "cell", "per_s"),
    [
        ("Throughput (ktx/s)", "7.5", 7_500),
        ("Throughput [KTx/sec]", "7.5", 7_500),
        ("Throughput (kTPS)", "7.5", 7_500),
        ("Throughput (k ops/s)", "7.5", 7_500),
        ("Throughput (x1000 tx/s)", "7.5", 7_500),
        ("Throughput (thousands)", "7.5", 7_500),
        ("Throughput (Mops/s)", "1.5", 1_500_000),
        ("Throughput (kreq/min)", "6", 100),
        ("Throughput", "7.5 ktx/s", 7_500),
        ("Throughput (ktx/s)", "75 tx/s", 75),
        ("Throughput (Messages/s)", "75", 75),
        ("Throughput (peak tx/s)", "75", 75),
    ],
)
def test_a_rate_in_thousands_keeps_its_size(header: str, cell: str, per_s: int) -> None:
    (series,) = read_points(pl.DataFrame({header: [cell], "latency_ms": [200]}))
    assert series.points[0].committed == pytest.approx(per_s)


@pytest.mark.parametrize("unit", ["MB/s", "Mbit/s", "Gbps", "KiB/sec"])
def test_bytes_are_not_taken_for_transactions(tmp_path: Path, unit: str) -> None:
    (tmp_path / "runs.csv").write_text(f"Throughput ({unit}),latency_ms\n50,200\n")
    with pytest.raises(sim.ScenarioErrors, match="expected transactions per second"):
        read_points(tmp_path / "runs.csv")


def test_measured_points_take_the_colour_of_the_protocol_that_they_name() -> None:
    curves = {
        f"curve {kind}": sim.load_scenario({"protocol": {"kind": kind}, "validators": {"count": 4}})
        for kind in ("hotstuff", "simplex")
    }
    names = ["Simplex", "Jolteon", "HotStuff", "HotStuff"]
    table = {"system": names, "n": [4, 4, 4, 7], "tps": [9] * 4, "latency_ms": [200] * 4}
    measured = read_points(pl.DataFrame(table))
    assert list(colour_indices(measured, curves).values()) == [1, 2, 0, 3]


@pytest.mark.parametrize(("overloaded_ms", "scale"), [(900, "linear"), (2_400, "log")])
def test_the_axes_hide_no_point(overloaded_ms: int, scale: str) -> None:
    table = {"tps": [1_000, 8_000, 8_200], "latency_ms": [190, 230, overloaded_ms]}
    (series,) = read_points(pl.DataFrame(table))
    (axes,) = plot_curves([measured_line("", series, 0)], "mean").axes
    low, high = axes.get_ylim()
    assert low < 190 < overloaded_ms < high
    assert axes.get_xlim()[1] > 8_200
    assert axes.get_yscale() == scale


@pytest.mark.parametrize(("typo", "role"), [("througput", "committed"), ("nodse", "validators")])
def test_a_misspelled_column_is_not_passed_over_in_silence(typo: str, role: str) -> None:
    table = {"validators": [4], "offered": [900], "committed": [800], "latency_ms": [200]}
    assert not read_points(pl.DataFrame(table | {"runs": [5]}))[0].notes
    (note,) = read_points(pl.DataFrame(table).rename({role: typo}))[0].notes
    assert f"no `{role}` column" in note
    assert f"Unused columns: `{typo}`" in note


def test_a_load_that_counts_the_clients_of_crashed_validators_is_recognised() -> None:
    seven, ten, _ = read_points("published/points.csv", {"system": "mysticeti"})
    assert [round(each.offered) for each in seven.points] == [7_143, 42_857]
    assert [round(each.offered) for each in ten.points] == [8_000, 40_000]
    assert "80 % of each load was committed" in ten.notes[0]
    others = read_points("published/points.csv", {"system": ["tusk", "bullshark", "two_chain"]})
    assert not any(each.notes for each in others)
