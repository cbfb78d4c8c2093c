"""The account of a pause, in scenarios whose failed views follow from the order of the leaders.

With `reshuffled`, neighbours lead one after the other. In the main protocol, a leader also
collects the votes of the view before its own, so k absent neighbours cost k + 1 views.
"""

from __future__ import annotations

import shlex
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import pytest

import sim
from sim.analysis.diagnosis import Incident
from sim.analysis.diagnosis.account import FailureKind
from sim.analysis.diagnosis.account_text import account_sentences
from sim.analysis.diagnosis.activity import ValidatorActivity
from sim.analysis.story.incidents import narrate_incidents
from tests.analysis.diagnosis.test_incidents import BASE, SLIGHT, THREE, attack, fault
from tests.export.viewer.test_content import read
from tests.support.simple import simple
from tests.support.stored_runs import without_tables
from tests.tiers import slow_after

pytestmark = [pytest.mark.fixed_leaders, pytest.mark.integration]

IN_TURN = BASE["consensus"] | {"leader": "reshuffled"}
TWO = {"ids": [4, 5]}
BACKLOG = {
    "duration": "5 s",
    "network": {"bandwidth": "40 Mbit/s", "consensus_share": "99 %"},
    "clients": {"rate": "700 /s", "size": "500 B"},
    "faults": [fault("crash", nodes=TWO)],
}


def run_of(folder: Path, **sections: Any) -> sim.Result:
    return sim.run(simple(BASE | {"consensus": IN_TURN, "duration": "3 s"} | sections), folder)


def worst(run: sim.Result) -> Incident:
    """Return the worst incident as the tables alone explain it."""
    incident = run.diagnosis(test=False).incidents[0]
    assert 1 <= len(incident.how) <= 2
    return incident


def failures(incident: Incident) -> list[tuple[FailureKind, int | None, str]]:
    return [(each.failure, each.validator, each.role) for each in incident.account.views]


def keys(causes) -> list[str]:
    return [each.key for each in causes]


ABSENT = {
    FailureKind.DOWN: fault("crash", nodes=TWO),
    FailureKind.FROZEN: fault("freeze", nodes=TWO),
    FailureKind.CUT_OFF: fault("partition", groups=[TWO], until="2 s"),
    FailureKind.BUSY_LINK: fault("throttle", nodes=TWO, bandwidth_left="0.01 %"),
    FailureKind.SILENT: attack("silent", nodes=TWO),
}


@pytest.mark.parametrize("failure", ABSENT)
def test_two_absent_neighbours_cost_three_views(failure: FailureKind, tmp_path: Path) -> None:
    entry = ABSENT[failure]
    is_attack = "start" in entry
    sections = {"adversaries": [entry]} if is_attack else {}
    incident = worst(run_of(tmp_path, faults=[SLIGHT] + [entry] * (not is_attack), **sections))
    roles = [(4, "vote collector"), (4, "leader"), (5, "leader")]
    assert failures(incident) == [(failure, *each) for each in roles]
    assert incident.account.in_a_row
    assert keys(incident.suspects) == ["adversaries.0" if is_attack else "faults.1"]


def test_leaders_that_reach_few_fail_only_their_own_views(tmp_path: Path) -> None:
    selective = attack("selective_send", nodes=TWO, reach="30 %")
    found = failures(worst(run_of(tmp_path, adversaries=[selective])))
    assert set(found) == {(FailureKind.HEARD_BY_FEW, node, "leader") for node in (4, 5)}


def all_failures(run: sim.Result) -> set[tuple[FailureKind, int | None]]:
    pauses = [each for each in run.diagnosis(test=False).incidents if each.account]
    return {(failure, who) for each in pauses for failure, who, _ in failures(each)}


def test_a_leader_that_keeps_a_long_block_interval_is_not_late(tmp_path: Path) -> None:
    settings = {
        "duration": "11 s",
        "validators": {"count": 8, "placement": {"aws:us-east-1": 6, "aws:eu-central-1": 2}},
        "consensus": {"timer_base": "300 ms", "min_block_interval": "200 ms"},
        "faults": [
            {"kind": "partition", "groups": [{"ids": [6, 7]}], "at": "5 s", "until": "20 s"}
        ],
    }
    found = all_failures(sim.run(settings, tmp_path))
    assert found == {(FailureKind.CUT_OFF, 6), (FailureKind.CUT_OFF, 7)}


