"""The search: its draws, its budget, its workers, and what it makes of a failure."""

from __future__ import annotations

import json
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

from sim.cli.main import app
from sim.monitor.binomial import upper_bound_ppm
from sim.scenario.loading.load import load_scenario
from sim.scenario.model import validate
from sim.search.fuzz.around import draw_around
from sim.search.fuzz.campaign import fuzz
from sim.search.fuzz.generate import FEATURES, draw, heals_in_time
from sim.search.fuzz.shrink import candidates, failure_of, minimise, without_defaults
from sim.search.probe import ALL_REJOIN, INTERNAL_ERROR, BrokenInvariant, ProbeResult, probe
from sim.search.text import scenario_text
from sim.settings.fields import to_plain

SMALL: dict[str, Any] = {
    "name": "small",
    "title": "A test",
    "question": "Does it hold?",
    "duration": "3 s",
    "network": {"bandwidth": "1 Gbit/s"},
    "validators": {"count": 4, "placement": ["aws:us-gov-west-1"]},
    "consensus": {"timer_base": "400 ms", "timer_max": "800 ms", "min_block_interval": "100 ms"},
    "expect": [{"safety": "held"}],
}


# Draws


@pytest.mark.integration
def test_a_scenario_is_a_function_of_seed_and_number() -> None:
    assert [draw(7, k) for k in range(20)] == [draw(7, k) for k in range(20)]
    texts = {scenario_text(draw(seed, k)) for seed in (1, 2) for k in range(20)}
    assert len(texts) == 40


@pytest.mark.slow
def test_draws_are_valid_heal_in_time_and_switch_every_feature_on_and_off() -> None:
    drawn = [draw(3, k) for k in range(300)]
    assert all(validate(each)[0] is not None for each in drawn)
    assert all(heals_in_time(each) for each in drawn)
    sections = {
        "adversaries": "adversaries",
        "agents": "agents",
        "crypto": "crypto",
        "faults": "faults",
        "ledger": "ledger",
        "levels": "quorum",
        "operations": "operations",
        "weights": "weights",
    }
    for feature, section in sections.items():
        share = sum(section in each for each in drawn) / len(drawn)
        assert feature in FEATURES
        assert 0.05 < share < 0.8, feature
    kinds = {attack["kind"] for each in drawn for attack in each.get("adversaries", ())}
    assert len(kinds) >= 18
    over = sum(each["expect"] == [{"safety": "violated"}] for each in drawn)
    assert 20 <= over <= 75
    assert {each["validators"]["count"] for each in drawn} >= {4, 7, 10, 13}


@pytest.mark.integration
def test_draws_switch_each_design_option_and_long_outages_on_and_off() -> None:
    texts = [scenario_text(draw(3, k)) for k in range(150)]
    keys = ("adaptive", "leader_reputation", "max_seats", "max_join", "peer_share", "store_blocks")
    for key in keys:
        assert 10 <= sum(key in text for text in texts) <= 60, key
    published = ("raw_scores", "min_uptime", "one_vote_each", "stability", "distinct_offenders")
    rare = ("leader_seed: vrf", "hash_chain", "max_downtime_loss")
    for key in (*published, *rare, "direct_fall", "max_stake", "penalties", "jail_epochs: 0"):
        assert 3 <= sum(key in text for text in texts) <= 40, key


@pytest.mark.integration
def test_draws_have_what_deployed_networks_have() -> None:
    drawn = [draw_around(None, 3, k) for k in range(200)]
    scenarios = [validate(each)[0] for each in drawn]
    connections = [each.network.connections for each in scenarios if each.network.connections]
    assert sum(each.retransmission is not None for each in connections) >= 25
    assert sum(each.slow_start is not None for each in connections) >= 8
    assert sum(each.clients is not None for each in scenarios) >= 15
    agents = [each["agents"] for each in drawn if "messages" in str(each.get("agents"))]
    assert len(agents) >= 8
    assert all("failover" in each for each in agents)
    assert {each["directory"]["routing"]["kind"] for each in agents} == {"kademlia", "hierarchical"}


