"""The course of a threat: each instant is the one that the tables show, and recovery is earned."""

from __future__ import annotations

from itertools import pairwise
from pathlib import Path

import pytest

import sim
from sim import open_run
from sim.analysis.story.victims import may_have_unserved_victims
from sim.analysis.timeline import STALL, _recovery, _usual_gap_ns, courses
from sim.api.checks import Timeline
from sim.attacks.omission import Censor
from sim.attacks.on_agents import Eclipse
from sim.protocol.units import PPM
from sim.settings.quantities import AtLeast, Between
from sim.settings.selection import AgentIds, Ids, RandomAgents
from tests.attacks.effects import owned
from tests.attacks.test_threats import THREATS
from tests.engine.worlds import MS, SECOND, crash, on_disk
from tests.shared_runs import shared_run
from tests.support.shortcuts import course

ECLIPSE = Eclipse(kind="eclipse", nodes=RandomAgents(random=3), victims=AgentIds(ids=(7,)))
CENSOR = Censor(kind="censor", nodes=Ids(ids=(0,)), agents=AgentIds(ids=(7,)))


@pytest.mark.slow
def test_the_course_of_double_voting() -> None:
    outcome = shared_run(THREATS / "double_voting.yaml")
    seen = course(open_run(outcome.path))
    assert seen is not None
    assert seen.attack_ns == SECOND
    assert seen.detected_ns is not None
    assert seen.punished_ns is not None
    assert seen.level_ns is not None
    # Seen by the collector within a view, on the chain after two, in force with the epoch.
    assert 0 < seen.detected_ns < 100 * MS < seen.punished_ns <= seen.level_ns
    # Rules are evaluated each second, the gravest that fired is named first.
    assert seen.alerted_ns == SECOND
    assert seen.alert.startswith("byzantine_weight_high, offence_proved, ")
    assert seen.excluded_ns == seen.level_ns
    assert seen.recovered_ns == 0


@pytest.mark.integration
def test_who_halts_the_chain_leaves_no_recovery() -> None:
    outcome = shared_run(THREATS / "level_then_silence.yaml")
    seen = course(open_run(outcome.path))
    assert seen is not None
    assert seen.level_ns is not None
    assert seen.recovered_ns is None
    assert seen.longest_gap_ns > 5 * SECOND
    assert seen.usual_gap_ns is not None


@pytest.mark.integration
def test_a_silence_that_ends_is_recovered_from(tmp_path: Path) -> None:
    done = on_disk(
        tmp_path,
        duration="8 s",
        validators={"count": 7},
        adversaries=[owned("silent", 1, 3, 5, start="2 s", end="3 s")],
    )
    (row,) = courses(done.run).to_dicts()
    assert row["attack_ns"] == 2 * SECOND
    assert SECOND < row["recovered_ns"] < 4 * SECOND
    assert row["longest_gap_ns"] <= row["recovered_ns"] + row["usual_gap_ns"]
    # A stall of a second is within what rules stand: no alert.
    assert row["alerted_ns"] is None
    assert row["alert"] == ""
    assert row["detected_ns"] is row["punished_ns"] is row["excluded_ns"] is None


@pytest.mark.fixed_leaders
@pytest.mark.integration
def test_an_attack_is_not_punished_for_the_offences_of_others(tmp_path: Path) -> None:
    stakes = [100_000 * each for each in (14, 12, 11, 10, 9, 9, 8, 7, 6, 6, 5, 3)]
    regions = ["aws:us-east-1", "aws:us-west-2", "aws:eu-central-1"]
    settings = {
        "duration": "2 s",
        "validators": {"count": 12, "placement": regions},
        "weights": {"stake": "100 %", "reputation": "0 %", "uptime": "0 %"},
        "quorum": {"adaptive": False},
        "clients": {"rate": "2000 /s"},
        "consensus": {"timer_base": "500 ms", "min_block_interval": "50 ms", "epoch_blocks": 200},
        "adversaries": [owned("stake_grinding", 5, start="10 ms")],
        # The first leader forgets its proposal during the view, and proposes other transactions.
        "faults": [crash([0, 1, 2], "60 ms", "61 ms") | {"kind": "amnesia_crash"}],
    }
    scenario = sim.load_scenario(
        settings, {"validators.stake": {"kind": "listed", "amounts": stakes}}
    )
    frame = sim.run(scenario, tmp_path, progress=False).timeline()
    attack, fault = frame.to_dicts()
    assert (attack["kind"], attack["validators"]) == ("stake_grinding", "5")
    assert attack["detected_s"] is attack["punished_s"] is attack["excluded_s"] is None
    assert (fault["attack_s"], fault["validators"]) == (pytest.approx(0.06), "0, 1, 2")
    assert 0 < fault["detected_s"] < fault["punished_s"] < 1
    card = Timeline(frame, [], has_alerts=False).card()
    assert card.title == "timeline of 2 attacks and faults"
    # The first alert after the attack is that of the crash, and does not count for the attack.
    assert list(card.table.rows[0][1:4]) == ["0.01", "-", "-"]
    assert card.table.rows[1][0].endswith(": amnesia crash (0, 1, 2)")


