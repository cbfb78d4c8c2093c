"""The interface for writing a protocol as rules over the messages received so far.

This module has everything that a protocol's author imports. See
`sim/docs/guide/write-a-protocol.md` for the guide and `baselines/` for five examples. The module
is never compiled, because authors subclass `Rules`. The runtime in `hosting/` is compiled.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import PurePath
from traceback import extract_tb, walk_tb
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple

from sim.protocol.adaptive_quorum import quorum_weight
from sim.protocol.hosting.substitutes import ChainSchedule
from sim.protocol.types import Block
from sim.protocol.unchecked import Unchecked
from sim.protocol.units import PPM
from sim.protocol.words import NIL, Ballot, BlockWord, Certificate, Phase, Word

if TYPE_CHECKING:
    from sim.protocol.hosting.replica import Replica

__all__ = ["NIL", "Ballot", "Block", "BlockWord", "Certificate", "Rules", "Word"]

_PROVIDED = (
    *("leader", "weight", "coin", "said", "high", "ahead", "certificates", "certificate"),
    *("news", "spoke", "patience", "proposal", "block", "parent", "waiting"),
    *("own_batches", "has_transactions"),
    *("say", "propose", "repeat", "commit", "enter", "timer", "wake_on_every_word"),
)
"""The queries and actions of each instance, which would hide a subclass's own of the same name."""


