"""The lines that `run` and `show` print before a verdict, also of runs that the release stored."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest
from click.testing import Result
from typer.testing import CliRunner

from sim import load_scenario, open_run
from sim.cli.main import app
from sim.record.histogram import AtLeast
from sim.record.runs import ReplicateResult, RunError
from sim.record.unfinished import ended_ns
from sim.study.headlines import headlines
from sim.study.overview import results_of
from tests.engine.worlds import AGENTS, SECOND, WEST, Ran, ran, scenario
from tests.record.test_summary import small_run

STORED = Path(__file__).resolve().parents[1] / "release" / "stored"


def call(*args: object) -> Result:
    return CliRunner().invoke(app, [str(arg) for arg in args])


def lines(done: Ran) -> dict[str, str]:
    asked = load_scenario(done.run.path / "scenario.yaml")
    return dict(headlines(done.run, asked, done.outcome.results[0]))


def test_a_halted_chain_is_said_to_stand_still_and_why(tmp_path: Path) -> None:
    fault = {"kind": "crash", "nodes": {"ids": [2, 3]}, "at": "3 s"}
    found = lines(ran(tmp_path, duration="20 s", agents=AGENTS, faults=[fault]))
    assert found["halted"].startswith("since 2.9")
    assert found["halted"].endswith("level 67 % needs more than the 50 % that still vote")
    # Half of all were submitted between the halt and second 13.
    assert "latency p50 > 7 s, p99 > 17 s" in found["transactions"]
    assert "overloaded" not in found


def test_an_overload_names_the_station_that_fills_up(tmp_path: Path) -> None:
    flow = {"size": "20 KiB", "arrivals": {"kind": "poisson", "rate": "4 /s"}}
    agents = {"count": 60, "placement": [WEST], "workload": {"transactions": flow}}
    done = ran(tmp_path, duration="12 s", agents=agents, network={"bandwidth": "40 Mbit/s"})
    found = lines(done)
    assert found["overloaded"].startswith("from ")
    assert "nearest to its limit: " in found["overloaded"]
    assert "batches of every validator" in found["busiest"]
    metrics = done.outcome.results[0].metrics
    assert isinstance(metrics["commit_latency_p99_ns"], AtLeast)
    assert done.metric("transactions_pending") > 500


@pytest.mark.parametrize(
    ("signing", "guard", "words"),
    [
        (75, False, "level 82 % needs more than the 75 % that still vote; `quorum.liveness_guard`"),
        (75, True, "level 82 % needs more than the 75 % that still vote"),
        (60, False, "level 82 % needs more than the 60 % that still vote"),
        (90, False, "since 3.1 s"),
    ],
)
def test_a_guard_is_named_where_it_would_have_helped(
    signing: int, guard: bool, words: str, tmp_path: Path
) -> None:
    weights = {"signing_weight": signing, "quorum": 82, "total_weight": 100, "level": 2}
    run = small_run(tmp_path, [("ending", weights)])
    figures = {"halted_since_ns": 3_100_000_000}
    result = ReplicateResult(0, 0, "complete", "met", 60 * SECOND, {}, figures)
    asked = scenario(tmp_path, quorum={"liveness_guard": guard})
    said = dict(headlines(run, asked, result))["halted"]
    assert words in said
    assert ("liveness_guard" in said) == ("liveness_guard" in words)


def test_a_table_whose_file_is_gone_is_an_error_and_one_without_rows_is_empty() -> None:
    assert open_run(STORED / "split").table("levels").collect().is_empty()
    told = call("timeline", STORED / "split")
    assert told.exit_code == 2
    assert re.search(r"table 'faults' had \d+ rows", told.stderr)


def test_runs_that_the_release_stored_open_show_and_compare() -> None:
    """They lack tables and metrics that came later: those are not recorded, the rest is there."""
    path = STORED / "split"
    run = open_run(path)
    for later in ("ending", "slashes"):
        assert later not in run.tables()
        with pytest.raises(RunError, match="was not recorded"):
            run.table(later)
    assert ended_ns(run.table) is None
    assert run.table("blocks").collect().height > 100
    stored: dict[str, Any] = dict(results_of(run).by_place[0, 0].result.metrics)
    assert "commit_share_ppm" not in stored
    shown = call("show", path, "--metric", "commit_share", "--metric", "blocks_committed")
    assert shown.exit_code == 0, shown.output
    assert f"{stored['blocks_committed']}" in shown.stdout
    assert re.search(r"1 met +1 +not recorded", shown.stdout)
    compared = call("compare", path, path)
    assert compared.exit_code == 0, compared.output


def test_run_prints_the_headlines_before_the_verdict(tmp_path: Path) -> None:
    asked = scenario(tmp_path, duration="2 s", agents=AGENTS)
    (tmp_path / "brief.yaml").write_text(asked.to_yaml())
    said = call("run", tmp_path / "brief.yaml", "--out", tmp_path / "out").stdout.splitlines()
    begins = ("blocks ", "transactions ", "messages ", "busiest ", "verdict: ")
    places = [next(i for i, line in enumerate(said) if line.startswith(b)) for b in begins]
    assert places == sorted(places)
    assert max(len(said[place]) for place in places) <= 80
