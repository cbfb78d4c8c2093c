"""A budget is wall-clock time, or the CPU time of all workers."""

from itertools import count, cycle
from math import inf

import pytest

import sim
from sim.answers.budget import TimeBudget
from sim.answers.progress_file import ProgressFile
from sim.answers.work import Work
from sim.search.explore import portfolio
from sim.search.explore.workers import WorkerCoverage
from sim.search.fuzz import campaign


@pytest.mark.parametrize(
    ("text", "budget"),
    [
        (None, TimeBudget(inf)),
        ("5 min", TimeBudget(300)),
        ("5 min CPU", TimeBudget(300, is_cpu=True)),
        ("40s cpu", TimeBudget(40, is_cpu=True)),
    ],
)
def test_a_budget_is_read(text, budget):
    assert TimeBudget.parse(text) == budget


def test_a_search_that_does_not_count_cpu_time_refuses_such_a_budget():
    with pytest.raises(ValueError, match="only `explore` and `fuzz` accept CPU time"):
        Work(0, False, "5 min CPU")
    with pytest.raises(ValueError, match="with its unit, such as '15 min' or '15 min CPU'"):
        Work(0, False, "5 CPU", counts_cpu=True)


def test_explore_counts_all_workers_of_this_call_and_not_the_wall_clock(monkeypatch):
    asked = {"seed": 1, "paced": False, "faults": None, "epoch_blocks": None}
    request = portfolio._request({"kind": "simplex"}, None, 4, strategies=("random",), **asked)
    earlier = {"seconds": 50.0, "cores": 1, "workers": [WorkerCoverage(cpu_s=50).plain()]}
    monkeypatch.setattr(ProgressFile, "read", lambda _, parse: parse(earlier))
    monkeypatch.setattr(portfolio.time, "process_time", lambda: 0.0)
    monkeypatch.setattr(portfolio.time, "monotonic", count(step=1_000).__next__)
    work = Work(0, False, "10 s CPU", counts_cpu=True)
    search = portfolio._PortfolioSearch(request, work, ProgressFile(None), lambda: False)
    search._worker.drawn = 1
    search._covered += [WorkerCoverage(cpu_s=4), WorkerCoverage(cpu_s=4)]
    assert (search._is_over(), work.is_late) == (False, False)
    search._covered.append(WorkerCoverage(cpu_s=4))
    assert (search._is_over(), work.is_late) == (True, True)


@pytest.fixture
def scenarios(monkeypatch):
    """The numbers of the scenarios that `fuzz` runs. Each takes 25 s of CPU time."""
    numbers = []

    def batch(task):
        numbers.extend(range(task.first, task.first + task.count))
        return campaign.FuzzCounts(runs=task.count, cpu_ns=task.count * 25 * 10**9), []

    monkeypatch.setattr(campaign, "work", batch)
    return numbers


@pytest.mark.integration
def test_fuzz_overruns_its_budget_by_less_than_one_scenario(scenarios, tmp_path):
    asked = {"budget": "1 min CPU", "workers": 0, "out": tmp_path, "progress": False}
    assert [sim.fuzz("simplex", **asked).tally.runs for _ in range(2)] == [3, 6]


@pytest.mark.integration
def test_fuzz_runs_each_scenario_once_with_and_without_a_budget(scenarios, tmp_path, caplog):
    asked = {"runs": 25, "first": 7, "workers": 0, "out": tmp_path, "progress": False}
    sim.fuzz("simplex", budget="1 min CPU", **asked)
    found = sim.fuzz("simplex", **asked)
    sim.resume(found, budget="1 min CPU", workers=0, progress=False)
    assert scenarios == list(range(7, 32))
    assert "ignoring the budget" in caplog.text


@pytest.mark.integration
def test_a_new_budget_lets_fuzz_go_on(scenarios, tmp_path):
    found = sim.fuzz("simplex", budget="1 min CPU", workers=0, out=tmp_path, progress=False)
    assert sim.resume(found, workers=0, progress=False).runs == 3
    assert sim.resume(found, budget="30 s CPU", workers=0, progress=False).tally.runs == 5


@pytest.mark.integration
def test_a_new_budget_lets_explore_go_on(monkeypatch, tmp_path):
    turns = cycle([False, False, True])
    monkeypatch.setattr(portfolio._PortfolioSearch, "_is_over", lambda *_: next(turns))
    asked = {"budget": "1 s CPU", "workers": 0, "progress": False}
    found = sim.explore("simplex", nodes=4, strategies=["random"], out=tmp_path, **asked)
    assert (found.schedules, sim.resume(found, **asked).schedules) == (2, 4)
