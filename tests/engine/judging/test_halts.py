"""A chain has halted only if no quorum can ever sign again; any other stop is a stall."""

from __future__ import annotations

import signal
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.engine.judging.halts import chain_state
from sim.export.report.page import render
from sim.record.metrics.summary import ChainState
from tests.engine.worlds import (
    AGENTS,
    EAST,
    SECOND,
    WEST,
    Ran,
    crash,
    ran,
    scenario,
    scenario_text,
    world,
    written,
)
from tests.support.paths import ROOT

SCENARIOS = ROOT / "scenarios"
LIVE = {"liveness": {"commit_within": "2 s"}}
TWO = {"ids": [2, 3]}
TWO_REGIONS = {"placement": {WEST: 2, EAST: 2}}
AT = {"at": "500 ms"}
SITE = {"recovery": {"standby": "warm", "sites": {EAST: WEST, WEST: EAST}}}


def fault(kind: str, **more: Any) -> dict[str, Any]:
    return {"faults": [{"kind": kind, **AT, **more}]}


def attack(kind: str = "silent", **more: Any) -> dict[str, Any]:
    return {"adversaries": [{"kind": kind, "nodes": TWO, "start": "500 ms", **more}]}


def rollout(**more: Any) -> dict[str, Any]:
    more = {"bad_version": {}, **more}
    return fault("rollout", nodes=TWO, downtime="100 ms", strategy={"kind": "blue_green"}, **more)


def outage(*regions: str, **more: Any) -> dict[str, Any]:
    return {"validators": TWO_REGIONS, **fault("region_outage", regions=regions, **more)}


def cut(*more: dict[str, Any]) -> dict[str, Any]:
    return {"network": {"rules": [*more, {"kind": "drop", "between": [{"ids": [0, 1]}, TWO]}]}}


def stood(folder: Path, *, has_stopped: bool = True, **sections: Any) -> ChainState:
    """Return how the chain stands after two of the scenario's five seconds."""
    built = world(folder, **sections)
    built.start()
    built.advance(2 * SECOND)
    assert not has_stopped or built.chain_rows.last_commit_ns < 1.5 * SECOND
    return chain_state(built)


HALTS = {
    "a crash": fault("crash", nodes=TWO),
    "a crash, and a later fault that ends": {
        "faults": [crash([2, 3], "500 ms", None), crash([1], "1 s", "4 s")]
    },
    "no keys": fault("kms_outage", nodes=TWO),
    "full disks": fault("full_disk", nodes=TWO),
    "disks that always fail": fault("failing_disk", nodes=TWO),
    "a region cut off": outage(EAST, cut_off=True),
    "a region lost": outage(EAST),
    "a cut-off region, whose site never takes over": outage(EAST, cut_off=True) | {"clouds": SITE},
    "a cut in one direction": fault("link_loss", **{"from": TWO, "to": {"ids": [0, 1]}}),
    "a rule of the network": cut(),
    "a version that never comes up": rollout(),
    "silence": attack(),
    "silence from a height on": attack(when={"heights": {"from": 15, "to": 20}}),
    "silence in one view, which never ends": attack(when={"views": {"from": 5, "to": 5}}),
    "a sleeper": attack("sleeper", then="silent", until_height=12),
    "one down and one silent": fault("crash", nodes={"ids": [1]}) | attack(nodes={"ids": [2]}),
    "PBFT": fault("crash", nodes=TWO) | {"protocol": {"kind": "pbft"}},
    "silence in Streamlet": attack() | {"protocol": {"kind": "streamlet"}},
}
STALLS = {
    "a restart to come": fault("crash", nodes=TWO, until="4 s"),
    "a restart after the end": fault("crash", nodes=TWO, lasting={"kind": "fixed", "value": "1 h"}),
    "a partition": fault("partition", groups=[TWO], until="4 s"),
    "links that lose nearly all": fault("link_loss", **{"from": TWO, "probability": "99.9 %"}),
    "a rule that will shield from the cut": cut(
        {"kind": "delay", "between": [{"ids": [0, 1]}, TWO], "amount": "1 ms", "start": "4 s"}
    ),
    "a standby site": outage(EAST) | {"clouds": SITE},
    "a version that will be noticed": rollout(bad_version={"noticed_after": "3 s"}),
    "a rollout that can be called off": rollout(abort_on={"no_commit_for": "3 s"}),
    "silence that ends": attack(end="4 s"),
    "late votes": attack("lazy_vote", amount="1 min"),
    "silence in views that a clock ends": attack(when={"views": {"from": 0, "to": 10_000}})
    | {"protocol": {"kind": "streamlet"}},
}


