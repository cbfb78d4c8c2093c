"""Confirm a bottleneck by relieving it, for `capacity`, `curve` and `plan`.

A resource is the bottleneck if doubling it helps a load that was too much. Each search says what
helps: a trial holds, or more transactions commit.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Protocol, TypeVar

from sim.scenario.model import Scenario
from sim.search.capacity.resources import Relief, relief

MOST_RELIEFS = 3
"""A search doubles at most this many resources in turn to confirm a bottleneck."""


class Suspect(Protocol):
    """A kind of resource at its busiest validator."""

    @property
    def station(self) -> str: ...
    @property
    def lane(self) -> str: ...
    @property
    def node(self) -> int: ...


class ReliefOutcome(Protocol):
    """The result of a run with one resource doubled."""

    @property
    def moved(self) -> bool:
        """Whether that helped."""


S = TypeVar("S", bound=Suspect)
T = TypeVar("T", bound=ReliefOutcome)


def relieve_in_turn(
    overloaded: Scenario, suspects: Iterable[S], attempt: Callable[[S, Relief], T]
) -> Iterator[T]:
    """Double one suspect after another until that helps, and yield what each `attempt` found."""
    settings = set[str]()
    for suspect in suspects:
        doubled = relief(overloaded, suspect.station, suspect.lane, suspect.node)
        if doubled is None or doubled.setting in settings:
            continue
        settings.add(doubled.setting)
        yield (outcome := attempt(suspect, doubled))
        if outcome.moved or len(settings) == MOST_RELIEFS:
            return


@dataclass(frozen=True, slots=True)
class ReliefTest:
    """One doubling of a `resource`: the `step` that was taken, and its `effect`, in words."""

    resource: str
    step: str
    effect: str
    moved: bool


def confirmed(tests: Sequence[ReliefTest]) -> ReliefTest | None:
    """Return the test that has confirmed a bottleneck, if one has."""
    return next((test for test in tests if test.moved), None)


def tests_text(tests: Sequence[ReliefTest]) -> str:
    """Say what the doubling of the bottleneck did, or else what each doubling did."""
    shown = [found] if (found := confirmed(tests)) else tests
    return "; ".join(f"{test.step} {test.effect}" for test in shown) or "no setting can double it"
