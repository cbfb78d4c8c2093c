"""The hunt works on any run, hides the ground truth from detectors, and keeps proof apart."""

from __future__ import annotations

import polars as pl
import pytest

import sim

pytestmark = pytest.mark.integration

TINY = {
    "further_runs": False,
    "duration": "2 s",
    "validators": {"count": 7, "placement": ["aws:us-east-1"]},
    "consensus": {"timer_base": "300 ms", "min_block_interval": "50 ms", "leader": "reshuffled"},
}
CHEATED = TINY | {"adversaries": [{"kind": "double_vote", "nodes": {"ids": [1, 3]}}]}


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    return sim.run(CHEATED, tmp_path_factory.mktemp("cheated"))


def test_signatures_prove_an_attack(run):
    hunt = sim.hunt(run.path)
    assert hunt.verdicts()["validator", "level"].rows() == [(1, "proven"), (3, "proven")]
    assert not hunt.skipped


def test_a_custom_detector_is_scored_and_can_only_suspect(run):
    def mine(logs):
        return pl.DataFrame({"validator": [1, 2, 2, None], "is_proven": True})

    scores = run.hunt([mine]).score()
    assert scores.head(4).rows() == [
        (0, "none", None, "not flagged", None),
        (1, "double_vote", 0, "suspected", "mine"),
        (2, "none", None, "suspected", "mine"),
        (3, "double_vote", 0, "not flagged", None),
    ]
    assert run.hunt([]).verdicts().is_empty()


@pytest.mark.parametrize("table", ["faults", "fault_effects", "violations", "pauses", "traffic"])
def test_a_detector_cannot_read_what_only_the_simulator_knows(run, table):
    with pytest.raises(KeyError, match="operators have no table"):
        run.hunt([lambda logs: logs[table]])


def test_columns_that_depend_on_who_is_honest_are_hidden(run):
    assert not {"status", "committed_s"} & set(run.hunt([]).logs["blocks"].columns)


def test_a_missing_replicate_is_refused(run):
    with pytest.raises(sim.RunError, match="no replicate 1"):
        run.hunt(replicate=1)


@pytest.mark.parametrize("window", [None, {"from": "1 s", "to": "1500 ms", "detail": "blocks"}])
def test_without_a_whole_log_of_restarts_nothing_is_proven(window, tmp_path):
    record = {"detail": "rounds", "window": window}
    hunt = sim.run(CHEATED | {"record": record}, tmp_path).hunt()
    assert hunt.verdicts()["validator", "level"].rows() == [(1, "suspected"), (3, "suspected")]
    assert "mute_leaders" in hunt.skipped


@pytest.mark.parametrize("kind", ["hotstuff", "pbft", "tendermint", "mysticeti"])
def test_nobody_is_flagged_in_an_honest_run_of_another_protocol(kind, tmp_path):
    scenario = TINY | {"protocol": {"kind": kind}, "consensus": {}, "clients": {"rate": "20 /s"}}
    assert sim.run(scenario | {"duration": "500 ms"}, tmp_path).hunt().findings.is_empty()


def test_a_run_without_a_block_flags_nobody(tmp_path):
    down = {"kind": "crash", "nodes": "all", "at": "0 s"}
    assert sim.run(TINY | {"faults": [down]}, tmp_path).hunt().findings.is_empty()
