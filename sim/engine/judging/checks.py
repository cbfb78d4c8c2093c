"""The checks that every run makes: `chain`, `limits`, `load` and `service.TYPE`.

No expectation enters them. A check that one run cannot decide is *open*, which a verdict shows as
`not tested`. The manual states the rule in `sim/docs/guide/verdict.md`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from math import ceil, floor, inf, log
from typing import NamedTuple

from sim.engine.judging.coming_halt import ComingHalt
from sim.engine.judging.requests import REGISTERED, ServiceCounts
from sim.engine.judging.utilisation import NEVER_IDLE_PPM, SATURATED_PPM, longest_usual_gap_ns
from sim.engine.judging.window import RunWindow
from sim.monitor.binomial import upper_bound_ppm
from sim.monitor.verdict import NOT_TESTED, WAIVED, VerdictLine, halt_text
from sim.protocol.units import PPM, SECOND_NS
from sim.scenario import sizing
from sim.scenario.model import Scenario
from sim.scenario.sections.service import CHAIN, LIMITS, LOAD
from sim.settings.quantities import DURATION, SHARE, Between, range_of
from sim.world.agents.kinds import GROUPS

LAST_LOOK = 4
"""A run that is this many times as long as the recorded one decides what it can."""
_NEAR = 2 / 3
"""Waits that take this share of the deadline wander past it together, which no count foresees."""
_MANY_AGENTS = 10_000
_MANY_BYTES_PER_S = 10_000_000
"""With fewer agents and less traffic between regions, a run is far below every provider's limit."""


class NamedCheck(NamedTuple):
    """The result of one check."""

    name: str
    outcome: str
    found: str
    wants: float = 2
    """If it is open, the factor by which the run would have to be longer."""
    accepting_ppm: int | None = None
    """The service level that the run would meet. Without one, only a waiver accepts the result."""

    lacks_requests: bool = False
    """Whether it is open only because its sample is too small."""

    @property
    def line(self) -> VerdictLine:
        return VerdictLine(self.name, self.outcome, self.found)


def with_waivers(scenario: Scenario, checks: Iterable[NamedCheck]) -> list[NamedCheck]:
    """Return some checks, of which those that a scenario waives keep only what they found."""
    return [e._replace(outcome=WAIVED) if scenario.waives(e.name) else e for e in checks]


