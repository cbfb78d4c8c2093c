"""After a change of one line, each notebook analyses a network unlike its example."""

from __future__ import annotations

import pytest

import sim
from tests.notebooks.cells import run_cells

NAMES = ["alder", "birch", "$\\cedar$", "elm", "fir"]
CALM = {
    "schema": "creto-sim/2",
    "duration": "7 s",
    "validators": {"count": 5, "placement": ["aws:eu-west-1", "aws:eu-north-1", "aws:us-east-1"]},
    "consensus": {"timer_base": "600 ms", "min_block_interval": "200 ms"},
}
AGENTS = {"count": 40, "workload": {"messages": {"arrivals": {"kind": "poisson", "rate": "2 /s"}}}}


@pytest.fixture(scope="module")
def attacked(tmp_path_factory):
    folder = tmp_path_factory.mktemp("own")
    roster = folder / "validators.csv"
    roster.write_text(
        "name,region,stake\n" + "".join(f"{name},aws:eu-west-1,1000000\n" for name in NAMES)
    )
    scenario = sim.load_scenario(CALM | {"validators": {"file": str(roster)}, "agents": AGENTS})
    return sim.run(scenario.with_attack("double_vote", nodes={"ids": [3]}, start="1 s"), folder)


@pytest.fixture(scope="module")
def idle(tmp_path_factory):
    return sim.run(CALM, tmp_path_factory.mktemp("idle"))


@pytest.fixture(params=["attacked", "idle"])
def run(request):
    return request.getfixturevalue(request.param)


def test_validators_have_their_own_names_or_their_numbers(attacked, idle):
    assert list(attacked.validator_names().values()) == NAMES
    assert list(idle.validator_names().values()) == list("01234")


def test_a_calm_chain_has_no_pause_and_nobody_waits(run):
    book = run_cells("main_run", run)
    assert book["waits"]["wait_s"].max() < 1.2
    assert book["missed"].is_empty()


def test_the_hunt_names_exactly_the_attackers(attacked, idle):
    assert run_cells("find_the_attackers", attacked)["accused"] == {3}
    assert run_cells("find_the_attackers", idle)["accused"] == set()


def test_the_bill_is_that_of_the_own_run(run):
    assert run_cells("targets", run)["items"]["usd"].sum() == pytest.approx(run.cost().total_usd)


def test_one_of_five_equal_validators_has_a_fifth_of_the_weight(attacked, idle):
    for each, percent in ((attacked, 20), (idle, 0)):
        peak = run_cells("price_of_a_halt", each)["at_their_peak"]
        assert peak["weight_percent"].item() == pytest.approx(percent)


def test_a_safe_run_has_one_history(run):
    book = run_cells("forks", run)
    assert (len(book["leaves"]), book["conflicts"].height) == (1, 0)


def test_a_light_load_has_no_storm(attacked, idle):
    assert run_cells("retry_storm", attacked)["summary"]["bad_seconds"].item() == 0
    with pytest.raises(ValueError, match="needs agents"):
        run_cells("retry_storm", idle)


def test_the_requests_add_up(attacked):
    assert set(run_cells("validation", attacked)["balance"]["remainder"]) == {0}


@pytest.mark.slow
def test_a_replica_in_each_region_keeps_lookups_at_home(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    book = run_cells("finding_agents", sim.load_scenario(CALM | {"agents": AGENTS}))
    assert book["work"]["crossings_per_lookup"][-1] == 0


@pytest.mark.slow
def test_hotstuff_is_slower_than_pbft_on_the_own_network(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    book = run_cells("protocols", sim.load_scenario(CALM | {"duration": "3 s"}))
    assert book["gaps"]["hotstuff"].lower > 0
