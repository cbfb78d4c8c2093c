"""Partition the sides of a Twins attack only while it is active, if that varies at run time."""

from __future__ import annotations

from collections.abc import Iterable

from sim.attacks.twins import Twins
from sim.engine.attacks.attach import TimedAttack
from sim.engine.faults.resolve import attack_key
from sim.engine.transport.paths import NetworkPaths


def conditional_twins(attacks: Iterable[list[TimedAttack]]) -> list[TimedAttack]:
    """Return each Twins attack whose partition depends on a trigger or on a rollout."""
    found = {
        timed.place: timed
        for of_member in attacks
        for timed in of_member
        if isinstance(timed.attack, Twins)
        and timed.attack.cut
        and (timed.trigger is not None or timed.version is not None)
    }
    return list(found.values())


class TwinsCut:
    """Keeps the link rules of one Twins attack in force while any of its members is active."""

    def __init__(self, timed: TimedAttack, paths: NetworkPaths) -> None:
        self._cause = attack_key(timed.place)
        self._strikes = timed.strikes
        self._paths = paths
        self._is_cut = False

    def follow(self) -> None:
        """Lift the partition now, and follow the attack's activity from here on."""
        self._paths.suspend(self._cause, on=True)
        self._strikes.listeners.append(self._update_partition)

    def _update_partition(self, member: int, strikes: bool, time_ns: int) -> None:
        """Partition the network while any twin is attacking, and heal it otherwise."""
        if self._is_cut == bool(self._strikes.members):
            return
        self._is_cut = not self._is_cut
        self._paths.suspend(self._cause, on=not self._is_cut)
