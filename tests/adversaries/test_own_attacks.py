"""Identities with little or no stake can neither hold up block sync nor fill honest blocks."""

from pathlib import Path
from typing import Any

import pytest

import sim
from sim.engine.probe import Probe
from tests.engine.worlds import MS, SECOND, WEST, ran


def attack(name: str, ids: list[int]) -> list[dict[str, Any]]:
    return [{"kind": f"tests.adversaries.own_attacks:{name}", "nodes": {"ids": ids}}]


@pytest.mark.parametrize("fair", [None, {}])
def test_stakeless_peers_hold_a_request_for_blocks_only_without_fair_queueing(
    fair: Any, tmp_path: Path
) -> None:
    run = ran(
        tmp_path,
        duration="2 s",
        validators={"count": 7, "candidates": {"placement": {WEST: 4}}},
        consensus={"timer_base": "200 ms", "epoch_blocks": 200, "fair_queueing": fair},
        faults=[{"kind": "partition", "groups": [{"ids": [0]}], "at": "100 ms", "until": "400 ms"}],
        adversaries=attack("HoldRequest", [7, 8, 9, 10]),
    )
    behind = run.metric("blocks_committed") - len(run.rows("commits", node=0))
    assert (behind < 3) == (fair is not None)


def test_late_votes_of_invented_views_enter_no_block(tmp_path: Path) -> None:
    sections = {"duration": "1 s", "validators": {"count": 7}}
    run = ran(tmp_path, **sections, adversaries=attack("InventedLateVotes", [0, 1]))
    assert run.metric("blocks_committed") > 10
    assert max(row["late_votes"] for row in run.rows("blocks")) < 7
    assert not run.rows("rejections", reason="attendance_surplus")


def test_validators_of_low_ids_cannot_crowd_out_an_operation(tmp_path: Path) -> None:
    run = ran(
        tmp_path,
        duration="2 s",
        validators={"count": 7},
        consensus={"max_block_operations": 2},
        operations=[{"kind": "top_up", "validator": 6, "amount": 1_000, "at": "300 ms"}],
        adversaries=attack("CrowdOperations", [0, 1]),
    )
    stakes = [row["stake"] for row in run.rows("validators", validator=6)]
    assert max(stakes) - min(stakes) == 1_000


@pytest.mark.parametrize(("fair", "most_s"), [(None, 9), ({}, 6)])
def test_one_validator_cannot_keep_half_of_the_others_from_a_certificate(
    fair: Any, most_s: int
) -> None:
    changes = {"agents": None, "operations": [], "expect": [], "duration": "14 s"}
    regions = ["aws:us-gov-west-1", "aws:us-gov-east-1", "az:usgovtexas", "az:usgovvirginia"]
    changes |= {"validators.count": 20, "validators.placement": [*regions, "aws:eu-central-1"]}
    changes |= {"consensus.fair_queueing": fair, "adversaries": attack("UseUpPulls", [3])}
    # With this seed of the leaders, the attacker leads early.
    changes |= {"consensus.leader_seed": "block"}
    metrics = Probe(sim.load_scenario("designs/repaired", changes)).run().metrics
    assert 4 * SECOND < metrics["longest_commit_gap_ns"] < most_s * SECOND


def test_identities_without_stake_cannot_crowd_out_evidence(tmp_path: Path) -> None:
    double = {"kind": "double_vote", "nodes": {"ids": [3]}, "start": "100 ms", "end": "200 ms"}
    run = ran(
        tmp_path,
        duration="1 s",
        validators={"count": 4, "candidates": {"placement": {WEST: 3}}},
        consensus={"max_block_evidence": 1},
        adversaries=[double, *attack("AccuseThemselves", [4, 5, 6])],
    )
    assert run.rows("evidence", event="punished", offender=3)


def test_the_last_leader_of_an_epoch_can_choose_to_fail_views_of_the_next(tmp_path: Path) -> None:
    sections = {"duration": "4 s", "validators": {"count": 10}}
    consensus = {"timer_base": "200 ms", "leader": "weighted"}
    run = ran(tmp_path, **sections, consensus=consensus, adversaries=attack("GrindLeaders", [3]))
    assert run.metric("longest_commit_gap_ns") > 4 * 200 * MS


@pytest.mark.parametrize(("seed", "least", "most"), [("block", 0.25, 1), ("vrf", 0.09, 0.2)])
def test_a_grinder_leads_only_its_seventh_if_a_vrf_seeds_the_leaders(
    seed: str, least: float, most: float, tmp_path: Path
) -> None:
    scenario = sim.load_scenario("threats/stake_grinding", {"consensus.leader_seed": seed})
    proposers = sim.run(scenario, tmp_path, progress=False).table("blocks").collect()["proposer"]
    assert least < (proposers == 6).mean() < most


def test_the_answer_says_that_a_victim_was_slashed_for_downtime(tmp_path: Path) -> None:
    run = sim.run("threats/framing_by_downtime", tmp_path, progress=False)
    assert "stake was slashed for downtime" in " ".join(str(run).split())
