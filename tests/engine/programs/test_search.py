"""The search of a program tries the sizes and the faults of links that it should, and no others."""

import os
from itertools import product

import pytest
from typer.testing import CliRunner

import sim
from sim.cli.main import app
from sim.engine.build import Replicate
from sim.engine.probe import Probe
from sim.engine.programs import process
from sim.engine.programs.wire import KeptProcesses
from sim.scenario.model import validate
from sim.scenario.notes.fault_model import excesses
from sim.search.explore.programs.nemesis import Nemesis
from sim.search.explore.programs.tactics import TACTICS, turn_of
from sim.search.explore.programs.trials import under_test
from tests.engine.programs.planting import limit_runs, planted, small_raft

pytestmark = pytest.mark.integration

QUIETLY = {"budget": "60 min", "workers": 0, "progress": False}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("flaw", "runs"),
    [
        ("half_is_a_majority", 12),
        ("append_ignores_term", 12),
        ("vote_ignores_term", 12),
        ("earlier_term_committed", 24),
        ("match_survives_term", 24),
        ("old_reply_counted", 24),
        ("old_vote_counted", 24),
        ("vote_forgotten", 40),
        ("vote_counted_twice", 60),
    ],
)
def test_a_flaw_of_raft_is_found_although_settings_are_given(flaw, runs, tmp_path, monkeypatch):
    limit_runs(monkeypatch, runs)
    found = sim.explore(small_raft(tmp_path, flaw), shorten=False, **QUIETLY)
    assert found.finding == "a fork"
    is_of_other_size = found.scenario["validators"]["count"] != 5
    assert [label for label, _ in found.card().warnings] == ["other size"] * is_of_other_size


def test_the_runs_that_find_those_flaws_find_nothing_without_one(tmp_path, monkeypatch) -> None:
    limit_runs(monkeypatch, 24)
    found = sim.explore(small_raft(tmp_path, None), **QUIETLY)
    assert (found.exit_code, found.runs) == (0, 24)


def test_every_tactic_comes_early_at_every_size(tmp_path) -> None:
    tested = under_test(small_raft(tmp_path, None), None)
    turns = {turn_of(tested, number) for number in range(48)}
    assert turns == set(product(TACTICS, (3, 4, 5)))


def test_an_answer_without_a_finding_says_what_it_has_covered(tmp_path, monkeypatch) -> None:
    limit_runs(monkeypatch, 2)
    lines = dict(sim.explore(small_raft(tmp_path, None, ordered=True), **QUIETLY).card().lines)
    assert lines["runs by size"] == "4 validators: 1, 5 validators: 1"
    assert lines["runs by tactic"] == "random faults: 1, halves: 1"
    sizes, tactics, faults, depth, exhaustive, code = lines["not covered"].splitlines()
    assert sizes == "Unused sizes: 3 validators."
    assert tactics.startswith("Unused tactics: alternating leaders, held messages,")
    assert ("link_duplication" in faults, "partition" in faults) == (True, False)
    assert depth.startswith("No run lasted longer than ")
    assert "not exhaustive" in exhaustive
    assert "Code coverage is not available" in code


def test_the_depth_is_that_of_the_deepest_run_also_after_a_pause(tmp_path, monkeypatch) -> None:
    limit_runs(monkeypatch, 2)
    scenario = small_raft(tmp_path, None, run_twice=False)
    ends = []
    end = Replicate.end_program

    def note(replicate: Replicate) -> None:
        ends.append((replicate.env.now, replicate.chain_rows.height))
        end(replicate)

    monkeypatch.setattr(Replicate, "end_program", note)
    found = sim.explore(scenario, nodes=3, out=tmp_path, **QUIETLY)
    time_ns, height = map(max, zip(*ends[1:], strict=True))  # The first measures the pace.
    assert (found.depth.time_ns, found.depth.height) == (pytest.approx(time_ns, abs=1e8), height)
    assert f"none committed beyond height {height}." in dict(found.card().lines)["not covered"]
    assert sim.explore(scenario, nodes=3, out=tmp_path, **QUIETLY).depth >= found.depth

    file = found.path / "progress.json"
    file.write_text(file.read_text().replace('"depth"', '"unknown"'))
    earlier = sim.explore(scenario, nodes=3, out=tmp_path, **QUIETLY)
    assert "earlier runs were not recorded" in dict(earlier.card().lines)["not covered"]


def test_the_effort_states_the_time_of_shrinking(tmp_path, monkeypatch) -> None:
    limit_runs(monkeypatch, 12)
    clock_ns = [0]

    def shrunk(tested, plain, found, stop):
        clock_ns[0] += 58 * 10**9
        return plain

    monkeypatch.setattr("sim.search.explore.programs.search.cpu_time_ns", lambda: clock_ns[0])
    monkeypatch.setattr("sim.search.explore.programs.search.shrink_scenario", shrunk)
    found = sim.explore(small_raft(tmp_path, "half_is_a_majority"), **QUIETLY)
    assert found.values()["shrinking_cpu_s"] == 58
    assert "plus 58.0 s to shrink" in dict(found.card().lines)["effort"]