def split_by_twins(folder: Path, twins: list[int], *sides: list[int]) -> sim.Result:
    pace = {"timer_base": "300 ms", "timer_backoff": 1, "min_block_interval": "100 ms"}
    split = {"kind": "twins", "nodes": {"ids": twins}, "sides": [{"ids": ids} for ids in sides]}
    settings = {
        "duration": "20 s",
        "validators": {"count": 7, "placement": ["aws:us-east-1"]},
        "consensus": pace | {"epoch_blocks": 1000},
        "adversaries": [split | {"start": "3 s"}],
    }
    return sim.run(settings, folder)


@pytest.mark.slow
def test_the_leaders_on_the_other_side_of_a_fork_are_not_late(tmp_path: Path) -> None:
    found = all_failures(split_by_twins(tmp_path, [0, 1, 2], [3, 4], [5, 6]))
    of_honest = {failure for failure, who in found if who in (3, 4, 5, 6)}
    assert of_honest == {FailureKind.OTHER_BRANCH}


@pytest.mark.slow
def test_only_the_side_without_a_quorum_is_cut_off(tmp_path: Path) -> None:
    found = all_failures(split_by_twins(tmp_path, [0, 1], [3, 4, 5], [2, 6]))
    assert found == {(FailureKind.CUT_OFF, 2), (FailureKind.CUT_OFF, 6)}


@pytest.mark.parametrize(
    "peers", [{}, {"dissemination": {"kind": "gossip", "fanout": 4}}], ids=["direct", "gossip"]
)
def test_twins_do_not_join_two_sides_without_a_quorum(
    peers: dict[str, Any], tmp_path: Path
) -> None:
    """Each side has three of seven validators, and a copy of the twin."""
    settings = {
        "duration": "6 s",
        "quorum": {"adaptive": False},
        "validators": {"count": 7, "placement": ["aws:us-east-1"]},
        "consensus": {"timer_base": "300 ms", "min_block_interval": "200 ms", **peers},
        "adversaries": [{"kind": "twins", "nodes": {"ids": [0]}, "start": "1 s", "end": "3 s"}],
    }
    run = sim.run(settings, tmp_path)
    account = worst(run).account
    assert account.without_quorum == ((10**9, 3 * 10**9),)
    assert [(each.failure, len(each.validators)) for each in account.absences] == [
        (FailureKind.CUT_OFF, 3)
    ]
    assert "No side of the partition had a quorum" in run.card().answer


@pytest.mark.slow
def test_the_text_and_the_viewer_give_each_view_its_own_reason(tmp_path: Path) -> None:
    late = attack("delay_proposals", nodes={"ids": [5]}, amount="1 s")
    run = run_of(tmp_path, faults=[fault("crash", nodes={"ids": [4]})], adversaries=[late])
    assert worst(run).how == (
        "Three views in a row failed: two because their leader or vote collector, validator 4, was "
        "down due to the fault “crash” (`faults.0`); and one because its leader, validator 5, "
        "proposed late during the attack “delay proposals” (`adversaries.0`).",
    )
    data = read(run.view())[1]
    views = data["views"]
    drawn = zip(views["why"], views["leader"], views["outcome"], strict=True)
    explained = [(why.split(",")[0], who, data["outcomes"][o]) for why, who, o in drawn if why]
    assert explained == [
        ("because its vote collector", 3, "timed out"),
        ("because its leader", 4, "timed out"),
        ("because its leader", 5, "timed out"),
    ]


