"""`explore` finds the flaws of the benchmark, and `flaws` keeps an honest score."""

from types import SimpleNamespace

import polars as pl
import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.search.explore.scoring import flaws as benchmark
from sim.search.explore.scoring.flaws import Flaw, FlawScore, FlawSearch, known_flaws

QUICK = ("dbft1_fork", "pbft_lost", "streamlet_two", "dbft2_lock")
"""The flaws that take about a second to find."""


@pytest.mark.integration
@pytest.mark.parametrize("name", QUICK)
def test_the_search_finds_a_quick_flaw(name):
    (search,) = sim.flaws(name, seeds=1, workers=0).searches
    assert search.finding == {"fork": "conflict", "stall": "standstill"}[search.flaw.effect]


@pytest.mark.slow
@pytest.mark.parametrize("flaw", known_flaws(), ids=lambda flaw: flaw.name)
def test_a_mended_twin_raises_no_alarm(flaw):
    assert sim.flaws(flaw.name, minutes=0.05, seeds=1, mended=True, workers=0).passed


def score_of(findings, *, mended=False):
    searches = [
        FlawSearch(Flaw(name, "fork", "published", name == "new"), seed, found, "", seed, 1.0, 1)
        for name, each in findings.items()
        for seed, found in enumerate(each, 1)
    ]
    return FlawScore(tuple(searches), 2, 5, mended)


def test_a_flaw_counts_under_four_of_five_seeds_and_an_error_does_not():
    hit = ["conflict"]
    score = score_of({"a": hit * 4 + [""], "b": hit * 3 + ["", "error"], "new": hit * 5})
    assert (score.found, score.passed) == (["a", "new"], False)
    assert score.card().lines == [
        ("known", "1 of 2 found; missed: b"),
        ("held out", "1 of 1 found"),
    ]
    assert score.card().table.rows[0] == [
        "a",
        "published",
        "conflict",
        "4 of 5",
        "2.5",
        "4.0",
        "1.0",
    ]


def test_one_alarm_fails_the_mended_twins():
    assert score_of({"a": [""] * 5}, mended=True).passed
    score = score_of({"a": [""] * 4 + ["error"]}, mended=True)
    assert (score.passed, score.card().lines[0][1]) == (False, "1 of 1 raised an alarm; alarms: a")


@pytest.mark.integration
def test_the_command_writes_each_search_and_fails_on_a_miss(tmp_path, monkeypatch):
    asked = []

    def nothing(kind, minutes, *, seed, **options):
        asked.append((kind.rpartition(":")[2], minutes, seed))
        counts = {"seconds": 1.0, "cpu_s": 1.0, "schedules": 9}
        return SimpleNamespace(finding="", strategy="", interrupted=False, **counts)

    monkeypatch.setattr(benchmark, "explore", nothing)
    words = ["flaws", "fab", "--seeds", "2", "--out", str(tmp_path)]
    assert CliRunner().invoke(app, words).exit_code == 1
    assert CliRunner().invoke(app, [*words, "--mended"]).exit_code == 0
    assert asked == [("Flawed", 2, 1), ("Flawed", 2, 2), ("Mended", 2, 1), ("Mended", 2, 2)]
    rows = pl.read_parquet(tmp_path / "flaws/flawed.parquet").select("name", "seed").rows()
    assert rows == [("fab", 1), ("fab", 2)]
    wrong = CliRunner().invoke(app, ["flaws", "zyzyva"])
    assert wrong.exit_code == 2
    assert "did you mean `zyzzyva`" in wrong.output
