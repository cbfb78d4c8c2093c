"""The notebook of the findings agrees with its stored data, and that data with new runs."""

from __future__ import annotations

from pathlib import Path

import polars as pl
import pytest

import sim
from sim.docs.findings import measure
from sim.docs.findings.__main__ import DATA, main
from sim.docs.findings.measure import CLOSED, CODED, READ, REPAIRED, FindingsGrid

REMAKE = "run python -m sim.docs.findings"


def stake(design: str, goal: str, *, is_full: bool = False) -> float:
    prices = pl.read_parquet(DATA / "prices.parquet").filter(design=design, goal=goal)
    return float(prices.filter((pl.col("table") == "full size") == is_full)["stake"].item())


def test_the_data_covers_the_grid_and_respects_the_arithmetic() -> None:
    prices = pl.read_parquet(DATA / "prices.parquet")
    rows = [
        (t, name, goal) for t, name, _, a in FindingsGrid.shipped().cells() for goal in a["goals"]
    ]
    assert prices.select("table", "design", "goal").rows() == rows, REMAKE
    assert prices.filter(pl.col("stake") < pl.col("arithmetic")).is_empty()
    assert prices.filter(goal="halt unslashed")["lost"].max() == 0


def test_the_data_bears_out_the_words_of_the_notebook() -> None:
    halt, fork = stake(READ, "halt"), stake(READ, "fork")
    assert (
        stake("Minimum stake a quarter", "halt") < halt < stake("Minimum stake four times", "halt")
    )
    assert stake("Thresholds halved", "halt") <= halt < stake("Thresholds doubled", "halt")
    assert stake("Thresholds halved", "fork") == fork == stake("Thresholds doubled", "fork")
    assert halt < stake(CLOSED, "halt") < 1 / 3
    assert fork < stake(CLOSED, "fork") < 1 / 3


def test_the_data_bears_out_the_words_on_the_coded_design() -> None:
    halt, fork = (stake(CODED, goal, is_full=True) for goal in ("halt unslashed", "fork"))
    for goal, price in (("halt unslashed", halt), ("fork", fork)):
        assert 90 < price / stake("Minimum stake of 1,000", goal) < 110
        assert stake("Votes counted by weight", goal) == pytest.approx(price, rel=0.15)
    assert (
        stake(CODED, "halt", is_full=True) < halt < stake("Latency below 100 ms", "halt unslashed")
    )
    assert stake("Quorum already at 75 %", "fork") > 1.5 * fork


@pytest.mark.slow
@pytest.mark.parametrize("design", [READ, CODED, REPAIRED])
def test_new_runs_give_the_stored_prices(design: str, tmp_path: Path) -> None:
    goals = ["halt", "fork", "slow"]
    again = sim.price_attacks(FindingsGrid.shipped().designs()[design], goals, out=tmp_path)
    assert again["stake"].to_list() == [stake(design, goal) for goal in goals], REMAKE


@pytest.mark.slow
def test_a_tiny_grid_gives_the_notebooks_data(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    tiny = sim.load_scenario(
        {
            "validators": {"count": 4, "placement": ["aws:us-gov-west-1"]},
            "consensus": {"timer_base": "50 ms", "min_block_interval": "20 ms", "epoch_blocks": 6},
            "weights": {"cap": "100 %"},
        }
    )
    fixed = tiny.set({"quorum.adaptive": False})
    coded = tiny.set({"weights.one_vote_each": True})
    rows = ("Fixed quorum",), (CLOSED,), ("Minimum stake of 1,000",)
    grid = FindingsGrid(tiny, coded, fixed, *rows, seeds=1, load_s=1, partition_s=2)
    monkeypatch.setattr(measure, "commit", lambda: "0123abcd")
    for part in (measure.prices, measure.costs, measure.reverts):
        frame = part(grid, print)
        assert frame.columns == pl.read_parquet(DATA / f"{part.__name__}.parquet").columns
        assert frame["commit"].unique().to_list() == ["0123abcd"]


def test_one_design_is_priced_again_and_the_other_rows_stay(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    stored = pl.read_parquet(DATA / "prices.parquet")
    rows = stored.filter(table="remedies", design=REPAIRED).drop("table", "design", "commit")
    answer = rows.with_columns(stake_text=None, left_out=None)
    monkeypatch.setattr(measure, "price_attacks", lambda *_, **__: answer)
    monkeypatch.setattr(measure, "commit", lambda: "0123abcd")
    renewed = measure.with_new_prices(stored, FindingsGrid.shipped(), REPAIRED, print)
    assert renewed.drop("commit").equals(stored.drop("commit"))
    assert renewed.filter(commit="0123abcd").height == rows.height


def test_an_unknown_part_is_refused() -> None:
    with pytest.raises(SystemExit, match="nonesuch: choose from prices, "):
        main(["nonesuch"])
