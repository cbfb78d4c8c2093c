"""The order and the sentences in which a run's forks, stalls and pauses are shown to the reader.

The diagnosis explains each of these incidents by itself. This module sorts them by time, and leaves
out the sentences that would only repeat an earlier explanation.
"""

from __future__ import annotations

from collections.abc import Sequence

from sim.analysis.diagnosis import Incident
from sim.analysis.diagnosis.incidents import in_time


def narrate_incidents(
    incidents: Sequence[Incident], shortfalls: Sequence[Incident] = ()
) -> list[tuple[Incident, list[str]]]:
    """Return the incidents in the order of time and then the shortfalls, each with its sentences.

    One of the same kind, causes and suspects as the one before it keeps only what is new.
    """
    narrative: list[tuple[Incident, list[str]]] = []
    caveats = set[str]()
    previous: Incident | None = None
    for each in (*in_time(incidents), *shortfalls):
        sentences = [text for text in each.sentences if text not in caveats]
        if previous is not None and _same_kind_and_causes(each, previous):
            new = [text for text in sentences if text not in previous.sentences]
            if new != sentences:
                sentences = [*new, "The rest is as above."] if new else ["As above."]
        narrative.append((each, sentences))
        caveats.add(each.caveat)
        previous = each
    return narrative


def _same_kind_and_causes(one: Incident, other: Incident) -> bool:
    has_same_entries = {*one.causes, *one.suspects} == {*other.causes, *other.suspects}
    return one.kind == other.kind and has_same_entries
