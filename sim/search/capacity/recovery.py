"""Find the highest load from which a network recovers after a spike or an outage.

Retries can keep the queues full long after their cause has gone, so this load can be far below the
capacity. Each trial runs calmly, suffers the disturbance, and is judged by comparing its last
seconds with those before the disturbance. Retries, failures and waiting requests may then be twice
as many as before. On top of that, retries may be 5 % of the requests, failures 1 %, and the backlog
a quarter of a second's requests.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from decimal import Decimal
from functools import partial
from statistics import fmean
from typing import Any, NamedTuple

from sim.answers.errors import Unworkable
from sim.answers.valid import valid_scenario
from sim.protocol.units import SECOND_NS
from sim.record.folder.runs import Run
from sim.record.metrics.per_second import service_per_second
from sim.scenario.model import Scenario
from sim.search.capacity.edge import Bracket, find_edge
from sim.search.capacity.guesses import Guess, GuessingSearch, Predict
from sim.settings.fields import to_plain
from sim.settings.quantities import DURATION, QuantityError

_BEGIN_S = 10
"""The disturbance begins at this second."""
_WINDOW_S = 5
"""The service is measured for so many seconds before the disturbance, and at the end."""
_WITHIN = "60 s"
_REACH = 16
"""The search goes down to the capacity divided by this."""
_BEYOND = 1.25
"""One undisturbed trial has this many times the load that failed, to show the collapse."""
_SYNTAX = re.compile(
    r"(?:(?P<factor>\d{1,4}(?:\.\d{1,6})?) ?x|outage(?: of (?P<region>\S+))?)"
    r" for (?P<length>.+?)(?:,? within (?P<within>.+))?"
)


@dataclass(frozen=True, slots=True)
class Disturbance:
    """A spike of `factor` times the load, or else an outage of a `region` or of all validators."""

    factor: float | None
    region: str | None
    length_ns: int
    within_ns: int
    """How long after its end the network must have recovered."""

    @classmethod
    def parse(cls, text: str) -> Disturbance:
        """Read a text such as `3x for 5 s`. Raises Unworkable."""
        found = _SYNTAX.fullmatch(" ".join(str(text).split()))
        length_ns = within_ns = 0
        if found is not None:
            with suppress(QuantityError):
                length_ns = DURATION.parse(found["length"])
                within_ns = DURATION.parse(found["within"] or _WITHIN)
        if found is None or length_ns <= 0 or within_ns < 2 * _WINDOW_S * SECOND_NS:
            raise Unworkable(
                f"invalid disturbance {text!r}: use '3x for 5 s', 'outage for 10 s' or 'outage of "
                "REGION for 10 s', optionally with a deadline of at least 10 s: 'within 2 min'"
            )
        factor = float(found["factor"]) if found["factor"] else None
        return cls(factor, found["region"], length_ns, within_ns)

    @property
    def description(self) -> str:
        """The disturbance as a noun phrase."""
        length = DURATION.format(self.length_ns)
        if self.factor is not None:
            return f"a {self.factor:g}x load spike lasting {length}"
        return f"an outage of {self.region or 'all validators'} lasting {length}"

    @property
    def promise(self) -> str:
        """What is asked of the network, after the word "recovers"."""
        return f"within {DURATION.format(self.within_ns)} of {self.description}"

    def apply_to(self, scenario: Scenario, *, is_baseline: bool = False) -> Scenario:
        """Return a trial of a scenario, with this in place of its faults, attacks and operations.

        A trial that `is_baseline` is as long, but has no disturbance. Raises Unworkable.
        """
        if scenario.agents is None:
            raise Unworkable("a recovery test requires `agents`, because only agents retry")
        end_ns = _BEGIN_S * SECOND_NS + self.length_ns
        baseline = replace(
            scenario,
            name=f"{scenario.name}-{'calm' if is_baseline else 'recovery'}",
            duration_ns=-(-(end_ns + self.within_ns) // SECOND_NS) * SECOND_NS,
            shortened_from_ns=None,
            record=replace(scenario.record, detail="rounds", window=None, step_ns=None),
            faults=(),
            adversaries=(),
            operations=(),
            expect=(),
            further_runs=False,
        )
        fault = self._fault_values(scenario) | {"at": f"{_BEGIN_S} s", "until": f"{end_ns} ns"}
        plain = to_plain(baseline) | {"faults": [] if is_baseline else [fault]}
        return valid_scenario(plain, f"the scenario is invalid at {self.description}")

    def _fault_values(self, scenario: Scenario) -> dict[str, Any]:
        """Return the fault's keys: a load spike, a region outage or a crash of all validators."""
        if self.factor is not None:
            return {"kind": "overload_burst", "factor": Decimal(str(self.factor))}
        if self.region is not None:
            return {"kind": "region_outage", "regions": [self.region]}
        return {"kind": "crash", "nodes": {"ids": list(range(scenario.validators.count))}}


