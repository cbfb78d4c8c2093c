"""The evidence on two conflicting quorums: who counted on both sides, and what kept them apart."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import numpy as np

from sim.analysis.diagnosis.causes import Cause, entries_of
from sim.analysis.diagnosis.course import RunCourse
from sim.analysis.diagnosis.stalls import stake_text
from sim.analysis.diagnosis.wording import sentence, shares_text, validators_text
from sim.analysis.message_trace import liars
from sim.analysis.stats.intervals import F64
from sim.faults.effects import FaultEffect

_PHRASES = {
    "twins": "signed on both sides",
    "long_range": "signed a conflicting history",
    "double_vote": "voted twice",
    "equivocate": "proposed conflicting blocks",
    "sleeper": "signed twice",
    "flood_blocks": "proposed conflicting blocks",
    "forge_certificate": "proposed a block that conflicts with a final one",
    "invented_history": "certified a fabricated history",
    "false_snapshot": "served a forged snapshot",
}
"""What the validators of some attacks do. These words describe a cause, and do not choose one."""
_OF_FAULTS = {
    FaultEffect.DATA_LOST: "restarted without their signing state",
    FaultEffect.DOWN: "had been down",
    FaultEffect.FROZEN: "had been frozen",
}
"""The words for the effects of faults. The first that applies is used."""


class ForkEvidence:
    """What the records show of branches that parted at `from_ns` and were seen at `at_ns`."""

    def __init__(self, course: RunCourse, from_ns: int, at_ns: int) -> None:
        self._course = course
        self._at_ns = at_ns
        weights, quorums = course.weights([from_ns])
        self._weights: F64 = weights[0]
        self._quorum = float(quorums[0])
        self._periods = course.periods_between(0, at_ns)
        self._links = course.links(from_ns) | course.links((from_ns + at_ns) // 2)

    def _nodes(self, *causes: Cause) -> list[int]:
        """Return the validators on which some causes acted."""
        return sorted(
            {n for period in self._periods if period.cause in causes for n in period.nodes}
        )

    def suspects(self) -> list[Cause]:
        """Return all entries that had begun: first the attacks, each by its weight."""

        def rank(cause: Cause) -> tuple[bool, float]:
            return cause.section != "adversaries", -self._weights[self._nodes(cause)].sum()

        entries = entries_of(self._course.recorded.scenario, before_ns=self._at_ns + 1)
        return sorted(entries, key=rank)

    def clause(self, cause: Cause) -> str:
        """Return what a cause did; empty if the records do not show it."""
        if nodes := self._nodes(cause):
            who = validators_text(nodes, self._weights[nodes].sum(), self._course.recorded.names)
            if cause.section == "adversaries":
                return f"{who} {_PHRASES.get(cause.kind, 'departed from the protocol')}"
            effects = [e for each in self._periods if each.cause == cause for e in each.effects]
            for effect, phrase in _OF_FAULTS.items():
                if effect in effects:
                    return f"{who} {phrase}"
        is_cut = cause in self._links and not self._links[cause].passes.all()
        return "links between validators were cut" if is_cut else ""

    def script_clause(self) -> str:
        """Return the `lockstep` schedule as a suspect, or "" if it injects no fault."""
        lockstep = self._course.scenario.lockstep
        is_scripted = lockstep is not None and (lockstep.script or lockstep.deeds)
        return "the only faults were those of the `lockstep` schedule" if is_scripted else ""

    def sentences(self, causes: Sequence[Cause]) -> Iterator[str]:
        """Yield how some causes let two quorums form, or the facts that are known without one."""
        yield from (sentence(each.behind(text)) for each in causes if (text := self.clause(each)))
        if attackers := self._nodes(*(each for each in causes if each.section == "adversaries")):
            yield from stake_text(self._course, attackers, self._at_ns)
        if not np.isnan(self._quorum):
            figure, overlap = shares_text(self._quorum, 2 * self._quorum - 1)
            quorum = self._course.recorded.stated_quorum.text(self._quorum, figure)
            # Whole stakes may add up to more than the rule asks for.
            opening = "Two" if quorum == figure else "With these stakes, two"
            shared = f"{overlap} of the voting weight"
            yield f"{opening} quorums of {quorum} may overlap in only {shared}."
        if lying := sorted(set(liars(self._course.scenario))):
            who = validators_text(lying, self._weights[lying].sum(), self._course.recorded.names)
            yield sentence(f"{who} behaved arbitrarily in the `lockstep` schedule")
