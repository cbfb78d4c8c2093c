"""The timings do their work, and each reading says how much of it was timed."""

import gc
from types import SimpleNamespace

import pytest

import sim
from sim.experiments.scorecard import timed, timings
from sim.experiments.scorecard.timings import (
    aggregate,
    fork,
    median_ns,
    p99_ns,
    query_audit,
    query_registry,
    weigh,
)

MS = 1_000_000


@pytest.mark.integration
def test_every_measurement_does_its_work() -> None:
    assert len(weigh("additive", 3).times_ns) == 3
    found = aggregate("pycryptodome", "as they come", rounds=1)
    assert found.sound
    assert len(found.times_ns) == 1
    forked = fork(10)
    assert forked.chosen_is_a_tip
    assert forked.conflict_found
    asked = query_audit(records=20_000, queries=10)
    assert asked.records == 20_000
    assert 1_000 == max(asked.answers) < sum(asked.answers) < sum(asked.matches)
    registry = timings.full_registry(5_000)
    by_id, by_capability = query_registry(registry, queries=20)
    assert timings.register(registry, 30) > 0
    assert len(registry) == 5_030
    assert by_id.records == 5_000
    assert (by_id.answers, by_capability.answers) == ([1] * 20, [16] * 20)
    assert len(by_id.times_ns) == len(by_capability.times_ns) == 20


def test_garbage_collection_is_suspended_only_during_a_benchmark(monkeypatch) -> None:
    """A collection of the whole heap can take longer than the operation that is timed."""
    monkeypatch.setattr(timings, "fork", lambda _: SimpleNamespace(elapsed_ns=int(gc.isenabled())))
    scenario = sim.load_scenario({"name": "timed", "duration": "1 s", "validators": {"count": 4}})
    figures = timed.timed_figures(scenario, ["fork_detection"])
    assert {(each.value, gc.isenabled()) for each in figures} == {(0, True)}


def test_middle_and_tail() -> None:
    assert median_ns([5, 1, 9]) == 5
    assert p99_ns(list(range(1, 201))) == 198
    assert p99_ns([7]) == 7


def signature_figures(monkeypatch, changes):
    """Verifying all signatures takes 20 ms here, and counting them 1 ms."""
    found = SimpleNamespace(cpu_ns=[21 * MS], verify_cpu_ns=[20 * MS])
    monkeypatch.setattr(timings, "aggregate", lambda *_, **__: found)
    scenario = sim.load_scenario({"validators": {"count": 4}}, changes)
    return list(timed.signature_figures(scenario))


@pytest.mark.parametrize(
    ("changes", "time_ms"),
    [
        ({"validators.workers.consensus": 1}, 21),
        ({"validators.workers.consensus": 8}, 20 * 13 / 100 + 1),
        ({"validators.machine": "aws:m6i.xlarge", "validators.workers.consensus": 8}, 21),
    ],
)
def test_only_verifying_is_divided_among_the_workers(changes, time_ms, monkeypatch):
    (main,) = (each for each in signature_figures(monkeypatch, changes) if each.is_main)
    assert main.value == round(time_ms * MS)


def test_a_reading_that_times_one_signature_of_a_hundred_says_so(monkeypatch):
    shares = {each.part: each.share_ppm for each in signature_figures(monkeypatch, {})}
    assert {share for part, share in shares.items() if "at once" in part} == {1_000_000}
    assert {share for part, share in shares.items() if "as they come" in part} == {10_000}


def test_another_scheme_is_not_judged_by_the_time_of_ml_dsa(monkeypatch):
    figures = signature_figures(monkeypatch, {"signatures": {"kind": "bls"}})
    (main,) = (each for each in figures if each.is_main)
    assert main.value is None
    assert "only ML-DSA-87 is benchmarked" in main.doubt


def test_weights_are_timed_for_the_scenarios_formula_and_size():
    scenario = sim.load_scenario({"validators": {"count": 9}, "weights": {"combine": "raw_scores"}})
    (main,) = (each for each in timed.timed_figures(scenario, ["vote_weights"]) if each.is_main)
    assert (main.part, main.is_of_this_machine) == ("raw_scores", True)
    assert main.note.startswith("9 validators")
