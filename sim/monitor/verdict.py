"""The verdict of a run: one line for each check and each expectation, of which the worst decides.

- violated: an invariant was violated that the scenario does not expect to be. For liveness, that
  is a halt, or a stall at the end of the run that is longer than the bound.
- missed: a check has failed (`sim.engine.judging.checks`), a metric is outside its expected bounds,
  or a pause that ended was too long.
- inconclusive: the run ended early, or there was nothing to measure.
- not tested: the run finished, but a check is still open, the situation that an expectation is
  about never arose, a fault or an attack had no effect, or a histogram is too coarse to tell.
- met: everything else. For several replicates, the verdict gives a confidence bound, not a proof.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from math import inf
from typing import Any, NamedTuple

from sim.monitor.base import Violation
from sim.monitor.binomial import upper_bound_ppm
from sim.monitor.progress import Liveness as LivenessMonitor
from sim.record.folder.runs import NO_TERMS, StoredResult, Terms
from sim.scenario.sections.checks import (
    CountCheck,
    DurationCheck,
    Level,
    LivenessCheck,
    MetricCheck,
    Safety,
    ShareCheck,
    SizeCheck,
    bounds,
    metric_value,
    subject,
    summary_name,
    traits_of,
)
from sim.scenario.sections.service import WAIVABLE
from sim.settings.quantities import DURATION, SHARE, SIZE, Approximate, AtLeast, Between, merged

NOT_TESTED = "not tested"
OUTCOMES = ("met", NOT_TESTED, "inconclusive", "missed", "violated")
"""The outcomes from best to worst."""

EXIT_CODES: Mapping[str, int] = dict(zip(OUTCOMES, (0, 3, 3, 1, 1), strict=True))

FAILED = ("missed", "violated")
WAIVED = "waived"
"""The outcome of a check that does not count. It is never that of a verdict."""
PASSING = ("met", WAIVED)
NOT_DRAWN = "it did not occur in this run"
"""What is found of a random fault that spared one replicate of a study. That is an outcome too."""

CONFLICT = frozenset(
    ("agreement", "certificate_uniqueness", "commit_monotonicity", "ledger_equality", "validity")
)
"""The monitors that fire when honest validators commit conflicting blocks. `safety: violated`
expects them to."""

_NAMED = 3
"""Maximum number of runs that one line of a study's verdict names."""

SAFETY = CONFLICT | {"conflict_noticed", "vote_safety"}
"""The monitors that `safety: held` covers. The two beyond `CONFLICT` must hold even under `safety:
violated`: however many validators are Byzantine, an honest one keeps the voting rules, and the
monitors notice every conflict."""


@dataclass(frozen=True, slots=True)
class Coverage:
    """The parts of its scenario that a finished replicate did or did not exercise."""

    end_ns: int
    absent: Mapping[str, str] = field(default_factory=dict)
    """The faults, attacks and other events that never happened, by name, each with the reason."""
    shortened: bool = False
    open_heal_ns: int | None = None
    """Time at which the last fault ended, if no commit followed."""
    struck_ns: int | None = None
    """Time at which the last fault, attack or rule of the network started."""
    after_fork: str = ""
    """The invariant that a fork did not put to the test, and why. It changes no outcome."""
    is_overdue: bool = False
    """Whether the chain had waited unusually long for a commit when the run ended."""
    without_effect: Mapping[str, str] = field(default_factory=dict)
    """The faults and attacks that began but changed nothing, by name, each with the reason."""
    not_drawn: Sequence[str] = ()
    """The random faults that did not occur in this replicate of a study."""


class Explanation(NamedTuple):
    """What the state of a replicate adds to its verdict. Each part may be empty."""

    excuse: str = ""
    """The fault outside the protocol's fault model that preceded the first violation."""
    stall: str = ""
    """Where the validators stand, if the chain is stalled at the end."""
    unused: str = ""
    """The rules of a script or of an attack that never applied."""


