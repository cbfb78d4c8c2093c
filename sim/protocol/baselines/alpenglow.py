"""Votor, the voting protocol of Alpenglow: Kniep, Sliwinski and Wattenhofer, Anza's white paper.

A block is final with the first votes of 80 % of the stake, or with two rounds of 60 %. Less than
20 % may be Byzantine, and another 20 % may crash unless a leader equivocates (assumption 3). A
leader has a window of consecutive slots. The view of a message is its slot, and that of a validator
is the first slot of its window. Comments use the names of the paper's sections 2.5 and 2.6.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.protocol.rules import NIL, Ballot, BlockWord, Certificate, Rules, Word
from sim.protocol.words import Phase

if TYPE_CHECKING:
    from sim.protocol.hosting.replica import Replica


class Proposal(BlockWord):
    """The leader's block for a slot."""


class Vote(Ballot):
    """A validator's first vote in a slot: to notarize a block, or with NIL to skip the slot."""


class Finalize(Ballot):
    """Sent for a notarized block by a validator that has cast no other vote in its slot."""


class SkipFallback(Word):
    """A vote to skip a slot after all. Its value is `(NIL,)`."""

    holds = tuple[bytes]


class NotarFallback(Word):
    """A vote for a block that may have enough first votes to matter, though not the sender's."""

    holds = tuple[bytes]


class SecondFallback(NotarFallback):
    """A fallback vote for a second block of the slot."""


class ThirdFallback(NotarFallback):
    """A fallback vote for a third block. No more blocks can have enough first votes."""


class Ready(Word):
    """Forwards what has let its sender enter a window: certificates of first votes as its proof,
    and as its value the votes of certificates that mix first votes with fallback votes."""

    holds = tuple[Vote | SkipFallback | NotarFallback | SecondFallback | ThirdFallback, ...]


_NOTAR_FALLBACKS = (NotarFallback, SecondFallback, ThirdFallback)
_FALLBACKS = (SkipFallback, *_NOTAR_FALLBACKS)
Support = list[Certificate] | list[Word]
"""A certificate of the paper: one of first votes, or mixed votes. It is empty if there is none."""


