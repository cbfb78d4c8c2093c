"""Tell a livelock of a protocol from one that strict rotation of its leaders brings about.

A pipelined commit rule needs several honest leaders in a row: Streamlet's proof asks for five.
Among four validators that take turns, an attacker never leaves more than three. The search rotates
leaders all the same, since its attacks aim at the next ones. It then repeats each livelock with as
many honest leaders in a row as the protocol needs.
"""

from __future__ import annotations

from contextlib import suppress
from itertools import cycle, groupby, islice

from sim.protocol.rules import AuthorError
from sim.search.explore.network import SmallNetwork
from sim.search.explore.schedule import BYZANTINE, SIEGE, STABLE, Step, Story
from sim.search.explore.script_rules import drop
from sim.search.explore.sight import PROPOSAL, Sight, Slot

PIPELINED = 8
"""The honest leaders in a row that a protocol is granted if one proposal cannot commit."""
_TIMERS_TO_COMMIT = 10


def honest_leaders(network: SmallNetwork) -> int:
    """Return how many honest leaders in a row a protocol declares, or else is taken to need."""
    declared: int | None = getattr(network.rules, "honest_leaders", 1)
    return declared or (PIPELINED if network.chained and _is_pipelined(network) else 1)


def _is_pipelined(network: SmallNetwork) -> bool:
    """Return whether the first block stays uncommitted for as long as no later proposal arrives."""
    calm = network.course(())
    sight = calm.sight = Sight(calm.nodes)
    network.outcome(calm)
    first = min((each.round for each in sight.proposals.values()), default=0)
    end = first + _TIMERS_TO_COMMIT * network.timer_rounds
    phases = [phase for phase, role in network.roles.items() if role == PROPOSAL]
    lost = (drop(first + 1, Slot(phase, -1, 0), None, None) for phase in phases)
    course = network.course((*lost, Step(end, STABLE)))
    with suppress(AuthorError):  # The search reports such errors, with a schedule.
        while course.number < end and not course.chain and not course.play_round():
            pass
    return not course.chain


def needs_rotation(network: SmallNetwork, story: Story) -> bool:
    """Return whether a livelock ends if enough honest validators lead in a row after the heal."""
    needed = honest_leaders(network)
    if needed == 1:
        return False
    faulty = [step.nodes[0] for step in story if step.kind in (SIEGE, "down")]
    rotation = network.rotation()
    runs = groupby(2 * rotation, key=faulty.__contains__)
    if needed <= max(len(list(run)) for is_faulty, run in runs if not is_faulty):
        return False
    honest = cycle(me for me in rotation if me not in faulty)
    order = rotation * (1 + _turns_until_healed(network, story) // network.size)
    for _ in range(network.patience(besieged=True) // needed):
        order += [*faulty, *islice(honest, needed)]
    other = network.led_by(order)
    return not other.outcome(other.course(story))


def _turns_until_healed(network: SmallNetwork, story: Story) -> int:
    """Return a bound on the turns of leaders that a schedule's faults before the heal depend on."""
    course = network.course(story)
    sight = course.sight = Sight(course.nodes)
    while course.number <= course.healed:
        course.play_round()
    liars = [step.nodes[0] for step in story if step.kind == BYZANTINE]
    said = [each for senders in sight.said.values() for each in senders.values()]
    honest = [each.slot for each in said if each.by not in liars]
    return 2 + max((slot.height + slot.view for slot in honest), default=0)