def for_protocol(sections: dict[str, Any]) -> dict[str, Any]:
    """Leave out the settings that only the main protocol has, where another one runs."""
    if "protocol" not in sections:
        return sections
    paced = {} if sections["protocol"]["kind"] == "pbft" else {"min_block_interval": None}
    return sections | {"quorum": None, "consensus": {"epoch_blocks": None, **paced}}


@pytest.mark.integration
@pytest.mark.parametrize("name", HALTS)
def test_a_quorum_that_is_lost_for_good_is_a_halt(name: str, tmp_path: Path) -> None:
    found = stood(tmp_path, **for_protocol(HALTS[name]))
    assert found.halted_since_ns is not None
    assert found.signing_ppm == 500_000 < found.quorum_ppm


@pytest.mark.integration
@pytest.mark.parametrize("name", STALLS)
def test_a_stop_that_may_end_is_no_halt(name: str, tmp_path: Path) -> None:
    found = stood(tmp_path, **for_protocol(STALLS[name]))
    assert found.halted_since_ns is None
    assert found.signing_ppm == 1_000_000


def test_a_site_that_is_lost_with_its_region_cannot_take_over(tmp_path: Path) -> None:
    three = {"count": 7, "placement": {WEST: 2, EAST: 3, "az:usgovtexas": 2}}
    found = stood(tmp_path, **outage(EAST, WEST) | {"clouds": SITE, "validators": three})
    assert found.halted_since_ns is not None


def test_votes_withheld_from_everybody_count_only_at_their_own_collector(tmp_path: Path) -> None:
    withheld = attack("withhold", what=["votes"], victims={"ids": [0, 1, 2, 3]})
    assert stood(tmp_path, has_stopped=False, **withheld).halted_since_ns is None
    withheld["adversaries"][0]["nodes"] = {"ids": [1, 2, 3]}
    assert stood(tmp_path, **withheld).halted_since_ns is not None


def test_a_cut_that_others_relay_around_is_no_halt(tmp_path: Path) -> None:
    lost = fault("link_loss", between=[{"ids": [0, 1]}, {"ids": [3]}])
    assert stood(tmp_path, has_stopped=False, **lost).signing_ppm == 1_000_000


@pytest.mark.integration
@pytest.mark.parametrize("at_ms", range(400, 1000, 45))
def test_a_chain_called_halted_never_reaches_another_epoch(at_ms: int, tmp_path: Path) -> None:
    """Votes in flight may still close an epoch: until they have arrived, the answer is open."""
    built = world(tmp_path, faults=[crash([2, 3], f"{at_ms} ms", None)])
    built.start()
    built.advance(at_ms * 1_000_000)
    early, epoch = chain_state(built), built.chain_rows.epochs()[-1]
    is_near_the_end = built.chain_rows.height - epoch.root_height >= 7
    built.advance(3 * SECOND)
    assert (early.halted_since_ns is None) == is_near_the_end
    assert is_near_the_end or built.chain_rows.epochs()[-1] is epoch
    assert chain_state(built).halted_since_ns == built.chain_rows.last_commit_ns


