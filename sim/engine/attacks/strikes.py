"""Track when each attacker is really active, and notify listeners of changes."""

from __future__ import annotations

from collections.abc import Callable


class AttackActivity:
    """Tracks which validators of one attack are attacking now.

    Listeners are called with a member, whether it becomes active or inactive, and the time. A
    member's times never decrease, and each active period lasts at least 1 ns, so its start and end
    can be paired by their times alone.
    """

    def __init__(self) -> None:
        self.members: dict[int, None] = {}
        self.listeners: list[Callable[[int, bool, int], None]] = []
        self._earliest_ns: dict[int, int] = {}

    def set_active(self, member: int, is_active: bool, now_ns: int) -> None:
        """Record whether an attacker is active now. Listeners are called only if that changed."""
        if is_active == (member in self.members):
            return
        time_ns = max(now_ns, self._earliest_ns.get(member, 0))
        if is_active:
            self.members[member] = None
        else:
            del self.members[member]
        self._earliest_ns[member] = time_ns + 1 if is_active else time_ns
        for listener in self.listeners:
            listener(member, is_active, time_ns)