def test_a_network_that_retransmits_needs_longer_to_heal() -> None:
    fault = {"kind": "crash", "nodes": {"ids": [0, 1]}, "at": "1 s", "until": "2 s"}
    plain = {**SMALL, "duration": "15 s", "faults": [fault], "network": {"connections": {}}}
    for after, is_enough in (("2 s", False), ("5500 ms", True)):
        plain["expect"] = [{"liveness": {"commit_within": "7 s", "after": after}}]
        assert heals_in_time(plain) == is_enough


@pytest.mark.integration
def test_a_validator_that_cannot_rejoin_is_a_failure() -> None:
    crash = {"kind": "crash", "nodes": {"ids": [0]}, "at": "100 ms", "until": "1500 ms"}
    quick = {"timer_base": "20 ms", "min_block_interval": "10 ms", "store_blocks": 16}
    away = SMALL | {"duration": "2 s", "quorum": {"adaptive": False}, "faults": [crash]}
    away |= {"consensus": quick, "expect": [ALL_REJOIN]}
    assert probe(away).monitors == ()
    endless = quick | {"state_sync": {"application_state": "10 GB"}}
    found = probe(away | {"consensus": endless})
    assert found.monitors == ("rejoin",)
    assert failure_of(validate(away | {"consensus": endless})[0]).monitor == "rejoin"


@pytest.mark.integration
def test_text_loads_to_what_was_drawn(tmp_path: Path) -> None:
    for number in range(40):
        plain = draw(5, number)
        path = tmp_path / f"{plain['name']}.yaml"
        path.write_text(scenario_text(plain, ["a comment"]), encoding="utf-8")
        scenario, _ = validate(plain)
        assert load_scenario(path) == scenario


# Probes


@pytest.mark.integration
def test_a_probe_says_what_a_run_says() -> None:
    assert probe(SMALL).monitors == ()
    stalled = {**SMALL, "expect": [{"liveness": {"commit_within": "2 s"}}]}
    stalled["adversaries"] = [{"kind": "silent", "nodes": {"ids": [0, 1]}}]
    found = probe(stalled)
    assert found.monitors == ("liveness",)
    assert found.over, "two of four"
    assert found.breaches[0].time_ns == 3 * 10**9


@pytest.mark.integration
@pytest.mark.interpreted
def test_above_the_limits_only_conflicts_are_excused(monkeypatch: pytest.MonkeyPatch) -> None:
    twins = {"kind": "twins", "nodes": {"ids": [0, 1]}, "end": "2 s"}
    split = {**SMALL, "duration": "9 s", "adversaries": [twins]}
    split["consensus"] = {**SMALL["consensus"], "leader": "reshuffled"}
    split["expect"] = [{"safety": "violated"}]
    found = probe(split)
    assert (found.over, found.conflicts, found.monitors) == (True, True, ())
    for_ever = {**split, "duration": "3 s", "adversaries": [{**twins, "end": "2990 ms"}]}
    assert probe(for_ever).monitors == (), "the sides had no time to find the evidence"
    monkeypatch.setattr("sim.protocol.mempool.Mempool.add_evidence", lambda *_: False)
    assert "accountability" in probe(split).monitors


