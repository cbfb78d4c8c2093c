"""Find the fork and the stalls of a replicate, and have each of them explained.

Most runs have no incident, so the modules that explain one are imported only when it is needed.
"""

from __future__ import annotations

from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING, Literal

import numpy as np

from sim.analysis.diagnosis.causes import DHT_REFRESH, GRAPH, Cause, entries_of
from sim.analysis.diagnosis.limits import RunLimits
from sim.analysis.diagnosis.recorded import Recorded, shortest_pause_ns, stop_of
from sim.analysis.diagnosis.service import ServiceEvidence
from sim.analysis.diagnosis.wording import Incident, ReasonForm, instant_text, sentence
from sim.analysis.formatting import DIGITS, capitalise, plural, time_text
from sim.analysis.replicate import RunData
from sim.analysis.story.agent_outages import has_stranded, stranded_text
from sim.escapes import command_line
from sim.protocol.units import PPM
from sim.record.folder.runs import ReplicateResult, Run, RunError
from sim.record.metrics.outcomes import few
from sim.scenario.model import Scenario
from sim.settings.quantities import SHARE

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from sim.analysis.diagnosis.conclusions import Conclusion
    from sim.analysis.diagnosis.course import RunCourse
    from sim.analysis.diagnosis.effects import Effect
    from sim.analysis.diagnosis.experiments import Experiments, Question
    from sim.analysis.diagnosis.stalls import StallEvidence

MOST_PAUSES = 3
"""The number of pauses that are explained."""
_TIMERS_BEFORE = 3
"""Late removal begins this many view timers before a stall, so that validators can recover."""
_STOPPED_AT_A_FORK = "honest validators stopped permanently on seeing the conflicting commits"


def diagnose(
    run: Run,
    point: int = 0,
    replicate: int = 0,
    *,
    test: bool | None = None,
    progress: Callable[[str], object] | None = None,
    announce: Callable[[], object] | None = None,
) -> Diagnosis:
    """Return why a replicate stalled, halted or forked, and what limits it.

    With `test` True, all suspects are tested at once, and `progress` is told of each repetition.
    False repeats nothing, and None only what costs a few seconds, when it is first read.
    `announce` is called before the first repetition.

    Raises RunError if the run has no such replicate, or if that has not ended.
    """
    data = RunData.of(run, point, replicate)
    stored = run.stored_result(point, replicate)
    if stored is None:
        raise RunError(
            f"{run.path.name}: replicate {replicate} of point {point} has not ended, the run "
            f"{run.standing}"
        )
    diagnosis = Diagnosis(
        run, data.scenario, stored.result, test=test, progress=progress, announce=announce
    )
    if test:
        _ = diagnosis.incidents, diagnosis.shortfalls
    return diagnosis


def causes_command(run: Run) -> str:
    """Return the command that tests the suspects of a run, quoted for a shell."""
    return command_line("show", run.path, "--causes")


