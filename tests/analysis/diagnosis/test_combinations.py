"""Entries that act together or in turn, where a part of the cause can pass for the whole."""

from __future__ import annotations

from pathlib import Path

import pytest

import sim
from sim.analysis.diagnosis import Diagnosis
from sim.analysis.diagnosis.effects import Gap, Observed
from tests.support.simple import simple

TIMERS = {"timer_base": "300 ms", "min_block_interval": "100 ms"}
REGIONS = ["aws:us-gov-west-1", "aws:us-gov-east-1"]


@pytest.fixture(autouse=True)
def _in_a_folder_of_its_own(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def diagnosis_of(count: int, duration: str, **sections) -> Diagnosis:
    validators = {"count": count, "placement": REGIONS[: 1 + count % 2]}
    settings = {"duration": duration, "validators": validators, "consensus": TIMERS}
    return sim.run(simple(settings | sections), progress=False).diagnosis()


def on(kind: str, *ids: int, **keys):
    return {"kind": kind, "nodes": {"ids": list(ids)}, **keys}


def sets_of(incident) -> list[list[str]]:
    return [[cause.key for cause in each] for each in incident.sufficient]


@pytest.mark.integration
def test_two_faults_that_take_the_quorum_away_for_a_while_were_both_needed() -> None:
    period = {"at": "2 s", "until": "4 s"}
    faults = [on("crash", 0, 1, **period), on("kms_outage", 4, 5, **period)]
    (pause,) = diagnosis_of(10, "6 s", faults=faults, quorum={"adaptive": False}).incidents
    assert sets_of(pause) == [["faults.0", "faults.1"]]
    assert pause.certainty == "tested"


def test_a_certificate_shows_that_a_quorum_could_sign() -> None:
    lost = Gap.without_quorum(1_000, 2_000, end_ns=5_000, timer_ns=100)
    assert lost.shown_by(Observed(3_000, [0, 990, 2_500]))
    assert not lost.shown_by(Observed(3_000, [0, 990, 2_500], certificates_ns=[1_500]))


@pytest.mark.integration
def test_the_evidence_accounts_for_a_lost_quorum_where_one_fault_stops_the_chain_anyway() -> None:
    # With one of four validators down, so many views fail that all seeds show the pause.
    period = {"at": "2 s", "until": "3 s"}
    faults = [on("crash", 0, **period), on("kms_outage", 3, **period)]
    (pause,) = diagnosis_of(4, "5 s", faults=faults).incidents
    # Either fault is enough. The diagnosis names one, and explains what the other added.
    ((cause,),) = sets_of(pause)
    other = {"faults.0": "“kms outage” (`faults.1`)", "faults.1": "“crash” (`faults.0`)"}[cause]
    (lost,) = (each for each in pause.sentences if each.startswith("The quorum was lost only"))
    assert f"due to the fault {other}. Even without" in lost


@pytest.mark.integration
def test_a_halt_by_any_two_of_three_crashes_is_no_matter_of_luck() -> None:
    crashes = [on("crash", node, at="1 s") for node in range(3)]
    stop = diagnosis_of(4, "4 s", faults=crashes, validators={"count": 4}).stop
    assert [len(each) for each in stop.sufficient] == [2, 2, 2]
    assert stop.certainty == "tested"


@pytest.mark.integration
def test_a_cause_that_begins_after_the_last_commit_says_so_and_names_what_came_before() -> None:
    apart = {"kind": "partition", "groups": [{"ids": [0, 1, 2]}], "at": "1 s", "until": "1800 ms"}
    stop = diagnosis_of(7, "5 s", faults=[apart, on("crash", 0, 1, 2, at="1900 ms")]).stop
    assert stop.reason.endswith("were down from 1.9 s due to the fault “crash” (`faults.1`)")
    (before,) = (each for each in stop.sentences if each.startswith("Commits had stopped before"))
    assert before.endswith("cut off from the rest due to the fault “partition” (`faults.0`).")
    assert "Every validator sent" not in " ".join(stop.sentences)


@pytest.mark.slow
def test_a_crash_that_prevents_an_expected_punishment_is_the_cause() -> None:
    sections = {
        "adversaries": [on("double_vote", 0, start="1 s")],
        "faults": [on("crash", 4, 5, 6, at="1100 ms")],
        "expect": [{"metric": "offenders_punished", "at_least": count} for count in (1, 2)],
    }
    prevented, impossible = diagnosis_of(7, "2 s", **sections).shortfalls
    assert sets_of(prevented) == [["faults.0"]]
    assert not impossible.causes


@pytest.mark.fixed_leaders
@pytest.mark.slow
def test_a_halt_after_a_fork_names_the_crash_that_it_took_as_well() -> None:
    # Validator 3 loses its side when the second copies end, learns of the other branch, and stops.
    sides = [{"ids": [2]}, {"ids": [3]}]
    sections = {
        "consensus": TIMERS | {"timer_base": "200 ms", "timer_backoff": 1, "leader": "reshuffled"},
        "adversaries": [on("twins", 0, 1, start="1 s", end="4 s", sides=sides)],
        "faults": [on("crash", 2, at="5 s")],
    }
    stop = diagnosis_of(4, "6 s", **sections).stop
    assert sets_of(stop) == [["faults.0", "adversaries.0"]]
    assert (
        "due to the fault “crash” (`faults.0`) and honest validators stopped permanently"
        in stop.reason
    )


@pytest.mark.slow
def test_what_follows_a_fault_is_not_dated_to_the_fault() -> None:
    """The validator downloads a snapshot after its crash, and its downlink delays its views."""
    consensus = {"timer_base": "20 ms", "min_block_interval": "10 ms", "epoch_blocks": 20}
    consensus |= {"store_blocks": 16, "state_sync": {"application_state": "50 MB"}}
    diagnosis = diagnosis_of(
        4,
        "3 s",
        consensus=consensus,
        network={"bandwidth": "1 Gbit/s"},
        quorum={"adaptive": False},
        faults=[on("crash", 0, at="100 ms", until="1500 ms")],
    )
    sentences = [each for incident in diagnosis.incidents for each in incident.sentences]
    dated = [each for each in sentences if each.startswith("From 100 ms to 1.5 s")]
    assert any("for the downlink" in each for each in sentences)
    assert {"was down" in each for each in dated} == {True}


@pytest.mark.slow
def test_a_long_pause_by_failed_leaders_does_not_pass_for_a_halt() -> None:
    """The outage alone leaves a quorum, but under this seed pauses the chain for over 40 timers."""
    placement = {"aws:us-east-1": 3, "aws:us-west-2": 2, "aws:eu-central-1": 2}
    (halt,) = diagnosis_of(
        7,
        "5 s",
        validators={"count": 7, "placement": placement},
        consensus={"timer_base": "400 ms", "min_block_interval": "100 ms"},
        faults=[{"kind": "region_outage", "regions": ["aws:eu-central-1"], "at": "2 s"}],
        adversaries=[on("silent", 0, start="2 s")],
    ).incidents
    assert sets_of(halt) == [["faults.0", "adversaries.0"]]


@pytest.mark.slow
@pytest.mark.fixed_leaders
def test_a_branch_that_stalls_after_a_fork_is_no_stall_of_the_whole_network() -> None:
    stakes = [100_000 * share for share in (28, 20, 15, 12, 9, 7, 4, 3, 2)]
    placement = {"aws:us-east-1": 4, "aws:eu-central-1": 3, "aws:ap-northeast-1": 2}
    fork, stall = diagnosis_of(
        9,
        "12 s",
        validators={
            "count": 9,
            "placement": placement,
            "stake": {"kind": "listed", "amounts": stakes},
        },
        consensus={"timer_base": "1 s", "min_block_interval": "100 ms", "epoch_blocks": 10},
        weights={"stake": "100 %", "reputation": "0 %", "uptime": "0 %", "cap": "100 %"},
        quorum={"adaptive": False},
        adversaries=[on("twins", 0, 4, balanced=True, cut=True)],
    ).incidents
    assert (fork.kind, stall.kind) == ("fork", "stall")
    assert sets_of(stall) == sets_of(fork) == [["adversaries.0"]]
    assert stall.reason.startswith("the chain forked, and another branch committed until")
