"""What a run says is true: small networks whose verdicts and figures are known."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import polars as pl
import pytest

from sim import load_scenario, open_run, run
from sim.analysis.formatting import metric_label
from sim.engine.judging.untested import untested_warnings
from sim.engine.probe import Probe
from sim.experiments.recovery import recoveries, rpo_ns
from sim.export.report.page import render
from sim.export.report.study import study_section
from sim.settings.errors import ScenarioErrors
from tests.analysis.story.test_headlines import call, lines
from tests.engine.worlds import (
    EAST,
    SECOND,
    WEST,
    Ran,
    crash,
    ran,
    scenario,
    scenario_text,
    written,
)
from tests.support.paths import ROOT

pytestmark = pytest.mark.integration

SCENARIOS = ROOT / "scenarios"
HELD = {"safety": "held"}
TEN = {"count": 10, "placement": [WEST]}
STEADY = {"arrivals": {"kind": "poisson", "rate": "1 /s"}}


def live(within: str, **more: str) -> dict[str, Any]:
    return {"liveness": {"commit_within": within, **more}}


def agents(**workload: Any) -> dict[str, Any]:
    return {"count": 40, "placement": [WEST], "workload": workload}


def outcomes(done: Ran) -> list[str]:
    """Return the outcomes of the lines, without those of the checks that every run makes."""
    own = (
        e for at, e in enumerate(done.judgement.lines) if not at or e.expectation != "safety held"
    )
    return [line.outcome for line in own if not line.check]


# -- what never happened ---------------------------------------------------------------------------

RARE = crash([2], "1 s", None) | {
    "every": {"kind": "fixed", "value": "1 h"},
    "lasting": {"kind": "fixed", "value": "1 s"},
}
VOTER = {"kind": "double_vote", "nodes": {"ids": [3]}}


def test_check_verdict_and_report_say_what_never_happens(tmp_path: Path) -> None:
    attack = VOTER | {"when": {"heights": {"from": 100_000}}}
    file = written(tmp_path, scenario_text(duration="2 s", faults=[RARE], adversaries=[attack]))
    checked, done = call("check", file), call("run", file, "--out", tmp_path)
    assert checked.exit_code == done.exit_code == 3
    stored = open_run(done.stdout.splitlines()[0])
    page = render(stored)
    for name in ("faults.0 (crash)", "adversaries.0 (double_vote)"):
        assert f"not tested: {name}" in checked.stdout
        assert f"not tested: {name}" in done.stdout
        assert f"not tested</td><td>{name}".replace("_", " ") in page
    assert "not tested</td><td>safety held" in page
    assert stored.table("runs").collect()["verdict"].to_list() == ["not_tested"]


@pytest.mark.parametrize(
    ("attack", "faults", "verdict"),
    [
        ({"when": {"heights": {"from": 5}}}, [], "met"),
        ({"when": {"level": {"at_least": 2}}}, [], "not tested"),
        ({"start": "1 s"}, [crash([3], "500 ms", None)], "not tested"),
        ({"kind": "sleeper", "then": "silent", "until_height": 5}, [], "met"),
        ({"kind": "sleeper", "then": "silent", "until_height": 500}, [], "not tested"),
    ],
)
def test_an_attack_tests_once_it_strikes(
    attack: dict[str, Any], faults: list[Any], verdict: str, tmp_path: Path
) -> None:
    asked = scenario(tmp_path, duration="2 s", adversaries=[VOTER | attack], faults=faults)
    assert not untested_warnings(asked)
    assert run(asked, tmp_path).verdict.outcome == verdict


def test_what_fails_even_without_the_fault_is_missed(tmp_path: Path) -> None:
    expect = [
        {"metric": "block_latency_p50", "at_most": "1 us"},
        {"metric": "blocks_committed", "at_least": 1_000},
        {"metric": "timeouts", "at_least": 1},
        {"metric": "blocks_committed", "at_most": 1},
    ]
    done = ran(tmp_path, duration="2 s", faults=[RARE], expect=expect)
    assert outcomes(done) == ["missed"] * 2 + ["not tested"] * 3
    assert done.judgement.exit_code == 1


def test_a_duration_on_the_command_line_shortens_and_in_a_file_is_an_error(tmp_path: Path) -> None:
    long: dict[str, Any] = {
        "faults": [crash([1], "2 s", "30 s")],
        "adversaries": [VOTER | {"start": "40 s"}],
        "expect": [HELD, *({"metric": "blocks_committed", "at_least": n} for n in (5, 500))],
    }
    file = written(tmp_path, scenario_text(duration=None, **long))
    short = load_scenario(file, ["duration=2s"])
    assert untested_warnings(short) == [
        "the shortened run ends too early to test adversaries.0 (double_vote), faults.0 (crash)"
    ]
    done = Ran(run(short, tmp_path))
    assert outcomes(done) == ["not tested", "met", *["not tested"] * 3]
    assert not done.rows("faults")
    assert load_scenario(done.run.path / "scenario.yaml") == short
    assert load_scenario(file, ["duration=50s"]).shortened_from_ns is None
    with pytest.raises(ScenarioErrors, match="would never happen"):
        load_scenario(file, ["duration=2s", "faults.0.at=3s"])
    with pytest.raises(ScenarioErrors, match="would never happen"):
        scenario(tmp_path, duration="2 s", **long)


# -- a commit within a bound -----------------------------------------------------------------------


@pytest.mark.parametrize(
    ("faults", "bounds", "found"),
    [
        ([crash([0, 1], "1 s", "5 s"), crash([2], "1 s", "3 s")], [live("3 s")], ["missed"]),
        ([crash([0, 1], "1 s", "4 s")], [live("3 s", after="4 s"), live("2 s")], ["met", "missed"]),
        ([crash([0, 1], "1 s", None)], [live("3 s")], ["violated"]),
        ([crash([0, 1], "6 s", None)], [live("3 s")], ["violated"]),
        # A pause that ends is no worse while its fault lasts than after it.
        ([crash([0], "1 s", None)], [live("400 ms")], ["missed"]),
        # A pause that has ended does not hide a final stall, whichever is longer.
        ([crash([0, 1], "1 s", "3 s"), crash([0, 1], "4 s", "1 h")], [live("1 s")], ["violated"]),
        ([crash([0, 1], "1 s", "4 s"), crash([0, 1], "6 s", "1 h")], [live("1 s")], ["violated"]),
        ([crash([0, 1], "1 s", "4 s"), crash([0, 1], "6 s", "1 h")], [live("5 s")], ["not tested"]),
        ([crash([0, 1], "1 s", "1 h")], [live("3 s", after="5 s")], ["not tested"]),
        ([crash([0, 1], "6 s", "8 s")], [live("3 s")], ["not tested"]),
        ([crash([1], "5500 ms", "6 s")], [live("3 s")], ["met"]),
        # A fault that ends with the run leaves the bound untested once a commit is overdue.
        ([crash([0, 1], "7800 ms", "7999 ms")], [live("3 s")], ["not tested"]),
    ],
)
def test_a_bound_holds_through_heals_and_needs_time(
    faults: list[Any], bounds: list[Any], found: list[str], tmp_path: Path
) -> None:
    assert outcomes(ran(tmp_path, duration="8 s", faults=faults, expect=bounds)) == found


def test_a_late_rule_of_the_network_leaves_a_bound_untested(tmp_path: Path) -> None:
    cut = {"kind": "drop", "from": {"ids": [0, 1]}, "start": "6 s", "end": "1 h"}
    done = ran(tmp_path, duration="8 s", network={"rules": [cut]}, expect=[live("3 s")])
    assert outcomes(done) == ["not tested"]


def test_the_verdict_quotes_the_longest_pause(tmp_path: Path) -> None:
    faults = [crash([0, 1], "1 s", "2500 ms"), crash([0, 1], "4 s", "7 s")]
    done = ran(tmp_path, duration="9 s", faults=faults, expect=[live("1 s")])
    assert "(2 times): bound 1 s, healed 7 s" in done.evidence
    assert [row["time_ns"] < 4 * SECOND for row in done.rows("violations")] == [True]


def test_a_run_that_is_stopped_in_a_pause_has_only_missed_its_bound(tmp_path: Path) -> None:
    asked = scenario(tmp_path, faults=[crash([0, 1], "1 s", "4 s")], expect=[live("1 s")])
    assert Probe(asked).run(to_ns=3 * SECOND).verdict.outcome == "missed"


def test_the_wait_for_the_first_commit_counts(tmp_path: Path) -> None:
    expect = [live("2 s"), {"metric": "longest_commit_gap", "at_most": "1 s"}]
    done = ran(tmp_path, faults=[crash([0, 1], "0 s", "3 s")], expect=expect)
    assert done.metric("longest_commit_gap_ns") == done.commit_times_ns()[0] > 3 * SECOND
    assert outcomes(done) == ["missed", "missed"]


# -- figures ---------------------------------------------------------------------------------------


@pytest.mark.slow
def test_a_halted_chain_meets_no_bound_on_latency(tmp_path: Path) -> None:
    expect = [{"metric": "commit_latency_p99", "at_most": bound} for bound in ("1 s", "1 min")]
    faults = [crash([2, 3], "1 s", None)]
    done = ran(tmp_path, agents=agents(transactions=STEADY), faults=faults, expect=expect)
    assert outcomes(done) == ["missed", "not tested", "missed"], "the last is for the lost quorum"
    assert done.metric("longest_commit_gap_ns") > 3.9 * SECOND
    offered, committed = (done.metric(f"transactions_{s}") for s in ("offered", "committed"))
    assert committed < offered / 3
    assert f"of {offered} offered: " in lines(done)["transactions"]
    assert lines(done)["transactions"].endswith("still pending")


def test_an_overload_of_messages_is_reported(tmp_path: Path) -> None:
    slow = agents(messages=STEADY) | {"ingress": {"servers": 1, "service": "300 ms"}}
    done = ran(tmp_path, duration="8 s", agents=slow)
    said = lines(done)
    assert done.metric("delivery_share_ppm") < 500_000
    assert re.search(r"delivered, latency .* p99 > .*\nof \d+ offered", said["messages"])
    assert (
        "messages pending; the bottleneck is the ingress servers on validator" in said["overloaded"]
    )


def test_two_offences_burn_what_the_ledger_says(tmp_path: Path) -> None:
    attack = VOTER | {"nodes": {"ids": [0]}, "when": {"views": {"from": 5, "to": 6}}}
    done = ran(
        tmp_path,
        duration="2 s",
        validators=TEN,
        consensus={"epoch_blocks": 1_000},
        ledger={"correlation_multiplier": 0},
        adversaries=[attack],
    )
    assert done.metric("stake_slashed") == 2 * 50_000  # 5 % for each offence


def test_lookups_fail_with_their_hosts(tmp_path: Path) -> None:
    asking = agents(lookups={"by_id": STEADY}) | {"directory": {"cache_slots": 0}}
    faults = [crash(range(1, 10), "500 ms", None)]
    done = ran(tmp_path, duration="12 s", validators=TEN, agents=asking, faults=faults)
    assert done.metric("lookup_success_ppm") < 600_000


def test_only_the_history_that_lasts_is_counted(tmp_path: Path) -> None:
    file = SCENARIOS / "drills" / "one_history_gives_way.yaml"
    done = Ran(run(load_scenario(file, [f"agents={agents(transactions=STEADY)}"]), tmp_path))
    assert done.rows("forks", event="reconciled")
    heights = [row["height"] for row in done.rows("blocks", status="committed")]
    assert done.metric("blocks_committed") == len(set(heights))
    assert 0 < done.metric("transactions_committed") <= done.metric("transactions_offered")


# -- studies ---------------------------------------------------------------------------------------


def test_each_point_has_its_verdict_and_all_tables_fit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    names = ("longest_commit_gap", "block_latency_p50", "block_latency_p99")
    text = scenario_text(
        duration="3 s",
        replicates=2,
        faults=[crash([2, 3], "1 s", None)],
        expect=[{"metric": name, "at_most": "1 s"} for name in names],
        sweep={"zip": {"faults.0.at": ["2990 ms", "1 s"], "faults.0.nodes.ids": [[3], [2, 3]]}},
    )
    file = written(tmp_path, text)
    one, other = (
        run(load_scenario(file, more), tmp_path)
        for more in ([], ["consensus.min_block_interval=70ms"])
    )
    assert open_run(one.path).summary["point_verdicts"] == ["met", "missed"]
    assert [line.found[:11] for line in one.verdict.lines[:2]] == ["2 of 2 runs", "0 of 2 runs"]
    assert all(line.expectation.startswith("point ") for line in one.verdict.lines)
    for page in (call("show", one.path).stdout, call("compare", one.path, other.path).stdout):
        assert all(len(line) <= 80 for line in page.splitlines() if str(tmp_path) not in line)
        assert all(word in page for name in names for word in metric_label(name).split())
        assert "> " in page
        assert not re.search(r"…|\de\+\d\d |\s\d{7}", page)


def test_the_report_of_an_ever_worse_network_draws_what_had_not_ended(tmp_path: Path) -> None:
    fewer = ["duration=6s", "sweep={grid: {faults.0.nodes.random: [1, 5]}}"]
    fewer.append("expect=[{metric: commit_latency_p50, at_most: 2 s}]")
    done = run(load_scenario(SCENARIOS / "faults" / "ever_more_down.yaml", fewer), tmp_path)
    section = study_section(open_run(done.path))
    assert section is not None
    assert "lower bound" in section["figures"][0]
    assert [point["values"][0].startswith("> ") for point in section["points"]] == [False, True]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("other", "named", "promoted"),
    [(EAST, True, False), (EAST, False, False), ("az:usgovvirginia", True, True)],
)
def test_no_copy_is_promoted_that_was_lost_with_its_provider(
    other: str, named: bool, promoted: bool, tmp_path: Path
) -> None:
    recovery = {"standby": "warm", "sites": {WEST: other, other: WEST} if named else {}}
    asked = scenario(
        tmp_path,
        validators={"placement": {WEST: 2, other: 2}},
        clouds={"recovery": recovery},
        consensus={"min_block_interval": "500 ms"},
    )
    drawn = recoveries(asked, 100)
    lost = drawn.filter(scope="provider")
    assert ("standby" in lost["how"]) == promoted
    assert (lost["rto_ns"] < lost["incident_ns"]).any() == promoted
    assert "standby" in drawn.filter(scope="region")["how"]


def test_losses_without_a_copy_count_in_the_recovery_point() -> None:
    rows = pl.DataFrame({"chain_lost_ns": [0] * 10, "records_lost_ns": [5] * 9 + [-1]})
    assert (rpo_ns(rows[:9]), rpo_ns(rows)) == (5, None)
