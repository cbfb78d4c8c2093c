"""The result of `sim.explore`: a counterexample, or an account of what the search has covered."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from html import escape
from pathlib import Path

from sim.analysis.formatting import plural
from sim.compiled.cache import SWITCH
from sim.protocol.rules import FaultModel
from sim.search.explore.counterexample import Saved, Telling
from sim.search.explore.lanes import (
    EXHAUSTIVE,
    EXHAUSTIVE_VIEWS,
    GUIDED,
    RANDOM,
    TIMED,
    Covered,
    ExploreRequest,
)
from sim.search.explore.leaders import honest_leaders
from sim.search.explore.schedule import fault_count
from sim.search.explore.script_rules import listed
from sim.search.explore.search import can_copy
from sim.settings.quantities import DURATION

NO_PROOF = "This is no proof: known forks of real protocols take 3 to 8 faults"
_NAMES = {
    EXHAUSTIVE: "exhaustive",
    RANDOM: "random",
    TIMED: "timed by events",
    GUIDED: "guided by new states",
}


def model_text(model: FaultModel) -> str:
    """Return a fault model as a sentence."""
    faults = "may be Byzantine" if model.byzantine else "may crash but do not lie"
    timing = "messages may be lost or late until the network heals"
    if model.delay_bound_ns is not None:
        timing = f"honest messages arrive within {DURATION.format(model.delay_bound_ns)}"
    return f"Fault model: f of n >= {model.resilience}f + 1 validators {faults}, and {timing}."


@dataclass(repr=False)
class Explored:
    """The result of a search. Printing it gives the counterexample, or what was covered."""

    request: ExploreRequest
    model: FaultModel
    """The fault model that the protocol declares."""
    lanes: tuple[Covered, ...]
    """What each core has covered."""
    rules: int
    """The number of places in the protocol's source that send, commit or enter a view."""
    seconds: float
    """The wall-clock time of the search, without the shortening of a counterexample."""
    counterexample: Telling | None
    interrupted: bool
    """Whether Ctrl-C has ended the search early."""
    saved: Saved | None = field(default=None, init=False)
    """The files of the counterexample, once it is saved."""

    @property
    def finding(self) -> str:
        """One of "conflict", "contradiction", "standstill", "livelock" and "error", or ""."""
        return self.counterexample.broke if self.counterexample else ""

    @property
    def strategy(self) -> str:
        """The strategy that found the counterexample, or ""."""
        return next((each.finding.strategy for each in self.lanes if each.finding), "")

    @property
    def found_after_s(self) -> float | None:
        """The wall-clock time until the violation was found, or None."""
        return self.seconds if self.counterexample else None

    @property
    def faults(self) -> int:
        """The number of faults in the shortened counterexample."""
        return fault_count(self.counterexample.story) if self.counterexample else 0

    @property
    def nodes(self) -> int | None:
        """The number of validators in the counterexample, or None."""
        return self.counterexample.network.size if self.counterexample else None

    @property
    def schedules(self) -> int:
        """The number of schedules that were played to their end."""
        return sum(each.schedules.total() for each in self.lanes)

    @property
    def cpu_s(self) -> float:
        """The CPU time of the search on all cores."""
        return sum(each.cpu_s for each in self.lanes)

    @property
    def unfired(self) -> list[str]:
        """The rules that fired in no drawn schedule, each with its file and line."""
        first, *others = (each.unfired for each in self.lanes)
        return [str(site) for site in first if all(site in each for each in others)]

    def save(self, folder: str | os.PathLike[str]) -> Saved:
        """Save the counterexample as a scenario, run that scenario, and draw the run."""
        if self.counterexample is None:
            raise ValueError("there is no counterexample to save")
        self.saved = self.counterexample.store(Path(folder))
        return self.saved

    def headline(self) -> str:
        """Return the verdict in one line."""
        if self.counterexample is not None:
            return self.counterexample.headline()
        if not self.schedules:
            return "nothing was tested: the search ended before its first schedule did"
        return f"no counterexample in {plural(self.schedules, 'schedule')}"

    def effort(self) -> str:
        """Return a sentence on how long the search took."""
        took = f"{self.seconds:,.1f} s on {plural(len(self.lanes), 'core')}"
        if self.counterexample is None:
            return f"Searched for {took}{', until interrupted' if self.interrupted else ''}."
        played = plural(self.schedules, "schedule")
        strategy = f'the strategy "{_NAMES[self.strategy]}"'
        return f"Found among {self.nodes} validators by {strategy}, after {played} and {took}."

    def coverage(self) -> list[str]:
        """Return lines that say what the search has covered, and what it has not."""
        lines = [f"  {_NAMES[each]:<21} {self._covered(each)}" for each in self.request.strategies]
        if sieges := sum(each.sieges for each in self.lanes):
            lines.append(
                f"In {plural(sieges, 'schedule')}, a Byzantine validator went on attacking after "
                "the network had healed."
            )
        if alarms := sum(each.false_alarms for each in self.lanes):
            lines.append(f"{plural(alarms, 'stall')} ended once messages left the lockstep.")
        no_proof = f"{NO_PROOF}, and only drawn schedules had that many."
        return [*lines, *self._leaders(), *self._rules(), no_proof]

    def _leaders(self) -> Iterator[str]:
        """Yield the assumed number of consecutive honest leaders, and any round-robin livelocks."""
        needed = honest_leaders(self.request.network(self.request.sizes[0]))
        if needed > 1 and self.model.byzantine:
            yield (
                f"A livelock counted only if it outlasted {needed} honest leaders in a row, which "
                "leaders drawn at random give now and then."
            )
            yield "  For leaders in strict rotation, search a subclass with `honest_leaders = 1`."
        if livelocks := sum((each.rotation_livelocks for each in self.lanes), Counter[int]()):
            yield (
                "Warning: with leaders in strict rotation, a Byzantine validator among "
                f"{listed(sorted(livelocks))} kept the healed network from committing in "
                f"{plural(livelocks.total(), 'schedule')}."
            )

    def _covered(self, strategy: str) -> str:
        counts = {
            size: count
            for size in self.request.sizes
            if (count := sum(each.schedules[strategy, size] for each in self.lanes))
        }
        total, complete = sum(counts.values()), self.lanes[0].complete
        if not total or (strategy == EXHAUSTIVE and complete < 0):
            network = self.request.network(self.request.sizes[0], EXHAUSTIVE_VIEWS)
            if strategy == EXHAUSTIVE and not can_copy(network):
                return f"nothing: compiled validators cannot be copied; start with {SWITCH}=0"
            return "nothing: it had no time"
        if strategy == EXHAUSTIVE and not complete:
            return f"{listed(counts)} validators: only the schedule without faults"
        if strategy == EXHAUSTIVE:
            faults = f"up to {plural(complete, 'fault')} in {EXHAUSTIVE_VIEWS} views"
            return f"{listed(counts)} validators: all schedules of {faults}"
        mean = sum(each.faults[strategy] for each in self.lanes) / total
        text = f"{listed(counts)} validators: {plural(total, 'schedule')} of {mean:.0f} faults"
        states = plural(sum(each.states for each in self.lanes), "state")
        return f"{text} on average" + (f", from {states}" if strategy == GUIDED else "")

    def _rules(self) -> Iterator[str]:
        if not self.rules or self.request.strategies == (EXHAUSTIVE,):
            return
        if not self.unfired:
            yield f"All {self.rules} rules that send, commit or enter a view have fired."
            return
        yield f"{len(self.unfired)} of {self.rules} rules never fired. Not tested:"
        yield from (f"  {site}" for site in self.unfired)

    def __str__(self) -> str:
        lines = [self.headline(), self.effort(), model_text(self.model)]
        if self.counterexample is None:
            return "\n".join([*lines, *self.coverage()])
        files = [f"wrote {path}" for path in self.saved.files] if self.saved else []
        return "\n".join([*lines, str(self.counterexample), *files])

    __repr__ = __str__

    def _repr_html_(self) -> str:
        headline, _, rest = str(self).partition("\n")
        return f'<b>{escape(headline)}</b><pre style="white-space:pre-wrap">{escape(rest)}</pre>'