class Rules:
    """One validator of a protocol. The annotated attributes of a subclass are its settings.

    A rule sends ("says") signed messages, called words, and queries those received. All state
    survives a restart unless `forgets` names it, and timers keep running.
    """

    resilience: ClassVar[int] = 3
    """The total weight exceeds this multiple of f: 3 for n >= 3f + 1, and 5 for n >= 5f + 1."""
    crash_percent: ClassVar[int] = 0
    """The share of the total weight that may crash besides f. Rounded down, that weight is c."""
    crash_resilience: ClassVar[int] = 0
    """The multiple of c that the total weight needs in addition: 2 for n >= 3f + 2c + 1."""
    crashes_with_equivocation: ClassVar[bool] = True
    """Whether commits go on with c crashes even if a Byzantine leader sends conflicting blocks."""
    quorum_percent: ClassVar[int] = 0
    """If not 0, `quorum` is this share of the total weight, rounded up."""
    byzantine: ClassVar[bool | None] = None
    """Whether the f faulty validators may be Byzantine. If False, they only crash. By default they
    may, unless `resilience` is 2 or less without `synchrony`, which no BFT protocol achieves."""
    synchrony: ClassVar[str | None] = None
    """The name of the bound within which every message between honest validators must arrive for
    safety to hold: a setting such as "delta_ns", or "timer_base". None is partial synchrony."""
    forgets: ClassVar[Sequence[str | Phase]] = ()
    """What a restart loses. A named attribute goes back to its value in the class. Of a phase, all
    received messages and certificates are lost."""
    chained: ClassVar[bool] = True
    """Whether each block has one parent. If not, `commit` orders all ancestors of a block."""
    synchronous_clocks: ClassVar[bool] = False
    """Whether liveness needs synchronised clocks. `explore` then expects no commit after a jump."""
    reconfigurable: ClassVar[bool] = False
    """Whether the validators and their stakes may change. Each message must then have the height of
    its block, and counts with the weights of that height. `n`, `f`, `quorum`, `weight` and `leader`
    are those of the height after `final`."""
    timers_grow: ClassVar[bool] = False
    """Whether its timers grow until they outlast the delays of messages. `explore` then expects
    commits even if honest messages take longer than the first timer."""
    honest_leaders: ClassVar[int | None] = None
    """How many honest leaders in a row a commit needs while a Byzantine validator attacks. By
    default `explore` assumes 1 if a single proposal can commit, and otherwise 8."""
    lane_phases: ClassVar[Sequence[Phase]] = ()
    """The phases that `upon_lanes` handles. Their messages and new transactions cause no call of
    `upon`, unless that waits for transactions. A subclass must repeat this to save those calls."""
    empty_blocks = True
    """Whether commits go on while no transaction waits. If False, such a time is idle, and counts
    as no gap between commits. A subclass may annotate this, to make it a setting."""

    def __init_subclass__(cls) -> None:
        cls.chained = bool(cls.chained)
        if hidden := [name for name in _PROVIDED if callable(vars(cls).get(name))]:
            raise TypeError(
                f"{cls.__name__} cannot replace {', '.join(hidden)}, which the runtime provides: "
                "give it another name, and call that in your rules"
            )

    def __init__(self, replica: Replica) -> None:
        electorate = replica.electorate
        heard = replica.heard
        self.me = replica.me
        self._heard = heard
        self._block_interval_ns = replica.parameters.min_block_interval_ns
        self.quorum = electorate.quorum
        """The total weight minus f, and minus c if the protocol declares `crash_percent`."""
        self.view = self.now_ns = 0
        self.final = electorate.genesis
        """The last committed block."""
        # Queries
        self.leader = electorate.leader
        self.weight = electorate.weight
        self.coin = electorate.coin
        if replica.parameters.leader_window and self.chained:
            self.leader = ChainSchedule(replica, self.turn).leader
        self.said = heard.said
        self.high = heard.high
        self.ahead = heard.ahead
        self.certificates = heard.certificates
        self.certificate = heard.certificate
        self.news = heard.news
        self.spoke = replica.own.spoke
        self.patience = replica.clock.patience
        self.proposal = replica.proposal
        self.block = replica.catch_up.block
        self.parent = replica.blocks.parent
        self.waiting = replica.transactions.waiting
        self.own_batches = replica.transactions.own_batches
        self.has_transactions = replica.transactions.has_transactions
        # Actions
        self.wake_on_every_word = replica.step.wake_on_every_word
        self.say = replica.own.say
        self.propose = replica.propose
        self.repeat = replica.own.repeat
        self.commit = replica.commit
        self.enter = replica.enter
        self.timer = replica.clock.timer

    @property
    def n(self) -> int:
        """The number of validators."""
        # Rules that use n or f may wait for any weight, not only a quorum.
        self._heard.eager = True
        return self._heard.current.count

    @property
    def f(self) -> int:
        """The maximum faulty weight. With equal stakes, each validator weighs 1."""
        self._heard.eager = True
        return self._heard.current.faults

    def start(self) -> None:
        """Create the protocol's state and enter the first view. A restart does not call this."""
        self.enter(1)

    def upon(self) -> None:
        """Apply the rules. Runs after each event, and again while they send, enter or commit."""
        raise NotImplementedError

    def upon_lanes(self) -> None:
        """Apply the rules that spread transactions, before `upon`. This needs `lane_phases`."""

    def upon_bad_proposal(self, word: Word) -> None:
        """React to a proposal that only a faulty `word.by` sends, and that no query shows.

        It is invalid, its chunks are not the code of a block, or it is its signer's second block
        for one phase, view and height. Its fields other than `by` may hold anything.
        """

    def restart(self) -> None:
        """Reset the state that the protocol would not keep on disk across a crash."""

    def after_snapshot(self) -> None:
        """Drop references to old blocks, because a snapshot has just moved `final` past them."""

    def turn(self, view: int, height: int = 0) -> int:
        """Return the argument of `leader` that gives the proposer of a view."""
        return view

    def reply_patience(self, failures: int = 0) -> int:
        """Return `patience` without the block interval, for a timer that awaits no proposal."""
        return self.patience(failures) - self._block_interval_ns

    def quorum_of(self, phase: Phase) -> Unchecked[int]:
        """Return the weight that a certificate of this phase needs."""
        return self.quorum

    def thresholds_of(self, phase: Phase) -> list[int] | None:
        """Return the weights, besides its quorum, that the rules wait for in a phase, or None.

        This promises that the rules act on the phase's words only when a weight in one view and
        height reaches a threshold: that of all words, or of some values that are bytes. Other words
        may be counted without a call of `upon`. A subclass must repeat this to save those calls.
        """
        return None


