"""The words of the pages on accuracy and on bug searches are true of the stored figures."""

from __future__ import annotations

import polars as pl
import pytest

from notebooks.evidence import deployments, incidents
from notebooks.evidence.bug_searches import scored_searches
from notebooks.evidence.catalogue import MEASUREMENTS
from notebooks.evidence.measurement import ORIGIN
from tests.search.explore.scoring.mutants import CAUGHT, OBVIOUS, RAISES, SURVIVED
from tests.support.figures import unless_outdated, within_tolerance


def stored(name: str) -> pl.DataFrame:
    return MEASUREMENTS[name].stored().drop(ORIGIN)


def published(deployment: str) -> list[dict]:
    return stored("published").filter(deployment=deployment).to_dicts()


def test_real_deployments_are_mostly_slower_than_their_simulation() -> None:
    latencies = stored("published")
    assert latencies["ratio"].lt(1).mean() > 2 / 3
    assert latencies.filter(is_within=False)["ratio"].lt(1).mean() > 2 / 3


def test_the_details_of_the_implementations_improve_the_agreement() -> None:
    latencies = stored("published")
    assert latencies["is_within"].sum() > latencies["is_bare_within"].sum()


def test_the_order_of_leaders_can_explain_the_misses_with_three_crashes() -> None:
    for row in published("2-chain/10-3") + published("3-chain/20-3"):
        assert row["simulated_least_ms"] < row["published_ms"] < row["simulated_most_ms"]


def test_slow_start_overshoots_with_fifty_validators() -> None:
    for row in published("3-chain/50"):
        assert row["bare_ms"] < row["published_ms"] < row["simulated_ms"]


def test_the_explained_misses_are_those_of_the_data() -> None:
    readme = (deployments.FOLDER / "README.md").read_text("utf-8")
    section = readme.partition("## What is known about the misses")[2].partition("\n## ")[0]
    first_cells = [line.split("|")[1] for line in section.splitlines() if line.startswith("| `")]
    explained = {name.strip("` ") for cell in first_cells for name in cell.split(",")}
    assert explained == set(stored("published").filter(is_within=False)["deployment"])


def test_every_incident_is_published_and_has_a_scenario_that_cites_its_source() -> None:
    replays = stored("incidents")
    assert set(replays["scenario"]) == {file.stem for file in incidents.FOLDER.glob("*.yaml")}
    assert replays["scenario"].equals(incidents.reported()["scenario"])
    assert set(replays["verdict"]) == {"met"}
    for name, source in replays.select("scenario", "source").rows():
        assert f"# Source: {source}" in (incidents.FOLDER / f"{name}.yaml").read_text("utf-8")


def test_a_replay_that_misses_is_milder_for_consensus_and_harsher_for_ipfs() -> None:
    for miss in stored("incidents").filter(is_within=False).to_dicts():
        is_more_better = miss["unit"] in ("/s", "blocks")
        is_milder = (miss["ratio"] > 1) == is_more_better
        assert is_milder == (miss["system"] != "IPFS"), miss["scenario"]


def test_the_explained_incidents_are_those_that_miss() -> None:
    lines = (incidents.FOLDER / "README.md").read_text("utf-8").splitlines()
    explained = {line.split("`")[1] for line in lines if line.startswith("| `")}
    assert explained == set(stored("incidents").filter(is_within=False)["scenario"])


def test_systems_that_a_scenario_describes_completely_are_close() -> None:
    assert stored("tcp").filter(pl.col("bytes") >= 100_000)["error"].abs().max() < 0.1
    assert stored("etcd")["error"].abs().max() < 0.2


def test_pbft_is_close_to_bft_smart_in_calm_and_after_partitions() -> None:
    cases = stored("bft_smart").with_columns(pl.col("error").abs())
    assert cases.filter(measure="latency_ms")["error"].median() < 0.1
    recoveries = cases.filter(pl.col("tcp_rto_max_ms").is_null(), measure="resume_ms")
    assert recoveries.height == 2
    assert recoveries["error"].max() < 0.4


def test_pbft_collapses_and_catches_up_roughly_as_bft_smart_does() -> None:
    cases = {row["case"]: row for row in stored("bft_smart").iter_rows(named=True)}
    assert cases["overloaded"]["simulated"] < cases["saturated"]["simulated"] / 4
    for case in ("restart", "overloaded"):
        assert 0.5 < cases[case]["simulated"] / cases[case]["real"] < 2


def test_the_misses_against_bft_smart_are_those_that_the_page_explains() -> None:
    misses = stored("bft_smart").filter(pl.col("error").abs() > 0.25)
    assert set(misses.select("case", "tcp_rto_max_ms").rows()) == {
        ("split_12s", 1_000),
        ("leader_frozen", None),
        ("restart", None),
    }


def test_only_the_truncated_tail_disagrees_with_theory() -> None:
    theory = stored("theory")
    assert theory["cases"].sum() - theory["agree"].sum() == 1
    different = theory.filter(pl.col("agree") < pl.col("cases"))
    assert different["part"].to_list() == ["delay with a truncated tail"]


def test_the_search_finds_most_planted_bugs_but_not_all() -> None:
    assert 0.5 < scored_searches(stored("baseline_mutants"))["outcome"].eq(CAUGHT).mean() < 1
    assert stored("known_flaws")["outcome"].eq(CAUGHT).mean() > 0.5


def test_a_score_leaves_out_what_any_run_shows_and_what_has_its_own_tactic() -> None:
    searches = pl.DataFrame(
        {
            "outcome": [OBVIOUS, RAISES, CAUGHT, CAUGHT, SURVIVED],
            "has_own_tactic": [False, False, False, True, False],
        }
    )
    assert scored_searches(searches)["outcome"].to_list() == [CAUGHT, SURVIVED, SURVIVED]


@pytest.mark.slow
@pytest.mark.replay
@unless_outdated("published")
@pytest.mark.parametrize("name", ["unbatched/10", "comet/10", "2-chain/10"])
def test_a_new_run_gives_the_stored_latencies(name: str) -> None:
    expected = [within_tolerance(row) for row in published(name)]
    assert deployments.latencies(name).to_dicts() == expected