def test_what_is_no_scenario_is_refused_and_an_exception_is_a_failure(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    found = probe({**SMALL, "validators": {"count": 3, "placement": ["aws:us-gov-west-1"]}})
    assert found.refused.startswith("validators.count: 3 validators")

    def broken(*arguments: object, **named: object) -> None:
        raise ZeroDivisionError("a bug")

    monkeypatch.setattr("sim.engine.probe.build", broken)
    found = probe(SMALL)
    assert found.monitors == (INTERNAL_ERROR,)
    assert found.breaches[0].text == "ZeroDivisionError: a bug"


# Shrinking


@pytest.mark.integration
def test_shrinking_keeps_what_matters_and_nothing_else() -> None:
    """The failure needs a crash of validator 5 and at least six validators."""
    big = next(each for each in (draw(1, k) for k in range(200)) if _rich(each))
    big["faults"].append({"kind": "crash", "nodes": {"ids": [5]}, "at": "1 s", "until": "2 s"})

    def fails(plain: Mapping[str, Any]) -> bool:
        scenario, _ = validate(plain)
        return scenario is not None and any(
            fault["kind"] == "crash" and 5 in fault["nodes"]["ids"]
            for fault in plain.get("faults", ())
        )

    small = minimise(big, fails)
    assert fails(small)
    assert small["validators"]["count"] == 6
    assert [fault["kind"] for fault in small["faults"]] == ["crash"]
    assert small["faults"][0]["nodes"] == {"ids": [5]}
    assert not {"adversaries", "agents", "weights", "quorum"} & set(small)
    assert len(scenario_text(small).splitlines()) <= 12
    assert minimise(small, fails) == small, "no reduction is left"
    assert minimise(big, fails) == small


def _rich(plain: Mapping[str, Any]) -> bool:
    needed = {"adversaries", "faults", "weights", "quorum"}
    return needed <= set(plain) and plain["validators"]["count"] >= 10


def test_candidates_leave_the_original_alone() -> None:
    plain = draw(1, 3)
    before = json.dumps(plain, default=str)
    assert len(list(candidates(plain))) > 20
    assert json.dumps(plain, default=str) == before


def test_a_lack_of_commits_is_not_shrunk_to_a_network_that_never_heals() -> None:
    fault = {"kind": "crash", "nodes": {"ids": [0, 1]}, "at": "1 s", "until": "2 s"}
    plain = {**SMALL, "duration": "12 s", "faults": [fault]}
    plain["expect"] = [{"liveness": {"commit_within": "7 s", "after": "2 s"}}]
    assert heals_in_time(plain)
    seen: list[Mapping[str, Any]] = []
    minimise(plain, lambda each: bool(seen.append(each)), healed=True)
    assert seen
    assert all(heals_in_time(each) for each in seen)
    assert not heals_in_time({**plain, "faults": [{**fault, "until": "3 s"}]})
    del fault["until"]
    assert not heals_in_time(plain)


@pytest.mark.integration
def test_a_stall_with_a_validator_that_stays_down_is_shrunk() -> None:
    fault = {"kind": "crash", "nodes": {"ids": [0]}, "at": "1 s"}
    plain = {**SMALL, "duration": "30 s", "faults": [fault], "protocol": {"kind": "pbft"}}
    plain["consensus"] = {"timer_base": "200 ms", "leader": "round_robin"}
    plain["expect"] = [{"liveness": {"commit_within": "20 s", "after": "2 s"}}]
    # A scenario that was read from a file has all its defaults, such as `adversaries: []`.
    start = without_defaults(to_plain(validate(plain)[0]))
    assert heals_in_time(start)
    small = minimise(start, lambda each: bool(each.get("faults")), healed=True)
    assert small["faults"] == [fault]
    assert small["duration"] != "30 s"


# Searches


@pytest.mark.slow
def test_a_search_is_the_same_on_any_workers(tmp_path: Path) -> None:
    found = [fuzz(seed=2, runs=3, workers=n, out=tmp_path / str(n)).tally for n in (0, 2)]
    for tally in found:
        tally.cpu_ns = 0
    assert found[0] == found[1]
    assert found[0].runs == 3
    assert found[0].failed == 0


@pytest.mark.slow
@pytest.mark.replay
def test_a_search_states_its_bound(tmp_path: Path) -> None:
    found = fuzz(seed=4, runs=6, workers=0, out=tmp_path)
    assert 0 < found.tally.below < 6
    assert found.bound_ppm == upper_bound_ppm(0, found.tally.below)


@pytest.mark.replay
@pytest.mark.integration
def test_a_search_without_a_run_within_fault_tolerance_bounds_nothing(tmp_path: Path) -> None:
    found = fuzz(seed=4, runs=1, workers=0, out=tmp_path)
    assert (found.tally.below, found.bound_ppm) == (0, 1_000_000)


@pytest.mark.slow
def test_a_search_ends_by_time(tmp_path: Path) -> None:
    found = fuzz(seed=4, minutes=0.01, workers=0, out=tmp_path)
    # How many scenarios fit into the time depends on the machine.
    assert (found.interrupted, found.errors, found.failures) == (False, (), ())
    with pytest.raises(ValueError, match="budget"):
        fuzz(seed=4)


@pytest.mark.integration
def test_the_command_prints_a_scenario_and_the_bound(tmp_path: Path) -> None:
    runner = CliRunner()
    shown = runner.invoke(app, ["fuzz", "--seed", "5", "--show", "3"])
    assert shown.exit_code == 0
    assert shown.stdout == scenario_text(draw(5, 3))
    out = ["--out", str(tmp_path)]
    ran = runner.invoke(app, ["fuzz", "--runs", "5", "--seed", "5", "--workers", "0", *out])
    assert ran.exit_code == 0, ran.output
    assert "violated an invariant. The" in ran.stdout
    assert runner.invoke(app, ["fuzz"]).exit_code == 2
    held = tmp_path / "held.yaml"
    held.write_text(scenario_text(SMALL), encoding="utf-8")
    assert runner.invoke(app, ["shrink", str(held)]).exit_code == 2


def test_the_failing_point_of_a_sweep_is_shrunk() -> None:
    silent = {"kind": "silent", "nodes": {"ids": [0]}}
    swept = {**SMALL, "duration": "4 s", "adversaries": [silent]}
    swept["expect"] = [{"liveness": {"commit_within": "2 s"}}]
    swept["sweep"] = {"grid": {"adversaries.0.nodes": [{"ids": [0]}, {"ids": [0, 1]}]}}
    swept["consensus"] = {**SMALL["consensus"], "timer_base": "200 ms", "timer_max": "200 ms"}
    failure = failure_of(validate(swept)[0])
    assert "sweep" not in failure.plain
    assert failure.plain["adversaries"][0]["nodes"] == {"ids": [0, 1]}


@pytest.mark.parametrize(
    ("monitors", "count"), [([("liveness",), ("agreement",)], 5), ([("agreement",), ()], 4)]
)
def test_a_sweep_is_searched_for_the_named_monitor(monkeypatch, monitors, count) -> None:
    def scripted(plain):
        failing = monitors[plain["validators"]["count"] - 4]
        breaches = (BrokenInvariant(name, 0, "") for name in failing)
        return ProbeResult(tuple(breaches), over=False, conflicts=False)

    monkeypatch.setattr(sys.modules[failure_of.__module__], "probe", scripted)
    swept = validate({**SMALL, "sweep": {"grid": {"validators.count": [4, 5]}}})[0]
    assert failure_of(swept, "agreement").plain["validators"]["count"] == count
    with pytest.raises(ValueError, match=r"rejoin holds; the failing monitors are .*agreement"):
        failure_of(swept, "rejoin")


def test_a_scenario_that_holds_is_told_that_only_one_replicate_ran() -> None:
    with pytest.raises(ValueError, match="only replicate 0 is run"):
        failure_of(validate({**SMALL, "replicates": 2})[0])


def test_an_expected_fork_is_named_as_the_reason_not_to_shrink() -> None:
    twins = {"kind": "twins", "nodes": {"ids": [0, 1]}, "end": "2 s"}
    changes = {"duration": "9 s", "adversaries": [twins], "expect": [{"safety": "violated"}]}
    changes["consensus"] = {**SMALL["consensus"], "leader": "reshuffled"}
    with pytest.raises(ValueError, match="its fork is expected"):
        failure_of(validate(SMALL | changes)[0])


@pytest.mark.integration
def test_the_command_shrinks_a_file(tmp_path: Path) -> None:
    silent = {"kind": "silent", "nodes": {"ids": [0, 1]}, "end": "1 s"}
    late = {**SMALL, "duration": "9 s", "adversaries": [silent], "seed": 77}
    late["consensus"] = {**SMALL["consensus"], "timer_base": "5 s", "timer_max": "5 s"}
    late["expect"] = [{"safety": "held"}, {"liveness": {"commit_within": "1 s", "after": "2 s"}}]
    file = tmp_path / "late.yaml"
    file.write_text(scenario_text(late), encoding="utf-8")
    ran = CliRunner().invoke(app, ["shrink", str(file), "-o", str(tmp_path / "small.yaml")])
    assert ran.exit_code == 0, ran.output
    small = load_scenario(tmp_path / "small.yaml")
    assert [check for check in small.expect if hasattr(check, "liveness")]
    assert small.title == "Shrunk: liveness"
    (edited := tmp_path / "small_small.yaml").write_text("# mine")
    CliRunner().invoke(app, ["shrink", str(tmp_path / "small.yaml"), "--budget", "1 us"])
    assert edited.read_text() == "# mine"
    assert load_scenario(tmp_path / "small_small_2.yaml").title == small.title
