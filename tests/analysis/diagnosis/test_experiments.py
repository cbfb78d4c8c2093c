"""Causes are tested by repeating a run: the answers, their budget, their storage and consent."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest
from typer.testing import CliRunner

import sim
from sim.analysis.diagnosis import experiments
from sim.analysis.diagnosis.repetitions import Repetitions
from sim.analysis.story.answer import answer
from sim.cli.main import app
from sim.engine.probe import Probe
from sim.engine.variation import Variation
from sim.record.folder.compare import check_digests

pytestmark = pytest.mark.integration

STAKES = [14, 12, 11, 10, 9, 9, 8, 7, 6, 6, 5, 3]
REGIONS = ["aws:us-east-1", "aws:us-west-2", "aws:eu-central-1"]
TIMERS = {"timer_base": "500 ms", "min_block_interval": "50 ms", "epoch_blocks": 20}
TWELVE = {
    "duration": "8 s",
    "seed": 5,
    "validators": {
        "count": 12,
        "placement": REGIONS,
        "stake": {"kind": "listed", "amounts": [each * 100_000 for each in STAKES]},
    },
    "weights": {"stake": "100 %", "reputation": "0 %", "uptime": "0 %"},
    "quorum": {"adaptive": False},
    "consensus": TIMERS,
}
FOUR = {
    "duration": "2 s",
    "validators": {"count": 4, "placement": REGIONS[:1]},
    "consensus": {"timer_base": "100 ms", "min_block_interval": "50 ms"},
}
IDLE = """import os
from sim.attacks.base import ValidatorAttack


class Idle(ValidatorAttack):
    def prepare(self):
        os.makedirs("executed", exist_ok=True)
