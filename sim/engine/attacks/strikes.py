"""Track when each member of an attack really strikes, and tell those who need to know."""

from __future__ import annotations

from collections.abc import Callable


class Strikes:
    """The members that strike now, for one attack by validators.

    Listeners are called with a member, whether it begins or stops, and the time. The times of one
    member never go back, and every strike lasts at least 1 ns, so that its beginning and its end
    can be paired by their times alone.
    """

    def __init__(self) -> None:
        self.members: dict[int, None] = {}
        self.listeners: list[Callable[[int, bool, int], None]] = []
        self._earliest_ns: dict[int, int] = {}

    def note(self, member: int, strikes: bool, now_ns: int) -> None:
        """Note whether a member strikes now. Listeners hear of changes only."""
        if strikes == (member in self.members):
            return
        time_ns = max(now_ns, self._earliest_ns.get(member, 0))
        if strikes:
            self.members[member] = None
        else:
            del self.members[member]
        self._earliest_ns[member] = time_ns + 1 if strikes else time_ns
        for listener in self.listeners:
            listener(member, strikes, time_ns)
