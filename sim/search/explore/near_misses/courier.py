"""Decide who receives each message of a schedule, and when, so that a decision stays hidden."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from sim.protocol.types import BlockId
from sim.protocol.words import BlockWord, Phase, Word
from sim.search.explore.near_misses.hindsight import PossibleCommit
from sim.search.explore.near_misses.mail import HELD, HeldMail, PendingMessage
from sim.search.explore.near_misses.signed import SignedSoFar, Statement
from sim.search.explore.near_misses.signer import Forged

# These numbers are heuristics: they decide which schedules are tried, and not how one is judged.
# Where a tuple lists probabilities or shares, one is drawn, so a repeated value is more likely.

_DISTURBED_PROPOSALS = (0.2, 0.6, 1)
"""The probability that a proposal misses some validators, while no block is hidden."""
_DISTURBED_OTHERS = (0, 0, 0.3, 0.6, 0.9)
"""The probability that another statement misses some validators. It is drawn for each phase."""
_DISTURBED_WHILE_HIDING = (0, 0, 0.15, 0.4)
"""The probability that a public statement misses some validators while a block is hidden."""

_FEW_MISS_PROPOSAL = 0.7
"""The probability that a disturbed proposal misses only as many validators as a quorum can spare.
A block that a bare quorum backs is the easiest to overturn."""
_FEW_MISS_OTHER = 0.25
"""The probability that another disturbed statement misses only so few, and not any number."""
_LAGGARDS_MISS = 0.6
"""The probability that those few are the same validators each time, and not newly drawn ones."""
_HELD_TO_DELAYED = 3
"""The odds that a missed statement is held until its release, rather than briefly delayed."""
_BRIEF_DELAY_STEPS = (2, 6)
"""The shortest and the longest brief delay."""

_NOISE = (0, 0, 0.1, 0.3)
"""The probability that a single message is briefly delayed, whatever happens to its statement."""
_NOISE_FACTOR_WHILE_HIDING = 0.5
"""The factor on that probability while a block is hidden."""

_SECRECY = (0.85, 1, 1)
"""The probability that a new statement about the hidden block is held. Below 1, some leak out."""
_LEAST_SECRECY_OF_EARLIER = 0.9
"""The least such probability for a statement that was made before its block was hidden."""

_RELEASED_PUBLIC = (0.3, 0.5, 1)
"""The share of the held messages about other blocks that one release lets through."""
_RELEASED_SECRET = (0, 0, 0.5)
"""The share of the held messages about the hidden block that one release lets through.