class VerdictLine(NamedTuple):
    """One expectation or violated invariant. `found` is the evidence for the outcome."""

    expectation: str
    outcome: str
    found: str

    @property
    def check(self) -> str:
        """The name of the built-in check that this line reports, or "" for any other line."""
        name = self.expectation.removesuffix(" at the peak")
        return name if name in WAIVABLE else ""

    def __str__(self) -> str:
        return f"{self.outcome}: {self.expectation}: {self.found}"


@dataclass(frozen=True, slots=True)
class Verdict:
    """An outcome, with the lines from which it follows."""

    outcome: str
    lines: tuple[VerdictLine, ...]
    points: tuple[Verdict, ...] = ()
    """The verdict of each point of a sweep. `outcome` is then the worst of their outcomes."""
    remarked: tuple[int, ...] = ()
    """The positions of the lines with a remark that some part of the scenario went untested."""
    terms: Terms = NO_TERMS

    @property
    def exit_code(self) -> int:
        """The exit code: 0 if met, 1 if violated or missed, 3 if not tested or inconclusive."""
        return EXIT_CODES[self.outcome]

    @property
    def evidence(self) -> tuple[str, ...]:
        """The lines as text, worst first."""
        ranked = sorted(self.lines, key=lambda line: -_rank(line.outcome))
        return tuple(str(line) for line in ranked)

    @property
    def summary(self) -> dict[str, list[str]]:
        """The entries that `summary.json` stores next to the outcome."""
        outcomes = [point.outcome for point in self.points] or [self.outcome]
        return {"evidence": list(self.evidence), "point_verdicts": outcomes}


def lines_of(stored: StoredResult) -> tuple[VerdictLine, ...]:
    """Return the lines of a stored replicate's verdict."""
    return tuple(VerdictLine(*line) for line in stored.lines)


def tally(outcomes: Sequence[str]) -> str:
    """Count outcomes, best first: `2 met, 1 missed`."""
    counts = Counter(outcomes)
    return ", ".join(f"{counts[word]:,} {word}" for word in OUTCOMES if counts[word])


def worst_outcome(outcomes: Iterable[str]) -> str:
    """Return the worst of some outcomes, or `met` if there is none."""
    return max((each for each in outcomes if each != WAIVED), key=OUTCOMES.index, default="met")


def _rank(outcome: str) -> float:
    """Return the place of a line's outcome among `OUTCOMES`. A waiver comes after `met`."""
    return 0.5 if outcome == WAIVED else OUTCOMES.index(outcome)


