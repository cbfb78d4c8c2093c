"""Network faults and restarts that are timed by what the protocol does.

Known attacks repeat one move: a few validators obtain a certificate, and the rest go on without
learning of it. Faults at random times hardly ever do that several times in a row. Each tactic here
watches the schedule and answers its events. It draws its own probabilities once, so that some
schedules use a move all the time and others never (Groce et al., "Swarm Testing", ISSTA 2012).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from random import Random
from typing import Any

from sim.protocol.words import Word
from sim.search.explore.rounds.history import PROPOSAL, REPORT, VOTE, History, SentMessage, Slot
from sim.search.explore.rounds.schedule import Step
from sim.search.explore.rounds.script_rules import delay, drop, replace

RETRANSMISSION = Slot("Missing", -1, 0)
"""Matches all requests for retransmission."""


@dataclass(frozen=True, slots=True)
class AdversaryPowers:
    """What the adversary of one schedule may do."""

    tolerated: int
    liars: tuple[int, ...]
    timer_rounds: int
    """The length of the protocol's first timer."""
    most_delay: int | None
    """Under a synchrony bound, the rounds by which an honest validator's message may be late."""
    rules: Any = None
    """The rules of a validator that takes no part in the schedule, for their declarations."""


class Tactic:
    """A source of faults. `steps` is called after the validators have acted in a round."""

    def __init__(self, rng: Random, history: History, powers: AdversaryPowers) -> None:
        self.rng = rng
        self.history = history
        self.powers = powers
        self.everyone = list(range(history.size))
        self.honest = [me for me in self.everyone if me not in powers.liars]

    def steps(self) -> Iterator[Step]:
        raise NotImplementedError

    def flip(self, probability: float) -> bool:
        return self.rng.random() < probability

    def but(self, *left_out: int) -> list[int]:
        return [me for me in self.everyone if me not in left_out]

    def some(self, nodes: Sequence[int]) -> list[int]:
        """Draw at least one of the validators, and not all if there are several."""
        return sorted(self.rng.sample(nodes, self.rng.randint(1, max(1, len(nodes) - 1))))

    def side(self, nodes: Sequence[int]) -> list[int]:
        """Draw one side of a division of the validators, mostly a half."""
        half = (len(nodes) + self.rng.randrange(2)) // 2
        return sorted(self.rng.sample(nodes, half)) if self.flip(0.6) else self.some(nodes)


class Partitions(Tactic):
    """Shows a quorum of votes to one validator, and cuts off whoever alone has a certificate."""

    def __init__(self, rng: Random, history: History, powers: AdversaryPowers) -> None:
        super().__init__(rng, history, powers)
        self._eager = rng.choice((0.4, 0.7, 1.0))
        self._noise = rng.choice((0, 0, 0.15, 0.3))
        self._kinds = rng.choice((("unheard",), ("apart",), ("unheard", "apart")))
        self._hides_blocks = self.flip(0.3)
        self._cut: tuple[str, tuple[int, ...]] = ("", ())
        self._since = history.round
        self._halves = self.flip(0.25 if history.size < 6 else 0.6)
        """Whether to begin by splitting the network in two. In a large one, cutting off single
        validators does little."""

    def steps(self) -> Iterator[Step]:
        cut = self._next()
        if cut is not None and cut != self._cut:
            self._cut = cut
            self._since = self.history.round
            yield Step(self.history.round, *cut)

    def _next(self) -> tuple[str, tuple[int, ...]] | None:
        history = self.history
        rng = self.rng
        (kind, nodes) = self._cut
        if self._halves and not kind:
            return "apart", tuple(self.side(self.everyone))
        if self._halves and len(nodes) > 1 and history.fresh:
            self._since = history.round  # Let it last for as long as something happens.
            return None
        if kind == "alone_hears":
            return rng.choice(self._kinds), nodes
        first = {me for each in history.formed for me in each.holders}
        if self._hides_blocks:
            first |= {sent.by for sent in history.fresh if sent.role == PROPOSAL}
        if len(first) == 1 and nodes != tuple(first) and self.flip(self._eager):
            return rng.choice(self._kinds), tuple(first)
        votes = [sent for sent in history.fresh if sent.role == VOTE and sent.to is None]
        if len(votes) > 1 and self.flip(self._eager / 2):
            return "alone_hears", (rng.choice(self.everyone),)
        if history.fresh and self.flip(self._noise):
            return rng.choice(("unheard", "deaf", "apart")), (rng.choice(self.everyone),)
        if nodes and history.round > self._since + 5 * self.powers.timer_rounds:
            return "heal", ()
        return None


