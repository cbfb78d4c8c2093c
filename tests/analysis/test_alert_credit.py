"""An alert counts for an attack only if a control run without the attack does not fire it."""

from __future__ import annotations

from pathlib import Path

import polars as pl
import pytest

import sim
from sim.analysis import timeline
from sim.analysis.diagnosis import experiments
from sim.analysis.diagnosis.repetitions import Repetitions
from sim.api.checks import Timeline
from tests.attacks.effects import owned
from tests.engine.worlds import SECOND, crash, on_disk
from tests.support import shortcuts

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def late_voter(tmp_path_factory):
    """One validator holds 40 %, so `halted_by_one` fires with or without the attacker."""
    stake = {"kind": "listed", "amounts": [4_000_000, 2_000_000, 2_000_000, 1_000_000, 1_000_000]}
    settings = {
        "duration": "2 s",
        "validators": {"count": 5, "placement": ["aws:eu-west-1"], "stake": stake},
        "weights": {"stake": "100 %", "reputation": "0 %", "uptime": "0 %", "cap": "100 %"},
        "quorum": {"adaptive": False},
        "consensus": {"timer_base": "300 ms", "min_block_interval": "100 ms"},
        "adversaries": [owned("lazy_vote", 4, amount="1 ms")],
    }
    return sim.run(settings, tmp_path_factory.mktemp("late"), progress=False)


def shown(frame) -> str:
    return " ".join(str(Timeline(frame, [], has_alerts=True)).split())


def test_a_standing_alert_is_not_credited(late_voter) -> None:
    frame = late_voter.timeline()
    alerts = frame.select("alerted_s", "alert", "other_alerts", "no_control")
    assert alerts.rows() == [(None, "", "halted_by_one", "")]
    assert "also fire without that attack or fault: halted by one." in shown(frame)


def test_an_alert_without_a_control_run_is_marked(late_voter, monkeypatch) -> None:
    monkeypatch.setattr(timeline, "_CONTROLS_S", 0.01)
    frame = late_voter.timeline()
    assert frame.select("alerted_s", "no_control").rows() == [(1, "cost")]
    assert "1.00?" in shown(frame)
    assert "No control run was made because" in shown(frame)


def test_a_run_of_another_version_must_repeat_its_own_alerts(late_voter, monkeypatch) -> None:
    monkeypatch.setattr(experiments, "changed_versions", lambda _: {"creto-sim": ("1", "2")})
    assert late_voter.timeline().select("alerted_s", "no_control").rows() == [(None, "")]
    monkeypatch.setattr(Repetitions, "alerts", lambda *_: [])
    assert late_voter.timeline()["no_control"].to_list() == ["unrepeatable"]


def test_each_of_two_crashes_has_the_alerts_that_it_adds(tmp_path: Path) -> None:
    done = on_disk(
        tmp_path, duration="12 s", faults=[crash([0], "1 s", None), crash([1], "6 s", None)]
    )
    first, second = timeline.courses(done.run).to_dicts()
    assert "validators_down" in first["alert"]
    assert first["alerted_ns"] < 5 * SECOND
    assert "validators_down" not in second["alert"]
    assert second["alerted_ns"] is not None


def test_an_attack_in_two_entries_has_the_alerts_of_one(tmp_path: Path) -> None:
    attacks = [owned("double_vote", who, start="1 s") for who in (2, 3)]
    done = on_disk(tmp_path, duration="4 s", adversaries=attacks, validators={"count": 7})
    assert all("offence_proved" in alert for alert in timeline.courses(done.run)["alert"])


def test_a_missed_expectation_is_no_alert(tmp_path: Path) -> None:
    done = on_disk(
        tmp_path,
        duration="4 s",
        validators={"count": 7},
        adversaries=[owned("silent", 1, 3, 5, start="2 s", end="3 s")],
        expect=[{"liveness": {"commit_within": "500 ms"}}],
    )
    assert done.rows("alerts", rule="invariant_broken")
    assert shortcuts.course(done.run).alerted_ns is None


def test_an_alert_is_discounted_only_for_the_row_whose_control_run_fires_it(late_voter) -> None:
    row = late_voter.timeline()
    other = row.with_columns(index=pl.col("index") + 1, kind=pl.lit("twins"))
    text = shown(pl.concat([row, other.with_columns(other_alerts=pl.lit(""))]))
    assert text.count("Not counted") == 1
    assert "Not counted for scenario: lazy vote (4), since" in text


def test_a_fork_that_only_the_simulator_sees_is_not_detected(tmp_path: Path) -> None:
    attack = owned("twins", 0, 1, 2, 3, 4, start="1 s")
    expect = [{"safety": "violated"}]
    done = on_disk(
        tmp_path, duration="4 s", validators={"count": 7}, adversaries=[attack], expect=expect
    )
    assert done.rows("alerts", rule="invariant_broken")
    course = shortcuts.course(done.run)
    assert course.detected_ns is None
    assert "invariant_broken" not in course.alert + course.other_alerts
    assert "messages_lost" not in course.alert + course.other_alerts
