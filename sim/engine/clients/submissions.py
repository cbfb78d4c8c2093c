"""When the clients' transactions were submitted, without a record for each of them."""

from __future__ import annotations

from typing import NamedTuple

from sim.readers.load.tables import NS_NHZ, LoadProfile


class Submissions(NamedTuple):
    """Transactions that were submitted at even intervals, from the first time to the last."""

    first_ns: int
    last_ns: int
    transactions: int

    @property
    def sum_ns(self) -> int:
        """The sum of their times."""
        return (self.first_ns + self.last_ns) * self.transactions // 2


def submissions_of(profile: LoadProfile, first: int, count: int, step: int) -> list[Submissions]:
    """Return the times of `count` transactions: number `first` of all, and then every `step`-th.

    There is one entry for each rate that the profile has meanwhile.
    """
    found: list[Submissions] = []
    while count:
        begun = (first + 1) * NS_NHZ
        first_ns = profile.time_ns(begun)
        if count == 1:
            return [*found, Submissions(first_ns, first_ns, 1)]
        _, next_rate_from = profile.step_after(begun - 1)
        taken = min(count, (next_rate_from - begun) // (step * NS_NHZ) + 1)
        last_ns = profile.time_ns(begun + (taken - 1) * step * NS_NHZ)
        found.append(Submissions(first_ns, last_ns, taken))
        first += taken * step
        count -= taken
    return found