class Deliveries(Tactic):
    """Decides for each phase of each view who receives its messages, and how late."""

    def __init__(self, rng: Random, history: History, powers: AdversaryPowers) -> None:
        super().__init__(rng, history, powers)
        self._rates = {
            PROPOSAL: rng.choice((0, 0.3, 0.6)),
            VOTE: rng.choice((0.25, 0.5, 0.8)),
            REPORT: rng.choice((0, 0, 0.2, 0.5)),
        }
        self._hides: float = rng.choice((0, 0.7, 1, 1))
        self._late = rng.choice((0, 0, 0, 0.3, 1))
        self._by_sender = rng.choice((0, 0.3, 1))
        self._with_liars = rng.choice((0, 0, 0.3, 1)) if powers.liars and history.has_rules else 0
        self._hides_views = self.flip(0.25)
        self._bare = 0.6
        """How often a proposal reaches just a quorum, and a quorum of votes just one validator."""
        if self.flip(0.4):
            self._rates = {PROPOSAL: rng.choice((0.3, 0.7)), VOTE: 0.85, REPORT: 0}
            self._hides = 1
            self._late = 0
            self._bare = 0.9
        self._mutes = history.has_rules and powers.most_delay is None and self.flip(0.7)
        """Whether requests for retransmission are lost. They undo faults, and take time to play."""
        self._hidden: set[tuple[Slot, bytes]] = set()
        self._missed: dict[tuple[Any, ...], list[int]] = {}

    def steps(self) -> Iterator[Step]:
        history = self.history
        if self._mutes:
            self._mutes = False
            yield drop(history.round, RETRANSMISSION, None, None)
        yield from self._hide_holders()
        for sent in history.opened:
            yield from self._of(sent)

    def _hide_holders(self) -> Iterator[Step]:
        """Keep a certificate that few hold from the rest, and let new views begin without them."""
        history = self.history
        secret = history.secret(max(1, self.powers.tolerated))
        if secret is None or not self._hides:
            return
        holders = sorted(secret.holders)
        rest = self.but(*secret.holders)
        if (secret.slot, secret.block) not in self._hidden:
            self._hidden.add((secret.slot, secret.block))
            yield from self._withhold(secret.slot, holders, rest, late=False)
        if self._hides_views:
            slots = [Slot("", view, height) for height, view in history.entered]
        else:
            # A plain vote does not give the certificate away, and a quorum may need it.
            messages = [sent for sent in history.fresh if sent.by in holders]
            slots = [sent.slot for sent in messages if sent.role != VOTE or _has_proof(sent)]
        for slot in slots:
            if self.flip(self._hides):
                yield from self._withhold(slot, holders, rest)

    def _of(self, sent: SentMessage) -> Iterator[Step]:
        """Disturb the slot that a message opens."""
        rng = self.rng
        slot = sent.slot
        draw = self.rng.random()
        missed = self._missed.get(slot[1:]) if sent.role == VOTE else None
        if missed and self.flip(0.6):
            # Whoever missed the votes of one phase also misses those of the next.
            yield from self._withhold(slot, None, missed)
            return
        if not self.flip(self._rates[sent.role]):
            return
        senders = list(self.history.messages[slot])
        if len(senders) > 1 and sent.role != VOTE and draw < 0.4:
            # Each receiver gets another quorum first.
            for to in self.everyone if sent.to is None else [sent.to]:
                yield from self._withhold(slot, [rng.choice(self.but(to))], [to], late=True)
        elif sent.role == PROPOSAL:
            others = [me for me in self.honest if me != sent.by]
            by = rng.choice(senders)
            few = sorted(rng.sample(others, min(len(others), max(1, self.powers.tolerated))))
            if self.flip(0.6):
                few = self._supporters_of_a_rival(sent.value.id, others) or few
            missed = few if self.flip(self._bare) else rng.choice((self.some(others), others))
            yield from self._withhold(slot, [by], missed)
        elif sent.role == VOTE and sent.to is None and self.flip(self._with_liars):
            yield from self._show_to_one(slot, [me for me in senders if me in self.honest])
        elif sent.role == REPORT or self.flip(self._by_sender):
            by = rng.choice(senders)
            yield from self._withhold(slot, [by], self.but(by) if draw < 0.8 else self._few(by))
        else:
            proposal = self.history.proposals.get(sent.value)
            likely = senders + ([proposal.by] if proposal else [])
            one = [rng.choice(likely if len(senders) > 1 and draw < 0.5 else self.everyone)]
            reached = one if draw < self._bare else rng.choice(([], self.some(self.everyone)))
            self._missed[slot[1:]] = self.but(*reached)
            yield from self._withhold(slot, None, self.but(*reached))

    def _show_to_one(self, slot: Slot, voters: list[int]) -> Iterator[Step]:
        """Let one voter alone see a quorum for the block, and the rest a quorum of mixed votes.

        Some protocols start a timer only at a quorum of votes, so losing all would just halt them.
        """
        one = self.rng.choice(voters if len(voters) > 1 else self.honest)
        yield from self._withhold(slot, [one], self.but(one))
        for liar in self.powers.liars:
            yield replace(self.history.round, slot, liar, self.but(one), "nil")
        if self.flip(0.6):
            # A liar runs the protocol's code, which would commit and leave the height behind.
            yield from self._withhold(slot, None, list(self.powers.liars), late=False)

    def _supporters_of_a_rival(self, block: bytes, among: list[int]) -> list[int]:
        """Return the few who hold a certificate for a conflicting block, or have voted for one."""
        history = self.history
        for each in [*history.support.values()][:-9:-1]:
            few = sorted(me for me in each.holders or each.voters if me in among)
            if 0 < len(few) <= self.powers.tolerated and not history.extends(block, each.block):
                return few
        return []

    def _few(self, sender: int) -> list[int]:
        return self.some(self.but(sender))

    def _withhold(
        self, slot: Slot, by: list[int] | None, to: list[int], *, late: bool | None = None
    ) -> Iterator[Step]:
        """Drop or delay messages, as far as the protocol's fault model allows."""
        number = self.history.round
        most = self.powers.most_delay
        if most is not None and any(me in self.honest for me in by or self.everyone):
            if most:
                yield delay(number, slot, by, to, self.rng.choice((most, most, 1)))
        elif self.flip(self._late) if late is None else late:
            rounds = self.rng.choice((1, 2) if late else (1, 2, 3, 4, 6, 9, 14, 22))
            yield delay(number, slot, by, to, rounds)
        else:
            yield drop(number, slot, by, to)


