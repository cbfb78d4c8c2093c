"""Decide whether a livelock is a flaw of the protocol, or occurs only with round-robin leaders.

A pipelined commit rule needs several honest leaders in a row: Streamlet's proof asks for five.
Round-robin among four validators, one of them Byzantine, has at most three. The search still uses
round-robin, because its attacks target upcoming leaders. It then replays each livelock with as many
consecutive honest leaders as the protocol needs.

The rotation is not to blame if it has enough honest leaders for a commit, and the same attack fails
once honest messages are fast. Leaders then act too soon, before a slow message has arrived.
"""

from __future__ import annotations

from itertools import cycle, groupby, islice

from sim.search.explore.rounds.history import History
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import ONGOING, SLOW, Schedule, liars_of


def needs_rotation(network: SmallNetwork, schedule: Schedule) -> bool:
    """Return whether a livelock ends if enough honest validators lead in a row after the heal."""
    if (needed := network.honest_leaders) == 1:
        return False
    faulty = [step.nodes[0] for step in schedule if step.kind in (ONGOING, "down")]
    rotation = network.rotation()
    runs = groupby(2 * rotation, key=faulty.__contains__)
    in_a_row = max(len(list(run)) for is_faulty, run in runs if not is_faulty)
    if needed <= in_a_row or _needs_slow_messages(network, schedule, in_a_row):
        return False
    honest = cycle(me for me in rotation if me not in faulty)
    order = rotation * (1 + _turns_until_healed(network, schedule) // network.size)
    for _ in range(network.timeout_rounds(attacked=True) // needed):
        order += [*faulty, *islice(honest, needed)]
    other = network.led_by(order)
    return not other.outcome(other.execution(schedule))


def _needs_slow_messages(network: SmallNetwork, schedule: Schedule, in_a_row: int) -> bool:
    """Return whether so many honest leaders in a row overcome the attack if messages are fast."""
    fast = tuple(step for step in schedule if step.kind != SLOW)
    if fast == schedule or network.rules.honest_leaders is not None:
        return False
    # Two leaders propose, and a third collects the votes. Deeper pipelines keep their excuse.
    has_room = in_a_row >= 3 and network.commits_with(2)
    return has_room and not network.outcome(network.execution(fast))


def _turns_until_healed(network: SmallNetwork, schedule: Schedule) -> int:
    """Return an upper bound on the number of leader turns that pass before the network heals."""
    execution = network.execution(schedule)
    history = execution.history = History(execution.nodes)
    while execution.number <= execution.healed:
        execution.play_round()
    liars = liars_of(schedule)
    sent = [each for senders in history.messages.values() for each in senders.values()]
    honest = [each.slot for each in sent if each.by not in liars]
    return 2 + max((slot.height + slot.view for slot in honest), default=0)
