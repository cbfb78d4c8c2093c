"""Decide whether a replicate may be repeated to test its suspects, and keep what was found.

The budget counts the messages and requests that the run recorded, and no clock, so the same run
gets the same answer on every machine. Findings are kept in `causes.json` beside the replicate's
tables. That file enters no digest, and holds no text that is shown.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from functools import cached_property, partial
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, TypeAlias

import polars as pl
from pydantic import TypeAdapter, ValidationError

from sim.analysis.diagnosis.causes import ADAPTIVE_QUORUM, Cause, entries_of
from sim.analysis.diagnosis.effects import Effect, Gap, Halt, Shortfall
from sim.analysis.diagnosis.recorded import Recorded
from sim.analysis.diagnosis.removal import Entries, Finding, RemovalSearch, in_order
from sim.analysis.diagnosis.wording import instant_text, list_text
from sim.protocol.units import SECOND_NS
from sim.record.folder.runs import ReplicateResult, RunError
from sim.record.folder.store import write_json
from sim.record.folder.stored_scenario import code_of, recorded_scenario, scenario_to_simulate
from sim.record.machine import changed_versions
from sim.record.metrics.outcomes import few
from sim.scenario.notes.cpu_time import FEWEST_RERUNS, RERUNS_S
from sim.scenario.sections.protocols import ProgramSettings
from sim.settings.errors import ScenarioErrors
from sim.world.agents.kinds import GROUPS

if TYPE_CHECKING:
    from sim.analysis.diagnosis.repetitions import Repetitions

log = logging.getLogger("creto-sim")

FILE = "causes.json"
Obstacle: TypeAlias = Literal["cost", "code", "collected", "damaged", "unrepeatable", "declined"]
"""Why suspects were not tested."""
_FORMAT = 1
_AUTOMATIC_S = RERUNS_S
_SEEDS_S = 120.0
"""On request, other seeds are tried if all repetitions for an effect then stay within this time."""
_RUNS_WITH_SEEDS = 12
"""About how many repetitions it takes to find one cause among several, and to try other seeds."""
_MOST_RUNS = 80

# Nominal CPU seconds, rounded from the estimates in `sim.scenario.notes.cpu_time`.
_RUN_S = 0.02
_JUDGING_S = 0.15
_MESSAGE_S = 100e-6
_AGENT_S = 3e-6
_REQUEST_S = 2e-6
_SECOND_S = 1e-3
_LOADED_SECOND_S = 0.02

_REMEMBERED: dict[tuple[str, str, str], Finding] = {}
"""The findings that could not be stored, by folder, digest and effect."""


class Question(NamedTuple):
    """An effect, its suspects from the most likely one, and settings that the evidence points at.

    `quorum.adaptive` is tested beside the entries, and the other settings if no entry matters.
    `late_ns` is shortly before a stall that the luck of the leaders may have decided, or else 0.
    Removal from that time on is conclusive only if it finds one of `late_causes`.
    `without_quorum` is the part of a stall in which no quorum could sign, if that is most of it.
    """

    effect: Effect
    suspects: Sequence[Cause]
    settings: Sequence[Cause] = ()
    late_ns: int = 0
    without_quorum: Gap | None = None
    late_causes: Collection[Cause] = ()

    def may_be_luck(self, finding: Finding) -> bool:
        """Return whether late removal has found only entries that may just have shifted timing."""
        is_late = finding.state == "found" and finding.fixed_until_ns > 0
        return is_late and set(finding.entries).isdisjoint(self.late_causes)


class _Stored(NamedTuple):
    """The findings by effect, and how much of the run's budget each has used."""

    findings: dict[str, Any]
    costs_s: dict[str, float]


