"""Write a protocol as rules over what has been said: all that its author imports.

`own_protocol.md` beside this file is the manual, and `baselines/` has five examples. Never
compiled, for authors subclass `Rules`; what they call is in `hosting/`, which is.
"""

from __future__ import annotations

from pathlib import PurePath
from traceback import extract_tb, walk_tb
from typing import TYPE_CHECKING, ClassVar

from sim.protocol.types import Block
from sim.protocol.words import NIL, Ballot, BlockWord, Certificate, Phase, Word

if TYPE_CHECKING:
    from sim.protocol.hosting.replica import Replica

__all__ = ["NIL", "Ballot", "Block", "BlockWord", "Certificate", "Rules", "Word"]


class Rules:
    """One validator of a protocol. Annotated attributes of a subclass are its settings.

    What it keeps in attributes survives a restart, and its timers run on.
    """

    resilience: ClassVar[int] = 3
    """The total weight is more than so many times f: 3 for n >= 3f + 1, 5 for n >= 5f + 1."""
    chained: ClassVar[bool] = True
    """Whether blocks have one parent. If not, `commit` makes a block's whole history final."""
    synchronous_clocks: ClassVar[bool] = False
    """Whether it goes on only while clocks agree: `explore` then asks no commit after a jump."""
    symmetric: ClassVar[bool] = False
    """Whether any quorum is as good as another: the rules never ask who made a certificate of
    ballots, nor in which order words came. `explore` then plays fewer states."""

    def __init__(self, replica: Replica) -> None:
        electorate, heard = replica.electorate, replica.heard
        self.me, self._heard = replica.me, heard
        self.quorum = electorate.quorum
        """The total weight less f."""
        self.view = self.now_ns = 0
        self.final = electorate.genesis
        """The block that was committed last."""
        # Questions
        self.leader, self.weight, self.coin = electorate.leader, electorate.weight, electorate.coin
        self.said, self.high, self.ahead = heard.said, heard.high, heard.ahead
        self.certificates, self.certificate = heard.certificates, heard.certificate
        self.spoke, self.patience = replica.spoke, replica.patience
        self.proposal, self.block = replica.proposal, replica.block
        self.parent = replica.blocks.parent
        # Acts
        self.say, self.propose, self.repeat = replica.say, replica.propose, replica.repeat
        self.commit, self.enter, self.timer = replica.commit, replica.enter, replica.timer

    @property
    def n(self) -> int:
        """The number of validators."""
        self._heard.eager = True  # Who knows n or f may wait for any weight.
        return self._heard.electorate.size

    @property
    def f(self) -> int:
        """The most weight that may be faulty. With equal stakes each validator weighs 1."""
        self._heard.eager = True
        return self._heard.electorate.faults

    def start(self) -> None:
        """Create what the rules keep, and enter the first view. Not called after a restart."""
        self.enter(1)

    def upon(self) -> None:
        """Apply the rules: after each event, and again while they say, enter or commit anything."""
        raise NotImplementedError

    def restart(self) -> None:
        """Forget what the protocol does not keep on disk."""

    def quorum_of(self, phase: Phase) -> int:
        """Return the weight that makes a certificate of a phase."""
        return self.quorum


class AuthorError(Exception):
    """A user's own code has failed; the text has the line in their file, and what led there."""

    @staticmethod
    def place(error: BaseException) -> tuple[str, int, int, str] | None:
        """Return file, line, column and text of the last own line that an error has passed."""
        if isinstance(error, SyntaxError) and error.filename:
            return PurePath(error.filename).name, error.lineno or 1, max(1, error.offset or 1), ""
        found, trace = None, error.__traceback__
        for (frame, _), at in zip(walk_tb(trace), extract_tb(trace), strict=True):
            if frame.f_globals.get(OWN_MARK):
                file = PurePath(at.filename).name
                found = file, at.lineno or 1, (at.colno or 0) + 1, at.line or ""
        return found

    @classmethod
    def of(cls, error: Exception, occasion: str) -> Exception:
        """Return an error in its author's terms; itself if no own code has had a part in it."""
        place = cls.place(error)
        if place is None:
            return error
        file, line, column, text = place
        said = f"{type(error).__name__}: {error}"
        if isinstance(error, TypeError | AttributeError):
            calls = [each for each in _CALLS if f"self.{each.partition('(')[0]}(" in text]
            occasion += "".join(f"\n  it is {each}" for each in calls)
        return cls(f"{file}:{line}:{column}: {said}\n    {text}\n  {occasion}")


_CALLS = (
    "say(Phase, view, value, height)",
    "said(Phase, view, height)",
    "propose(Phase, view, parent_id, height)",
    "proposal(Phase, by, view, height)",
    "certificate(Phase, block)",
    "parent(block)",
    "block(block_id)",
    "commit(block_id)",
    "timer(name, after_ns, about)",
)
"""Calls whose arguments are easily mixed up."""
OWN_MARK = "__creto_sim_own__"
"""A global of each module that was loaded as a user's own."""
