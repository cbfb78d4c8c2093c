"""Identities with little or no stake can neither hold up block sync nor fill honest blocks."""

from pathlib import Path
from typing import Any

import pytest

from tests.engine.worlds import WEST, ran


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
