"""The judgements belong to today's mutants, and a late finding does not count."""

from itertools import chain, repeat

from sim.search.explore.scoring import mutants as scoring
from sim.search.explore.scoring.mutants import MutantSearch
from sim.search.explore.workers import FoundViolation, WorkerCoverage
from tests.search.explore.scoring import unseen


def test_the_judgements_are_those_of_the_mutants() -> None:
    judged = unseen.judgements()
    assert list(judged) == [(each.line, each.change) for each in unseen.all_mutants()]
    assert {row["judgement"] for row in judged.values()} == {"broken", "harmless"}
    assert all(row["reason"] for row in judged.values())


def test_only_the_broken_mutants_are_searched() -> None:
    broken = [key for key, row in unseen.judgements().items() if row["judgement"] == "broken"]
    assert [(each.line, each.change) for each in unseen.broken_mutants().values()] == broken


def test_the_judged_mutants_of_the_baselines_still_have_their_numbers() -> None:
    judged = unseen.baseline_judgements()
    mutants = {name: unseen.baseline_mutants(name)[1] for name in {name for name, _ in judged}}
    for (name, number), row in judged.items():
        assert mutants[name][number - 1].change == row["change"]
        assert row["judgement"] in ("broken", "harmless", "undecided")
        assert row["reason"]


def test_a_finding_after_the_budget_is_too_late(monkeypatch) -> None:
    searches = iter(MutantSearch(scoring.CAUGHT, cpu_s=cpu_s) for cpu_s in (29, 31))
    monkeypatch.setattr(scoring, "_search", lambda job, overrun_s: next(searches))
    assert unseen.searched({}, 1, 30).outcome == scoring.CAUGHT
    assert unseen.searched({}, 1, 30).outcome == unseen.LATE


def test_rules_that_the_end_of_the_time_interrupts_have_raised_nothing(monkeypatch) -> None:
    covered = WorkerCoverage(finding=FoundViolation("error", (), "timed", 4))
    monkeypatch.setattr(scoring, "searched_alone", lambda *_: covered)
    for took_s, outcome in ((4, scoring.RAISES), (6, scoring.SURVIVED)):
        clock = chain([0, 0], repeat(took_s))
        monkeypatch.setattr(scoring.time, "process_time", clock.__next__)
        assert unseen.searched({"kind": "pbft"}, 1, 5).outcome == outcome
