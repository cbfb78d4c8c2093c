"""Search all stories of a few faults, the fewest first; or random ones.

The search goes round by round, and keeps each state of the network once, with its shortest story. A
validator's round depends on nothing but its own state and its letters, so it is played once for all
states that share them. A fault that changes nothing yet is left for the round in which it would.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple, TypeAlias

from sim.attacks.lies import AGAINST_ALL, AGAINST_ONE
from sim.engine.run import rare_collections
from sim.study.explore.network import (
    CONFLICT,
    CUTS,
    STANDSTILL,
    Chain,
    SmallNetwork,
    Step,
    Story,
    cuts,
    longer,
    lost_links,
)
from sim.study.explore.snapshots import Snapshots
from sim.study.fuzz.draw import Die
from sim.study.fuzz.probe import probe
from sim.world.chance import Chance

JITTERS = (0, 0.05, 0.15, 0.3)
"""A standstill counts if the engine shows it under each of these delays, in rounds."""

Post: TypeAlias = tuple[tuple[int, int], ...]
"""Letters: the validator at the other end, and the number of the message."""
Move: TypeAlias = tuple[str, tuple[int, ...]]


@dataclass(slots=True)
class Exploration:
    """Where a search stands, and in the end what it has found."""

    complete: int = -1
    """Nothing breaks with up to so many faults."""
    round: int = 0
    states: int = 0
    played: int = 0
    """Rounds of single validators that were played for them."""
    healed: int = 0
    """Stories that were played to their end."""
    to_heal: int = 0
    false_alarms: int = 0
    broke: str = ""
    story: Story = ()


@dataclass(frozen=True, slots=True, eq=False)
class _Local:
    """A state of one validator: there is one object for each."""

    snapshot: bytes
    next_round: int
    chain: Chain
    broke: str
    lies: tuple[Any, ...]


class _State(NamedTuple):
    nodes: tuple[_Local | None, ...]
    """None: down."""
    post: tuple[Post, ...]
    lost: frozenset[tuple[int, int]]
    chain: Chain


def moves(me: int, size: int) -> list[Move]:
    """Return the faults of one validator."""
    against = [(lie, (me, to)) for lie in AGAINST_ONE for to in range(size) if to != me]
    return [*((kind, (me,)) for kind in ("down", "restart", "early", *AGAINST_ALL)), *against]


class Explorer:
    """Searches one network. `look` is called often, and ends the search by returning True.

    `postpone=False` also tries faults that change nothing yet, to measure what that saves.
    """

    def __init__(
        self,
        network: SmallNetwork,
        look: Callable[[Exploration], bool] = lambda _: False,
        *,
        postpone: bool = True,
    ) -> None:
        self.network, self.found = network, Exploration()
        self._look, self._postpone = look, postpone
        self._snapshots = Snapshots()
        self._locals: dict[bytes, _Local] = {}
        self._played: dict[tuple[Any, ...], tuple[_Local | None, Post]] = {}
        self._cuts = [(cut, lost_links(*cut, network.size)) for cut in cuts(network.size)]

    def exhaust(self, faults: int) -> Exploration:
        """Try all stories of up to so many faults."""
        with rare_collections():
            while self.found.complete < faults and self._all_of(self.found.complete + 1):
                self.found.complete += 1
        return self.found

    def _all_of(self, faults: int) -> bool:
        """Return whether all stories of so many faults were tried, and nothing broke."""
        network, found = self.network, self.found
        start = tuple(map(self._local, network.nodes()))
        layer: dict[_State, Story] = {_State(start, ((),) * network.size, frozenset(), ()): ()}
        for found.round in range(1, network.last_fault + 1):
            before, layer = layer, {}
            self._played.clear()
            self._locals = {each.snapshot: each for state in before for each in state.nodes if each}
            for state, story in before.items():
                for after, steps in self._after(state, faults - len(story)):
                    if isinstance(after, str):
                        found.broke, found.story = after, story + steps
                        return False
                    known = layer.get(after)
                    if known is None or len(known) > len(story) + len(steps):
                        found.states += known is None
                        layer[after] = story + steps
                if self._look(found):
                    return False
        ends = [(state, story) for state, story in layer.items() if len(story) == faults]
        found.round, found.to_heal = found.round + 1, found.to_heal + len(ends)
        return not any(self._breaks(story, self._end(state, story)) for state, story in ends)

    def _end(self, state: _State, story: Story) -> str:
        """Play on from the last fault; return what breaks."""
        copy, values = self._snapshots.copy, self._snapshots.values
        nodes = {me: copy(each.snapshot) for me, each in enumerate(state.nodes) if each}
        post = {me: [(by, values[n]) for by, n in state.post[me]] for me in nodes}
        return self.network.go_on(story, self.found.round, nodes, post, state.chain)[0]

    def _breaks(self, story: Story, broke: str) -> bool:
        """Count a story that has ended, and return whether the search does."""
        self.found.healed += 1
        if broke and self._is_real(story, broke):
            self.found.broke, self.found.story = broke, story
            return True
        self.found.false_alarms += bool(broke)
        return self._look(self.found)

    def _is_real(self, story: Story, broke: str) -> bool:
        for jitter in JITTERS if broke == STANDSTILL else ():
            run = probe(self.network.scenario(story, jitter))
            assert not run.refused, run.refused
            if not run.breaches:
                return False
        return True

    # -- one round ------------------------------------------------------------------------------

    def _after(self, state: _State, left: int) -> Iterator[tuple[_State | str, Story]]:
        """Yield each state that can follow with `left` faults at most, or what breaks."""
        number, size = self.found.round, self.network.size
        ways: list[tuple[tuple[Any, ...], Story]] = [((), ())]
        for me in range(size):
            options = list(self._options(state, me, left))
            ways = [
                ((*done, result), steps + more)
                for done, steps in ways
                for result, more in options
                if len(steps) + len(more) <= left
            ]
        for results, steps in ways:
            nodes, chain = tuple(local for local, _ in results), state.chain
            if (
                steps
                and sum(not each or bool(each.lies) for each in nodes) > self.network.tolerated
            ):
                continue
            for local in filter(None, nodes):
                both = longer(chain, local.chain)
                if local.broke or both is None:
                    yield local.broke or CONFLICT, steps
                    return
                chain = both
            sent = [(me, to, n) for me in range(size) for to, n in results[me][1] if nodes[to]]
            uncut = _delivered(sent, state.lost, size)
            yield _State(nodes, uncut, state.lost, chain), steps
            for cut, lost in self._cuts if len(steps) < left else ():
                post = _delivered(sent, lost, size)
                if post != uncut or not self._postpone:
                    yield _State(nodes, post, lost, chain), (*steps, Step(number, *cut))

    def _options(self, state: _State, me: int, left: int) -> Iterator[tuple[Any, Story]]:
        """Yield what can become of one validator in this round, each with the fault it takes."""
        local, letters, number = state.nodes[me], state.post[me], self.found.round
        if local is None:
            yield (None, ()), ()
            return
        plain = self._play(local, letters, None)
        yield plain, ()
        faulty = sum(not each or bool(each.lies) for each in state.nodes)
        for kind, struck in moves(me, self.network.size) if left else ():
            lasting, deed = kind not in ("restart", "early"), (kind, (*struck, None)[1])
            too_many = lasting and not local.lies and faulty >= self.network.tolerated
            if too_many or deed in local.lies or (kind == "restart" and number == 1):
                continue
            result = (None, ()) if kind == "down" else self._play(local, letters, deed)
            if not (self._postpone and lasting and result[1] == plain[1]):
                yield result, (Step(number, kind, struck),)

    def _play(self, local: _Local, letters: Post, deed: Any) -> tuple[_Local | None, Post]:
        number = self.found.round
        if not letters and deed is None and 1 < number < local.next_round:
            return local, ()
        known = self._played.get((local, letters, deed))
        if known is None:
            self.found.played += 1
            snapshots = self._snapshots
            node, arrived = (
                snapshots.copy(local.snapshot),
                [(by, snapshots.values[n]) for by, n in letters],
            )
            sent = node.act(number, arrived, [deed] if deed else ())
            post = tuple(sorted((to, snapshots.number(message)) for to, message in sent))
            known = self._played[local, letters, deed] = (self._local(node), post)
        return known

    def _local(self, node: Any) -> _Local:
        snapshot = self._snapshots.take(node)
        new = _Local(snapshot, node.next_round(), node.chain, node.broke, node.lies)
        return self._locals.setdefault(snapshot, new)

    # -- at random ------------------------------------------------------------------------------

    def wander(self, faults: int) -> Exploration:
        """Try random stories of up to so many faults until `look` ends it; shorten what breaks."""
        network, found = self.network, self.found
        die = Die(Chance(network.seed, 0).stream("explore"))
        with rare_collections():
            while True:
                story = random_story(die, network, faults)
                broke, rounds = network.play(story)
                found.states += rounds
                if self._breaks(story, broke):
                    break
        for step in 2 * found.story:
            shorter = tuple(each for each in found.story if each != step)
            if network.play(shorter)[0] == found.broke and self._is_real(shorter, found.broke):
                found.story = shorter
        return found


def _delivered(sent: list[tuple[int, int, int]], lost: Any, size: int) -> tuple[Post, ...]:
    post: list[Post] = [()] * size
    for by, to, number in sent:
        if (by, to) not in lost:
            post[to] += ((by, number),)
    return tuple(post)


def random_story(die: Die, network: SmallNetwork, faults: int) -> Story:
    """Draw a story: in a round one cut at most, and one fault of each validator that is up."""
    size, steps = network.size, dict[tuple[int, int], Step]()
    bad = die.some(range(size), network.tolerated, network.tolerated)
    for _ in range(faults):
        me, number = die.whole(0, size - 1), die.whole(1, network.last_fault)
        harmless = moves(me, size)[1 + (number == 1) : 3]
        groups = [cuts(size), cuts(size), harmless, harmless]
        if bad:
            down, _, _, *lies = moves(die.pick(bad), size)
            groups += [[down], lies]
        kind, nodes = die.pick(die.pick(groups))
        steps[number, size if kind in CUTS else nodes[0]] = Step(number, kind, nodes)
    story, gone = [], set[int]()
    for (_, who), step in sorted(steps.items()):
        if who not in gone:
            story.append(step)
        if step.kind == "down":
            gone.add(who)
    return tuple(story)
