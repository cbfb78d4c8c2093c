"""Guesses name the trials that follow, and change no search."""

from __future__ import annotations

from functools import partial

import pytest

import sim
from sim.answers.errors import Unworkable
from sim.search.capacity.edge import Bracket, find_edge
from sim.search.capacity.guesses import GuessingSearch
from sim.search.capacity.search import CapacityRequest
from tests.search.plan.small import busy_cores
from tests.support.shortcuts import measure_capacity

UPWARDS = partial(find_edge, 1_000, harder_is_more=True)


def guessed(search, holds, predict):
    """Return the bracket, and for each trial its amount and the guesses before it."""
    steps = []
    guesses = []

    def noted(amount):
        steps.append((amount, guesses[-1]))
        return holds(amount)

    bracket = GuessingSearch(search, noted, lambda each: guesses.append(list(each)), predict).run()
    return bracket, steps


@pytest.mark.parametrize("edge", [3, 999, 4_080, 90_000])
@pytest.mark.parametrize("error", [None, 0.5, 1.0, 3.0])
def test_the_first_guess_is_the_next_trial_and_the_answer_is_the_same(edge, error):
    def holds(amount):
        if amount > 50_000:
            raise Unworkable("too large")
        return amount <= edge

    def predict(_):
        return error and edge * error

    bracket, steps = guessed(UPWARDS, holds, predict)
    assert bracket == UPWARDS(holds, predict=predict)
    assert all(guesses[0] == amount for amount, guesses in steps)


def test_a_right_prediction_names_all_that_follows_the_pilot():
    bracket, steps = guessed(UPWARDS, lambda amount: amount <= 4_080, lambda _: 4_080)
    assert bracket == Bracket(3_890, 4_270)
    assert not [each for each in steps[0][1] if isinstance(each, int) and each > 1_000]
    assert steps[1][1][:3] == [3_890, 4_270, bracket]


def test_without_a_prediction_both_outcomes_are_begun_for_three_steps():
    search = partial(find_edge, 1_000, harder_is_more=False)
    _, steps = guessed(search, lambda amount: amount >= 333, None)
    amounts = [amount for amount, _ in steps]
    for number, (_, guesses) in enumerate(steps):
        assert set(amounts[number : number + 3]) <= set(guesses)


@pytest.mark.slow
def test_an_attack_that_ends_is_not_judged_by_its_first_seconds(tmp_path):
    messages = {"arrivals": {"kind": "poisson", "rate": "2 /s"}}
    scenario = sim.load_scenario(
        {
            "duration": "30 s",
            "validators": {"count": 4, "placement": ["aws:us-east-1"]},
            "consensus": {"min_block_interval": "800 ms"},
            "agents": {
                "count": 20,
                "placement": ["aws:us-east-1"],
                "workload": {"messages": messages},
                "ingress": {"servers": 1, "service": "70 ms"},
            },
            "adversaries": [{"kind": "silent", "nodes": {"ids": [0]}, "end": "14 s"}],
            "expect": [{"safety": "held"}],
        }
    )
    asked = {"duration_ns": scenario.duration_ns, "precision_ppm": 10**6, "reach": 2}
    request = CapacityRequest(of="load", replicates=1, **asked)
    lines = []
    found = measure_capacity(scenario, request, tmp_path, workers=0, callbacks=lines.append)
    assert found.bracket == Bracket(1_000, 2_000)
    assert not any(trial.is_short(scenario.duration_ns) for trial in found.trials)
    assert "best so far: 1x passes, 2x fails" in lines


@pytest.mark.slow
def test_a_search_on_several_workers_has_the_answer_and_the_runs_of_one_process(tmp_path):
    scenario = sim.load_scenario(busy_cores(), ["validators.workers.agents=2"])
    found = [sim.capacity(scenario, out=tmp_path / str(n), workers=n) for n in (0, 3)]
    runs = [sorted(sim.open_run(e).digest for e in each.path.glob("*/*/2*")) for each in found]
    assert runs[0] == runs[1]
    assert found[0].answer() == found[1].answer()