def judge(
    checks: Sequence[Any],
    *,
    violations: Sequence[Violation],
    metrics: Mapping[str, int | None],
    levels: Sequence[int],
    complete: bool,
    coverage: Coverage | None = None,
    explanation: Explanation | None = None,
    confirm: Callable[[MetricCheck, VerdictLine], VerdictLine] = lambda _, line: line,
    built_in: Sequence[VerdictLine] = (),
) -> Verdict:
    """Return the verdict of one replicate.

    - `checks` is the scenario's `expect` list.
    - `levels` holds the quorum level of each epoch, in order.
    - `complete` says whether the run reached its end. If not, every expectation that the rest of
      the run could have changed is inconclusive.
    - `coverage` says what a complete run left out. By default it left out nothing.
    - `explanation` adds the cause of a stall, and excuses violations outside the fault model.
    - `confirm` may revise the line of a metric, with more requests than the run has.
    - `built_in` holds the lines of the checks that every run makes.

    Raises TypeError for a check of an unknown kind.
    """
    lines: list[VerdictLine] = []
    expected: set[str] = set()
    for check in checks:
        match check:
            case Safety():
                expected |= SAFETY if check.safety == "held" else CONFLICT
                lines.append(_judge_safety(check, violations, complete))
            case LivenessCheck():
                expected.add(LivenessMonitor.name)
                lines.append(_judge_liveness(check, violations, metrics, complete, coverage))
            case Level():
                lines.append(_judge_level(check, levels, complete))
            case CountCheck() | DurationCheck() | SizeCheck() | ShareCheck():
                lines.append(confirm(check, judge_metric(check, metrics, complete)))
            case _:
                raise TypeError(f"unknown kind of check: {type(check).__name__}")
    if complete and coverage is not None:
        for index, (check, line) in enumerate(zip(checks, lines, strict=True)):
            if why := _why_untested(check, line.outcome, metrics, coverage):
                lines[index] = VerdictLine(line.expectation, NOT_TESTED, f"{line.found}, but {why}")
        lines += [VerdictLine(name, NOT_TESTED, why) for name, why in coverage.absent.items()]
        for name, why in coverage.without_effect.items():
            lines.append(VerdictLine(name, NOT_TESTED, f"it had no effect because {why}"))
        lines += [VerdictLine(name, "met", NOT_DRAWN) for name in coverage.not_drawn]
    _doubt_speed(checks, lines, metrics)
    explanation = explanation or Explanation()
    for index, check in enumerate(checks):
        if isinstance(check, Safety | LivenessCheck):
            lines[index] = _explain(
                lines[index], explanation, is_live=isinstance(check, LivenessCheck)
            )
    of_forks = [index for index, check in enumerate(checks) if isinstance(check, Safety)]
    for violation in violations:
        if violation.monitor not in expected:
            line = VerdictLine(f"{violation.monitor} holds", "violated", str(violation))
            is_promise = violation.monitor in SAFETY
            of_forks += [len(lines)] if violation.monitor == "agreement" else []
            lines.append(_explain(line, explanation, is_live=False) if is_promise else line)
    of_safety = [index for index in of_forks if lines[index].outcome in ("met", "missed")]
    of_unused = of_safety if of_forks or not checks else [0]
    after_fork = "" if coverage is None else coverage.after_fork
    return _with_remarks(
        [*lines, *built_in], (explanation.unused, of_unused), (after_fork, of_forks)
    )


def _with_remarks(lines: list[VerdictLine], *remarks: tuple[str, Sequence[int]]) -> Verdict:
    """Return the verdict of some lines. Each remark, unless empty, joins those at its positions."""
    remarked: set[int] = set()
    for remark, positions in remarks:
        for index in positions if remark else ():
            lines[index] = lines[index]._replace(found=f"{lines[index].found}; {remark}")
            remarked.add(index)
    outcome = worst_outcome([line.outcome for line in lines])
    return Verdict(outcome, tuple(lines), remarked=tuple(sorted(remarked)))


def _doubt_speed(
    checks: Sequence[Any], lines: list[VerdictLine], metrics: Mapping[str, int | None]
) -> None:
    """Change met `lines` to `not tested` where a machine overload may have biased them."""
    if (since_ns := metrics.get("machine_overloaded_since_ns")) is not None:
        began = DURATION.approximate(since_ns, 3) if since_ns else "the start"
        why = f"a machine was overloaded from {began} onwards"
        for index, (check, (text, outcome, found)) in enumerate(zip(checks, lines, strict=False)):
            if outcome == "met" and _needs_speed(check):
                lines[index] = VerdictLine(text, NOT_TESTED, f"{found}, but {why}")


def _needs_speed(check: Any) -> bool:
    """Return whether a slower network could miss an expectation.

    A run does not slow down for an overloaded machine, so it cannot show that these are met.
    """
    if isinstance(check, Safety | Level | LivenessCheck):
        return isinstance(check, LivenessCheck)
    at_least, at_most = bounds(check)
    traits = traits_of(check.metric)
    if traits.is_achieved:
        return at_least is not None
    return at_most is not None and (traits.is_wait or traits.is_unserved)


def _explain(line: VerdictLine, explanation: Explanation, *, is_live: bool) -> VerdictLine:
    """Add an explanation to a line about safety or liveness."""
    text, outcome, found = line
    if outcome == "violated" and explanation.excuse:
        found = f"outside the protocol's fault model because {explanation.excuse}; {found}"
        return VerdictLine(text, NOT_TESTED, found)
    if is_live and outcome != "met" and explanation.stall:
        found += f". At the end, {explanation.stall}"
    return VerdictLine(text, outcome, found)