@pytest.mark.integration
def test_a_protocol_of_ones_own_halts_below_its_own_quorum(tmp_path: Path) -> None:
    """Minimmit advances views with 2f + 1 of 5f + 1, so only fewer than that are a certain halt."""
    found = []
    for down in ("[0]", "[0, 1, 2, 3]"):
        changes = ["duration=4s", "validators.count=6", f"validators.placement=[{WEST}]"]
        changes += [f"faults=[{{kind: crash, nodes: {{ids: {down}}}, at: 1 s}}]", "adversaries=[]"]
        changes += ["further_runs=false"]
        asked = sim.load_scenario(SCENARIOS / "own" / "minimmit.yaml", changes)
        found.append(sim.run(asked, tmp_path).results[0].metrics["halted_since_ns"])
    assert found[0] is None
    assert found[1] == pytest.approx(SECOND, rel=0.3)


# -- metrics, verdicts and what is printed ---------------------------------------------------------


def printed(folder: Path, *options: str, **sections: Any) -> tuple[list[str], sim.Run]:
    """Run a scenario with the command; return the labels that begin its lines, and the run."""
    file = written(folder, scenario_text(**sections))
    done = CliRunner().invoke(app, ["run", str(file), "--out", str(folder), *options])
    lines = done.stdout.splitlines()
    return [line for line in lines if line[:1].isalpha()], sim.open_run(lines[0])


def leads(lines: list[str], label: str) -> bool:
    """Return whether a line with this label comes before any figure, and any expectation."""
    first = next(x for x in lines if x.startswith((label, "Blocks  ", "met: ", "missed: ")))
    return first.startswith(label)


@pytest.mark.integration
def test_views_lost_to_leaders_who_are_down_are_a_stall(tmp_path: Path) -> None:
    """Five of seven sign, and the run ends while the next leader is one of the other two."""
    slow = {"timer_base": "4 s", "epoch_blocks": 1_000}
    faults = [crash([5, 6], "2 s", None)]
    lines, run = printed(tmp_path, validators={"count": 7}, consensus=slow, faults=faults)
    metrics = run.summary["replicates"][0]["metrics"]
    assert metrics["halted_since_ns"] is None
    assert metrics["stalled_since_ns"] == pytest.approx(2 * SECOND, rel=0.2)
    assert (metrics["signing_weight_ppm"], metrics["quorum_weight_ppm"]) == (714_285, 714_285)
    assert leads(lines, "Liveness      stalled")


@pytest.mark.slow
def test_a_halt_after_a_longer_gap_is_found_and_leads_output_and_report(tmp_path: Path) -> None:
    faults = [crash([2, 3], "500 ms", "3 s"), crash([2, 3], "4400 ms", None)]
    lines, run = printed(tmp_path, faults=faults, waive=[])
    metrics = run.summary["replicates"][0]["metrics"]
    assert 4 * SECOND < metrics["halted_since_ns"] < 4.5 * SECOND
    assert metrics["stalled_since_ns"] is None
    assert run.verdict == "missed"
    assert leads(lines, "Liveness      halted")
    page = render(run)
    assert page.index(">Halt:</b>") < page.index("<h2>Verdict</h2>")


@pytest.mark.integration
def test_silence_that_waits_for_a_level_halts_at_that_level(tmp_path: Path) -> None:
    adversaries = [
        {"kind": "double_vote", "nodes": {"ids": [9]}},
        {"kind": "silent", "nodes": {"ids": [0, 1]}, "when": {"level": {"at_least": 2}}},
    ]
    ten = {"validators": {"count": 10}, "quorum": {"liveness_guard": False}}
    done = ran(tmp_path, duration="3 s", adversaries=adversaries, **ten)
    assert done.metric("halted_since_ns") == done.commit_times_ns()[-1]
    assert done.metric("quorum_weight_ppm") == 888_888  # Eight of nine reach 82 %.
    assert done.metric("signing_weight_ppm") == pytest.approx(7 / 9 * 10**6, abs=10_000)


