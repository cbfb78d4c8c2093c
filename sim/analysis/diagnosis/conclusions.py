"""Put the outcome of the experiments on one effect into words: its causes, or its suspects."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

from sim.analysis.diagnosis.causes import (
    ADAPTIVE_QUORUM,
    CONGESTION_CONTROL,
    FIREWALL,
    FLOW_LIMIT,
    GRAPH,
    KEY_SERVICE,
    PATH_LIMITS,
    SEND_BUFFER,
    SLOW_START,
    TUNNELS,
    VIEW_TIMER,
    Cause,
)
from sim.analysis.diagnosis.experiments import Obstacle
from sim.analysis.diagnosis.removal import Finding
from sim.analysis.diagnosis.wording import (
    INHERENT,
    UNKNOWN,
    UPGRADE_FACTOR,
    Certainty,
    Incident,
    IncidentKind,
    ReasonForm,
    instant_text,
    keys_text,
    list_text,
    relation_text,
    sentence,
)

_NAMED = 5
_IN_A_REASON = 3
OBSTACLES: dict[Obstacle, str] = {
    "cost": "that would take more than a few seconds",
    "code": "that would execute code stored with the run",
    "declined": "no test was requested",
    "collected": "a run of real validators cannot be repeated in simulation",
    "damaged": "the run's scenario or one of its files is damaged",
    "unrepeatable": "this version does not reproduce the incident",
}
_ON_REQUEST = ("cost", "code", "declined")
_DOUBTS = {
    "luck": "Other seeds did not always agree, so the outcome may depend on the leader schedule.",
    "one seed": "Other seeds were not tried, so one cause may only have changed the timing.",
    "more": "The search stopped early, so there may be further causes.",
}
_CHANGES = {
    ADAPTIVE_QUORUM: "a fixed quorum",
    VIEW_TIMER: f"a view timer {UPGRADE_FACTOR} times as long",
    FIREWALL: "an open firewall",
    GRAPH: "direct links between all validators",
    FLOW_LIMIT: "unlimited flows",
    PATH_LIMITS: "paths of unlimited bandwidth and equal delay",
    KEY_SERVICE: "locally held keys",
    TUNNELS: "unlimited tunnels",
    SLOW_START: "no TCP slow start",
    CONGESTION_CONTROL: "no congestion control",
    SEND_BUFFER: "send buffers that never fill",
}


@dataclass(frozen=True, slots=True)
class Conclusion:
    """The answer of the experiments, about entries that are ordered from the most likely one."""

    answer: Finding | Obstacle
    entries: Sequence[Cause]
    settings: Sequence[Cause] = ()
    """The settings and resources that the evidence points at."""
    likely: Sequence[Cause] = ()
    """Those of the entries that are named as suspects if nothing was tested."""
    command: str = ""
    """The command that tests the suspects."""

    @property
    def causes(self) -> tuple[Cause, ...]:
        """The entries and settings found to cause the effect, or () if it was not tested."""
        if isinstance(self.answer, str):
            return ()
        return *self.answer.entries, *self.answer.settings

    @property
    def sets(self) -> tuple[tuple[Cause, ...], ...]:
        return () if isinstance(self.answer, str) else self.answer.sets

    @property
    def suspects(self) -> tuple[Cause, ...]:
        return tuple(self.likely or self.settings) if isinstance(self.answer, str) else ()

    @property
    def certainty(self) -> Certainty:
        if isinstance(self.answer, str):
            return "untested"
        return "probable" if self.answer.doubt else "tested"

    @property
    def _form(self) -> ReasonForm:
        """The form of `reason`: a "clause" on causes or suspects, "inherent" or "unknown"."""
        if self.causes:
            return "clause"
        if not self.entries:
            return "unknown"
        return "clause" if isinstance(self.answer, str) else "inherent"

    def incident(
        self,
        kind: IncidentKind,
        from_ns: int,
        to_ns: int,
        at_ns: int,
        *,
        title: str,
        when: str,
        what: str,
        event: str,
        reason: str,
        evidence: Sequence[str],
        form: ReasonForm | None = None,
    ) -> Incident:
        """Return an incident with these causes. `event` says what happened and when."""
        unknown = [sentence(UNKNOWN)] if (form or self._form) == "unknown" else []
        incident = Incident(
            *(kind, from_ns, to_ns, at_ns),
            title=title,
            reason=reason,
            brief="",
            summary=sentence(f"{event}: {reason}"),
            sentences=(*unknown, *evidence, *self.sentences()),
            causes=self.causes,
            when=when,
            what=what,
            sufficient=self.sets,
            suspects=self.suspects,
            certainty=self.certainty,
            event=event,
            form=form or self._form,
            caveat=self._caveat,
        )
        return replace(incident, brief=f"{when}: {what}; {incident.labelled_reason}")

    def reason(self, clause: Callable[[Cause], str], *, so: str = "", lead: str = "") -> str:
        """Return the causes or the suspects in a clause.

        `clause` says what the records show of a cause, if anything. `so` is what followed from the
        causes, and `lead` is what they explain, such as `leaders failed`.
        """
        if isinstance(self.answer, str):
            return self._suspects_text(self.answer)
        doubt = "probably " if self.answer.doubt else ""
        if not self.causes:
            return f"{doubt}{INHERENT}" if self.entries else UNKNOWN
        text = list_text(_cause_clause(c, clause(c)) for c in self.causes if c != ADAPTIVE_QUORUM)
        if ADAPTIVE_QUORUM in self.causes:
            text += f"{', after' if text else ''} the quorum had risen ({ADAPTIVE_QUORUM})"
        text = text.strip() + (f", so {so}" if so else "")
        if lead or doubt:
            text = f"{lead} {doubt}because {text}".strip()
        return "; ".join(filter(None, [text, relation_text(self.sets)]))

    def _suspects_text(self, obstacle: Obstacle) -> str:
        """Name the untested suspects, and say how to test them or that they cannot be tested."""
        if not self.suspects and not self.entries:
            return UNKNOWN
        text = suspects_text(self.suspects)
        if obstacle in _ON_REQUEST:
            return f"{text}; run `{self.command}` to test this"
        return f"{text}, but the run cannot be repeated to test this"

    @property
    def _caveat(self) -> str:
        """Why nothing was tested, if there was anything to test."""
        if isinstance(self.answer, str) and (self.entries or self.settings):
            return f"No cause was tested, because {OBSTACLES[self.answer]}."
        return ""

    def sentences(self) -> Iterator[str]:
        """Yield what was tested and how sure the result is, or why nothing was tested."""
        finding = self.answer
        if isinstance(finding, str):
            if self.suspects:
                names = list_text((each.name for each in self.suspects), _NAMED)
                yield f"The suspected {'causes are' if self.suspects[1:] else 'cause is'} {names}."
            yield from filter(None, [self._caveat])
            return
        if not finding.runs:
            return
        seeds = f", with the original seed and {finding.seeds} others" if finding.seeds else ""
        times = {1: "once", 2: "twice"}.get(finding.runs, f"{finding.runs} times")
        yield f"To test the causes, the run was repeated {times}{seeds}."
        if finding.fixed_until_ns:
            yield (
                f"To preserve the leader schedule, nothing before "
                f"{instant_text(finding.fixed_until_ns)} was changed, so earlier events may have "
                "contributed."
            )
        yield from self._finding_sentences(finding)
        if finding.settings:
            changes = list_text(map(_upgrade_text, finding.settings), len(finding.settings))
            yield f"It does not happen with {changes}."
        if finding.bystanders:
            names = list_text(each.name for each in finding.bystanders)
            yield f"With other seeds, it happens about as often without {names}."
        if finding.doubt:
            yield _DOUBTS[finding.doubt]

    def _finding_sentences(self, finding: Finding) -> Iterator[str]:
        """Yield a sentence on which entries the reruns showed to be necessary or sufficient."""
        if not finding.sets:
            if self.entries and not finding.bystanders:
                yield "It also happens without any faults or attacks."
            return
        if finding.needs_the_rest:
            keys = " or without ".join(f"`{each.key}`" for each in finding.entries)
            yield (
                f"It does not happen without {keys}, but it recurs if all other faults and "
                "attacks are removed too."
            )
            return
        enough = ", and with ".join(f"{keys_text(each)} alone" for each in finding.sets)
        text = f"It happens with {enough}"
        if len(finding.sets) > 1:
            yield f"{text}. Removing one of these causes is not enough."
        elif len(finding.entries) > 1:
            yield f"{text}, but not if one of them is removed."
        else:
            yield f"{text}, and does not happen without it."


def suspects_text(suspects: Sequence[Cause]) -> str:
    """Name the untested causes of an incident, or only the likeliest if there are many."""
    if not suspects:
        return "no fault or attack is suspected"
    named = list_text((e.name for e in suspects), 1 if suspects[_IN_A_REASON:] else _IN_A_REASON)
    return f"the suspected {'causes are' if suspects[1:] else 'cause is'} {named}"


def _upgrade_text(setting: Cause) -> str:
    part = "links" if setting.is_link else "CPUs"
    return _CHANGES.get(setting, f"{part} {UPGRADE_FACTOR} times as fast")


def _cause_clause(cause: Cause, clause: str) -> str:
    return cause.behind(clause) if clause else f"{cause.name} was active"
