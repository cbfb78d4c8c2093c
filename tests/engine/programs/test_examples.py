"""The shipped programs are safe within their fault models, and the search finds planted bugs.

The tests that need a compiler or a library are slow. `.ci/run go-and-rust` runs them.
"""

from collections.abc import Callable
from importlib.metadata import version
from pathlib import Path
from typing import Any

import pytest

import sim
from sim.engine.probe import Probe
from sim.engine.programs.wire import KeptProcesses, NotRepeatable
from sim.engine.run import run as simulate
from sim.record.machine import cpu_time_ns
from sim.search.explore.programs.account import trace_finding
from sim.search.explore.programs.nemesis import Nemesis
from sim.search.explore.programs.tactics import TACTICS
from sim.search.explore.programs.trials import run_trial, under_test
from tests.engine.programs.planting import limit_runs, planted

pytestmark = pytest.mark.integration

Starter = Callable[[str], Path]
LANGUAGES = ["python", *(pytest.param(name, marks=pytest.mark.slow) for name in ("go", "rust"))]


def with_twins(file: Path, doubled: list[int], **more: Any) -> Probe:
    first, *rest = (each for each in range(4) if each not in doubled)
    sides = [{"ids": [first]}, {"ids": rest}]
    attack = {"kind": "twins", "nodes": {"ids": doubled}, "sides": sides}
    changes = {"duration": "3 s", "faults": [], "adversaries": [attack]}
    return Probe(sim.load_scenario(file, changes | more)).run()


@pytest.mark.parametrize("name", LANGUAGES)
def test_it_takes_two_twins_or_a_small_quorum_to_fork(name: str, starter: Starter) -> None:
    one = with_twins(starter(name), [0])
    assert one.violations == ()
    assert one.metrics["blocks_committed"] > 5
    small = {"protocol.settings": {"quorum": 2}}
    for forked in (with_twins(starter(name), [0, 1]), with_twins(starter(name), [0], **small)):
        assert [each.monitor for each in forked.violations] == ["agreement"]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["go", "rust"])
def test_the_languages_give_the_same_commits(name: str, starter: Starter) -> None:
    ours, theirs = (Probe(sim.load_scenario(starter(each))).run() for each in ("python", name))
    assert theirs.verdict.outcome == "met"
    assert theirs.table_digests["blocks"] == ours.table_digests["blocks"]


@pytest.mark.slow
def test_etcd_survives_and_repeats(starter: Starter, tmp_path: Path) -> None:
    result = sim.run(starter("etcd"), tmp_path, progress=False)
    assert result.exit_code == sim.verify(result.path).exit_code == 0

    def interrupt(progress: Any) -> None:
        if progress.simulated_ns > 10**9:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        simulate(starter("etcd"), tmp_path / "stopped", progress=interrupt)
    resumed = sim.resume(tmp_path / "stopped/program/latest", workers=0, progress=False)
    assert resumed.digest == result.digest


@pytest.mark.slow
def test_etcd_is_not_repeatable_with_its_own_seed(starter: Starter) -> None:
    unseeded = sim.load_scenario(starter("etcd"), {"protocol.settings": {"seeded": False}})
    with pytest.raises(NotRepeatable, match=r"(?s)validator \d at .*one reply.*the other"):
        Probe(unseeded).run()


@pytest.mark.slow
def test_pysyncobj_forks_only_while_it_forgets_its_term(starter: Starter) -> None:
    tested = under_test(sim.load_scenario(starter("pysyncobj")), 3)
    findings = {found.monitor for n in range(12) if (found := Nemesis(tested, 1, n).run())}
    assert findings == ({"agreement"} if version("pysyncobj") == "0.3.14" else set())