"""


@pytest.fixture(autouse=True)
def _in_a_folder_of_its_own(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    Path("idle.py").write_text(IDLE)


def run_of(base, **sections) -> sim.Result:
    return sim.run(base | sections, progress=False)


def crash(*ids: int, at: str = "500 ms", **keys):
    return {"kind": "crash", "at": at, "nodes": {"ids": list(ids)}, **keys}


def mesh(edges, **timers):
    Path("peers.txt").write_text("".join(f"{a} {b} 5ms\n" for a, b in edges))
    return {"dissemination": {"kind": "mesh", "graph": {"file": "peers.txt"}}, **timers}


def places(causes) -> list[tuple[str, int]]:
    return [cause[:2] for cause in causes]


def show(*words: object):
    return CliRunner().invoke(app, ["show", *map(str, words)])


def test_a_delay_on_links_that_a_ring_lacks_is_no_cause() -> None:
    ring = mesh(((i, (i + 1) % 12) for i in range(12)), **TIMERS)
    sides = [{"ids": [0, 1, 2]}, {"ids": [5, 6, 7]}]
    delay = {"kind": "link_delay", "at": "0 s", "amount": "30 s", "between": sides}
    stop = run_of(TWELVE, consensus=ring, faults=[crash(3, 9, at="2 s"), delay]).diagnosis().stop
    assert places(stop.causes) == [("faults", 0)]
    assert "The peer graph split into 2 components" in " ".join(stop.sentences)


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["creto", "tendermint"])
def test_a_lost_hub_is_not_blamed_on_leaders(protocol: str) -> None:
    star = mesh(((0, i) for i in range(1, 7)), leader="reshuffled")
    sections = {"protocol": {"kind": protocol}, "validators": {"count": 7}, "duration": "4 s"}
    run = run_of(sections, consensus=star, faults=[crash(0, at="1 s")])
    assert answer(run)[-1].endswith(
        "due to the fault “crash” (faults.0), so the peer graph was partitioned."
    )
    assert "leaders failed" not in str(run).lower()


def test_an_idle_attack_of_the_user_is_no_cause() -> None:
    three = {"ids": [0, 1, 2]}
    disks = {"kind": "slow_disk", "at": "2 s", "nodes": three, "write": "20 s"}
    run = run_of(TWELVE, faults=[disks], adversaries=[{"kind": "idle.py:Idle", "nodes": three}])
    assert places(run.diagnosis().stop.causes) == [("faults", 0)]


@pytest.mark.slow
def test_a_jailing_that_made_a_crash_fatal_is_a_cause() -> None:
    voter = {"kind": "double_vote", "nodes": {"ids": [0]}, "start": "300 ms"}
    stop = run_of(TWELVE, faults=[crash(1, 2, 7, at="5 s")], adversaries=[voter]).diagnosis().stop
    assert list(map(places, stop.sufficient)) == [[("faults", 0), ("adversaries", 0)]]
    assert "validator 0, which had 14 % of the voting weight, had been jailed" in stop.reason
    assert stop.reason.endswith("; both causes were needed")
    assert stop.certainty == "tested"


@pytest.mark.slow
def test_one_agent_is_not_blamed_for_a_throttle() -> None:
    workload = {
        "transactions": {"arrivals": {"kind": "poisson", "rate": "0.5 /s"}},
        "lookups": {"by_id": {"arrivals": {"kind": "poisson", "rate": "0.01 /s"}}},
    }
    everyone = {"ids": list(range(12))}
    spam = {"kind": "agent_spam", "what": "messages", "agents": {"ids": [5]}, "rate": "1 /s"}
    run = run_of(
        TWELVE,
        agents={"count": 3000, "placement": REGIONS, "workload": workload},
        network={"bandwidth": "1 Gbit/s"},
        faults=[{"kind": "throttle", "at": "2 s", "nodes": everyone, "bandwidth_left": "0.3 %"}],
        adversaries=[spam],
    )
    assert places(run.diagnosis().incidents[0].causes) == [("faults", 0)]


def test_either_of_two_losses_is_enough() -> None:
    stop = run_of(FOUR, faults=[crash(0, 1), crash(2, 3, at="550 ms")]).diagnosis().stop
    assert list(map(places, stop.sufficient)) == [[("faults", 0)], [("faults", 1)]]
    assert stop.reason.endswith("; either cause alone was enough")


@pytest.mark.slow
def test_a_missed_expectation_gets_its_cause_on_every_page() -> None:
    late = {"kind": "link_delay", "at": "0 s", "amount": "20 ms", "to": {"ids": [0, 1, 2, 3]}}
    slight = {"kind": "slow_node", "at": "0 s", "nodes": {"ids": [0]}, "factor": 1.1}
    expect = [{"metric": "block_latency_p50", "at_most": "130 ms"}]
    run = run_of(FOUR, faults=[slight, late], expect=expect)
    (missed,) = run.diagnosis().shortfalls
    assert (missed.kind, places(missed.causes)) == ("missed", [("faults", 1)])
    assert answer(run)[-1] == "The expectation failed because of the fault “link delay” (faults.1)."
    for page in (run.report(), run.view()):
        assert "It happens with faults.1 alone" in Path(page).read_text("utf-8")


def test_a_costly_run_lists_suspects_until_they_are_tested(monkeypatch) -> None:
    monkeypatch.setattr(experiments, "_AUTOMATIC_S", 0.01)
    run = run_of(FOUR, faults=[crash(3, at="100 ms", until="150 ms"), crash(0, 1)])
    stop = run.diagnosis().stop
    assert (stop.causes, stop.certainty) == ((), "untested")
    assert places(stop.suspects) == [("faults", 1)], "the first crash was long over"
    assert answer(run)[-1].startswith("No quorum was available from ")
    assert answer(run)[-1].endswith(
        f"(faults.1); run creto-sim show {run.path} --causes to test this."
    )
    shown = show(run.path, "--causes")
    assert shown.exit_code == 0
    assert "with only faults.1: it recurs" in shown.output
    monkeypatch.delattr(Repetitions, "shows")
    assert places(sim.open_run(run.path).diagnosis(test=True).stop.causes) == [("faults", 1)]
    assert not check_digests(sim.open_run(run.path))
    assert show("smoke", "--causes").exit_code == 2


def test_nothing_is_repeated_until_an_answer_is_read() -> None:
    run = run_of(FOUR, faults=[crash(0, 1)])
    assert run.diagnosis(test=False).stop.certainty == "untested"
    assert not list(run.path.rglob(experiments.FILE))
    assert run.diagnosis().stop.is_explained
    assert list(run.path.rglob(experiments.FILE))


def test_a_damaged_file_and_a_read_only_folder_give_the_same_answer(monkeypatch) -> None:
    def refuse(*_):
        raise OSError(30, "Read-only file system")

    run = run_of(FOUR, faults=[crash(0, 1)])
    stop = run.diagnosis().stop
    file = run.folder(0, 0) / experiments.FILE
    stored = file.read_text()
    for damaged in ("[", "[]", stored.replace("crash", "<b>"), stored.replace("found", "lost")):
        file.write_text(damaged)
        assert run.diagnosis().stop == stop
        assert json.loads(file.read_text()) == json.loads(stored)
    file.unlink()
    monkeypatch.setattr(experiments, "write_json", refuse)
    assert run.diagnosis().stop == stop


def test_the_code_of_a_received_run_is_executed_only_on_request(monkeypatch) -> None:
    idle = {"kind": "idle.py:Idle", "nodes": {"ids": [2]}}
    run = run_of(FOUR, faults=[crash(0, 1)], adversaries=[idle])
    shutil.rmtree("executed")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(Path("somebody else").resolve()))
    assert "The suspected cause is the fault “crash”" in " ".join(show(run.path).output.split())
    assert show(run.path, "--causes", "--no-code").exit_code == 2
    with pytest.raises(sim.RunError, match="trust=True"):
        run.diagnosis(test=True)
    assert not Path("executed").exists()
    assert places(run.diagnosis(test=True, trust=True).stop.causes) == [("faults", 0)]
    assert Path("executed").exists()


def test_a_stall_that_does_not_come_back_keeps_its_suspects(monkeypatch) -> None:
    run = run_of(FOUR, faults=[crash(0, 1)])
    monkeypatch.setattr(Variation, "injections", lambda *_: ())
    stop = run.diagnosis().stop
    assert (stop.causes, places(stop.suspects)) == ((), [("faults", 0)])
    assert stop.reason.endswith("but the run cannot be repeated to test this")


@pytest.mark.parametrize("from_ns", [0, 700_000_000])
def test_leaving_entries_out_keeps_the_past_and_the_targets_of_the_others(from_ns: int) -> None:
    one = {"random": 1}
    sections = {
        "validators": {"count": 10, "placement": REGIONS[:1]},
        "faults": [crash(at="400 ms", until="800 ms", nodes=one), crash(at="900 ms", nodes=one)],
        "adversaries": [
            {"kind": "silent", "nodes": one, "start": "400 ms", "end": "900 ms"},
            {"kind": "double_vote", "nodes": one, "start": "1 s"},
        ],
    }
    scenario = sim.load_scenario(FOUR | sections | {"duration": "1100 ms"})
    variation = Variation(frozenset({("faults", 0), ("adversaries", 0)}), from_ns)
    whole = Probe(scenario).run()
    varied = Probe(scenario, variation=variation).run()

    def rows(probe: Probe, table: str, until_ns: int = 2 * 10**9, **values):
        found = probe.tables(table).filter(True, **values).collect().to_dicts()
        return [row for row in found if row["time_ns"] < until_ns]

    past_ns = max(from_ns, 400_000_000)
    assert rows(varied, "commits", past_ns) == rows(whole, "commits", past_ns) != []
    assert rows(varied, "faults", index=1) == rows(whole, "faults", index=1) != []
    ends = [row["time_ns"] for row in rows(varied, "faults", index=0, event="end")]
    assert ends == ([from_ns] * 2 if from_ns else [])


def test_the_suspects_of_a_pause_get_a_short_sentence_of_their_own(monkeypatch) -> None:
    monkeypatch.setattr(experiments, "_AUTOMATIC_S", 0.01)
    run = run_of(FOUR, faults=[crash(0, 1, at="200 ms", until="1 s")])
    verdict, happened, suspects = answer(run)
    assert "suspect" not in verdict + happened
    assert "but the chain stalled for" in verdict
    assert suspects.startswith(
        "For this stall, the suspected cause is the fault “crash” (faults.0); "
    )


def test_all_incidents_and_readers_of_a_run_share_one_budget(monkeypatch) -> None:
    monkeypatch.setattr(experiments.Experiments, "_cost_s", lambda *_: 1.0)
    monkeypatch.setattr(experiments, "_AUTOMATIC_S", 4.0)
    reruns = []
    rerun = Repetitions._run
    monkeypatch.setattr(Repetitions, "_run", lambda *given: reruns.append(1) or rerun(*given))
    outages = [crash(0, 1, at=f"{at} s", until=f"{at}.8 s") for at in (1, 3, 5)]
    run = run_of(FOUR, duration="7 s", faults=outages)
    certainties = [each.certainty for each in run.diagnosis().incidents]
    assert len(certainties) == 3
    assert "untested" in certainties
    assert 0 < (spent := len(reruns)) <= 4
    assert [each.certainty for each in sim.open_run(run.path).diagnosis().incidents] == certainties
    assert len(reruns) == spent
    assert all(each.causes for each in run.diagnosis(test=True).incidents)