class SlowBlocks(Tactic):
    """Shapes a DAG: one validator's block reaches few in time, and so do the blocks of those few.

    A commit rule errs when validators see different support for a leader, which this brings about.
    """

    def __init__(self, rng: Random, history: History, powers: AdversaryPowers) -> None:
        super().__init__(rng, history, powers)
        self._rate = rng.choice((0.4, 0.7, 1))
        self._follows = rng.choice((0.3, 0.7))
        self._reached: list[int] = []
        self._phases: list[str] = []

    def steps(self) -> Iterator[Step]:
        rng = self.rng
        timer = self.powers.timer_rounds
        for sent in self.history.opened:
            if sent.role != VOTE and sent.slot.phase not in self._phases:
                self._phases += [sent.slot.phase] * (1 if sent.role == PROPOSAL else 4)
            if sent.role != PROPOSAL or not self.flip(self._rate):
                continue
            by = rng.choice(
                self._reached if self._reached and self.flip(self._follows) else self.everyone
            )
            missed = self.but(by) if self.flip(0.25) else self.some(self.but(by))
            self._reached = self.but(*missed)
            # If blocks are certified, the proposer needs votes, so hold back what follows them.
            phase = rng.choice(self._phases)
            most = self.powers.most_delay if by in self.honest else None
            rounds = (
                rng.choice((1, 2, timer + 2, 2 * timer + 2, 5 * timer)) if most is None else most
            )
            if rounds:
                yield delay(sent.round, Slot(phase, sent.slot.view, 0), [by], missed, rounds)


def _has_proof(sent: SentMessage) -> bool:
    return isinstance(sent.message, Word) and bool(sent.message.proof)


class Restarts(Tactic):
    """Restarts validators just after they have signed a message or obtained a certificate."""

    def __init__(self, rng: Random, history: History, powers: AdversaryPowers) -> None:
        super().__init__(rng, history, powers)
        self._rates = {role: rng.choice((0, 0.1, 0.4)) for role in (PROPOSAL, VOTE, REPORT)}
        self._when_certified = rng.choice((0, 0.3, 0.7))
        self._early = rng.choice((0, 0, 0.15))
        self._taken: set[tuple[int, int]] = set()

    def steps(self) -> Iterator[Step]:
        history = self.history
        chosen = [("restart", s.by) for s in history.fresh if self.flip(self._rates[s.role])]
        if history.formed and self.flip(self._when_certified):
            chosen += [("restart", me) for me in self.everyone if self.flip(0.7)]
        if history.fresh and self.flip(self._early):
            chosen.append(("early", self.rng.choice(self.everyone)))
        for kind, me in chosen:
            number = history.round + self.rng.choice((1, 1, 1, 2, 3))
            if (number, me) not in self._taken and me in self.honest:
                self._taken.add((number, me))
                yield Step(number, kind, (me,))


class TwinsTactic(Tactic):
    """Runs two copies of a Byzantine validator, and divides the others anew between them.

    Source: Bano et al., "Twins: BFT systems made robust", arXiv:2004.10617.
    """

    def __init__(self, rng: Random, history: History, powers: AdversaryPowers) -> None:
        super().__init__(rng, history, powers)
        rates = ((0.0, 0.0), (0.5, 0.0), (1.0, 0.0), (0.0, 0.3), (0.0, 1.0))
        self._per_view, self._per_round = rng.choice(rates)
        self._cuts = powers.most_delay is None and self.flip(0.7)

    def steps(self) -> Iterator[Step]:
        history = self.history
        rate = max(self._per_view * bool(history.entered), self._per_round * bool(history.fresh))
        if self.flip(rate):
            yield from self.split_peers(history.round + 1)

    def split_peers(self, number: int) -> Iterator[Step]:
        """Give the second copy new peers from a round on, and perhaps cut them off the rest."""
        me = self.powers.liars[0]
        sides = (me, *self.side(self.but(me)))
        yield Step(number, "twin", sides)
        if self._cuts:
            yield Step(number, "split", sides)