@pytest.mark.parametrize(
    "kind", slow_after(1, ["pbft", "hotstuff", "simplex", "alpenglow", "autobahn"])
)
def test_three_crashed_leaders_of_a_baseline_cost_three_views(kind: str, tmp_path: Path) -> None:
    run = run_of(
        tmp_path,
        duration="4 s",
        protocol={"kind": kind},
        validators={"count": 10},
        consensus=IN_TURN | ({"first_leader": {"ids": [0]}} if kind == "pbft" else {}),
        faults=[fault("crash", nodes={"ids": [0, 1, 2]})],
    )
    assert failures(worst(run)) == [(FailureKind.DOWN, node, "leader") for node in (0, 1, 2)]


def test_each_change_of_view_in_pbft_has_its_own_primary(tmp_path: Path) -> None:
    crashes = [fault("crash", nodes={"ids": [0, 1]}, until="2 s")]
    crashes.append(fault("crash", nodes={"ids": [2, 3]}, at="3 s"))
    run = run_of(
        tmp_path,
        duration="5 s",
        protocol={"kind": "pbft"},
        consensus=IN_TURN | {"first_leader": {"ids": [0]}},
        faults=crashes,
    )
    told = narrate_incidents(run.diagnosis(test=False).incidents)
    assert [[view.validator for view in each.account.views] for each, _ in told] == [[0, 1], [2, 3]]
    assert [keys(each.suspects) for each, _ in told] == [["faults.0"], ["faults.1"]]
    assert sum("No cause was tested" in text for _, texts in told for text in texts) == 1


def test_a_dag_says_who_was_absent_and_blames_no_leader(tmp_path: Path) -> None:
    three = fault("crash", nodes={"ids": [0, 1, 2]})
    dag = {"protocol": {"kind": "bullshark"}, "validators": {"count": 10}, "duration": "4 s"}
    rounds, absent = worst(run_of(tmp_path, faults=[three], **dag)).how
    assert rounds.endswith("rounds failed for unknown reasons.")
    assert absent.startswith("Meanwhile, 3 validators with 30 % of the voting weight were down")


def test_a_lost_quorum_is_not_put_down_to_leaders(tmp_path: Path) -> None:
    faults = [fault("crash", nodes={"ids": [0]}), fault("partition", groups=[TWO], until="2 s")]
    incident = worst(run_of(tmp_path, faults=[*faults, SLIGHT]))
    account = incident.account
    assert [end_ns for _, end_ns in account.without_quorum] == [2 * 10**9]
    absent = [(each.failure, each.validators, keys(each.causes)) for each in account.absences]
    assert absent == [
        (FailureKind.CUT_OFF, (4, 5), ["faults.1"]),
        (FailureKind.DOWN, (0,), ["faults.0"]),
    ]
    assert account.views[0].failure == FailureKind.NO_QUORUM
    assert keys(incident.suspects) == ["faults.1", "faults.0"]


def test_late_voters_are_named_and_the_leaders_are_not_blamed(tmp_path: Path) -> None:
    incident = worst(run_of(tmp_path, adversaries=[attack("lazy_vote", amount="2 s")]))
    assert {each[:2] for each in failures(incident)} == {(FailureKind.FEW_VOTES, None)}
    assert "42.9 % of the voting weight voted late during the attack “lazy" in incident.how[1]


def test_a_users_own_fault_counts_by_its_effects(tmp_path: Path) -> None:
    (tmp_path / "own.py").write_text(
        "from sim.faults.base import ValidatorFault\n"
        "class Unplug(ValidatorFault):\n"
        "    def switch(self, system, injection, *, on):\n"
        "        for node in injection.nodes:\n"
        "            system.crash(node, on=on)\n"
    )
    own = fault(f"{tmp_path / 'own.py'}:Unplug", nodes=TWO)
    assert {each[0] for each in failures(worst(run_of(tmp_path, faults=[own])))} == {
        FailureKind.DOWN
    }


def test_with_fewer_tables_the_account_stays_true(tmp_path: Path) -> None:
    run = run_of(tmp_path, faults=[ABSENT[FailureKind.DOWN]], record={"detail": "rounds"})
    whole = worst(run).how
    assert whole[0].startswith("Three views in a row failed")
    assert worst(without_tables(run.path, "pauses")).how == whole
    unknown, absent = worst(without_tables(run.path, "rounds")).how
    assert unknown == "This run did not record its views."
    assert "2 validators with 28.6 % of the voting weight were down" in absent