class Alpenglow(Rules):
    resilience = 5
    crash_percent = 20
    crashes_with_equivocation = False
    quorum_percent = 60
    window: int = 4

    def __init__(self, replica: Replica) -> None:
        super().__init__(replica)
        self.block_time_ns = replica.parameters.min_block_interval_ns

    def start(self) -> None:
        """Initialise the vote history, and enter the first leader window."""
        self.total = self.weight(range(self.n))
        self.votes: dict[int, list[bytes]] = {}
        """For each recent slot, what this validator has voted for, beginning with its first vote.
        More than one value, or NIL, is the paper's BadWindow."""
        self.base: bytes | None = self.final.id
        """The parent that has made the current window ready."""
        self.enter(1)

    def turn(self, view: int, height: int = 0) -> int:
        return (view - 1) // self.window + 1

    def first_of(self, slot: int) -> int:
        """Return the first slot of a slot's window."""
        return slot - (slot - 1) % self.window

    def has(self, weight: int, percent: int) -> bool:
        return 100 * weight >= percent * self.total

    def thresholds_of(self, phase: Phase) -> list[int] | None:
        """Return the weights besides the quorum that the rules await in a phase, or None."""
        if phase is Vote:
            # A validator of `explore` can hear votes before it has started.
            total = getattr(self, "total", None) or self.weight(range(self.n))
            return [(percent * total + 99) // 100 for percent in (20, 40, 60, 80)]
        return [] if phase in (Finalize, Ready) else None

    def upon(self) -> None:
        """Vote, finalize, propose if leading, skip the window on a timeout, and advance."""
        first = self.view
        # Votes in the previous window may still be needed to finalize its blocks.
        for slot in range(max(1, first - self.window), first + self.window):
            if not self.spoke(Finalize, slot):
                self.vote(slot)
        self.finalize()
        if self.leader(self.turn(first)) == self.me:
            self.produce(first)
        # setTimeouts: `patience` includes one block time, and each later slot has one more.
        for place in range(self.window):
            after_ns = self.patience() + place * self.block_time_ns
            if self.timer(f"slot {place}", after_ns, first) and first + place not in self.votes:
                self.skip_window(first)
        self.advance()

    def produce(self, first: int) -> None:
        """Propose a chain of blocks for the window that starts at slot `first`."""
        parent = self.base
        for slot in range(first, first + self.window):
            if parent is None:
                return
            self.propose(Proposal, slot, parent)
            block = self.proposal(Proposal, self.me, slot)
            parent = None if block is None else block.id

    def finalize(self) -> None:
        """Commit on first votes of 80 %, or on finalization votes of 60 %."""
        for each in self.certificates(Vote):
            if each.value and self.is_fast(self.said(Vote, each.view).weights.get(each.value, 0)):
                self.commit(each.value)
        if (slow := self.high(Finalize)).view > self.final.view:
            self.commit(slow.value)

    def is_fast(self, weight: int) -> bool:
        return self.has(weight, 80)

    # Voting

    def vote(self, slot: int) -> None:
        """Vote for the slot's block, then cast its finalization vote or any safe fallback votes."""
        if slot not in self.votes:
            # tryNotar
            block = self.proposal(Proposal, self.leader(self.turn(slot)), slot)
            if block is None or not self.may_extend(slot, block.parent, self.parent(block).view):
                return
            self.votes[slot] = [block.id]
            self.say(Vote, slot, block.id)
        mine = self.votes[slot]
        tally = self.said(Vote, slot)
        # tryFinal
        if mine[0] and mine[0] in tally.certificates and not self.is_bad(slot):
            self.say(Finalize, slot, mine[0])
            return
        if tally.weights.keys() <= {mine[0]}:
            return
        for value in [*tally.weights, NIL]:
            if value not in mine and self.is_safe(slot, value):
                self.skip_window(self.first_of(slot))
                mine.append(value)
                phases = _NOTAR_FALLBACKS if value else (SkipFallback,)
                any(self.say(phase, slot, (value,)) for phase in phases)

    def is_bad(self, slot: int) -> bool:
        return len(self.votes[slot]) > 1

    def may_extend(self, slot: int, parent: bytes, parent_slot: int) -> bool:
        """Return whether ParentReady holds, or within a window VotedNotar for the parent."""
        if slot != self.first_of(slot):
            return self.votes.get(slot - 1, [NIL])[0] == parent
        skipped = (self.support(each, NIL) for each in range(parent_slot + 1, slot))
        return parent_slot < slot and self.is_certified(parent_slot, parent) and all(skipped)

    def is_safe(self, slot: int, value: bytes) -> bool:
        """Return SafeToSkip for NIL, and SafeToNotar for a block: no rival can reach 80 %."""
        weights = self.said(Vote, slot).weights
        if not value:
            most = max([weight for each, weight in weights.items() if each], default=0)
            return self.has(sum(weights.values()) - most, 40)
        own = weights[value]
        skips = weights.get(NIL, 0)
        if not (self.has(own, 40) or (self.has(own, 20) and self.has(own + skips, 60))):
            return False
        if slot == self.first_of(slot):
            return True
        block = self.block(value)
        return block is not None and self.is_certified(slot - 1, block.parent)

    def upon_bad_proposal(self, word: Word) -> None:
        """Skip a window at once if its leader is caught, as the authors' code does."""
        first = self.first_of(word.view)
        is_near = first in (self.view, self.view + self.window)
        if is_near and type(word) is Proposal and word.by == self.leader(self.turn(first)):
            self.skip_window(first)

    def skip_window(self, first: int) -> None:
        """trySkipWindow: vote to skip each slot of a window that has no vote yet."""
        for slot in range(first, first + self.window):
            if slot not in self.votes:
                self.votes[slot] = [NIL]
                self.say(Vote, slot, NIL)

    # Certificates and windows

    def is_certified(self, slot: int, block_id: bytes) -> bool:
        is_final = (slot, block_id) == (self.final.view, self.final.id)
        return is_final or bool(self.support(slot, block_id))

    def support(self, slot: int, value: bytes) -> Support:
        """Return the notar-fallback certificate of a block, or with NIL the skip certificate."""
        if certificate := self.said(Vote, slot).certificates.get(value):
            return [certificate]
        votes = {w.by: w for w in self.mixed_votes(slot) if w.value in (value, (value,))}
        return list(votes.values()) if self.weight(votes) >= self.quorum else []

    def mixed_votes(self, slot: int) -> list[Word]:
        """Return all known votes of a slot, or nothing if none of them is a fallback vote."""
        votes = [word for phase in _FALLBACKS for word in self.said(phase, slot).by.values()]
        if votes:
            # Any first vote, received or forwarded, may now complete a mixed certificate.
            self.wake_on_every_word()
            votes += self.said(Vote, slot).by.values()
            # A forwarded certificate counts even if its signers have told this validator otherwise.
            for first in (self.first_of(slot) + self.window, self.view, self.view + self.window):
                forwarded = self.said(Ready, first).by.values()
                votes += [word for each in forwarded for word in each.value if word.view == slot]
        return votes

    def advance(self) -> None:
        """Enter the next window once it has a parent, or jump to a later one with a block."""
        first = self.view + self.window
        latest = max(self.final.view, self.high(Vote).view)
        if latest >= first:
            first = self.first_of(latest)
        base, proof = self.ready(first)
        if base is None and latest < first:
            return
        if base is not None:
            votes = tuple(each for each in proof if isinstance(each, Word))
            self.say(Ready, first, votes, proof=[e for e in proof if isinstance(e, Certificate)])
        self.base = base
        self.votes = {slot: v for slot, v in self.votes.items() if slot >= first - self.window}
        self.enter(first, timeout=base is not None and not self.is_certified(first - 1, base))

    def ready(self, first: int) -> tuple[bytes | None, list[Certificate | Word]]:
        """Return the latest parent for which ParentReady holds, and the certificates to forward."""
        proof: list[Certificate | Word] = []
        for slot in range(first - 1, self.final.view - 1, -1):
            backed = [w.value[0] for w in self.mixed_votes(slot) if not isinstance(w, Vote)]
            for value in dict.fromkeys([*self.said(Vote, slot).certificates, *backed]):
                if value and (support := self.support(slot, value)):
                    return value, [*proof, *support]
            if slot == self.final.view:
                return self.final.id, proof
            if not (skipped := self.support(slot, NIL)):
                break
            if slot >= first - self.window:
                proof += skipped
        return None, proof
