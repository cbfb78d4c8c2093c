"""The sentences that say how a pause or a stall of the chain came about.

They are made from an `Account`, which has the periods without a quorum and the views that failed.
"""

from __future__ import annotations

from collections.abc import Sequence

from sim.analysis.diagnosis.account import Absence, Account, FailedView, FailureKind, Hindrance
from sim.analysis.diagnosis.causes import Cause
from sim.analysis.diagnosis.wording import (
    instant_text,
    list_text,
    named_validators,
    sentence,
    validators_text,
)
from sim.analysis.formatting import DIGITS, plural, time_text
from sim.scenario.names import Names
from sim.settings.quantities import SIZE

_PHRASES = {
    FailureKind.DOWN: ("{} down", "due to"),
    FailureKind.FROZEN: ("{} frozen", "due to"),
    FailureKind.CANNOT_SIGN: ("could not sign", "due to"),
    FailureKind.CUT_OFF: ("{} cut off", "due to"),
    FailureKind.SILENT: ("{} silent", "during"),
    FailureKind.NO_VOTES: ("sent no votes", "during"),
    FailureKind.LATE_VOTES: ("voted late", "during"),
    FailureKind.RETURNING: ("had only just returned", "after"),
    FailureKind.CATCHING_UP: ("{} still executing missed blocks", "after"),
    FailureKind.NO_PROPOSAL: ("proposed nothing", "during"),
    FailureKind.LATE: ("proposed late", "during"),
    FailureKind.BEHIND: ("had fallen behind", "during"),
    FailureKind.OTHER_BRANCH: ("{} on a conflicting branch", "during"),
    FailureKind.BUSY_LINK: ("{} held up by a saturated link", "during"),
    FailureKind.BUSY_CPU: ("{} held up by a busy CPU", "during"),
    FailureKind.RIVAL_BLOCKS: ("proposed conflicting blocks", "during"),
    FailureKind.HEARD_BY_FEW: ("reached too few peers", "during"),
    FailureKind.LOSSY_LINKS: ("{} behind lossy links", "due to"),
    FailureKind.SLOW_LINKS: ("{} behind slow links", "due to"),
}
"""What a validator did, and the word before the entries. "Due to" is for a fault's known effect."""
_NUMBERS = ("no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine")
_MOST_REASONS = 3
_VIEWS_TO_COMMIT = 3
"""A commit may take so many views even if nothing is wrong."""


def account_sentences(account: Account, names: Names) -> tuple[str, ...]:
    """Return how the chain was held up, and what the tables cannot tell."""
    views = views_text(account, names)
    if account.without_quorum:
        besides = f"in addition, {views}" if views else _remainder(account)
        clauses = [_lost_quorum_text(account, names), besides]
    elif views:
        clauses = [views, _remainder(account) or _meanwhile(account, names) or _slow(account)]
    elif not account.has_views:
        clauses = ["this run did not record its views", _meanwhile(account, names)]
    elif account.entered_views > _VIEWS_TO_COMMIT:
        # A protocol may act on a timer without leaving its view by a timeout.
        passed = f"validators went through {plural(account.entered_views, _view_or_round(account))}"
        clauses = [
            f"{passed}, but the tables do not show why none led to a commit",
            _meanwhile(account, names),
        ]
    else:
        clauses = [
            f"the tables show no {_view_or_round(account)} that timed out",
            _meanwhile(account, names),
        ]
    return tuple(sentence(each) for each in clauses if each)


def views_text(account: Account, names: Names, *, with_entries: bool = True) -> str:
    """Say how many views failed although a quorum could sign, and why; empty if none did."""
    views = account.views_with_quorum
    if not views:
        return ""
    groups: dict[Hindrance, list[FailedView]] = {}
    for each in views:
        why = Hindrance(each.failure, each.causes if with_entries else ())
        groups.setdefault(why, []).append(each)
    noun = _view_or_round(account)
    if views[1:]:
        noun += "s in a row" if account.in_a_row else "s"
    opening = f"{_number_word(len(views))} {noun} failed"
    largest = sorted(groups, key=lambda why: -len(groups[why]))[:_MOST_REASONS]
    reasons = {
        why: _reason(group, why.causes, names) for why, group in groups.items() if why in largest
    }
    if len(groups) == 1:
        return f"{opening} {reasons[largest[0]]}"
    parts = [f"{_number_word(len(groups[why]))} {reason}" for why, reason in reasons.items()]
    if rest := len(views) - sum(len(groups[why]) for why in largest):
        parts.append(f"{_number_word(rest)} for other reasons")
    return f"{opening}: {'; '.join(parts[:-1])}; and {parts[-1]}"