def _why_untested(
    check: Any, outcome: str, metrics: Mapping[str, int | None], coverage: Coverage
) -> str:
    """Return why the run did not test an expectation, or an empty string if it did."""
    if outcome == "violated" or _is_settled(check, outcome, metrics, coverage.shortened):
        return ""
    if coverage.absent:
        return f"the run did not exercise {_first_of(coverage.absent)}"
    if coverage.without_effect:
        return f"{_first_of(coverage.without_effect)} had no effect"
    if not isinstance(check, LivenessCheck):
        return "the run was shortened" if coverage.shortened and outcome != "met" else ""
    signing, quorum = (metrics.get(f"{name}_weight_ppm") or 0 for name in ("signing", "quorum"))
    stopped = coverage.is_overdue or signing < quorum
    waits = {
        "the last fault ended": coverage.open_heal_ns if stopped else None,
        "the last fault began": coverage.struck_ns if stopped else None,
        "the bound began to apply": check.liveness.after_ns or 0,
    }
    # A chain that has stopped breaks the bound only once more than the bound has passed.
    needed_ns = check.liveness.commit_within_ns + (1 if stopped else 0)
    for what, since_ns in waits.items():
        if since_ns is not None and coverage.end_ns - since_ns < needed_ns:
            left = DURATION.approximate(max(0, coverage.end_ns - since_ns), 3)
            return f"the run ended only {left} after {what}"
    return ""


def _first_of(names: Iterable[str]) -> str:
    """Return the first of some names, with the number of the others."""
    first, *more = names
    return first + (f" and {len(more)} more" if more else "")


def _is_settled(
    check: Any, outcome: str, metrics: Mapping[str, int | None], shortened: bool
) -> bool:
    """Return whether an outcome would survive the missing faults and the rest of a short run."""
    match check:
        case Safety():
            return outcome == "met" and check.safety == "violated"
        case Level():
            return outcome == "met" and check.level.returned is None
        case LivenessCheck():
            return outcome != "met"
    if outcome == "met":
        return shortened and judge_metric(check, metrics, complete=False).outcome == "met"
    if outcome != "missed":
        return False
    if check.metric == "longest_commit_gap" and halt_text(metrics):
        return True
    low = (metric_value(metrics, summary_name(check)) or 0) < (bounds(check)[0] or 0)
    traits = traits_of(check.metric)
    if traits.is_achieved:
        return low and not shortened
    return not low and not (shortened and traits.is_final)


def _judge_safety(check: Safety, violations: Sequence[Violation], complete: bool) -> VerdictLine:
    """Judge the expectation that safety held, or that conflicting blocks became final."""
    text = f"safety {check.safety}"
    held = check.safety == "held"
    watched = SAFETY if held else CONFLICT
    broken = [violation for violation in violations if violation.monitor in watched]
    broken.sort(key=lambda violation: violation.monitor != "agreement")
    found = "; ".join(map(str, broken))
    if held:
        if broken:
            return VerdictLine(text, "violated", found)
        # Violations of other invariants have their own lines, which this one must not contradict.
        found = f"no {'consensus safety ' if violations else ''}invariant was violated"
        if complete:
            return VerdictLine(text, "met", found)
        return VerdictLine(text, "inconclusive", f"{found} so far")
    if any(violation.monitor == "agreement" for violation in broken):
        return VerdictLine(text, "met", found)
    if broken:
        return VerdictLine(text, "violated", f"no conflicting blocks became final, but {found}")
    return VerdictLine(
        text, "missed" if complete else "inconclusive", "no conflicting blocks became final"
    )


def halt_text(metrics: Mapping[str, int | None]) -> str:
    """Return a phrase that says when the chain halted, or an empty string if it did not."""
    since_ns = metrics.get("halted_since_ns")
    if since_ns is None:
        return ""
    return f"the chain halted at {DURATION.approximate(since_ns, 3)} and has no quorum left"


