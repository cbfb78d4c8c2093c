"""Decide whether a livelock is a flaw of the protocol, or occurs only with round-robin leaders.

A pipelined commit rule needs several honest leaders in a row: Streamlet's proof asks for five.
Round-robin among four validators, one of them Byzantine, has at most three. The search still uses
round-robin, because its attacks target upcoming leaders. It then replays each livelock with as many
consecutive honest leaders as the protocol needs.
"""

from __future__ import annotations

from contextlib import suppress
from itertools import cycle, groupby, islice

from sim.protocol.rules import AuthorError
from sim.search.explore.history import PROPOSAL, History, Slot
from sim.search.explore.network import SmallNetwork
from sim.search.explore.schedule import ONGOING, STABLE, Schedule, Step, liars_of
from sim.search.explore.script_rules import drop

PIPELINED = 8
"""The default of `honest_leaders` for a protocol that needs later proposals to commit a block."""
_TIMERS_TO_COMMIT = 10


def honest_leaders(network: SmallNetwork) -> int:
    """Return how many honest leaders in a row a protocol declares, or else is taken to need."""
    declared: int | None = getattr(network.rules, "honest_leaders", 1)
    return declared or (PIPELINED if network.chained and _is_pipelined(network) else 1)


def _is_pipelined(network: SmallNetwork) -> bool:
    """Return whether the first block stays uncommitted for as long as no later proposal arrives."""
    first = network.first_proposal_round
    end = first + _TIMERS_TO_COMMIT * network.timer_rounds
    phases = [phase for phase, role in network.roles.items() if role == PROPOSAL]
    lost = (drop(first + 1, Slot(phase, -1, 0), None, None) for phase in phases)
    execution = network.execution((*lost, Step(end, STABLE)))
    with suppress(AuthorError):  # The search reports such errors, with a schedule.
        while execution.number < end and not execution.chain and not execution.play_round():
            pass
    return not execution.chain


def needs_rotation(network: SmallNetwork, schedule: Schedule) -> bool:
    """Return whether a livelock ends if enough honest validators lead in a row after the heal."""
    needed = honest_leaders(network)
    if needed == 1:
        return False
    faulty = [step.nodes[0] for step in schedule if step.kind in (ONGOING, "down")]
    rotation = network.rotation()
    runs = groupby(2 * rotation, key=faulty.__contains__)
    if needed <= max(len(list(run)) for is_faulty, run in runs if not is_faulty):
        return False
    honest = cycle(me for me in rotation if me not in faulty)
    order = rotation * (1 + _turns_until_healed(network, schedule) // network.size)
    for _ in range(network.patience(attacked=True) // needed):
        order += [*faulty, *islice(honest, needed)]
    other = network.led_by(order)
    return not other.outcome(other.execution(schedule))


def _turns_until_healed(network: SmallNetwork, schedule: Schedule) -> int:
    """Return an upper bound on the number of leader turns that pass before the network heals."""
    execution = network.execution(schedule)
    history = execution.history = History(execution.nodes)
    while execution.number <= execution.healed:
        execution.play_round()
    liars = liars_of(schedule)
    said = [each for senders in history.said.values() for each in senders.values()]
    honest = [each.slot for each in said if each.by not in liars]
    return 2 + max((slot.height + slot.view for slot in honest), default=0)