@pytest.mark.integration
def test_a_shared_validator_counts_for_the_attack_that_made_it_offend(tmp_path: Path) -> None:
    done = on_disk(
        tmp_path,
        duration="7 s",
        validators={"count": 13},
        adversaries=[
            owned("delay_proposals", 3, 4, start="1 s", amount="5 ms"),
            owned("double_vote", 4, start="2 s"),
            owned("double_vote", 5, start="4 s"),
        ],
        faults=[crash([5], "1500 ms", "1600 ms")],
    )
    lazy, crashed, first, second = courses(done.run).to_dicts()
    for innocent in (lazy, crashed):
        assert innocent["detected_ns"] is innocent["punished_ns"] is innocent["level_ns"] is None
        assert "offence" not in innocent["alert"]
    for row, offender in ((first, 4), (second, 5)):
        for event, column in (("accused", "detected_ns"), ("punished", "punished_ns")):
            times = [e["time_ns"] for e in done.rows("evidence", offender=offender, event=event)]
            assert row["attack_ns"] + row[column] == min(times)
        assert row["punished_ns"] <= row["excluded_ns"] < 2 * SECOND


@pytest.mark.integration
def test_a_fault_that_is_over_has_no_part_in_a_later_halt(tmp_path: Path) -> None:
    done = on_disk(
        tmp_path,
        duration="10 s",
        adversaries=[owned("silent", 0, 1, start="1 s", end="2 s")],
        faults=[crash([2, 3], "6 s", None)],
    )
    silence, crashed = courses(done.run).to_dicts()
    assert silence["alerted_ns"] is silence["shared_ns"] is crashed["shared_ns"] is None
    assert SECOND < silence["recovered_ns"] < 3 * SECOND
    assert (crashed["alerted_ns"], crashed["recovered_ns"]) == (0, None)
    assert silence["longest_gap_ns"] < 3 * SECOND < crashed["longest_gap_ns"]


@pytest.mark.integration
def test_a_chain_recovers_from_an_attack_that_begins_with_the_run(tmp_path: Path) -> None:
    silence = owned("silent", 1, 3, 5, end="2 s")
    done = on_disk(tmp_path, duration="5 s", validators={"count": 7}, adversaries=[silence])
    (row,) = courses(done.run).to_dicts()
    assert row["usual_gap_ns"] is None
    assert 2 * SECOND < row["recovered_ns"] < 5 * SECOND


def test_a_run_without_disorder_has_no_course(tmp_path: Path) -> None:
    calm = on_disk(tmp_path, duration="1 s")
    assert course(calm.run) is None
    assert courses(calm.run).is_empty()


@pytest.mark.parametrize(
    ("commits", "end", "expected"),
    [
        # Attack at 100: (usual gap, longest gap after, recovered after).
        ([10, 20, 30, 40, 50, 60, 70, 80, 90, 100, 110, 120], 130, (10, 10, 0)),
        ([10, 20, 30, 40, 50, 90, 130, 160], 210, (40, 50, 0)),
        ([50, 60, 70, 80, 90, 150, 160, 170, 180, 190], 210, (10, 60, 50)),
        ([50, 60, 70, 80, 90, 120, 130, 190], 210, (10, 60, 90)),
        ([50, 60, 70, 80, 90, 110, 120], 210, (10, 90, None)),
        ([50, 60, 70, 80], 210, (None, 130, None)),
        # Without a usual gap, one above 50 is a stall.
        ([90, 110, 150, 190], 210, (None, 40, 0)),
        ([90, 180, 190, 200], 210, (None, 90, 80)),
    ],
)
def test_recovery_is_the_end_of_the_last_stall(
    commits: list[int], end: int, expected: tuple[int | None, int, int | None]
) -> None:
    waits = list(pairwise([0, *commits, end]))
    usual = _usual_gap_ns(commits, waits, 100)
    assert (usual, *_recovery(waits, 100, end + 1, STALL * usual if usual else 50)) == expected