class FaultModel(NamedTuple):
    """The faults that a protocol claims to tolerate. Every command takes its limits from here."""

    resilience: int = 3
    byzantine: bool = True
    """Whether faulty validators may do more than crash."""
    delay_bound_ns: int | None = None
    """The longest delay of a message between honest validators, or None in partial synchrony."""
    crash_percent: int = 0
    crash_resilience: int = 0
    quorum_percent: int = 0
    crashes_with_equivocation: bool = True
    levels_ppm: tuple[int, int] | None = None
    """The lowest and the highest quorum share that the main protocol may adopt."""

    @classmethod
    def declared(
        cls, protocol: type[Rules], settings: Mapping[str, Any], timer_base_ns: int
    ) -> FaultModel:
        """Return the model that a class declares, given its settings and `consensus.timer_base`."""
        name = protocol.synchrony
        byzantine = protocol.byzantine
        if byzantine is None:
            byzantine = protocol.resilience > 2 or name is not None
        bound_ns = timer_base_ns if name else None
        if name and name != "timer_base":
            bound_ns = settings[name] if name in settings else getattr(protocol, name)
        crashes = protocol.crash_percent, protocol.crash_resilience
        more = protocol.quorum_percent, protocol.crashes_with_equivocation
        return cls(protocol.resilience, byzantine, bound_ns, *crashes, *more)

    @classmethod
    def of(cls, rules: Rules | None) -> FaultModel:
        """Return the model of a validator's rules. None stands for the main protocol."""
        if rules is None:
            return cls()
        return cls.declared(type(rules), vars(rules), rules.reply_patience())

    def tolerated(self, size: int) -> int:
        """Return how much of a total weight may be faulty while the chain is safe and live."""
        if self.levels_ppm:
            return min(self.safety_limit(size), size - quorum_weight(size, 0, self.levels_ppm))
        return max(0, size - 1 - self.crash_resilience * self.crashes(size)) // self.resilience

    def crashes(self, size: int) -> int:
        """Return how many further validators of equal weight may crash."""
        return size * self.crash_percent // 100

    def quorum(self, total: int) -> int:
        """Return the weight that a certificate needs, at the highest level if there are several."""
        if self.levels_ppm:
            return quorum_weight(total, 1, self.levels_ppm)
        if self.quorum_percent:
            return (total * self.quorum_percent + 99) // 100
        return total - self.tolerated(total) - self.crashes(total)

    def liveness_limit(self, total: int = PPM) -> int:
        """Return the most weight that may be down without halting the chain."""
        return total - self.quorum(total)

    def safety_limit(self, total: int = PPM) -> int:
        """Return the most Byzantine weight that cannot fork the chain, or -1 if none is needed."""
        if self.levels_ppm:
            return max(0, -(total * (PPM - 2 * self.levels_ppm[0]) // PPM)) - 1
        return self.tolerated(total) if self.byzantine else 0


class AuthorError(Exception):
    """An error in user-defined code. The message gives the line and the event that led to it."""

    @staticmethod
    def place(error: BaseException) -> tuple[str, int, int, str] | None:
        """Return the file, line, column and text of the innermost user code in a traceback."""
        if isinstance(error, SyntaxError) and error.filename:
            return PurePath(error.filename).name, error.lineno or 1, max(1, error.offset or 1), ""
        found = None
        trace = error.__traceback__
        for (frame, _), at in zip(walk_tb(trace), extract_tb(trace), strict=True):
            if frame.f_globals.get(OWN_MARK):
                file = PurePath(at.filename).name
                found = file, at.lineno or 1, (at.colno or 0) + 1, at.line or ""
        return found

    @classmethod
    def of(cls, error: Exception, occasion: str) -> Exception:
        """Wrap an error with its place in user code. Return it as is if no such code was run."""
        place = cls.place(error)
        if place is None:
            return error
        file, line, column, text = place
        summary = f"{type(error).__name__}: {error}"
        # If the line itself reads an attribute that a message lacks, the call is not at fault.
        is_misspelled = (
            isinstance(error, AttributeError)
            and isinstance(error.obj, Word | Certificate | Block)
            and f".{error.name}" in text.replace(f"self.{error.name}", "")
        )
        if isinstance(error, TypeError | AttributeError) and not is_misspelled:
            calls = [each for each in _CALLS if f"self.{each.partition('(')[0]}(" in text]
            occasion += "".join(f"\n  the call is {each}" for each in calls)
        return cls(f"{file}:{line}:{column}: {summary}\n    {text}\n  {occasion}")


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
"""The signatures of the calls whose arguments are easy to mix up."""
OWN_MARK = "__creto_sim_own__"
"""The name of a global variable that marks each module loaded as user-defined code."""
