"""The judgements belong to today's mutants, and a late finding does not count."""

from itertools import chain, repeat

import pytest

from sim.search.explore.workers import FoundViolation, WorkerCoverage
from tests.search.explore.scoring import mutants as scoring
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


@pytest.mark.parametrize(
    ("broke", "took_s", "outcome"),
    [
        ("conflict", 4, scoring.CAUGHT),
        ("conflict", 6, scoring.LATE),
        ("error", 4, scoring.RAISES),
        ("error", 6, scoring.SURVIVED),
    ],
)
def test_a_finding_counts_only_within_the_budget(broke, took_s, outcome, monkeypatch) -> None:
    covered = WorkerCoverage(finding=FoundViolation(broke, ["a fault"], "timed", 4))
    monkeypatch.setattr(scoring, "_covered", lambda *_: covered)
    monkeypatch.setattr(scoring.time, "process_time", chain([0, 0], repeat(took_s)).__next__)
    assert scoring.searched({"kind": "pbft"}, 1, 5).outcome == outcome
