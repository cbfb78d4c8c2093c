"""Guess which amounts a search will try next, so that spare workers can begin them.

The search is replayed with the outcomes that are known, and with guesses for the others. Its own
course never depends on a guess.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from heapq import heappop, heappush
from itertools import count
from typing import Protocol

from sim.answers.errors import Unworkable
from sim.search.capacity.edge import Bracket

_AS_PREDICTED = 0.8
"""The assumed chance that a trial ends as the utilisations predict."""
_WORTH_A_WORKER = 0.12
"""A less likely trial is not begun ahead. Without a prediction, this allows three steps."""

Predict = Callable[[int], float | None]
Guess = int | Bracket
"""An amount that may be tried, or the bracket with which the search may end."""


class EdgeSearch(Protocol):
    """`find_edge` with its start and its settings."""

    def __call__(self, holds: Callable[[int], bool], *, predict: Predict) -> Bracket: ...


class _Unknown(Exception):
    """Ends a replay at an amount without an outcome, or at a prediction that cannot be guessed."""

    def __init__(self, amount: int | None) -> None:
        self.amount = amount


@dataclass(slots=True)
class GuessingSearch:
    """Runs a search, and gives `expect` the likeliest further steps before each trial."""

    search: EdgeSearch
    holds: Callable[[int], bool]
    expect: Callable[[Iterator[Guess]], None]
    predict: Predict | None = None
    _outcomes: dict[int, bool | Unworkable] = field(default_factory=dict)
    _limits: dict[int, float | None] = field(default_factory=dict)

    def run(self) -> Bracket:
        """Run the search, and return the passing and the failing amount around the limit."""
        return self.search(self._try_amount, predict=self._predict_limit)

    def _try_amount(self, amount: int) -> bool:
        """Announce the likely next amounts, test this one, and record and return if it passed."""
        self.expect(self._guesses())
        try:
            self._outcomes[amount] = has_held = self.holds(amount)
        except Unworkable as error:
            self._outcomes[amount] = error
            raise
        return has_held

    def _predict_limit(self, amount: int) -> float | None:
        self._limits[amount] = self.predict(amount) if self.predict else None
        return self._limits[amount]

    def _guesses(self) -> Iterator[Guess]:
        """Yield the next amount, and then what may follow, the likeliest first."""
        order = count()
        courses: list[tuple[float, int, dict[int, bool]]] = [(-1.0, next(order), {})]
        while courses:
            negated, _, guessed = heappop(courses)
            try:
                yield self._replay_search(guessed)
            except _Unknown as unknown:
                if unknown.amount is None:
                    continue
                yield unknown.amount
                to_hold = self._probability_to_hold(unknown.amount)
                for has_held, probability in ((True, to_hold), (False, 1 - to_hold)):
                    if -negated * probability >= _WORTH_A_WORKER:
                        course = guessed | {unknown.amount: has_held}
                        heappush(courses, (negated * probability, next(order), course))

    def _last_limit(self) -> float | None:
        return next(reversed(self._limits.values()), None)

    def _probability_to_hold(self, amount: int) -> float:
        """Estimate the probability that an amount passes, or 0.5 without a usable prediction."""
        limit = self._last_limit()
        if limit is None or False in self._outcomes.values():
            return 0.5
        return _AS_PREDICTED if amount <= limit else 1 - _AS_PREDICTED

    def _replay_search(self, guessed: dict[int, bool]) -> Bracket:
        """Replay the search on known and guessed outcomes, raising _Unknown at the first gap."""

        def holds(amount: int) -> bool:
            outcome = self._outcomes.get(amount, guessed.get(amount))
            if outcome is None:
                raise _Unknown(amount)
            if isinstance(outcome, Unworkable):
                raise outcome
            return outcome

        def predict(amount: int) -> float | None:
            if self.predict and not self._limits:
                raise _Unknown(None)
            return self._limits.get(amount, self._last_limit())

        return self.search(holds, predict=predict)
