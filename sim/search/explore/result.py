"""The result of `sim.explore`: a counterexample, or an account of what the search has covered."""

from __future__ import annotations

import os
import shlex
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis.card import Card
from sim.analysis.formatting import plural
from sim.answers.answer import FAILED, INCONCLUSIVE, MET, Answer
from sim.answers.progress_file import INTERRUPTED
from sim.paths import user_path
from sim.plots.simple import bars
from sim.protocol.rules import FaultModel
from sim.search.explore.branches import LINE, NEVER_TRUE, CodeGap
from sim.search.explore.counterexample.counterexample import Counterexample, SavedCounterexample
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import fault_count
from sim.search.explore.rounds.script_rules import id_list
from sim.search.explore.rounds.stakes import Weights, ratio_text
from sim.search.explore.workers import (
    CLOCKLESS,
    GUIDED,
    HELD,
    NEAR_MISS,
    RANDOM,
    TIMED,
    ExploreRequest,
    WorkerCoverage,
    applies,
)
from sim.settings.quantities import DURATION
from sim.settings.user_code.own import is_own

if TYPE_CHECKING:
    from matplotlib.figure import Figure

NO_PROOF = "This is not a proof: known forks in real protocols require 3 to 8 faults"
_SCHEDULES = {"strategy": pl.String, "validators": pl.Int64, "schedules": pl.Int64}
_EVENTS = {"round": pl.Int64, "is_fault": pl.Boolean, "event": pl.String}
_NAMES = {
    RANDOM: "random",
    TIMED: "timed by events",
    GUIDED: "guided by new states",
    NEAR_MISS: "from near misses",
    HELD: "with held messages",
    CLOCKLESS: "clockless",
}


def model_text(model: FaultModel) -> str:
    """Return a fault model as a sentence."""
    faults = "may be Byzantine" if model.byzantine else "may crash but are never Byzantine"
    timing = "messages may be lost or delayed until the network heals"
    if model.delay_bound_ns is not None:
        timing = f"honest messages arrive within {DURATION.format(model.delay_bound_ns)}"
    if model.crash_percent:
        faults += f", another c validators ({model.crash_percent} %) may crash"
    crashes = f" + {model.crash_resilience}c" if model.crash_resilience else ""
    least = f"{model.resilience}f{crashes} + 1"
    return f"Fault model: f of n >= {least} validators {faults}, and {timing}."