def test_a_fork_is_shrunk_to_a_scenario_that_run_repeats(
    starter: Starter, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sim.search.explore.programs.shrinking.MOST_RUNS", 10)
    file = planted(starter("python"), tmp_path, "total - (total - 1) // 3", "total // 2")
    found = sim.explore(file, budget="10 min", workers=0, out=tmp_path, progress=False)
    assert (found.finding, found.exit_code) == ("a fork", 1)
    texts = [text for _, text in found.account]
    assert any("sent Precommit (height" in text for text in texts)
    assert len({text.split("`")[1] for text in texts if "committed" in text}) == 2
    again = Probe(sim.load_scenario(found.path / "counterexample.yaml")).run()
    assert [(v.monitor, v.time_ns) for v in again.violations] == [
        ("agreement", found.found.time_ns)
    ]
    assert sim.open(found.path).values()["finding"] == "a fork"


@pytest.mark.parametrize(
    ("right", "wrong", "finding"),
    [
        (
            "self.log, self.pool,",
            "assert not disk; self.log, self.pool,",
            "a program failure",
        ),
        pytest.param('kind == "Timeout":  #', "False:  #", "a stall", marks=pytest.mark.slow),
    ],
)
def test_the_search_finds_crashes_and_stalls(
    right: str, wrong: str, finding: str, starter: Starter, tmp_path: Path
) -> None:
    file = planted(starter("python"), tmp_path, right, wrong)
    found = sim.explore(file, budget="10 min", workers=0, shorten=False, progress=False)
    assert found.finding == finding
    assert trace_finding(dict(found.scenario))[0] == found.found


def test_a_twin_that_fails_is_no_finding(starter: Starter, monkeypatch: pytest.MonkeyPatch) -> None:
    limit_runs(monkeypatch, 4)
    broken = {"protocol.twin": {"command": ["python", "-c", "raise SystemExit(3)"]}}
    scenario = sim.load_scenario(starter("python"), broken)
    found = sim.explore(scenario, budget="10 min", seed=2, workers=0, progress=False)
    assert (found.finding, found.exit_code) == ("", 3)
    without_twins = ["adversaries" not in Nemesis(found.tested, 2, n).plain for n in range(4)]
    assert found.runs == sum(without_twins) > 0
    (error,) = found.errors
    assert "exited with code 3\n  the twin of validator" in error


@pytest.mark.slow
def test_the_scenario_of_a_run_repeats_every_reply(starter: Starter) -> None:
    """The search injects faults while it runs, which must equal stating them beforehand."""
    tested = under_test(sim.load_scenario(starter("python")), 4)
    on_links = {"link_loss", "link_delay", "link_reordering", "link_duplication"}
    unseen = {"partition", "crash", "twins", *on_links, *(each.name for each in TACTICS)}
    with KeptProcesses() as kept:
        for number in range(60):
            nemesis, again = Nemesis(tested, 1, number), []
            first, listen = [], nemesis._listen
            nemesis._listen = lambda *step, to=first, then=listen: (to.append(step[2]), then(*step))
            assert nemesis.run(kept) is None
            kinds = {e["kind"] for e in (*nemesis.faults, *nemesis.plain.get("adversaries", ()))}
            kinds.add(nemesis.tactic.name)
            if kinds & unseen:
                end_ns = nemesis._replicate.now_ns
                run_trial(
                    nemesis.plain,
                    lambda _, to=again: lambda *step: to.append(step[2]),
                    lambda world, end_ns=end_ns: world.now_ns >= end_ns,
                )
                assert again == first
            if not (unseen := unseen - kinds):
                break
    assert not unseen


def test_searches_that_read_messages_refuse_a_program(starter: Starter) -> None:
    file = starter("python")
    with pytest.raises(ValueError, match="has its own search"):
        sim.explore(file, faults=1)
    with pytest.raises(ValueError, match="use `explore` with a budget"):
        sim.fuzz(file, runs=1)
    with pytest.raises(ValueError, match="only message-rule attacks"):
        sim.worst(file, goal="fork", stake="30 %")


@pytest.mark.slow
def test_rules_are_searched_by_the_labels_of_a_program(starter: Starter, tmp_path: Path) -> None:
    changes = {"protocol.run_twice": False, "clients.rate": "20 /s"}
    scenario = sim.load_scenario(starter("python"), changes)
    asked = {"trials": 0, "rules": 4, "seeds": 1}
    found = sim.worst(scenario, "slow", **asked, out=tmp_path, workers=0, progress=False)
    worst = found.slowdowns[0]
    labels = {rule.get("message") for each in found.slowdowns for rule in each.rules}
    assert labels & {"proposal", "prevote", "precommit"}
    assert not found.errors
    assert Probe(sim.load_scenario(worst.file, {"seed": 9})).run().verdict.outcome == "met"


@pytest.mark.benchmark
@pytest.mark.parametrize("name", ["python", "go", "rust"])
def test_messages_per_cpu_second_among_16_validators(name: str, starter: Starter) -> None:
    changes = {"validators.count": 16, "duration": "3 s", "faults": []}
    probe, began_ns = Probe(sim.load_scenario(starter(name), changes)), cpu_time_ns()
    assert probe.run().violations == ()
    taken_s, messages = (cpu_time_ns() - began_ns) / 1e9, probe.world.traffic.delivered
    print(f"\n{name}: {messages / taken_s:,.0f} messages per CPU-second, both processes included")
    assert messages >= 2 * 16 * 15 * probe.world.chain_rows.blocks_committed > 10_000