class Experiments:
    """The experiments on one replicate.

    With `test` None, all effects share one budget of a few seconds, and nothing runs that would
    execute somebody else's code, or repeat a run that was made with `--no-causes`. True makes all
    experiments, and False none. `announce` is called once, before the first repetition, and
    `progress` is told the outcome of each.
    """

    def __init__(
        self,
        recorded: Recorded,
        result: ReplicateResult,
        test: bool | None = None,
        progress: Callable[[str], object] | None = None,
        announce: Callable[[], object] | None = None,
    ) -> None:
        self._announce = announce
        self._recorded = recorded
        self._run = recorded.data.run
        self._result = result
        self._test = test
        self._progress = progress
        self._file = self._run.folder(result.point, result.replicate) / FILE
        self._costs_s: dict[str, float] = {}
        """The nominal CPU time of the automatic repetitions by effect, also of earlier readers."""
        self._spent_s = 0.0

    def answer(self, question: Question) -> Finding | Obstacle:
        """Return the stored or a new finding, or the reason why there is none."""
        if not question.suspects and not question.settings:
            return Finding("inherent")
        finding = self._stored_finding(question)
        is_open = finding is None or (self._test and not _is_settled(finding))
        if is_open:
            name = repr(question.effect)
            self._costs_s = self._stored_answers().costs_s | self._costs_s | {name: 0.0}
            self._spent_s = others_s = sum(self._costs_s.values())
            if obstacle := self._why_not_repeat(question.effect):
                return finding or obstacle
            finding = self._test_causes(question)
            self._costs_s[name] = round(self._spent_s - others_s, 3)
            self._keep(question.effect, finding)
        assert finding is not None
        if finding.state == "unfinished":
            return "cost"
        return "unrepeatable" if finding.state == "unrepeatable" else finding

    def alerts_without(
        self, entry: Cause, until_ns: int, budget_s: float
    ) -> list[dict[str, Any]] | Obstacle:
        """Return the alerts of a control run, which lacks one entry, or why none can be made.

        `budget_s` is the nominal CPU time that it may take.
        """
        if self._run.is_collected:
            return "collected"
        if self._cost_until_s(until_ns, until_ns) + _JUDGING_S > budget_s:
            return "cost"
        if self._refusal:
            return self._refusal
        try:
            is_comparable = self._is_of_this_version or self._repeats_its_alerts
            return self._repetitions.alerts(entry, until_ns) if is_comparable else "unrepeatable"
        except Exception as error:
            # A user's code or a missing input must not keep the rest of the run from being shown.
            log.warning("%s could not be repeated: %s", self._run.path.name, error)
            return "unrepeatable"

    @cached_property
    def _repeats_its_alerts(self) -> bool:
        """Whether this version fires the recorded alerts, at the same times."""
        recorded = self._recorded.table("alerts").collect().to_dicts()
        repeated = self._repetitions.alerts(None, self._recorded.end_ns)
        firing = itemgetter("rule", "series", "fired_ns")
        return sorted(map(firing, recorded)) == sorted(map(firing, repeated))

    # -- whether to repeat the run ------------------------------------------------------------

    def _why_not_repeat(self, effect: Effect) -> Obstacle | None:
        """Return what prevents rerunning the replicate to test an effect, or None."""
        if self._run.is_collected:
            return "collected"
        if self._test is False or (self._run.declines_causes and not self._test):
            return "declined"
        if not self._test and self._cost_s(effect) * FEWEST_RERUNS > _AUTOMATIC_S - self._spent_s:
            return "cost"
        return self._refusal

    @cached_property
    def _refusal(self) -> Obstacle | None:
        """What forbids simulating the stored scenario. Finding that out executes nothing."""
        try:
            scenario = recorded_scenario(self._run)
        except (RunError, ScenarioErrors, OSError):
            return "damaged"
        if self._test:
            return None
        is_program = isinstance(self._recorded.scenario.protocol, ProgramSettings)
        return "code" if is_program or not code_of(self._run, scenario).is_own else None

    @cached_property
    def _messages(self) -> pl.DataFrame:
        """The consensus messages of each recorded step."""
        rows = self._recorded.table("traffic").filter(lane="consensus", outcome="offered")
        return few(rows.group_by("second").agg(pl.col("messages").sum()))

    def _cost_s(self, effect: Effect) -> float:
        """Return the nominal CPU time of one repetition."""
        judging_s = _JUDGING_S if isinstance(effect, Shortfall) else 0
        return self._cost_until_s(effect.horizon_ns, effect.busy_ns) + judging_s

    def _cost_until_s(self, horizon_ns: int, busy_ns: int) -> float:
        """Return the nominal CPU time to simulate up to a time, with commits until `busy_ns`."""
        scenario = self._recorded.scenario
        lasted_ns = min(horizon_ns, self._recorded.end_ns)
        seconds = lasted_ns / SECOND_NS
        cost_s = _RUN_S
        is_loaded = scenario.agents is not None or scenario.clients is not None
        cost_s += seconds * (_LOADED_SECOND_S if is_loaded else _SECOND_S)
        if scenario.agents is not None:
            requests = sum(self._result.metrics.get(f"{group}_offered") or 0 for group in GROUPS)
            cost_s += requests * _REQUEST_S * lasted_ns / self._recorded.end_ns
            cost_s += scenario.agents.count * _AGENT_S
        # Without its causes, a chain goes on at full speed during the time of its stall.
        still_s = max(0, busy_ns - self._last_commit_ns(busy_ns)) / SECOND_NS
        peak = max(self._messages["messages"], default=0) / scenario.record.step_s
        sent = int(self._messages.filter(pl.col("second") < seconds)["messages"].sum())
        return float(cost_s + (sent + peak * still_s) * _MESSAGE_S)

    def _last_commit_ns(self, until_ns: int) -> int:
        times = self._recorded.committed["committed_ns"]
        return int(max(times.filter(times <= until_ns).tail(1), default=0))

    @cached_property
    def _is_of_this_version(self) -> bool:
        return not changed_versions(self._run.manifest.get("versions", {}))

    # -- the repetitions ----------------------------------------------------------------------

    @cached_property
    def _repetitions(self) -> Repetitions:
        """The runner of this replicate's reruns, whose first use calls `announce`."""
        from sim.analysis.diagnosis.repetitions import Repetitions

        if self._announce is not None:
            self._announce()
        stored = (scenario_to_simulate if self._test else recorded_scenario)(self._run)
        return Repetitions(stored.points()[self._result.point].scenario, self._result.replicate)

    def _test_causes(self, question: Question) -> Finding:
        """Find an effect's causes by reruns, logging errors unless the test was requested."""
        try:
            question = self._refine_question(question)
            finding = self._of_lost_quorum(question) or self._of_the_whole_effect(question)
        except Exception as error:
            # A user's code or a missing input must not keep the rest of the run from being shown.
            if self._test:
                raise
            log.warning("%s could not be repeated: %s", self._run.path.name, error)
            finding = Finding("unrepeatable")
        return replace(finding, was_requested=bool(self._test))

    def _refine_question(self, question: Question) -> Question:
        """Ask about a halt instead of a final stall, if the chain stays silent in a longer run.

        A few failed leaders can imitate a stall that the end of the run cuts short, but no halt.
        """
        gap = question.effect
        if not isinstance(gap, Gap) or gap.to_ns < gap.end_ns or len(question.suspects) < 2:
            return question
        halt = Halt.of(gap.from_ns, gap.end_ns, gap.timer_ns, int(self._recorded.usual_gap_ns))
        is_affordable = self._affordable_runs(gap) * gap.end_ns >= FEWEST_RERUNS * halt.horizon_ns
        if is_affordable and self._shows(halt, frozenset(question.suspects)):
            return question._replace(effect=halt, late_ns=0, without_quorum=None)
        return question

    def _of_lost_quorum(self, question: Question) -> Finding | None:
        """Return the entries that took the quorum away, if there is a choice and seeds can tell."""
        lost = question.without_quorum
        if lost is None or len(question.suspects) < 2:
            return None
        finding = self._with_every_seed(lost, question.suspects)
        return finding and self._with_settings(question._replace(effect=lost), finding)

    def _of_the_whole_effect(self, question: Question) -> Finding:
        """Search for the causes, and once more in another way if the first result may mislead."""
        effect = question.effect
        finding = self._best(question)
        if isinstance(effect, Halt) and finding.doubt == "luck":
            finding = self._with_every_seed(effect, question.suspects) or finding
        elif isinstance(effect, Shortfall) and finding.state == "inherent":
            finding = self._with_spoilers(effect, question.suspects, finding)
        elif isinstance(effect, Gap) and finding.state == "inherent" and question.suspects:
            strict = self._best(question._replace(effect=effect.strictly()))
            finding = strict if strict.state == "found" and not strict.doubt else finding
        return self._with_settings(question, finding)

    def _with_every_seed(self, effect: Effect, suspects: Sequence[Cause]) -> Finding | None:
        """Return the sets that suffice whoever leads; None if none do, or that is too costly."""
        affordable = self._affordable_runs(effect)
        if affordable < _RUNS_WITH_SEEDS:
            return None
        search = RemovalSearch(
            suspects,
            partial(self._shows, effect),
            most_runs=affordable,
            most_with_seeds=affordable,
            with_every_seed=True,
        )
        finding = search.find(checks_original=not self._is_of_this_version)
        return finding if finding.state == "found" else None

    def _with_spoilers(
        self, effect: Shortfall, suspects: Sequence[Cause], inherent: Finding
    ) -> Finding:
        """Look further if an expectation also fails without any entry, since it may need one."""
        if effect.unserved or len(suspects) < 2:
            return inherent
        runs = self._affordable_runs(effect) - (inherent.runs if self._test else 0)
        shows = partial(self._shows, effect)
        found = RemovalSearch(suspects, shows, most_runs=runs, most_with_seeds=runs).find_spoilers()
        better = found if found.state == "found" else inherent
        return replace(better, runs=inherent.runs + found.runs)

    def _best(self, question: Question) -> Finding:
        """Find causes by removing entries from the start, or late where randomness could decide.

        Late removal keeps the leaders as they were, but cannot show that an earlier event mattered.
        It is therefore the second choice if other seeds can tell luck from a cause.
        """
        if not question.late_ns or len(question.suspects) < 2:
            return self._remove_suspects(question, 0)
        if self._affordable_runs(question.effect) < _RUNS_WITH_SEEDS:
            return self._late_first(question)
        return self._whole_first(question)

    def _whole_first(self, question: Question) -> Finding:
        """Remove entries from the start, and then late if other seeds leave a doubt."""
        whole = self._remove_suspects(question, 0)
        if whole.state == "unrepeatable" or (whole.state != "unfinished" and not whole.doubt):
            return whole
        late = self._remove_suspects(question, question.late_ns)
        is_conclusive = late.state == "found" and not question.may_be_luck(late)
        return replace(late if is_conclusive else whole, runs=whole.runs + late.runs)

    def _late_first(self, question: Question) -> Finding:
        """Remove entries late, and then from the start, where other seeds cost too much."""
        late = self._remove_suspects(question, question.late_ns)
        may_be_luck = question.may_be_luck(late)
        if late.state in ("found", "unrepeatable") and not may_be_luck:
            return late
        if may_be_luck and not self._test:
            # Only other seeds can tell, and a test on request has the budget for them.
            return Finding("unfinished", runs=late.runs)
        whole = self._remove_suspects(question, 0)
        if may_be_luck and whole.state == "found":
            whole = replace(whole, doubt=whole.doubt or "one seed")
        return replace(whole, runs=late.runs + whole.runs)

    def _affordable_runs(self, effect: Effect) -> int:
        budget_s = _SEEDS_S if self._test else max(0, _AUTOMATIC_S - self._spent_s)
        return min(_MOST_RUNS, int(budget_s / self._cost_s(effect)))

    def _remove_suspects(self, question: Question, from_ns: int) -> Finding:
        """Rerun without subsets of the suspects to find the minimal sets that cause the effect."""
        affordable = self._affordable_runs(question.effect)
        search = RemovalSearch(
            question.suspects,
            partial(self._shows, question.effect, from_ns=from_ns),
            most_runs=_MOST_RUNS if self._test else affordable,
            # Other seeds would change the past that late removal is to keep.
            most_with_seeds=0 if from_ns else affordable,
        )
        finding = search.find(
            checks_original=not self._is_of_this_version,
            is_certain=isinstance(question.effect, Halt),
        )
        return replace(finding, fixed_until_ns=from_ns)

    def _with_settings(self, question: Question, finding: Finding) -> Finding:
        """Add the first setting or resource whose change removes the effect, or else several."""
        if finding.state not in ("found", "inherent"):
            return finding
        for setting in question.settings:
            if finding.state == "inherent" or setting == ADAPTIVE_QUORUM:
                finding = replace(finding, runs=finding.runs + 1)
                if not self._shows(question.effect, frozenset(finding.entries), changed=(setting,)):
                    return replace(finding, settings=(setting,))
        if finding.state == "inherent" and len(question.settings) > 1:
            return self._with_all_settings(question, finding)
        return finding

    def _with_all_settings(self, question: Question, finding: Finding) -> Finding:
        """Add the changes that remove an effect only together, as for two limits on one path."""
        needed = tuple(question.settings)
        if self._shows(question.effect, frozenset(), changed=needed):
            return replace(finding, runs=finding.runs + 1)
        runs = finding.runs + 1
        for setting in reversed(question.settings):
            others = tuple(each for each in needed if each != setting)
            if len(others) > 1:
                runs += 1
                if not self._shows(question.effect, frozenset(), changed=others):
                    needed = others
        return replace(finding, settings=needed, runs=runs)

    def _shows(
        self,
        effect: Effect,
        kept: Entries,
        luck: int = 0,
        *,
        from_ns: int = 0,
        changed: tuple[Cause, ...] = (),
    ) -> bool:
        """Rerun with the entries `kept` and seed number `luck`; return if the effect recurs."""
        before = self._repetitions.count
        shows = self._repetitions.shows(effect, kept, luck, from_ns, changed)
        if not self._test and self._repetitions.count > before:
            self._spent_s += self._cost_s(effect)
        if self._progress is not None:
            names = list_text((each.key for each in in_order(kept)), most=_MOST_RUNS)
            text = f"with only {names}" if kept else "without any fault or attack"
            text += f" from {instant_text(from_ns)} on" if from_ns else ""
            text += "".join(f", and a change of {each.kind}" for each in changed)
            text += f", other seed {luck}" if luck else ""
            outcome = "it recurs" if shows else "it does not recur"
            self._progress(f"{effect.name}, {text}: {outcome}")
        return shows

    # -- storage ------------------------------------------------------------------------------

    def _stored_answers(self) -> _Stored:
        """Return what the file holds, or nothing if it is damaged or of another run."""
        with suppress(OSError, ValueError, KeyError, TypeError):
            content = json.loads(self._file.read_text("utf-8"))
            if (content["format"], content["digest"]) == (_FORMAT, self._result.digest):
                costs = dict(content.get("costs_s", {})).items()
                return _Stored(dict(content["findings"]), {k: abs(float(s)) for k, s in costs})
        return _Stored({}, {})

    def _stored_finding(self, question: Question) -> Finding | None:
        """Return the cached or stored finding for a question, or None if absent or invalid."""
        if remembered := _REMEMBERED.get(self._cache_key(question.effect)):
            return remembered
        stored = self._stored_answers().findings.get(repr(question.effect))
        if stored is None:
            return None
        try:
            finding = TypeAdapter(Finding).validate_python(stored)
        except ValidationError:
            return None
        named = {*finding.bystanders, *finding.settings, *(e for s in finding.sets for e in s)}
        entries = entries_of(self._recorded.scenario)
        is_whole = (finding.state == "found") == bool(finding.sets and all(finding.sets))
        in_place = set(finding.bystanders).union(*finding.sets) <= set(entries)
        is_valid = is_whole and in_place and named <= {*entries, *question.settings}
        if not is_valid or question.may_be_luck(finding):
            return None
        # The file holds no names of faults, and the scenario's own entries do.
        with_name = {each: each for each in entries}.__getitem__
        return replace(
            finding,
            sets=tuple(tuple(map(with_name, each)) for each in finding.sets),
            bystanders=tuple(map(with_name, finding.bystanders)),
        )

    def _cache_key(self, effect: Effect) -> tuple[str, str, str]:
        return str(self._file.resolve()), self._result.digest, repr(effect)

    def _keep(self, effect: Effect, finding: Finding) -> None:
        """Store a finding. Merely reading a run of another version writes nothing into it."""
        _REMEMBERED[self._cache_key(effect)] = finding
        if self._test or self._is_of_this_version:
            findings = self._stored_answers().findings | {repr(effect): asdict(finding)}
            content = {"format": _FORMAT, "digest": self._result.digest, "findings": findings}
            content["costs_s"] = self._costs_s
            with suppress(OSError):
                write_json(self._file, content)
                del _REMEMBERED[self._cache_key(effect)]


def _is_settled(finding: Finding) -> bool:
    """Return whether a test on request would leave a finding as it is."""
    is_clear = finding.state in ("found", "inherent") and not finding.doubt
    return is_clear or finding.was_requested