def test_a_storm_of_messages_is_given_up_and_gives_no_verdict(tmp_path, monkeypatch) -> None:
    limit_runs(monkeypatch, 1)
    (tmp_path / "raft").mkdir()
    small_raft(tmp_path / "raft", None)
    reply = "            self.matched[sender] = max(self.matched[sender], length)\n"
    multiplied = f"{reply}            if self.committed: self.replicate()\n"
    file = planted(tmp_path / "raft/raft.yaml", tmp_path, reply, multiplied)
    found = sim.explore(file, nodes=3, **QUIETLY)
    assert (found.exit_code, found.runs, found.storms) == (3, 0, 1)
    ((label, text),) = found.card().warnings
    assert (label, text.startswith("1 run aborted by a message storm")) == ("no result", True)


def test_a_budget_of_cpu_time_counts_the_processes_of_the_program(tmp_path, monkeypatch) -> None:
    # Only a program's processes use CPU time here: 100 s for each one that has ended.
    ended = []
    end = process._kill_and_clean_up
    monkeypatch.setattr(process, "_kill_and_clean_up", lambda *parts: ended.append(end(*parts)))
    monkeypatch.setattr("os.times", lambda: os.times_result((0, 0, 100 * len(ended), 0, 0)))
    monkeypatch.setattr("time.process_time_ns", lambda: 0)
    monkeypatch.setattr("sim.search.explore.programs.search.RUNS_PER_PROCESS", 1)
    scenario = small_raft(tmp_path, None, run_twice=False)
    found = sim.explore(scenario, nodes=3, budget="250 s CPU", workers=0, progress=False)
    # One process has measured the program's pace.
    assert (found.runs, found.cpu_s) == (2, 300)


@pytest.mark.slow
def test_raft_without_a_flaw_survives_every_kind_of_fault(tmp_path, monkeypatch) -> None:
    limit_runs(monkeypatch, 200)
    found = sim.explore(small_raft(tmp_path, None), **QUIETLY)
    assert (found.exit_code, found.runs, found.sizes) == (0, 200, [3, 4, 5])
    tried = dict(found.frames()["tried"].iter_rows())
    assert [what for what, count in tried.items() if not count] == ["runs with twins"]


@pytest.mark.slow
def test_a_fault_of_links_survives_shrinking_and_is_reported(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("sim.search.explore.programs.shrinking.MOST_RUNS", 25)
    limit_runs(monkeypatch, 60)
    found = sim.explore(small_raft(tmp_path, "vote_counted_twice"), out=tmp_path, **QUIETLY)
    assert any(text.endswith("were duplicated") for _, text in found.account)
    again = Probe(sim.load_scenario(found.path / "counterexample.yaml")).run()
    assert (again.violations[0].monitor, again.violations[0].time_ns) == (
        "agreement",
        found.found.time_ns,
    )


def test_ordered_links_are_delayed_but_never_reordered_or_duplicated(tmp_path) -> None:
    tested = under_test(small_raft(tmp_path, None, ordered=True), 3)
    kinds = {fault["kind"] for number in range(100) for fault in Nemesis(tested, 1, number).faults}
    assert kinds == {"link_delay"}


@pytest.mark.slow
def test_under_synchrony_messages_are_late_only_within_the_bound(tmp_path) -> None:
    tested = under_test(small_raft(tmp_path, None, synchrony="100 ms", byzantine=False), 3)
    kinds = set()
    with KeptProcesses() as kept:
        for number in range(15):
            nemesis = Nemesis(tested, 1, number)
            assert nemesis.run(kept) is None
            assert excesses(validate(nemesis.plain)[0]) == []
            kinds |= {fault["kind"] for fault in nemesis.faults}
    assert kinds == {"link_delay", "link_reordering", "link_duplication"}


@pytest.mark.parametrize(
    ("right", "wrong", "why"),
    [
        (
            "total - (total - 1) // 3",
            "7 if total == 6 else total - 1",
            "6 validators commit nothing in",
        ),
        ("self.log, self.pool,", "assert total != 6; self.log, self.pool,", "6 validators fail"),
    ],
    ids=["stalls", "fails"],
)
def test_a_size_at_which_a_program_never_works_is_left_out(right, wrong, why, starter, tmp_path):
    tested = under_test(sim.load_scenario(planted(starter("python"), tmp_path, right, wrong)), None)
    assert set(tested.sizes) == {4, 5, 7}
    (left_out,) = tested.left_out
    assert left_out.startswith(why)


def test_only_a_program_may_have_three_validators(tmp_path, monkeypatch) -> None:
    limit_runs(monkeypatch, 1)
    options = ["--nodes", "3", "--budget", "10 min", "--workers", "0", "--out", str(tmp_path)]
    small_raft(tmp_path, None)
    result = CliRunner().invoke(app, ["explore", str(tmp_path / "raft.yaml"), *options])
    assert (result.exit_code, "1 run with 3 equally weighted" in result.output) == (0, True)
    result = CliRunner().invoke(app, ["explore", "pbft", *options])
    assert (result.exit_code, "between 4 and 13" in result.output) == (2, True)