def _judge_liveness(
    check: LivenessCheck,
    violations: Sequence[Violation],
    metrics: Mapping[str, int | None],
    complete: bool,
    coverage: Coverage | None,
) -> VerdictLine:
    """Judge a commit-gap bound: a long pause misses it, and a permanent stall violates it."""
    halt = halt_text(metrics)
    within_ns = check.liveness.commit_within_ns
    after_ns = check.liveness.after_ns or 0
    text = f"a commit within {DURATION.format(within_ns)}"
    if after_ns:
        text += f" after {DURATION.format(after_ns)}"
    for each in violations:
        ours = each.proof.get("bound_ns", within_ns) == within_ns
        if each.monitor == LivenessMonitor.name and ours and each.window_from_ns >= after_ns:
            longest = each.worst or each
            if halt:
                return VerdictLine(text, "violated", f"{halt}; {longest}")
            if complete and coverage and _stalled_ns(check, metrics, coverage.end_ns) > within_ns:
                since_ns = metrics["stalled_since_ns"] or 0
                stall = _stall_text(since_ns)
                if longest.window_to_ns <= since_ns:
                    return VerdictLine(text, "violated", f"{stall}; earlier, {longest}")
                return VerdictLine(text, "violated", f"{stall}; {longest}")
            return VerdictLine(text, "missed", str(longest))
    if halt:
        return VerdictLine(text, "violated", halt)
    if complete:
        return VerdictLine(text, "met", "no commit gap exceeded the limit")
    return VerdictLine(text, "inconclusive", "no commit gap exceeded the limit so far")


def _stall_text(since_ns: int) -> str:
    """Describe when the chain stalled permanently; 0 means that it never committed a block."""
    if not since_ns:
        return "the chain never committed a block"
    return f"the chain stalled at {DURATION.approximate(since_ns, 3)} and did not resume"


def _stalled_ns(check: LivenessCheck, metrics: Mapping[str, int | None], end_ns: int) -> int:
    """Return how much of a final stall counts towards a bound, or 0 if there is no stall."""
    since_ns = metrics.get("stalled_since_ns")
    if since_ns is None:
        return 0
    return max(0, end_ns - max(since_ns, check.liveness.after_ns or 0))


def _judge_level(check: Level, levels: Sequence[int], complete: bool) -> VerdictLine:
    """Judge whether the quorum `levels`, one per epoch, rose and returned as expected."""
    course = check.level
    unmet = "missed" if complete else "inconclusive"
    text = []
    outcomes = []
    if course.reached is not None:
        text.append(f"level {course.reached} reached")
        outcomes.append("met" if max(levels, default=-1) >= course.reached else unmet)
    if course.returned is not None:
        text.append(f"level back to {course.returned}")
        came_back = bool(levels) and levels[-1] <= course.returned < max(levels)
        # The level could rise again in a later epoch, so only a complete run settles this.
        outcomes.append("met" if came_back and complete else unmet)
    found = "no epoch" if not levels else "by epoch: " + _format_levels(levels)
    return VerdictLine(" and ".join(text), worst_outcome(outcomes), found)


def _format_levels(levels: Sequence[int]) -> str:
    """Format the levels of successive epochs with run lengths: `0 x 3, 2 x 1, 0 x 2`."""
    return ", ".join(f"{level} x {len(list(same))}" for level, same in groupby(levels))


