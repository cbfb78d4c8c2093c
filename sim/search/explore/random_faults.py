"""Draw schedules of faults at random times, without watching the protocol.

In the code, a lie is a Byzantine action.
"""

from __future__ import annotations

from typing import TypeAlias

from sim.attacks.lies import AGAINST_ALL, AGAINST_ONE, AT_RANDOM
from sim.search.draws import Rng
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import CUTS, Schedule, Step, cuts

Move: TypeAlias = tuple[str, tuple[int, ...]]


def moves(me: int, network: SmallNetwork) -> tuple[list[Move], list[Move]]:
    """Return the faults of one validator within the protocol's fault model.

    The first are the restart and the early timer. The others make it one of the f faulty
    validators: the crash, and then the Byzantine actions.
    """
    passing = ("restart", "early") if network.most_delay is None else ()
    lasting: list[Move] = [("down", (me,))]
    if network.model.byzantine:
        lasting += [(lie, (me,)) for lie in AGAINST_ALL]
        lasting += [
            (lie, (me, to)) for lie in AGAINST_ONE for to in range(network.size) if to != me
        ]
    return [(kind, (me,)) for kind in passing], lasting


def partitions(network: SmallNetwork) -> list[Move]:
    """Return the partitions to try. There are none if the protocol assumes synchrony."""
    return cuts(network.size) if network.most_delay is None else []


def random_schedule(rng: Rng, network: SmallNetwork, faults: int) -> Schedule:
    """Draw a schedule. A round has at most one partition, and one fault per running validator."""
    size = network.size
    steps = dict[tuple[int, int], Step]()
    bad = rng.some(network.fallible, network.tolerated, network.tolerated)
    others = [me for me in range(size) if me not in bad]
    may_crash = list[int]()
    if network.model.crash_percent:
        first = rng.whole(0, len(others) - 1)
        may_crash = network.may_crash(others[first:] + others[:first])
    for _ in range(faults):
        me = rng.whole(0, size - 1)
        number = rng.whole(1, network.last_fault)
        harmless = moves(me, network)[0][number == 1 :]
        groups = [partitions(network), partitions(network), harmless, harmless]
        if bad:
            down, *lies = moves(rng.pick(bad), network)[1]
            if network.protocol["kind"] == "creto" and not rng.whole(0, 7):
                lies += [(lie, down[1]) for lie in AT_RANDOM]
            groups += [[down], lies]
        groups.append([("down", (each,)) for each in may_crash])
        if not any(groups):
            break
        kind, nodes = rng.pick(rng.pick([group for group in groups if group]))
        steps[number, size if kind in CUTS else nodes[0]] = Step(number, kind, nodes)
    schedule = []
    gone = set[int]()
    for (_, who), step in sorted(steps.items()):
        if who not in gone:
            schedule.append(step)
        if step.kind == "down":
            gone.add(who)
    return tuple(schedule)