@pytest.mark.slow
def test_a_fault_does_not_get_the_recovery_time_of_a_later_one(tmp_path: Path) -> None:
    half = {"ids": [0, 1]}
    network = {
        "duration": "12 s",
        "validators": {"count": 4, "placement": ["aws:us-east-1"]},
        "consensus": {"timer_base": "300 ms", "min_block_interval": "100 ms"},
        "clients": {"rate": "100 /s"},
        "request_deadline": "2 s",
    }
    early = {"kind": "crash", "nodes": half, "at": "2 s", "until": "3 s"}
    late = {"kind": "partition", "groups": [half], "at": "6 s", "until": "9 s"}
    alone, first = (
        sim.run(network | {"faults": faults}, tmp_path).timeline()["recovered_s"][0]
        for faults in ([early], [early, late])
    )
    assert 1 < alone < 3
    assert first == pytest.approx(alone)


@pytest.mark.integration
def test_a_gap_that_began_under_an_earlier_fault_is_marked_as_shared(tmp_path: Path) -> None:
    late = {"kind": "partition", "groups": [{"ids": [2, 3]}], "at": "2 s", "until": "3 s"}
    done = on_disk(tmp_path, duration="4 s", faults=[crash([0, 1], "1 s", "2 s"), late])
    frame = sim.timeline(done.run.path)
    assert frame["longest_gap_s"][1] > 2
    assert frame["shared_s"].to_list() == [1, 0]
    assert Timeline(frame, [], has_alerts=False).card().table.rows[1][-2].endswith("*")


@pytest.mark.integration
def test_a_lasting_eclipse_of_one_agent_has_no_time_of_recovery(tmp_path: Path) -> None:
    lookups = {"by_id": {"arrivals": {"kind": "poisson", "rate": "5 /s"}}}
    network = {
        "duration": "4 s",
        "request_deadline": "1 s",
        "validators": {"count": 8, "placement": ["aws:us-east-1"]},
        "consensus": {"min_block_interval": "250 ms"},
        "agents": {"count": 400, "placement": ["aws:us-east-1"], "workload": {"lookups": lookups}},
        "adversaries": [{"kind": "eclipse", "nodes": {"random": 3}, "victims": {"ids": [7]}}],
    }
    frame = sim.run(network, tmp_path, progress=False).timeline()
    assert frame.select("recovered_s", "recovery_unknown").row(0) == (None, "victims")
    table = Timeline(frame, [], has_alerts=False).card().table
    assert table.rows[0][-1] == "unknown"
    assert any("individual victims" in note for note in table.notes)


@pytest.mark.parametrize(
    ("attack", "metrics", "expected"),
    [
        (ECLIPSE, {"victim_served_in_time_ppm": PPM}, False),
        (ECLIPSE, {"victim_served_in_time_ppm": Between(900_000, 10**6)}, False),
        (ECLIPSE, {"victim_served_in_time_ppm": Between(0, 900_000)}, True),
        (ECLIPSE, {"victim_requests": 0}, False),
        (ECLIPSE, {}, True),
        (CENSOR, {"victim_transaction_wait_ns": AtLeast(6 * SECOND)}, True),
        (CENSOR, {"victim_transaction_wait_ns": SECOND}, False),
        (None, {"victim_served_in_time_ppm": 0}, False),
    ],
)
def test_only_unserved_victims_leave_the_recovery_unknown(
    attack: object, metrics: dict[str, int], expected: bool
) -> None:
    assert may_have_unserved_victims(attack, metrics, 5 * SECOND) == expected


@pytest.mark.slow
@pytest.mark.parametrize(
    ("back", "unknown"), [("4 s", ""), ("9 s", "offline"), ("20 s", "offline")]
)
def test_a_recovery_while_the_agents_are_offline_has_no_time(tmp_path, back, unknown):
    messages = {"arrivals": {"kind": "poisson", "rate": "2 /s"}}
    agents = {"count": 100, "placement": ["aws:us-east-1"], "workload": {"messages": messages}}
    network = {
        "duration": "12 s",
        "validators": {"count": 4, "placement": ["aws:us-east-1"]},
        "consensus": {"min_block_interval": "250 ms", "timer_base": "500 ms"},
        "agents": agents | {"retries": {"limit": 0}, "failover": None},
        "faults": [
            crash([0], "1 s", "6 s"),
            {"kind": "mass_disconnect", "at": "2 s", "until": back},
        ],
    }
    frame = sim.run(network, tmp_path, progress=False).timeline().filter(kind="crash")
    assert frame["recovery_unknown"].item() == unknown
    assert frame["recovered_s"].item() == (None if unknown else pytest.approx(5, abs=1))
    notes = Timeline(frame, [], has_alerts=False).card().table.notes
    assert any("offline" in note for note in notes) == bool(unknown)