def judge_metric(
    check: MetricCheck, metrics: Mapping[str, int | None], complete: bool
) -> VerdictLine:
    """Judge a metric against its bounds, allowing for inexact values and unfinished runs."""
    name = summary_name(check)
    at_least, at_most = bounds(check)
    sides = [
        f"{word} {_text(check, bound)}"
        for word, bound in (("at least", at_least), ("at most", at_most))
        if bound is not None
    ]
    text = f"{subject(check)} {' and '.join(sides)}"
    value = metric_value(metrics, name)
    if value is None:
        return VerdictLine(text, "inconclusive", "nothing to measure")
    figure = _text(check, value, digits=6)
    found = f"> {figure}" if isinstance(value, AtLeast) else figure
    low = at_least is not None and value < at_least
    high = at_most is not None and value > at_most
    if complete and isinstance(value, Approximate) and is_too_close(check, value):
        least, most = (_text(check, end, digits=6) for end in (value.least, value.most))
        found = f"between {least} and {most}; the recorded data is too coarse to decide"
        return VerdictLine(text, NOT_TESTED, found)
    if isinstance(value, Between):
        is_close = any(value <= (bound or -1) <= value.most for bound in (at_least, at_most))
        both = (int(value), value.most)
        ends = both if is_close else merged(both, is_share=isinstance(check, ShareCheck))
        first, *rest = dict.fromkeys(_text(check, end, 6 if is_close else 4) for end in ends)
        found = f"between {first} and {rest[0]}" if rest else first
        if complete and at_least is not None and value.most < at_least:
            return VerdictLine(text, "missed", found)
    halt = halt_text(metrics)
    if halt and name == "longest_commit_gap_ns":
        # The last gap of a halted chain never ends, so it exceeds every upper bound.
        return VerdictLine(text, "met" if at_most is None else "missed", f"> {figure}: {halt}")
    # A running chain always waits for its next blocks, and that wait may be the longest. That
    # alone does not leave an expectation untested.
    stopped = bool(halt) or metrics.get("stalled_since_ns") is not None
    traits = traits_of(check.metric)
    goes_on = traits.subject == "blocks" and not stopped
    is_open = isinstance(value, AtLeast) and not goes_on
    # The last gap of a stalled chain is still growing, and may yet exceed any upper bound.
    is_open |= stopped and name == "longest_commit_gap_ns"
    upper_end = value.most if isinstance(value, Between) else inf
    may_be_high = at_most is not None and upper_end > at_most
    if complete and is_open and not high and (low or may_be_high):
        return VerdictLine(text, NOT_TESTED, f"{found} when the run ended")
    if complete:
        return VerdictLine(text, "missed" if low or high else "met", found)
    # The run is incomplete. A metric that only grows stays past a bound that it has passed. Any
    # other metric could still move either way.
    grows = not traits.is_final and not traits.is_statistic
    if grows and high:
        return VerdictLine(text, "missed", f"{found} so far")
    if grows and not low and at_most is None:
        return VerdictLine(text, "met", f"{found} so far")
    return VerdictLine(text, "inconclusive", f"{found} so far")


def is_too_close(check: MetricCheck, value: float | None) -> bool:
    """Return whether the range of an estimate has values that meet a check and values that miss."""
    if not isinstance(value, Approximate):
        return False
    at_least, at_most = bounds(check)
    holds_lower = at_least is not None and value.least < at_least <= value.most
    holds_upper = at_most is not None and value.least <= at_most < value.most
    return holds_lower or holds_upper


def _text(check: MetricCheck, value: float, digits: int | None = None) -> str:
    """Format a value as a scenario would write it, or rounded to `digits` significant digits."""
    if isinstance(check, CountCheck):
        return f"{round(value, 3):,}"
    value = round(value)
    dimension = {SizeCheck: SIZE, ShareCheck: SHARE}.get(type(check), DURATION)
    return dimension.format(value) if digits is None else dimension.approximate(value, digits)


def by_point(
    verdicts: Iterable[tuple[int, Verdict]], points: int, wanted: Sequence[int] | None = None
) -> Verdict:
    """Combine the verdicts of a sweep's replicates, which are given as (point, verdict).

    Different points have different failure probabilities, so their runs are never pooled. `wanted`
    holds the planned number of replicates of each point. A point with fewer is at best
    inconclusive.
    """
    groups: list[list[Verdict]] = [[] for _ in range(points)]
    for point, verdict in verdicts:
        groups[point].append(verdict)
    each = tuple(map(combine, groups, wanted or [0] * points))
    if points == 1:
        return each[0]
    lines: list[VerdictLine] = []
    remarked = []
    for point, verdict in enumerate(each):
        shown = [line for line in verdict.lines if line.outcome not in PASSING]
        if not shown and verdict.remarked:
            remarked.append(len(lines))
            shown = [verdict.lines[verdict.remarked[0]]]
        elif not shown and len(groups[point]) > 1:
            shown = list(verdict.lines)
        for text, outcome, found in shown or [VerdictLine("every check", "met", "in 1 run")]:
            lines.append(VerdictLine(f"point {point}, {text}", outcome, found))
    worst = worst_outcome([verdict.outcome for verdict in each])
    return Verdict(worst, tuple(lines), each, tuple(remarked))