def failure_text(view: FailedView, names: Names) -> str:
    """Say why one view failed, in words that follow "failed"."""
    return _reason([view], view.causes, names)


def _reason(views: Sequence[FailedView], causes: Sequence[Cause], names: Names) -> str:
    """Say why some views failed, which all have the same failure."""
    failure = views[0].failure
    their = "their" if views[1:] else "its"
    if failure == FailureKind.UNKNOWN:
        return "for unknown reasons"
    if failure == FailureKind.NO_QUORUM:
        return "because no quorum was available"
    if failure == FailureKind.CUT_SHORT:
        during = f" during {list_text(each.name for each in causes)}" if causes else ""
        return f"because validators timed out early{during}"
    if failure == FailureKind.FEW_VOTES:
        return f"because {their} block{'s' if views[1:] else ''} got too few votes in time"
    nodes = sorted({each.validator for each in views if each.validator is not None})
    roles = sorted({each.role + ("s" if nodes[1:] else "") for each in views})
    who = f"{their} {' or '.join(roles)}, {named_validators(nodes, names)},"
    return f"because {who} {predicate(failure, causes, len(nodes))}"


def predicate(failure: FailureKind, causes: Sequence[Cause], validators: int) -> str:
    """Return how validators failed a view, as a predicate such as `were down due to ...`."""
    phrase, link = _PHRASES[failure]
    deed = phrase.format("were" if validators > 1 else "was")
    return f"{deed} {link} {list_text(each.name for each in causes)}" if causes else deed


def _lost_quorum_text(account: Account, names: Names) -> str:
    """Return a clause that says when no quorum was available, and why."""
    (from_ns, _), *others = account.without_quorum
    to_ns = account.without_quorum[-1][1]
    when = f"from {instant_text(from_ns)} to {instant_text(to_ns)}"
    if others:
        when = f"in {plural(len(others) + 1, 'period')} {when}"
    elif account.is_final and to_ns == account.to_ns:
        when = f"from {instant_text(from_ns)} on"
    because = f", because {_absences_text(account.absences, names)}" if account.absences else ""
    return f"no quorum was available {when}{because}"


def _absences_text(absences: Sequence[Absence], names: Names) -> str:
    """Return a list in prose of which validators were absent and why, cut to the first few."""
    clauses = [
        f"{validators_text(nodes, share, names)} {predicate(failure, causes, len(nodes))}"
        for failure, causes, nodes, share in absences[:_MOST_REASONS]
    ]
    clauses += ["others were also affected"] if absences[_MOST_REASONS:] else []
    return list_text(clauses, len(clauses))


def _remainder(account: Account) -> str:
    """Say how much of the time is unexplained, if that is most of it."""
    if account.covers_most:
        return ""
    rest = time_text(account.unexplained_ns)
    return f"the tables show no failed {_view_or_round(account)} in the remaining {rest}"


def _slow(account: Account) -> str:
    """Say how long the slowest block took that did get its certificate."""
    if (slow := account.slow_view) is None:
        return ""
    size = SIZE.approximate(slow.payload_bytes, DIGITS)
    block = f"a block with {size} of transactions" if slow.payload_bytes else "another block"
    return f"in addition, {block} took {time_text(slow.waited_ns)} to collect its votes"


def _meanwhile(account: Account, names: Names) -> str:
    """Say who was absent or slow, if some failure has no entry behind it."""
    if account.is_complete or not account.absences:
        return ""
    return f"meanwhile, {_absences_text(account.absences, names)}"


def _view_or_round(account: Account) -> str:
    return "round" if account.has_rounds else "view"


def _number_word(count: int) -> str:
    return _NUMBERS[count] if count < len(_NUMBERS) else f"{count:,}"
