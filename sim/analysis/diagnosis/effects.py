"""What counts as the same incident in a run that is repeated without some of its entries.

An effect looks at a repetition so far. It answers True or False as soon as the rest of the run
cannot change that, and None until then.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from itertools import pairwise

from sim.analysis.diagnosis.wording import instant_text
from sim.scenario.sections.checks import HONEST
from sim.world.agents.kinds import GROUPS

_RECOVERY_TIMERS = 3
"""By how many view timers the luck of leaders usually moves the start or the end of a stall."""
_MOST_TIMERS = 20
"""The most view timers by which a repeated stall may be shorter or later."""
_LUCKY_TIMERS = 10
"""A pause of up to this many view timers can come from a few failed leaders in a row."""
_FINAL_TIMERS = 40
"""A silence of this many view timers is taken for a halt, since failed leaders hardly cause it."""
_NEARBY = 4
"""With other leaders, such a pause is sought within this many times its length."""
STRANDED = "agents_stranded"


@dataclass(slots=True)
class Observed:
    """What a repetition has shown up to `now_ns`.

    `broken` names the invariants that were broken. `metrics` and `failed`, the expectations that
    were missed or violated, are only known for a run that was judged at its end.
    """

    now_ns: int = 0
    commits_ns: list[int] = field(default_factory=lambda: [0])
    certificates_ns: list[int] = field(default_factory=list)
    broken: frozenset[str] = frozenset()
    has_halted: bool = False
    may_be_silenced: bool = False
    """Whether a user's attack could keep the chain silent for good, which no run can prove."""
    metrics: Mapping[str, int | None] | None = None
    failed: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class Gap:
    """A time without a commit from `from_ns` to `to_ns`, in a run that ended at `end_ns`.

    It recurs if a gap is at most `slack_ns` shorter, and lies within `shift_ns` of that period.
    `lacks_quorum` says that no quorum could sign in all that time, so other leaders do not move it.
    A certificate then ends a gap too. It takes far less luck than a commit, and proves a quorum.
    """

    from_ns: int
    to_ns: int
    end_ns: int
    timer_ns: int
    slack_ns: int
    shift_ns: int
    lacks_quorum: bool = False

    @classmethod
    def of(cls, from_ns: int, to_ns: int, end_ns: int, timer_ns: int) -> Gap:
        """Return a gap that may lose a quarter of its length, or up to half if it is short."""
        length_ns = to_ns - from_ns
        slack_ns = max(length_ns // 4, min(length_ns // 2, _RECOVERY_TIMERS * timer_ns))
        slack_ns = min(slack_ns, _MOST_TIMERS * timer_ns)
        return cls(from_ns, to_ns, end_ns, timer_ns, slack_ns, slack_ns)

    @classmethod
    def without_quorum(cls, from_ns: int, to_ns: int, end_ns: int, timer_ns: int) -> Gap:
        """Return a time without a quorum. Only votes that were in flight can shorten it."""
        shift_ns = min((to_ns - from_ns) // 4, _MOST_TIMERS * timer_ns)
        return cls(from_ns, to_ns, end_ns, timer_ns, shift_ns // 2, shift_ns, lacks_quorum=True)

    @property
    def name(self) -> str:
        """The effect in a few words."""
        if self.lacks_quorum:
            return f"no quorum after {instant_text(self.from_ns)}"
        return f"no commit after {instant_text(self.from_ns)}"

    @property
    def horizon_ns(self) -> int:
        """The latest time at which the outcome is known."""
        return min(self.end_ns, self.to_ns + self.shift_ns)

    @property
    def busy_ns(self) -> int:
        """For how long a repetition may go on committing before the outcome is known."""
        return min(self.horizon_ns, self.from_ns + self.slack_ns + self.shift_ns)

    def shown_by(self, seen: Observed) -> bool | None:
        """Return whether a rerun has a similarly long commit gap, or None if undecided so far."""
        least_ns = self.to_ns - self.from_ns - self.slack_ns
        first_ns = max(0, self.from_ns - self.shift_ns)
        last_ns = min(seen.now_ns, self.horizon_ns)
        ends = seen.commits_ns
        if self.lacks_quorum:
            ends = sorted([*ends, *seen.certificates_ns])
        inside = ends[bisect_left(ends, first_ns) : bisect_left(ends, last_ns)]
        edges = [first_ns, *inside, last_ns]
        if any(later - earlier >= least_ns for earlier, later in pairwise(edges)):
            return True
        return False if edges[-2] + least_ns > self.horizon_ns else None

    def strictly(self) -> Gap:
        """Return the gap with less slack, for a chain that has gaps of half this length anyway."""
        length_ns = self.to_ns - self.from_ns
        return replace(self, slack_ns=length_ns // 8) if self.slack_ns > length_ns // 4 else self

    def with_other_luck(self) -> Gap:
        """Return the gap to look for under another seed, where a short one may shift in time."""
        length_ns = self.to_ns - self.from_ns
        if self.lacks_quorum or length_ns > _LUCKY_TIMERS * self.timer_ns:
            return self
        return replace(self, shift_ns=_NEARBY * length_ns)


@dataclass(frozen=True, slots=True)
class Halt:
    """A chain that never commits again after `from_ns`. It recurs if it stops by `busy_ns`.

    No run can prove that a user's attack halts a chain. A silence up to `horizon_ns` therefore
    counts too, which may be after the end of the original run. `lacks_quorum` says that the
    original run proved its halt. A repetition without such an attack must then prove one too,
    since its silence may end.
    """

    from_ns: int
    to_ns: int
    timer_ns: int
    busy_ns: int
    lacks_quorum: bool = False

    @classmethod
    def of(cls, from_ns: int, end_ns: int, timer_ns: int, usual_gap_ns: int) -> Halt:
        """Return the halt to look for in reruns, later by up to a few views or a gap's slack."""
        views_ns = _RECOVERY_TIMERS * max(timer_ns, usual_gap_ns)
        slack_ns = max(views_ns, Gap.of(from_ns, end_ns, end_ns, timer_ns).slack_ns)
        return cls(from_ns, end_ns, timer_ns, min(end_ns, from_ns + slack_ns))

    @property
    def name(self) -> str:
        return f"the halt at {instant_text(self.from_ns)}"

    @property
    def horizon_ns(self) -> int:
        return max(self.to_ns, self.from_ns + _FINAL_TIMERS * self.timer_ns)

    def shown_by(self, seen: Observed) -> bool | None:
        """Return whether a rerun halts too, or None if undecided so far."""
        if seen.commits_ns[-1] > self.busy_ns:
            return False
        if seen.has_halted:
            return True
        certified_ns = seen.certificates_ns[-1] if seen.certificates_ns else 0
        if self.lacks_quorum and certified_ns > self.to_ns + self.timer_ns:
            return False
        if seen.now_ns < self.horizon_ns:
            return None
        return seen.may_be_silenced or not self.lacks_quorum

    def with_other_luck(self) -> Halt:
        return replace(self, busy_ns=max(self.busy_ns, (self.from_ns + self.to_ns) // 2))


@dataclass(frozen=True, slots=True)
class SafetyBreach:
    """Conflicting blocks at `to_ns`. They recur if one of `monitors` fires by `horizon_ns`."""

    monitors: tuple[str, ...]
    to_ns: int
    horizon_ns: int

    @classmethod
    def of(cls, monitors: tuple[str, ...], at_ns: int, end_ns: int, timer_ns: int) -> SafetyBreach:
        """Return the violation to look for in reruns, where it may take about twice as long."""
        return cls(monitors, at_ns, min(end_ns, 2 * at_ns + _MOST_TIMERS * timer_ns))

    @property
    def name(self) -> str:
        return f"the conflict at {instant_text(self.to_ns)}"

    @property
    def busy_ns(self) -> int:
        return self.horizon_ns

    def shown_by(self, seen: Observed) -> bool | None:
        """Return whether a rerun violates one of the invariants, or None if undecided so far."""
        if seen.broken.intersection(self.monitors):
            return True
        return False if seen.now_ns >= self.horizon_ns else None

    def with_other_luck(self) -> SafetyBreach:
        return self


@dataclass(frozen=True, slots=True)
class Shortfall:
    """What only the whole run shows: a failed expectation, or unserved users.

    Without `unserved`, `subject` is an expectation, and recurs if it fails. Otherwise it is a group
    of requests or `STRANDED`, and recurs if at least half as many are left unserved.
    """

    subject: str
    to_ns: int
    unserved: int = 0

    @property
    def name(self) -> str:
        return "unserved users" if self.unserved else f"the failure of “{self.subject}”"

    @property
    def horizon_ns(self) -> int:
        return self.to_ns

    @property
    def busy_ns(self) -> int:
        return self.to_ns

    def shown_by(self, seen: Observed) -> bool | None:
        """Return whether a rerun has a similar shortfall, or None until it has metrics."""
        if seen.metrics is None:
            return None
        if self.unserved:
            return 2 * unserved_count(seen.metrics, self.subject) >= self.unserved
        return self.subject in seen.failed

    def with_other_luck(self) -> Shortfall:
        return self


Effect = Gap | Halt | SafetyBreach | Shortfall


def unserved_count(metrics: Mapping[str, int | None], subject: str) -> int:
    """Return how many honest requests of a group were not served, or the stranded agents."""
    if subject not in GROUPS:
        return metrics.get(subject) or 0
    names = (f"{subject}_{outcome}" for outcome in ("waiting", "refused", "failed"))
    return sum(metrics.get(HONEST + name, metrics.get(name)) or 0 for name in names)
