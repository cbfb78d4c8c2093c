"""Confirm a bottleneck by relieving it, for `capacity`, `curve` and `plan`.

A resource is the bottleneck if doubling it helps a load that was too much. Each search says what
helps: a trial holds, or more transactions commit. Resources that fill together are the joint
bottleneck if no single doubling helps, and doubling them all does.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Protocol, TypeVar

from sim.scenario.model import Scenario
from sim.search.capacity.resources import Upgrade, upgrade_of

MOST_UPGRADES = 3
"""A search doubles at most this many resources in turn to confirm a bottleneck."""
_MOST_TOGETHER = 5
"""A gateway's four stages and one part of its machine may all be sized for the same load."""
_MAY_BIND = 0.5
"""A resource that is less busy still has room when the load doubles."""


class Suspect(Protocol):
    """A kind of resource at its busiest validator."""

    @property
    def station(self) -> str: ...
    @property
    def lane(self) -> str: ...
    @property
    def node(self) -> int: ...


class UpgradeOutcome(Protocol):
    """The result of a run with one resource doubled."""

    @property
    def moved(self) -> bool:
        """Whether that helped."""


S = TypeVar("S", bound=Suspect)
T = TypeVar("T", bound=UpgradeOutcome)


def relieve_in_turn(
    overloaded: Scenario,
    suspects: Iterable[S],
    attempt: Callable[[tuple[S, ...], Upgrade], T],
    used: Callable[[S], float],
) -> Iterator[T]:
    """Double suspects until that helps, and yield what each `attempt` found.

    They are doubled one at a time, and then ever more of the busy ones together. `used` returns a
    suspect's utilisation from 0 to 1.
    """
    by_setting: dict[str, S] = {}
    for suspect in suspects:
        if doubled := upgrade_of(overloaded, suspect.station, suspect.lane, suspect.node):
            by_setting.setdefault(doubled.setting, suspect)
    distinct = list(by_setting.values())
    busy = [suspect for suspect in distinct if used(suspect) >= _MAY_BIND][:_MOST_TOGETHER]
    alone = [(suspect,) for suspect in distinct[:MOST_UPGRADES]]
    together = [tuple(busy[:count]) for count in range(2, len(busy) + 1)]
    for group in (*alone, *together):
        yield (outcome := attempt(group, joint_upgrade(overloaded, group)))
        if outcome.moved:
            return


def joint_upgrade(scenario: Scenario, suspects: Sequence[Suspect]) -> Upgrade:
    """Double one or more resources, each of which has a setting that can."""
    parts = []
    for suspect in suspects:
        part = upgrade_of(scenario, suspect.station, suspect.lane, suspect.node)
        assert part is not None
        parts.append(part)
        scenario = part.scenario
    if len(parts) == 1:
        return parts[0]
    setting = " and ".join(part.setting for part in parts)
    before = " and ".join(part.before for part in parts)
    after = " and ".join(part.after for part in parts)
    return Upgrade(setting, before, after, scenario, parts=tuple(parts))


@dataclass(frozen=True, slots=True)
class UpgradeTest:
    """One doubling of a `resource`: the `step` that was taken, and its `effect`, in words."""

    resource: str
    step: str
    effect: str
    moved: bool
    others: tuple[str, ...] = ()
    """The resources that were doubled together with it."""


def confirming_test(tests: Sequence[UpgradeTest]) -> UpgradeTest | None:
    """Return the test that has confirmed a bottleneck, if one has."""
    return next((test for test in tests if test.moved), None)


def tests_text(tests: Sequence[UpgradeTest]) -> str:
    """Say what the doubling of the bottleneck did, or else what each doubling did."""
    shown = [found] if (found := confirming_test(tests)) else tests
    return "; ".join(f"{test.step} {test.effect}" for test in shown) or "no setting can double it"