class Diagnosis:
    """The incidents and the limits of one replicate. Each is worked out when it is first read.

    `scenario` is the scenario of the replicate's point. `diagnose` explains the other arguments.
    """

    def __init__(
        self,
        run: Run,
        scenario: Scenario,
        result: ReplicateResult,
        *,
        test: bool | None = None,
        progress: Callable[[str], object] | None = None,
        announce: Callable[[], object] | None = None,
    ) -> None:
        self._announce = announce
        self._test = test
        self._progress = progress
        self.run = run
        self.scenario = scenario
        self.result = result
        lasted = replace(scenario, duration_ns=result.simulated_ns or scenario.duration_ns)
        self.recorded = Recorded(RunData(run, lasted, result.point, result.replicate))

    def __repr__(self) -> str:
        summaries = [
            " ".join([each.summary, *_untested_how(each)]) for each in in_time(self.incidents)
        ]
        summaries = summaries or ["The chain neither forked nor stalled."]
        summaries += filter(None, [self.omitted_pauses_text(0, self.recorded.end_ns)])
        return "\n".join([*summaries, *(each.summary for each in self.shortfalls)])

    @cached_property
    def limits(self) -> RunLimits:
        """What limits the replicate."""
        return RunLimits.of(self.run, self.scenario, self.result)

    @cached_property
    def load(self) -> ServiceEvidence:
        """The replicate's backlogs and refusals."""
        return ServiceEvidence(self.run, self.result, self.limits, lambda: self.course)

    @cached_property
    def course(self) -> RunCourse:
        """The faults, attacks, link rules and weights over time."""
        from sim.analysis.diagnosis.course import RunCourse

        return RunCourse(self.recorded)

    @cached_property
    def incidents(self) -> list[Incident]:
        """The fork, the final halt or stall and the longest pauses, the most serious first."""
        return self.between(0, self.recorded.end_ns)

    def between(self, from_ns: int, to_ns: int) -> list[Incident]:
        """Return the incidents that overlap a period, the most serious first."""
        grave = [self.fork or self._conflict, self.stop]
        pauses = self.pauses(from_ns, to_ns)[:MOST_PAUSES]
        # The repetitions for a late pause can also answer for an earlier one.
        ended = {
            each: self._stall_of_one_branch("pause", *each) or self._stall("pause", *each)
            for each in sorted(pauses, reverse=True)
        }
        found = filter(None, [*grave, *(ended[each] for each in pauses)])
        return [each for each in found if each.from_ns <= to_ns and each.to_ns >= from_ns]

    def pauses(self, from_ns: int, to_ns: int) -> list[tuple[int, int]]:
        """Return the start and end of each pause that overlaps a period, the longest first."""
        recorded = self.recorded
        waits = recorded.waits.ended
        if (stopped_ns := stop_of(self.result.metrics)[1]) is not None:
            waits = [each for each in waits if each[1] <= stopped_ns]
        least_ns = shortest_pause_ns(recorded.scenario, recorded.usual_gap_ns)
        long = [(a, b) for a, b in waits if b - a > least_ns and b > from_ns and a < to_ns]
        return sorted(long, key=lambda pause: pause[0] - pause[1])

    def omitted_pauses_text(self, from_ns: int, to_ns: int) -> str:
        """Return a sentence if a period has more pauses than are explained, and else nothing."""
        count = len(self.pauses(from_ns, to_ns))
        if count <= MOST_PAUSES:
            return ""
        return f"Only the {MOST_PAUSES} longest of {count:,} stalls are explained."

    @property
    def unfinished_pause_ns(self) -> int | None:
        """The wait at the end, if it is as long as a pause but does not yet count as a stall."""
        recorded = self.recorded
        waited_ns = recorded.end_ns - recorded.waits.open_from_ns
        is_long = waited_ns > shortest_pause_ns(recorded.scenario, recorded.usual_gap_ns)
        return waited_ns if is_long and stop_of(self.result.metrics)[1] is None else None

    @cached_property
    def fork(self) -> Incident | None:
        """The first conflicting commits of honest validators, if there were any."""
        recorded = self.recorded
        if (at_ns := recorded.fork_ns) is None:
            return None
        lost = recorded.committed.filter(status="orphaned")
        proof = recorded.violations.get("agreement", (0, {}))[1]
        height = min(lost["height"], default=proof.get("height"))
        opening = "Honest validators committed different blocks"
        what = "honest validators committed conflicting blocks"
        if height is None and "other_height" in proof:
            # A validator reported two final chains, but nobody honest had committed the other.
            what = "an honest validator saw two conflicting final chains"
            opening = capitalise(what)
        opening += "" if height is None else f" from height {height:,}"
        if lost.height:
            opening += f"; the minority branch has {plural(lost.height, 'block')}"
        rivals = recorded.committed.filter(height=height or -1)["proposed_ns"]
        parted_ns = min(at_ns, max(rivals, default=at_ns))
        fork = self._safety_incident("fork", parted_ns, at_ns, what, f"{opening}.")
        return replace(fork, offenders=recorded.accused_since(min(rivals, default=0)))

    @property
    def _conflict(self) -> Incident | None:
        """The first pair of certificates for one view, which breaks safety without a fork."""
        if "certificate_uniqueness" not in self.recorded.violations:
            return None
        at_ns = self.recorded.violations["certificate_uniqueness"][0]
        opening = (
            "Two different blocks were certified in one view. No honest validators had committed "
            "conflicting blocks by the end."
        )
        what = "two blocks were certified in one view"
        return self._safety_incident("conflict", at_ns, at_ns, what, opening)

    def _safety_incident(
        self, kind: Literal["fork", "conflict"], parted_ns: int, at_ns: int, what: str, opening: str
    ) -> Incident:
        """Diagnose a fork or conflicting certificates, and return the incident with its causes."""
        from sim.analysis.diagnosis.effects import SafetyBreach
        from sim.analysis.diagnosis.forks import ForkEvidence

        evidence = ForkEvidence(self.course, parted_ns, at_ns)
        title = "Fork"
        monitors = ["agreement"]
        if kind == "conflict":
            title = "Conflicting certificates"
            monitors.append("certificate_uniqueness")
        effect = SafetyBreach.of(
            tuple(monitors), at_ns, self.recorded.end_ns, self.recorded.timer_ns
        )
        found = self._conclude_causes(effect, evidence.suspects())
        when = f"at {instant_text(at_ns)}"
        scripted = "" if found.entries else evidence.script_clause()
        return found.incident(
            *(kind, at_ns, at_ns, at_ns),
            title=f"{title} {when}",
            when=when,
            what=what,
            event=f"{what} {when}",
            reason=scripted or found.reason(evidence.clause),
            evidence=(opening, *evidence.sentences(found.causes)),
            form="clause" if scripted else None,
        )

    @cached_property
    def stop(self) -> Incident | None:
        """The halt or the stall in which the run ended, if it ended in one."""
        kind, since_ns = stop_of(self.result.metrics)
        if since_ns is None:
            return None
        period = (since_ns, self.recorded.end_ns)
        of_one_branch = self._stall_of_one_branch(kind, *period) if kind == "stall" else None
        return of_one_branch or self._stall(kind, *period)

    def _stall_of_one_branch(
        self, kind: Literal["stall", "pause"], from_ns: int, to_ns: int
    ) -> Incident | None:
        """Return a time without a commit on the main branch, if another branch went on."""
        if self.fork is None:
            return None
        commits_ns = self.recorded.committed.filter(status="orphaned")["committed_ns"]
        last_ns = max(commits_ns.filter(commits_ns <= to_ns), default=0)
        if last_ns <= from_ns + self.recorded.timer_ns:
            return None
        when = f"since {instant_text(from_ns)}"
        title = f"No commit on one branch after {instant_text(from_ns)}"
        what = "no commit on the main branch"
        reason = f"the chain forked, and another branch committed until {instant_text(last_ns)}"
        if kind == "pause":
            when = _stall_texts(kind, from_ns, to_ns)[1]
            title = f"No commit on one branch {when}"
        elif self._has_stopped_at_a_fork:
            reason += "; the validators that saw the conflicting commits stopped permanently"
        return replace(
            self.fork,
            kind=kind,
            from_ns=from_ns,
            to_ns=to_ns,
            at_ns=(from_ns + to_ns) // 2,
            title=title,
            reason=reason,
            brief=f"{when}: {what}; {reason}",
            summary=sentence(f"there was {what} {when}: {reason}"),
            sentences=(sentence(reason), "The causes are those of the fork."),
            event=f"there was {what} {when}",
            form="clause",
            when=when,
            what=f"{what} for {time_text(to_ns - from_ns)}" if kind == "pause" else what,
            offenders=(),
        )

    def _stall(self, kind: Literal["halt", "stall", "pause"], from_ns: int, to_ns: int) -> Incident:
        """Return the incident of a time without commits, with its evidence and causes."""
        from sim.analysis.diagnosis.account_text import account_sentences
        from sim.analysis.diagnosis.stalls import StallEvidence

        due_ns = from_ns if kind == "pause" else self._due_ns(from_ns)
        evidence = StallEvidence(
            self.course, due_ns, to_ns, self.limits.full_between, is_halt=kind == "halt"
        )
        found = self._conclude(self._question(kind, due_ns, to_ns, evidence), evidence.suspects)
        part = evidence.situation(found.causes)
        is_by_fork = kind != "pause" and self._has_stopped_at_a_fork
        of_fork = self.fork.causes if is_by_fork and self.fork is not None else ()
        fell_apart = part.has_fallen_apart and GRAPH not in found.causes
        blames_leaders = bool(found.causes and evidence.failed_leaders(found.causes))
        form: ReasonForm | None = "explanation" if blames_leaders else None
        reason = found.reason(
            lambda cause: _STOPPED_AT_A_FORK if cause in of_fork else evidence.clause(cause),
            so="the peer graph was partitioned" if fell_apart else "",
            lead="leaders failed" if blames_leaders else "",
        )
        sentences = tuple(evidence.sentences(found.causes))
        if is_by_fork:
            others = [cause for cause in found.causes if cause not in of_fork]
            sentences = (sentence(_STOPPED_AT_A_FORK), *evidence.descriptions(others))
            if not (others and of_fork):
                reason, form = _STOPPED_AT_A_FORK, "clause"
        title, when, event = _stall_texts(kind, from_ns, to_ns)
        what = f"no commit for {time_text(to_ns - from_ns)}"
        if kind != "pause":
            what = self._outlook(kind, from_ns, may_resume=not is_by_fork)
        incident = found.incident(
            *(kind, from_ns, to_ns, part.at_ns),
            title=title,
            when=when,
            what=what,
            event=event,
            reason=reason,
            evidence=sentences,
            form=form,
        )
        silent = tuple(np.flatnonzero(part.silent).tolist())
        if is_by_fork:
            return replace(incident, silent=silent)
        how = account_sentences(evidence.account, self.recorded.names)
        return replace(incident, silent=silent, account=evidence.account, how=how)

    def _due_ns(self, last_ns: int) -> int:
        """Return from when a commit was due after the last one: later, if the chain was idle."""
        ends = few(self.recorded.table("idle").select("to_ns"))["to_ns"]
        return max([last_ns, *ends.clip(upper_bound=self.recorded.end_ns - 1)])

    def _question(self, kind: str, from_ns: int, to_ns: int, evidence: StallEvidence) -> Question:
        """Return what the repetitions of the run should test about a stall."""
        from sim.analysis.diagnosis.effects import Gap, Halt
        from sim.analysis.diagnosis.experiments import Question

        end_ns = self.recorded.end_ns
        timer_ns = self.recorded.timer_ns
        if kind == "halt":
            halt = Halt.of(from_ns, to_ns, timer_ns, int(self.recorded.usual_gap_ns))
            proven = replace(halt, lacks_quorum=True)
            return Question(proven, evidence.candidates, evidence.settings())
        is_by_luck = not evidence.situation().lacks_quorum
        late_ns = max(0, from_ns - _TIMERS_BEFORE * timer_ns) if is_by_luck else 0
        lost = evidence.time_without_quorum()
        return Question(
            Gap.of(from_ns, to_ns, end_ns, timer_ns),
            evidence.candidates,
            evidence.settings(),
            late_ns=late_ns,
            late_causes=evidence.late_causes(late_ns),
            without_quorum=None if lost is None else Gap.without_quorum(*lost, end_ns, timer_ns),
        )

    @cached_property
    def experiments(self) -> Experiments:
        """The repetitions of the replicate, as far as they are allowed."""
        from sim.analysis.diagnosis.experiments import Experiments

        return Experiments(self.recorded, self.result, self._test, self._progress, self._announce)

    def _conclude_causes(self, effect: Effect, suspects: Sequence[Cause]) -> Conclusion:
        """Determine an effect's causes, naming only suspects that were active before its end."""
        from sim.analysis.diagnosis.experiments import Question

        acting = self.course.acting_between(0, effect.to_ns)
        begun = [each for each in suspects if each in acting]
        is_self_made = self.limits.limit and self.limits.maintenance_remark(self.limits.limit)
        return self._conclude(Question(effect, suspects), [DHT_REFRESH] if is_self_made else begun)

    def _conclude(self, question: Question, likely: Sequence[Cause]) -> Conclusion:
        """Return the causes that repetitions find. Without any, `likely` gives the suspects."""
        from sim.analysis.diagnosis.conclusions import Conclusion

        answer = self.experiments.answer(question)
        command = causes_command(self.run)
        return Conclusion(answer, question.suspects, question.settings, likely, command)

    @property
    def _has_stopped_at_a_fork(self) -> bool:
        """Whether validators saw a fork and were set to stop at that."""
        if self.recorded.fork_ns is None or self.scenario.consensus.on_safety_violation != "halt":
            return False
        seen = self.recorded.table("forks").filter(kind="finality").head(1).collect().height
        return bool(seen)

    @cached_property
    def shortfalls(self) -> list[Incident]:
        """The unserved users and the failed expectations that no incident accounts for.

        The list is empty if the scenario has no fault or attack that could be left out.
        """
        if not entries_of(self.scenario):
            return []
        from sim.analysis.diagnosis.shortfalls import missed_expectations

        found = [self.unserved] if self.unserved else []
        return [*found, *missed_expectations(self.recorded, self.incidents, self._conclude_causes)]

    @cached_property
    def user_troubles(self) -> list[tuple[str, str]]:
        """The (label, text) lines on stranded agents, unserved requests and overload, if any."""
        if not has_stranded(self.result.metrics):
            return self.load_troubles()
        stranded = stranded_text(self.run, self.scenario, self.result)
        return [("stranded", stranded), *self.load_troubles()]

    def load_troubles(self) -> list[tuple[str, str]]:
        """Return the (label, text) lines on unserved requests and overload, if there are any."""
        lines = {"unserved": self.load.unserved_text(), "overloaded": self.load.overload_text()}
        return [(label, text) for label, text in lines.items() if text]

    @cached_property
    def unserved(self) -> Incident | None:
        """The users that were left unserved under faults or attacks, although the chain ran."""
        has_stopped = stop_of(self.result.metrics)[1] is not None
        if has_stopped or not entries_of(self.scenario):
            return None
        from sim.analysis.diagnosis.shortfalls import unserved_users

        if all(text == self.limits.overload for _, text in self.user_troubles):
            return None
        return unserved_users(self.course, self.result.metrics, self._conclude_causes)

    def _outlook(self, kind: str, since_ns: int, *, may_resume: bool) -> str:
        """Return how the weight that can sign compares with the quorum, and what follows."""
        signing, quorum = (
            self.result.metrics.get(f"{n}_weight_ppm") for n in ("signing", "quorum")
        )
        waited = f"no commit in the last {time_text(self.recorded.end_ns - since_ns)}"
        if signing is None or quorum is None:
            return waited
        if kind == "stall" and signing >= quorum:
            return f"{waited}, but commits may resume" if may_resume else waited
        level = self.result.metrics.get("level_last")
        if self.scenario.protocol.has_quorum_levels and level is not None:
            # The metric counts whole validators, whereas readers are told the rule.
            stated = self.scenario.quorum.levels_ppm[level]
            quorum = stated if stated > signing else quorum
        is_close = SHARE.approximate(signing, DIGITS) == SHARE.approximate(quorum, DIGITS)
        able, figure = (SHARE.approximate(v, 6 if is_close else DIGITS) for v in (signing, quorum))
        needed = self.recorded.stated_quorum.text(quorum / PPM, figure)
        lack = (
            f"only {able} of the voting weight can still vote together, and the quorum is {needed}"
        )
        if kind == "stall":
            return f"{waited}; {lack}, but the run ended too soon to tell whether that is permanent"
        return f"{lack}; no scheduled event can change that{_setting_hint(self.scenario, signing)}"


