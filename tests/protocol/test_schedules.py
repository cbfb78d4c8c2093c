"""The search over random schedules: a part of it here, the long one behind `slow`.

How it searches is in `schedule_play`; `python -m tests.protocol.schedules` runs as many as asked.
"""

from __future__ import annotations

import pytest

from tests.protocol.schedule_plants import PLANTS
from tests.protocol.schedule_play import Schedule, Setup, Step, Terms, draw, run, shrink
from tests.protocol.schedules import first_failure, main, search


@pytest.mark.integration
def test_no_schedule_breaks_an_invariant() -> None:
    """Search, then look at what happened: an idle search proves nothing."""
    report = search(1, range(120))
    assert report.found == []
    seen = report.seen
    assert seen["schedules"] == 120
    least = {"steps": 20_000, "commits": 4_000, "epochs": 150, "restarts": 400, "forged": 500}
    least |= {"snapshots": 1, "beyond a limit": 5}
    assert {name: seen[name] for name, count in least.items() if seen[name] < count} == {}
    rejected = {key[1:] for key in seen if isinstance(key, tuple) and key[0] == "rejected"}
    assert rejected >= {
        ("certificate", "below_quorum"),
        ("tc", "below_quorum"),
        ("proposal", "justification_below_tc"),
        ("proposal", "too_many_twins"),
        ("epochproof", "not_the_last_block"),
        ("vote", "not_the_collector"),
    }
    assert seen["accused", "double_vote"] > 10


def test_two_who_lack_one_block_do_not_ask_only_each_other_for_ever() -> None:
    assert run(draw(1, 95_801)).broken is None


def test_one_that_lost_its_seat_while_cut_off_is_offered_a_snapshot() -> None:
    outcome = run(draw(1, 471))
    assert outcome.broken is None
    assert outcome.seen["snapshots"] >= 1


def test_a_fork_across_an_epoch_is_noticed_and_its_offenders_are_convicted() -> None:
    outcome = run(draw(1, 4_890))
    assert outcome.broken is None
    assert outcome.seen["forks noticed"] >= 1


def test_a_schedule_depends_on_its_number_only() -> None:
    first = run(draw(1, 7))
    search(1, range(3))
    again = run(draw(1, 7))
    assert draw(1, 7) != draw(1, 8)
    assert (first.broken, first.seen) == (again.broken, again.seen)


@pytest.mark.integration
@pytest.mark.interpreted
@pytest.mark.parametrize(
    "name",
    ["lost persistence", "TC not on disk", "missing equivocation check", "whole blocks in proofs"],
)
def test_a_known_fault_is_found_quickly(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    PLANTS[name](monkeypatch)
    assert first_failure(1, 60) is not None


@pytest.mark.integration
@pytest.mark.interpreted
def test_what_fails_is_shrunk_and_can_be_repeated(monkeypatch: pytest.MonkeyPatch) -> None:
    PLANTS["vote after timeout"](monkeypatch)
    found = first_failure(1, 40)
    assert found is not None
    drawn = draw(1, found.number)
    shrunk = shrink(drawn)
    assert len(shrunk.steps) < len(drawn.steps) // 2
    known = {"Schedule": Schedule, "Terms": Terms, "Setup": Setup, "Step": Step}
    broken = run(eval(repr(shrunk), known)).broken
    assert broken is not None
    assert broken.what == found.broken.what == "vow"


@pytest.mark.slow
@pytest.mark.parametrize("runs", [1_000])
def test_a_long_search_finds_nothing(runs: int) -> None:
    assert main(["--runs", str(runs), "--seed", "2"]) == 0


@pytest.mark.slow
@pytest.mark.parametrize("name", PLANTS)
@pytest.mark.interpreted
def test_each_known_fault_is_found(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    PLANTS[name](monkeypatch)
    # The room fills only if a flood arrives whole.
    assert first_failure(3 if name == "shared room" else 1, 2_000) is not None


@pytest.mark.slow
def test_floods_that_arrive_whole_break_nothing() -> None:
    report = search(3, range(600))
    assert report.found == []
    assert report.seen["rejected", "proposal", "too_many_twins"] > 1_000