class ServiceRates(NamedTuple):
    """The honest requests in some seconds of a trial, as means per second."""

    offered: float
    served: float
    """Those that were served within `request_deadline`."""
    retried: float
    lost: float
    """Those that failed, or were refused at a limit."""
    waiting: float


@dataclass(frozen=True, slots=True)
class RecoveryTrial:
    """The service at one amount, `before` the disturbance and at the `end` of the run."""

    amount: int
    before: ServiceRates
    end: ServiceRates
    missed: str
    """Why some replicate did not recover, or "" if all did."""


@dataclass(frozen=True, slots=True)
class RecoveryBracket:
    """The hardest amount that recovered and the easiest that did not, with all trials."""

    bracket: Bracket
    trials: tuple[RecoveryTrial, ...]
    overload: ServiceRates | None = None
    """The service at the end of an undisturbed trial beyond the capacity."""


def recovery_trial(run: Run, scenario: Scenario, amount: int) -> RecoveryTrial:
    """Judge the study of a disturbed scenario. Raises Unworkable if it is not complete."""
    if run.state != "complete":
        raise Unworkable(str(run.manifest.get("error", f"the run is {run.state}")))
    befores = []
    ends = []
    for point, number in run.replicates():
        tables = partial(run.table, point=point, replicate=number)
        seconds = service_per_second(tables, scenario.deadline_ns).select(ServiceRates._fields)
        befores.append(ServiceRates(*seconds[_BEGIN_S - _WINDOW_S : _BEGIN_S].mean().row(0)))
        ends.append(ServiceRates(*seconds[-_WINDOW_S:].mean().row(0)))
    missed = next(filter(None, map(_shortfall, befores, ends)), "")
    if run.verdict == "violated":
        missed = "an invariant was violated"
    return RecoveryTrial(amount, _mean(befores), _mean(ends), missed)


def _mean(services: list[ServiceRates]) -> ServiceRates:
    return ServiceRates(*map(fmean, zip(*services, strict=True)))


def _shortfall(before: ServiceRates, end: ServiceRates) -> str:
    """Say how the service at the end is still clearly worse than before, or return ""."""
    # At low rates, a single request must not decide.
    few = 3 / _WINDOW_S
    if end.retried > 2 * before.retried + 0.05 * end.offered + few:
        return f"agents still send {end.retried / max(end.offered, few):.2f} retries per request"
    if end.lost > 2 * before.lost + 0.01 * end.offered + few:
        return f"{end.lost / max(end.offered, few) * 100:.1f} % of requests still fail"
    if end.waiting > 2 * before.waiting + 0.25 * end.offered + few:
        return f"{end.waiting:,.0f} requests are still queued, up from {before.waiting:,.0f}"
    return ""


def find_recovery(
    capacity: Bracket,
    attempt: Callable[[int, bool], RecoveryTrial],
    precision_ppm: int,
    expect: Callable[[Iterator[tuple[int, bool]]], None] = lambda _: None,
) -> RecoveryBracket:
    """Search downwards from the amount that held.

    `attempt(amount, is_baseline)` runs a trial or raises Unworkable. `expect` gets the arguments
    of the attempts that will probably follow.
    """
    assert capacity.held is not None
    held = capacity.held
    beyond = None if capacity.failed is None else round(capacity.failed * _BEYOND)
    trials: dict[int, RecoveryTrial] = {}

    def recovers(amount: int) -> bool:
        if amount not in trials:
            trials[amount] = attempt(amount, False)
        return not trials[amount].missed

    def search(holds: Callable[[int], bool], *, predict: Predict) -> Bracket:
        if holds(held):
            return Bracket(held, None, "a higher load fails even without a disturbance")
        return find_edge(
            held, holds, harder_is_more=True, precision_ppm=precision_ppm, reach=_REACH
        )

    def attempts(guesses: Iterator[Guess]) -> Iterator[tuple[int, bool]]:
        yield from ((guess, False) for guess in guesses if isinstance(guess, int))
        if beyond is not None:
            yield beyond, True

    bracket = GuessingSearch(search, recovers, lambda guesses: expect(attempts(guesses))).run()
    overload = None
    if beyond is not None:
        with suppress(Unworkable):
            overload = attempt(beyond, True).end
    return RecoveryBracket(bracket, tuple(trials.values()), overload)