def combine(verdicts: Sequence[Verdict], wanted: int = 0) -> Verdict:
    """Combine the verdicts of one point's replicates. The worst outcome decides.

    The first line bounds the probability that a run fails. An expectation that several runs fail in
    the same way gets one line, which names the first few; each run's `result.json` has its own
    values. With fewer verdicts than `wanted`, the outcome is at best inconclusive.
    """
    if not verdicts:
        return Verdict("inconclusive", (VerdictLine("a run", "inconclusive", "no replicate ran"),))
    is_short = len(verdicts) < wanted
    if len(verdicts) == 1 and not is_short:
        return verdicts[0]
    spared = Counter(e.expectation for each in verdicts for e in each.lines if e.found == NOT_DRAWN)
    runs = len(verdicts)
    random = [
        VerdictLine(
            name, "met" if n < runs else NOT_TESTED, f"it did not occur in {n:,} of {runs:,} runs"
        )
        for name, n in spared.items()
    ]
    outcomes = [verdict.outcome for verdict in verdicts] + [line.outcome for line in random]
    outcome = worst_outcome(outcomes + ["inconclusive"] * is_short)
    found = f"only {len(verdicts):,} of {wanted:,} replicates ran; " if is_short else ""
    lines = [VerdictLine("all replicates pass", outcome, found + bound_line(verdicts)), *random]
    alike: dict[tuple[str, str], list[tuple[int, str]]] = {}
    for number, verdict in enumerate(verdicts):
        for line in verdict.lines:
            if line.outcome not in PASSING:
                alike.setdefault((line.expectation, line.outcome), []).append((number, line.found))
    lines += [
        _join_runs(text, worse, cases, len(verdicts)) for (text, worse), cases in alike.items()
    ]
    return Verdict(outcome, tuple(lines))


def _join_runs(text: str, outcome: str, cases: Sequence[tuple[int, str]], runs: int) -> VerdictLine:
    """Return one line for an expectation that some runs did not meet."""
    if len(cases) == 1:
        ((number, found),) = cases
        return VerdictLine(f"run {number}: {text}", outcome, found)
    named = "; ".join(f"run {number}: {found}" for number, found in cases[:_NAMED])
    rest = f"; and {len(cases) - _NAMED:,} more" if len(cases) > _NAMED else ""
    return VerdictLine(f"{text}, in {len(cases):,} of {runs:,} runs", outcome, named + rest)


def bound_line(verdicts: Sequence[Verdict]) -> str:
    """Return how many conclusive runs met the expectations, and the 95 % bound on failure."""
    left = [each.outcome for each in verdicts if each.outcome in (NOT_TESTED, "inconclusive")]
    conclusive = [verdict for verdict in verdicts if verdict.outcome not in left]
    if not conclusive:
        return f"none of {len(verdicts)} runs was conclusive"
    failures = sum(verdict.outcome != "met" for verdict in conclusive)
    rest = f"; {tally(left)}" if left else ""
    counts = f"{len(conclusive) - failures} of {len(conclusive)} runs passed"
    if failures == len(conclusive):  # The bound would be 100 %, which says nothing.
        return counts + rest
    bound = upper_bound_ppm(failures, len(conclusive))
    return (
        f"{counts}: the failure probability is at most "
        f"{bound // 10_000}.{bound % 10_000 // 100:02d} % (95 % confidence, exact binomial){rest}"
    )