A share of 0 releases a single message."""
_REPORTS_FIRST = 0.7
"""The probability that such a release chooses among the newest reports, if there are any."""


class MessageScheduler:
    """The adversary's hold on the network. `receivers` are the validators that run the protocol.

    At first it disturbs messages at random. Once a block could be decided, it may hide that block:
    messages about it and its descendants are held for as long as anything else can happen. Once a
    rival could be decided too, each of two sides receives the evidence for one of them.
    """

    def __init__(self, rng: Random, signed: SignedSoFar, receivers: Sequence[int]) -> None:
        self._rng = rng
        self._signed = signed
        self._receivers = list(receivers)
        self.mail = HeldMail()
        self.step = 0
        self.round = 1
        self.hidden: BlockId | None = None
        self.sides: dict[int, PossibleCommit] = {}
        """The commit to which each validator is being led, once two conflict."""
        self._fates: dict[Statement, dict[int, int]] = {}
        """The step from which the messages of a statement reach each validator."""
        self.draw_habits()

    def draw_habits(self) -> None:
        """Draw the probabilities of the adversary's moves, which then stay for a while."""
        rng = self._rng
        self._disturbs: dict[Phase, float] = {}
        self._laggards = self._few()
        self._disturbs_rivals = rng.choice(_DISTURBED_WHILE_HIDING)
        self._noise = rng.choice(_NOISE)
        self._secrecy = rng.choice(_SECRECY)

    def _few(self) -> list[int]:
        """Draw as many honest validators as a quorum can do without, and at least one."""
        honest = [me for me in self._receivers if me not in self._signed.liars]
        return self._rng.sample(honest, self._rng.randint(1, self._signed.spare))

    def is_secret(self, statement: Statement) -> bool:
        return self._signed.extends(statement.subject, self.hidden)

    def hide(self, block: BlockId) -> None:
        """Hold back the messages about a block that have not arrived, and those to come."""
        self.hidden = block
        secrets = [each for each in self._fates if self.is_secret(each)]
        secrecy = max(_LEAST_SECRECY_OF_EARLIER, self._secrecy)
        kept = [each for each in secrets if self._rng.random() < secrecy]
        for statement in kept:
            self._fates[statement] = dict.fromkeys(self._receivers, HELD)
        self.mail.set_due(HELD, lambda pending: pending.statement in kept)

    def divide(self, sides: dict[int, PossibleCommit]) -> None:
        """From now on, give each validator only the evidence for its side."""
        self.sides = sides
        for pending in self.mail.waiting:
            pending.due = self._due_on_side(pending.statement, pending.to)

    def release(self, *, secrets_too: bool) -> bool:
        """Let some held messages arrive, and return whether there were any."""
        held = self.mail.waiting
        if public := [each for each in held if not self.is_secret(each.statement)]:
            self.mail.release_some(self._rng, public, self._rng.choice(_RELEASED_PUBLIC))
        elif held and secrets_too:
            # A report can end a view, whereas a vote only helps the hidden block.
            reports = [each for each in held if each.message.value != each.statement.subject]
            all_to_all = len(self._receivers) ** 2
            newest = reports[-all_to_all:] if self._rng.random() < _REPORTS_FIRST else []
            self.mail.release_some(self._rng, newest or held, self._rng.choice(_RELEASED_SECRET))
        return bool(public or (held and secrets_too))

    def carry(self, message: Word, statement: Statement, to: int) -> None:
        """Take an honest validator's message to one receiver."""
        pending = PendingMessage(message, statement, to, self.round, self._due(statement, to))
        self.mail.post(pending, is_in_script=to not in self._signed.liars)

    def carry_forged(self, forged: Forged, to: Sequence[int], *, at_once: bool = False) -> None:
        """Take a liar's message to some validators: `at_once`, or else as others like it."""
        message = forged.message
        statement = self._signed.add(message)
        copies = []
        for me in to:
            due = 0 if at_once else self._due(statement, me)
            copies.append(PendingMessage(message, statement, me, self.round, due))
        self.mail.post_forged(self.round, forged, copies)

    def _due(self, statement: Statement, to: int) -> int:
        if self.sides:
            return self._due_on_side(statement, to)
        if statement not in self._fates:
            self._fates[statement] = self._fate(statement)
        due = self._fates[statement][to]
        noise = self._noise if self.hidden is None else self._noise * _NOISE_FACTOR_WHILE_HIDING
        if noise and self._rng.random() < noise:
            return max(due, self._after_brief_delay())
        return due

    def _after_brief_delay(self) -> int:
        return self.step + self._rng.randint(*_BRIEF_DELAY_STEPS)

    def _due_on_side(self, statement: Statement, to: int) -> int:
        side = self.sides.get(to)
        return 0 if side and side.is_helped_by(statement.subject, self._signed) else HELD

    def _fate(self, statement: Statement) -> dict[int, int]:
        rng = self._rng
        receivers = self._receivers
        if self.is_secret(statement) and rng.random() < self._secrecy:
            return dict.fromkeys(receivers, HELD)
        is_proposal = issubclass(statement.phase, BlockWord)
        if statement.phase not in self._disturbs:
            rates = _DISTURBED_PROPOSALS if is_proposal else _DISTURBED_OTHERS
            self._disturbs[statement.phase] = rng.choice(rates)
        rate = self._disturbs[statement.phase] if self.hidden is None else self._disturbs_rivals
        if rng.random() >= rate:
            return dict.fromkeys(receivers, 0)
        if rng.random() < (_FEW_MISS_PROPOSAL if is_proposal else _FEW_MISS_OTHER):
            missed = self._laggards if rng.random() < _LAGGARDS_MISS else self._few()
        else:
            missed = rng.sample(receivers, rng.randint(1, len(receivers)))
        late = rng.choice([HELD] * _HELD_TO_DELAYED + [self._after_brief_delay()])
        return {me: late if me in missed else 0 for me in receivers}