@pytest.mark.integration
def test_a_halted_chain_meets_no_liveness_expectation(tmp_path: Path) -> None:
    gap = {"metric": "longest_commit_gap"}
    expect = [LIVE, gap | {"at_most": "2 s"}, gap | {"at_least": "4 s"}]
    done = ran(tmp_path, faults=[crash([2, 3], "4500 ms", None)], expect=expect)
    assert [line.outcome for line in done.judgement.lines[:3]] == ["violated", "missed", "met"]
    assert "has no quorum left" in done.evidence


@pytest.mark.integration
def test_a_shortened_run_knows_the_restart_that_it_does_not_reach(tmp_path: Path) -> None:
    text = scenario_text(duration="60 s", faults=[crash([2, 3], "1 s", "30 s")])
    done = Ran(sim.run(sim.load_scenario(written(tmp_path, text), ["duration=3s"]), tmp_path))
    assert done.metrics()["halted_since_ns"] is None
    assert done.metric("stalled_since_ns") < 1.1 * SECOND


@pytest.mark.slow
def test_a_fork_leads_although_it_is_expected(tmp_path: Path) -> None:
    twins = [{"kind": "twins", "nodes": {"ids": [0, 1, 2, 3]}, "start": "1 s", "end": "5 s"}]
    steady = {"epoch_blocks": 1_000, "timer_backoff": 1}
    sections = {"duration": "8 s", "validators": {"count": 10}, "consensus": steady}
    lines, run = printed(tmp_path, adversaries=twins, expect=[{"safety": "violated"}], **sections)
    assert run.verdict == "met"
    assert leads(lines, "Safety        violated")
    assert ">Fork:</b>" in render(run)
    # Nobody is down or silent, but the validators that saw the conflict have stopped for good.
    assert run.summary["replicates"][0]["metrics"]["signing_weight_ppm"] < 1_000_000


@pytest.mark.integration
def test_a_study_says_in_how_many_runs_limits_refused_requests(tmp_path: Path) -> None:
    limited = AGENTS | {"admission": {"rate": "1000 /s", "burst": 5}, "retries": {"limit": 0}}
    sweep = {"grid": {"agents.admission.rate": ["10 /s", "1000 /s"]}}
    lines, _ = printed(tmp_path, "--workers", "0", duration="2 s", agents=limited, sweep=sweep)
    assert leads(lines, "Overloaded    in 1 of 2 runs, at 1 of 2 points, first at point 0")


@pytest.mark.slow
def test_a_study_says_in_how_many_runs_the_chain_halted(tmp_path: Path) -> None:
    sweep = {"grid": {"faults.0.nodes.ids": [[3], [2, 3]]}}
    sections = {"duration": "2 s", "faults": [crash([3], "1 s", None)], "sweep": sweep}
    lines, run = printed(tmp_path, "--workers", "0", **sections)
    assert leads(lines, "Halted        in 1 of 2 runs, at 1 of 2 points, first at point 1")
    assert "<b>Halted</b> <span>in 1 of 2 runs" in render(run)


@pytest.mark.integration
@pytest.mark.parametrize("as_study", [True, False])
def test_an_interrupted_study_is_inconclusive(as_study: bool, tmp_path: Path) -> None:
    asked, sent = scenario(tmp_path, duration="1 s", replicates=50), []

    def interrupt(is_due: object) -> None:
        if is_due and not sent:
            sent.append(True)
            signal.raise_signal(signal.SIGINT)

    if as_study:
        done = sim.run_study(asked, tmp_path, workers=0, progress=lambda at: interrupt(at.done))
    else:
        with pytest.raises(sim.Interrupted) as stopped:
            sim.run(asked, tmp_path, phase=lambda name: interrupt(name == "writing"))
        done = stopped.value.result
    run = sim.open_run(done.path)
    assert {result.verdict for result in done.results} == {"met"}
    assert (run.state, run.manifest["verdict"]) == ("interrupted", "inconclusive")
    assert run.summary["point_verdicts"] == ["inconclusive"]
    assert f"only {len(done.results)} of 50 replicates ran" in run.summary["evidence"][0]