def test_suspects_are_no_operations_and_nothing_that_is_over_or_to_come(tmp_path: Path) -> None:
    top_ups = [{"kind": "top_up", "validator": 1, "amount": 1, "at": "100 ms"}] * 4
    faults = [
        fault("slow_node", nodes=THREE, factor=2, at="100 ms", until="200 ms"),
        fault("crash", nodes=THREE, at="2 s", until="3 s"),
        fault("crash", nodes={"ids": [0]}, at="4900 ms"),
    ]
    expect = [{"metric": "blocks_committed", "at_least": 10_000}]
    run = run_of(
        tmp_path / "my runs", duration="5 s", faults=faults, operations=top_ups, expect=expect
    )
    pause = worst(run)
    assert keys(pause.suspects) == ["faults.1"]
    assert shlex.split(pause.reason.split("`")[-2])[1:] == ["show", str(run.path), "--causes"]
    (missed,) = run.diagnosis(test=False).shortfalls
    assert keys(missed.suspects) == ["faults.1", "faults.0", "faults.2"]


def test_incidents_come_in_the_order_of_time_without_repeating_a_sentence(tmp_path: Path) -> None:
    second = {"kind": "fixed", "value": "1 s"}
    often = fault("crash", nodes=THREE, lasting=second, every=second | {"value": "2500 ms"})
    incidents = run_of(tmp_path, duration="9 s", faults=[often]).diagnosis(test=False).incidents
    told = narrate_incidents(incidents[::-1])
    starts = [each.from_ns for each, _ in told]
    assert len(starts) > 1
    assert starts == sorted(starts)
    assert not set(told[0][1]) & set(told[1][1])
    assert told[1][1][-1] == "The rest is as above."


def test_a_large_block_after_the_failed_views_is_part_of_the_account(tmp_path: Path) -> None:
    incident = worst(run_of(tmp_path, **BACKLOG))
    slow = incident.account.slow_view
    # The leader sends the block to the five others that run, over one link.
    assert slow.waited_ns > 4 * slow.payload_bytes * 8 / 40e6 * 1e9
    assert incident.how[1].startswith("In addition, a block with ")


def test_a_mute_leader_fails_as_collector_too_and_is_not_said_to_withhold_votes(tmp_path: Path):
    incident = worst(run_of(tmp_path, adversaries=[attack("mute_leader", nodes=TWO)]))
    roles = [(4, "vote collector"), (4, "leader"), (5, "leader")]
    assert failures(incident) == [(FailureKind.NO_PROPOSAL, *each) for each in roles]
    assert "votes" not in " ".join(incident.how)


def test_a_collector_is_not_expected_to_send_votes_to_itself() -> None:
    rows = [(node, "signed", "vote", 3) for node in (2, 3, 4)]
    rows += [(0, "led", "collector", 3), (1, "led", "collector", 1)]
    others = np.arange(5) >= 2
    assert ValidatorActivity(5, 0, 1, rows).taking_part(others).tolist() == [1, 0, 1, 1, 1]


def test_a_view_that_ends_one_pause_is_not_blamed_for_it(tmp_path: Path) -> None:
    waves = {"kind": "rolling", "wave": 2, "pause": "400 ms"}
    rollout = fault("rollout", nodes="all", downtime="1 s", strategy=waves)
    diagnosis = run_of(tmp_path, duration="7 s", faults=[rollout]).diagnosis(test=False)
    failed = [
        (view.epoch, view.view) for each in diagnosis.incidents for view in each.account.views
    ]
    assert len(failed) == len(set(failed)) > 2


def test_views_that_pass_without_a_commit_are_not_said_to_have_no_timeouts(tmp_path: Path) -> None:
    incident = worst(run_of(tmp_path, faults=[fault("crash", nodes=TWO)]))
    passing = replace(incident.account, views=(), absences=(), entered_views=80)
    (said,) = account_sentences(passing, None)
    assert said.startswith("Validators went through 80 views, but the tables do not show why")
