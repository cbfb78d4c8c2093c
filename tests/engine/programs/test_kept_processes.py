"""A search keeps the process of a program between runs only where that changes no answer."""

from math import inf

import pytest

import sim
from sim.engine.programs.wire import KeptProcesses, NotRepeatable
from sim.search.explore.programs.nemesis import Nemesis
from sim.search.explore.programs.series import Series, run_series
from sim.search.explore.programs.trials import under_test
from tests.engine.programs.planting import limit_runs, planted

pytestmark = pytest.mark.integration

SERVE = "serve(Validator, reset=lambda: None)"
COUNTING = """
begun = []
def new(start):
    if start["step"] == 1:
        begun.append(start)
    ACT
    return Validator(start)
"""
"""Counts the runs of a process in a global variable."""
FAILING = COUNTING.replace("ACT", "assert len(begun) == 1")
OTHERS = [
    pytest.param(name, marks=pytest.mark.slow) for name in ("go", "rust", "etcd", "pysyncobj")
]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["python", *OTHERS])
def test_an_example_that_is_reset_replies_as_a_new_process_does(name, starter) -> None:
    tested = under_test(sim.load_scenario(starter(name)), None)
    with KeptProcesses() as kept:
        for number in range(3):
            Nemesis(tested, 1, number).run(kept, twice=True)
        (process,) = kept.by_channel.values()
        assert (kept.resets, process.is_running) == (2, True)
    assert not process.is_running


def test_a_program_of_an_earlier_release_gets_a_process_for_each_run(starter, tmp_path) -> None:
    file = planted(starter("python"), tmp_path, SERVE, f"{FAILING}serve(new)")
    wire = file.with_name("wire.py")
    wire.write_text(wire.read_text().replace(', "reset": reset is not None', ""))
    tested = under_test(sim.load_scenario(file), 4)
    assert not tested.can_be_reset
    assert [ran.trouble for ran in run_series(Series(tested, 1, range(2), inf))] == [None, None]


@pytest.mark.parametrize(
    ("serve", "text"),
    [
        (f"{FAILING}serve(new, lambda: None)", "AssertionError"),
        (
            "serve(Validator, lambda: 1 / 0)",
            "received a `reset` event before this one, and then exit",
        ),
    ],
    ids=["variable", "failure"],
)
def test_what_only_a_kept_process_does_is_no_finding(serve, text, starter, tmp_path, monkeypatch):
    limit_runs(monkeypatch, 3)
    file = planted(starter("python"), tmp_path, SERVE, serve)
    with pytest.raises(NotRepeatable, match=f'(?s)declares "reset": true.*{text}'):
        sim.explore(file, budget="10 min", nodes=4, workers=0, progress=False)


def test_state_that_only_changes_replies_is_noticed_too(starter, tmp_path) -> None:
    leaking = COUNTING.replace("ACT", "emit('persist', name='runs', data=str(len(begun)))")
    file = planted(starter("python"), tmp_path, SERVE, f"{leaking}serve(new, lambda: None)")
    tested = under_test(sim.load_scenario(file), 4)
    unchecked, checked = run_series(Series(tested, 1, range(18, 20), inf))
    assert unchecked.trouble is None
    assert 'declares "reset": true' in checked.why_not_repeatable


def test_a_kept_process_sees_the_end_of_its_input(starter, tmp_path) -> None:
    log = tmp_path / "log"
    ending = f"{SERVE}\nprint('end', file=open({str(log)!r}, 'a'))"
    tested = under_test(sim.load_scenario(planted(starter("python"), tmp_path, SERVE, ending)), 4)
    log.unlink()
    assert len(run_series(Series(tested, 1, range(3), inf))) == 3
    assert log.read_text() == "end\n"