@dataclass(repr=False)
class Explored(Answer):
    """The result of `sim.explore`. Prints as the counterexample, or else the search's coverage."""

    request: ExploreRequest
    model: FaultModel
    """The fault model that the protocol declares."""
    lanes: tuple[WorkerCoverage, ...]
    """What each worker has covered, including those of earlier calls that this one continued."""
    rules: int
    """The number of places in the protocol's source that send, commit or enter a view."""
    seconds: float
    """The wall-clock time of the search, without the shortening of a counterexample."""
    counterexample: Counterexample | None
    interrupted: bool
    """Whether Ctrl-C has ended the search early."""
    cores: int = 1
    """The largest number of cores that the search has used at one time."""
    path: Path | None = None
    shortfall: str = ""
    """What to say if the time ran out before the first schedule."""
    kind = "explore"
    saved: SavedCounterexample | None = field(default=None, init=False)
    """The files of the counterexample, once it is saved."""
    sites: tuple[CodeGap, ...] = field(default=(), init=False)
    """All statements of the protocol, and both outcomes of each of its conditions."""
    unwatched: list[str] = field(default_factory=list, init=False)
    """The code that the protocol may call, but of which the search cannot tell whether it ran."""
    shortening_cpu_s: float = field(default=0.0, init=False)
    """The CPU time in which this call shortened the counterexample. It is no part of `cpu_s`."""

    @property
    def finding(self) -> str:
        """The kind of violation, such as "conflict", "standstill" or "livelock", or "" if none."""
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
        """The number of faults in the shrunk counterexample."""
        return fault_count(self.counterexample.schedule) if self.counterexample else 0

    @property
    def nodes(self) -> int | None:
        """The number of validators in the counterexample, or None."""
        return self.counterexample.network.size if self.counterexample else None

    @property
    def schedules(self) -> int:
        """The number of schedules run to completion."""
        return sum(each.schedules.total() for each in self.lanes)

    @property
    def cpu_s(self) -> float:
        """The search's CPU time, summed over all cores."""
        return sum(each.cpu_s for each in self.lanes)

    @property
    def unfired(self) -> list[str]:
        """The rules that never fired in a sampled schedule, each with its file and line."""
        first, *others = (each.unfired for each in self.lanes)
        return [str(site) for site in first if all(site in each for each in others)]

    @property
    def unreached(self) -> list[str] | None:
        """The protocol statements and branches that never ran, or None if unknown."""
        return None if self._gaps is None else [str(each) for each in self._gaps]

    @property
    def _gaps(self) -> list[CodeGap] | None:
        known = [{*each.gaps} for each in self.lanes if each.gaps is not None]
        return sorted(set.intersection(*known)) if len(known) == len(self.lanes) else None

    @property
    def rival_certificates(self) -> dict[str, int]:
        """The number of schedules that certified two blocks in one view, by phase."""
        return dict(sum((each.rival_certificates for each in self.lanes), Counter[str]()))

    @property
    def is_complete(self) -> bool:
        """Whether the search found a counterexample or tried schedules until its budget ended."""
        return self.counterexample is not None or (self.schedules > 0 and not self.interrupted)

    @property
    def exit_code(self) -> int:
        """1 with a counterexample, 130 after Ctrl-C, 3 if the search is incomplete, else 0."""
        if self.counterexample is not None:
            return FAILED
        return MET if self.is_complete else INTERRUPTED if self.interrupted else INCONCLUSIVE

    def save(self, folder: str | os.PathLike[str]) -> SavedCounterexample:
        """Save the counterexample as a scenario, run it and plot the run."""
        if self.counterexample is None:
            raise ValueError("there is no counterexample to save")
        self.saved = self.counterexample.store(user_path(folder))
        return self.saved

    def headline(self) -> str:
        """Return the verdict in one line."""
        if self.counterexample is not None:
            return self.counterexample.headline()
        if not self.schedules:
            if not any(applies(each, self._network) for each in self.request.strategies):
                return "nothing was tested: no chosen strategy applies to this protocol"
            return "nothing was tested: the search stopped before completing a schedule"
        warning = ", but one view had conflicting certificates" * bool(self.rival_certificates)
        return f"no counterexample in {plural(self.schedules, 'schedule')}{warning}"

    def effort(self) -> str:
        """Return a sentence on how long the search took."""
        cores = f"{plural(self.cores, 'core')} ({self.cpu_s:,.1f} s of CPU time)"
        took = f"{self.seconds:,.1f} s on {cores}"
        if self.counterexample is None:
            return f"Searched for {took}{', until interrupted' if self.interrupted else ''}."
        played = plural(self.schedules, "schedule")
        strategy = f'the "{_NAMES[self.strategy]}" strategy'
        finding = next(each.finding for each in self.lanes if each.finding)
        among = finding.first_network or finding.shape
        text = f"Found with {among} by {strategy}, after {played} and {took}."
        if str(among) != str(finding.shape):
            text += f" The counterexample shown uses {finding.shape}."
        if finding.is_shortened and finding.simpler_shapes(self.request.sizes, self.model):
            text += " A short search of simpler networks did not reproduce it."
        if self.shortening_cpu_s:
            spent = f"{self.shortening_cpu_s:,.1f} s of CPU time"
            text += f" Shrinking took another {spent}, outside the budget."
        return text

    def coverage(self) -> list[str]:
        """Return lines describing what the search did and did not cover."""
        lines = [f"  {_NAMES[each]:<21} {self._scope_of(each)}" for each in self.request.strategies]
        lines += self._rivals()
        if attacked := sum(each.ongoing_attacks for each in self.lanes):
            lines.append(
                f"In {plural(attacked, 'schedule')}, a Byzantine validator kept attacking after "
                "the network healed."
            )
        if self.model.crash_percent:
            crashed = plural(sum(each.with_crashes for each in self.lanes), "schedule")
            lines.append(f"In {crashed}, more than f validators were Byzantine or had crashed.")
            if not self.model.crashes_with_equivocation:
                lines.append("Schedules with a Byzantine validator were checked only for safety.")
        if alarms := sum(each.false_alarms for each in self.lanes):
            lines.append(f"Ignored {plural(alarms, 'stall')} that ended when delays were varied.")
        no_proof = f"{NO_PROOF}, and the search only sampled such schedules."
        if self.request.faults is not None:
            no_proof = (
                f"{NO_PROOF}. Those faults are timed to protocol events and often include forged "
                "view changes. To search for them, set a budget and no other option."
            )
        lines += [self._delays(), *self._leaders()]
        lines += self._branches() if self.schedules else ()
        lines += [*self._rules(), *self._unwatched_lines(), self._stakes()]
        changed = "never changed"
        if reconfigured := sum(each.reconfigured for each in self.lanes):
            changed = f"changed in {plural(reconfigured, 'schedule')}"
        return [*lines, f"{self._transactions()}, and the validator set {changed}.", no_proof]

    def _rivals(self) -> Iterator[str]:
        for phase, count in self.rival_certificates.items():
            yield (
                f"Warning: in {plural(count, 'schedule')}, two blocks at the same view and height "
                f"had enough votes for a {phase} certificate, although no fork followed."
            )
            yield f"  If the protocol allows it, declare `exclusive = False` in class {phase}."

    def _transactions(self) -> str:
        if not (loaded := sum(each.with_batches for each in self.lanes)):
            return "No schedule had transactions"
        withheld = sum(each.withholding for each in self.lanes)
        return f"{plural(loaded, 'schedule')} had transactions ({withheld:,} with a withheld batch)"

    @cached_property
    def _network(self) -> SmallNetwork:
        """The smallest network, which tells what the protocol declares and needs."""
        return self.request.network(self.request.sizes[0])

    def _delays(self) -> str:
        if not (slowed := sum(each.slowed for each in self.lanes)):
            return "After the network healed, every honest message took one round."
        limit = "a third of the initial timeout"
        advice = ""
        if self.model.delay_bound_ns is not None:
            limit = "the declared bound"
        elif getattr(self._network.rules, "timers_grow", False):
            limit = "5/3 of the initial timeout"
        elif is_own(self.request.protocol["kind"]):
            advice = " To test longer delays, declare `timers_grow`."
        late = f"honest messages were delayed in {plural(slowed, 'schedule')}"
        return f"After the network healed, {late}, by at most {limit}.{advice}"

    def _stakes(self) -> str:
        """Say which stakes the schedules had."""
        tried = sum((each.weighted for each in self.lanes), Counter[Weights]())
        others = [f"{ratio_text(each)} in {plural(n, 'schedule')}" for each, n in tried.items()]
        usual = "1 : 2 : ... : n" if "weights" in (self.request.custom or {}) else "equal"
        text = f"Stakes were {usual}{', except for ' * bool(others)}{', '.join(others)}."
        if tried and not self._network.needs_one_leader:
            text += " Where this allowed more than f faulty validators, only safety was checked."
        return text

    def _leaders(self) -> Iterator[str]:
        """Yield the assumed number of consecutive honest leaders, and any round-robin livelocks."""
        needed = self._network.honest_leaders
        if needed > 1 and self.model.byzantine and self.request.faults is None:
            yield (
                f"A livelock counted only if it outlasted {needed} consecutive honest leaders, "
                "which random leader election eventually provides."
            )
            yield "  For round-robin leaders, search a subclass with `honest_leaders = 1`."
        if livelocks := sum((each.rotation_livelocks for each in self.lanes), Counter[int]()):
            yield (
                "Warning: with round-robin leaders, a Byzantine validator prevented commits after "
                f"the network healed in {plural(livelocks.total(), 'schedule')} "
                f"({id_list(sorted(livelocks))} validators)."
            )

    def _scope_of(self, strategy: str) -> str:
        counts = {
            size: count
            for size in sorted({size for each in self.lanes for _, size in each.schedules})
            if (count := sum(each.schedules[strategy, size] for each in self.lanes))
        }
        total = sum(counts.values())
        if not total:
            if not applies(strategy, self._network):
                needs = "a chain-based" if strategy == HELD else "a"
                return f"skipped: requires {needs} `Rules` protocol without a synchrony bound"
            return "skipped: budget exhausted"
        if strategy == CLOCKLESS:
            moves = sum(each.moves for each in self.lanes) / total
            walks = f"{plural(total, 'schedule')} with {moves:.0f} moves on average"
            return f"{id_list(counts)} validators: {walks}"
        mean = sum(each.faults[strategy] for each in self.lanes) / total
        text = f"{id_list(counts)} validators: {plural(total, 'schedule')} with {mean:.0f} faults"
        states = plural(sum(each.states for each in self.lanes), "state")
        return f"{text} on average" + (f", from {states}" if strategy == GUIDED else "")

    def _branches(self) -> Iterator[str]:
        """Yield what never ran of the protocol's code, or why that is unknown."""
        if (gaps := self._gaps) is None:
            why = next(each.why_no_gaps for each in reversed(self.lanes) if each.gaps is None)
            yield f"Code coverage is unavailable, because {why}."
            return
        total = Counter(each.what == LINE for each in self.sites)
        ran = total - Counter(each.what == LINE for each in gaps)
        statements = f"{ran[True]} of {plural(total[True], 'statement')}"
        branches = f"{ran[False]} of {total[False]} branches"
        heading = " Not tested:" if gaps else ""
        yield f"Code coverage: {statements} and {branches} ran.{heading}"
        # A condition in a statement that never ran needs no line of its own.
        dead = {(each.file, each.line) for each in gaps if each.what == LINE}
        missing = Counter(each._replace(what=LINE) for each in gaps if each.what != LINE)
        for each in gaps:
            if each.what == LINE:
                yield f"  {each}"
            elif (each.file, each.line) in dead:
                continue
            elif missing[whole := each._replace(what=LINE)] == 1:
                yield f"  {each}"
            elif each.what == NEVER_TRUE:  # It was never false either.
                yield f"  {whole}"

    def _unwatched_lines(self) -> Iterator[str]:
        if self.unwatched:
            yield "Coverage could not be measured for this code, or for code that only it calls:"
            yield from (f"  {each}" for each in self.unwatched)

    def _rules(self) -> Iterator[str]:
        if not self.rules:
            return
        if not self.unfired:
            yield f"All {self.rules} rules that send, commit or enter a view fired."
            return
        yield f"{len(self.unfired)} of {self.rules} rules never fired. Not tested:"
        yield from (f"  {site}" for site in self.unfired)

    def card(self) -> Card:
        """Return a card with the counterexample and its files, or else the search's coverage."""
        found = self.counterexample
        files = []
        if self.saved is not None:
            (file, *pictures), outcome, no_picture = self.saved
            files = [f"reproduce it: creto-sim run {shlex.quote(str(file))} (verdict: {outcome})"]
            files += [f"wrote {each}" for each in pictures] or [f"no diagram: {no_picture}"]
        lines = [self.effort(), model_text(self.model)]
        if unused := ", ".join(self.request.unused):
            lines.append(f"These scenario settings were ignored: {unused}.")
        lines += () if found else self.coverage()
        return Card(
            title=self.headline(),
            lines=[("", line) for line in (*filter(None, [self.shortfall]), *lines)],
            table=found.table() if found else None,
            more_tables=found.drawings if found else (),
            footer="\n".join(files),
        )

    def values(self) -> dict[str, Any]:
        """Return the finding, the effort, and what never ran."""
        names = ["finding", "strategy", "faults", "nodes", "schedules", "unfired"]
        names += ["unreached", "unwatched", "rival_certificates", "seconds", "cpu_s"]
        names += ["shortening_cpu_s"]
        return {name: getattr(self, name) for name in names}

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the `schedules` by strategy and size, and the events of any `counterexample`."""
        counts = sum((each.schedules for each in self.lanes), Counter[tuple[str, int]]())
        played = [(*key, count) for key, count in sorted(counts.items())]
        frames = {"schedules": pl.DataFrame(played, _SCHEDULES, orient="row")}
        if self.counterexample is not None:
            events = self.counterexample.lines
            frames["counterexample"] = pl.DataFrame(events, _EVENTS, orient="row")
        return frames

    def plot(self) -> Figure:
        """Plot the counterexample as a space-time diagram, or else the schedule counts."""
        if self.counterexample is not None:
            return self.counterexample.plot()
        counts = {f"{_NAMES[s]}, {n} validators": c for s, n, c in self.frame().iter_rows()}
        return bars(self.headline(), "schedules", counts)