def chain_check(window: RunWindow, halt: ComingHalt | None, *, is_last: bool) -> NamedCheck:
    """Check that the chain still commits, and keeps a quorum. `halt` is the projected one."""
    if halted := halt_text(window.metrics):
        return NamedCheck(CHAIN, "missed", halted)
    if halt is not None:
        signing, quorum = (SHARE.approximate(e, 3) for e in (halt.signing_ppm, halt.quorum_ppm))
        found = f"only {signing} of the voting weight can sign, and the quorum is {quorum}"
        coming = f"the chain is heading for a halt in about {halt.blocks:,} blocks, when "
        return NamedCheck(CHAIN, "missed", coming + found if halt.blocks else found)
    end_ns, waits = window.account.ended_ns, window.waits
    silent_ns = end_ns - waits.open_from_ns
    found = f"the last commit was {DURATION.approximate(silent_ns, 3)} before the end"
    found = found if waits.ended else "nothing was committed"
    usual_ns = longest_usual_gap_ns(window.scenario, waits.lengths_ns() or [0])
    if is_last and silent_ns > max(end_ns // LAST_LOOK, usual_ns):
        # A first commit takes several views, which a very short run may not have had.
        is_sure = waits.ended or silent_ns > LAST_LOOK * usual_ns
        return NamedCheck(CHAIN, "missed" if is_sure else NOT_TESTED, found)
    if silent_ns == end_ns or (silent_ns > usual_ns and not is_last):
        return NamedCheck(CHAIN, NOT_TESTED, found)
    if window.has_new_fault and not is_last:
        return NamedCheck(CHAIN, NOT_TESTED, f"{found}, but a fault began late and is still active")
    return NamedCheck(CHAIN, "met", found)


def limits_check(window: RunWindow, stated: Scenario) -> NamedCheck:
    """Check the limits that do not slow a run down. Disks fill at the load of `stated`."""
    account, agents = window.account, stated.agents
    has_sizes = stated.validators.disk or any(each.machine for each in account.servers.hardware)
    found = sizing.exhausted(stated) if has_sizes else []
    bytes_per_s = (window.metrics["cross_region_bytes"] or 0) * SECOND_NS / account.ended_ns
    if (agents and agents.count >= _MANY_AGENTS) or bytes_per_s >= _MANY_BYTES_PER_S:
        found += sizing.exceeded_limits(account.provider_uses())
    return NamedCheck(LIMITS, "missed" if found else "met", "; ".join(found) or "none is exceeded")


def load_check(window: RunWindow, *, is_last: bool) -> NamedCheck:
    """Check that the backlogs are steady, and that every resource has time to spare."""
    overload = window.limits.longest_overload
    # Where excess work does not queue, the run's figures are too good and show no backlog.
    is_hidden = overload is not None and not overload.is_queued
    if overload and is_hidden and 4 * (overload.to_ns - overload.from_ns) > window.account.ended_ns:
        return NamedCheck(LOAD, "missed", window.limits.overload_text(overload))
    use, resource = window.busiest
    signs = window.trends.values()
    moving = [
        f"the backlog of {g} {'grows' if n > 0 else 'drains'}" for g, n in window.trends.items()
    ]
    busiest = f"the busiest resource is the {resource}, at {SHARE.approximate(round(use * PPM), 3)}"
    found = (
        "; ".join([*moving, *[busiest] * bool(resource and (use > 0.5 or not moving))])
        or "no resource carries requests"
    )
    is_full = use * PPM >= NEVER_IDLE_PPM and not window.is_paced
    if is_full and -1 not in signs and (is_last or window.piles_up):
        return NamedCheck(LOAD, "missed", found)
    if bucket := window.overdrawn:
        return NamedCheck(LOAD, NOT_TESTED, f"the {bucket} is spent faster than it refills")
    if is_last:
        return NamedCheck(LOAD, NOT_TESTED if is_full or 1 in signs else "met", found)
    if moving or window.has_new_fault:
        late = "" if moving else ", but a fault began late and is still active"
        wants = LAST_LOOK if is_full and 1 in signs else 2
        return NamedCheck(LOAD, NOT_TESTED, found + late, wants)
    if use * PPM >= SATURATED_PPM and not window.is_paced:
        return NamedCheck(LOAD, NOT_TESTED, found, LAST_LOOK)
    if window.may_tip:
        found = "consensus is so busy that its views may time out"
        return NamedCheck(LOAD, NOT_TESTED, found, LAST_LOOK)
    return NamedCheck(LOAD, "met", found)


def service_checks(window: RunWindow, recorded_s: int, *, is_last: bool) -> Iterator[NamedCheck]:
    """Check each service level in the first `recorded_s` seconds, and in the window."""
    for name, counts in window.services.items():
        # A scenario may start with agents that have yet to register.
        until_s = 0 if name == REGISTERED else recorded_s
        yield _service_check(name, counts, window, until_s, is_last=is_last)


def _service_check(
    name: str, counts: ServiceCounts, window: RunWindow, recorded_s: int, *, is_last: bool
) -> NamedCheck:
    level_ppm = window.scenario.service_level_ppm(name)
    group = name.partition(".")[2]
    # The run's own metric also judges the requests that still wait, from how the waits develop.
    is_recorded = recorded_s * SECOND_NS >= window.account.ended_ns
    measured = window.metrics.get(f"{group}_served_in_time_ppm") if is_recorded else None
    at_least_ppm, at_most_ppm = range_of(PPM if measured is None else measured)
    shares = {
        "": min(counts.served(0, recorded_s), at_least_ppm / PPM),
        f" from {window.first} s on": counts.served(window.first),
        " in the long run": 1 - counts.long_run_loss,
    }
    recorded_ppm, *_, long_run_ppm = ppms = [round(each * PPM) for each in shares.values()]
    least_ppm = min(ppms)
    when = "" if recorded_ppm < level_ppm else list(shares)[ppms.index(least_ppm)]
    shown_ppm = round(shares[when] * PPM)
    bound = "at least " if not when and isinstance(measured, Between) else ""
    found = f"{bound}{share_text(shown_ppm)} {counts.served_how}{when}"
    found += f"; {SHARE.format(level_ppm)} needed"
    decided = max(0, round((counts.offered - counts.undecided).sum()))
    unserved = min(decided, round(counts.unserved.sum()))
    supported_ppm = PPM - upper_bound_ppm(unserved, decided) if decided else 0
    # A request that was still under way may have been late too.
    late = (counts.unserved + counts.undecided)[:recorded_s].sum()
    at_worst_ppm = PPM * (1 - late / max(1, counts.offered[:recorded_s].sum()))
    accepting_ppm = _rounded_down(min(least_ppm, supported_ppm, at_worst_ppm)) or None
    if window.trends.get(group) == 1:
        accepting_ppm = None  # The service keeps getting worse.
    tolerated = (1 - level_ppm / PPM) * counts.offered[:recorded_s].sum()
    is_sure = (
        counts.unserved[:recorded_s].sum() > tolerated + 1e-6
        or min(long_run_ppm, at_most_ppm) < level_ppm
    )
    if least_ppm < level_ppm:
        # A few failures may fall into the window by chance.
        later = max(0, round((counts.offered - counts.undecided)[window.first :].sum()))
        at_best_ppm = upper_bound_ppm(round(later * counts.served(window.first)), max(1, later))
        at_last_ppm = min(recorded_ppm, at_best_ppm, counts.served() * PPM if recorded_s else PPM)
        is_sure |= is_last and at_last_ppm < level_ppm
        found += f" (see `{counts.setting}`)" if counts.setting else ""
        return NamedCheck(name, "missed" if is_sure else NOT_TESTED, found, 2, accepting_ppm)
    if (
        group in GROUPS
        and not is_last
        and window.usual_wait_ns(group) > _NEAR * window.scenario.deadline_ns
    ):
        return NamedCheck(name, NOT_TESTED, f"{found}, but waits are near the deadline", LAST_LOOK)
    if supported_ppm >= level_ppm or (level_ppm == PPM and decided):
        return NamedCheck(name, "met", found)
    found += f", but {too_few(decided, level_ppm)}"
    wants = shortfall(int(counts.offered.sum()), level_ppm)
    return NamedCheck(name, NOT_TESTED, found, wants, _rounded_down(supported_ppm) or None, True)


def _needed(level_ppm: int) -> int:
    """Return how many requests show a level with 95 % confidence, if none of them fails."""
    return ceil(log(0.05) / log(level_ppm / PPM)) if 0 < level_ppm < PPM else 1


def shortfall(requests: int, level_ppm: int) -> float:
    """Return the least factor by which a sample must grow to show a level."""
    return max(1, _needed(level_ppm) / requests) if requests else inf


def too_few(requests: int, level_ppm: int) -> str:
    """Return a clause on a sample that does not show a level."""
    needed = _needed(level_ppm)
    text = f"{requests:,} requests are too few to show that"
    return f"{text} (it takes {needed:,} or more)" if requests < needed else text


def share_text(share_ppm: int) -> str:
    """Format a share, rounded down so that a miss never reads like the level that it misses."""
    return SHARE.format(share_ppm - share_ppm % (100 if share_ppm < 999_000 else 10))


def _rounded_down(share_ppm: float) -> int:
    """Return a whole percentage below a share, or a tenth of one above 99 %."""
    unit = 1_000 if share_ppm > 990_000 else 10_000
    return max(0, floor(share_ppm / unit) * unit)