def in_time(incidents: Sequence[Incident]) -> list[Incident]:
    """Return incidents in the order in which they began."""
    return sorted(incidents, key=lambda each: each.from_ns)


def _untested_how(incident: Incident) -> tuple[str, ...]:
    """Return how an incident came about, unless its tested causes say that."""
    return () if incident.causes else incident.how


def _stall_texts(kind: str, from_ns: int, to_ns: int) -> tuple[str, str, str]:
    """Return the title, the time and the event of a time without a commit."""
    began = instant_text(from_ns)
    if kind == "pause":
        when = f"from {began} to {instant_text(to_ns)}"
        return f"No commit {when}", when, f"the chain stalled {when}"
    if not from_ns:
        return "No commit at all", "from the start", f"the chain {kind}ed from the start"
    event = f"the chain {kind}ed after its last commit at {began}"
    return f"No commit after {began}", f"since {began}", event


def _setting_hint(scenario: Scenario, signing_ppm: int) -> str:
    """Name, in parentheses, the setting that may have caused a halt; empty if there is none."""
    quorum = scenario.quorum
    raised = scenario.protocol.has_quorum_levels and signing_ppm >= quorum.levels_ppm[0]
    if raised and quorum.may_change:
        other = "rule" if quorum.rule else "liveness_guard"
        guard = "" if quorum.liveness_guard else f" and `quorum.{other}`"
        return f" (the lowest quorum level would suffice: see `quorum.adaptive`{guard})"
    recovery = None if scenario.clouds is None else scenario.clouds.recovery
    if recovery is not None and recovery.standby != "none" and not recovery.sites:
        return " (standbys are promoted only if `clouds.recovery.sites` is set)"
    return ""
