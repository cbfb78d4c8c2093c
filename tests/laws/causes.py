"""The fault or attack that is named as the cause of a stall is one without which it is gone."""

from __future__ import annotations

from collections.abc import Callable

import polars as pl

from sim.analysis.diagnosis import Incident, diagnose
from sim.search.draws import Rng
from tests.laws.case import Case
from tests.laws.draft import Draft
from tests.laws.lawbook import Claims, law
from tests.laws.planted_causes import outcome_of, planted

_SECTIONS = ("faults", "adversaries", "network.rules")
_LONG_NS = 1_200_000_000
"""Three usual view timers. A shorter time may pass without a commit for no reason but chance."""


def _has_forked(case: Case) -> bool:
    return "agreement" in case.table("violations")["monitor"]


def _has_incident(case: Case) -> bool:
    """Return whether a run with faults or attacks forked, or went long without a commit."""
    is_long = (case.metrics["longest_commit_gap_ns"] or case.draft.end_ns) >= _LONG_NS
    return any(map(case.draft.get, _SECTIONS)) and (is_long or _has_forked(case))


def _without(draft: Draft, is_removed: Callable[[str, int], bool]) -> Draft:
    faults, adversaries, rules = (
        [
            item
            for index, item in enumerate(draft.get(section, ()))
            if not is_removed(section, index)
        ]
        for section in _SECTIONS
    )
    network = draft.get("network") | {"rules": rules}
    return draft.having(faults=faults, adversaries=adversaries, network=network)


def _recurs(incident: Incident, case: Case) -> bool:
    """Return whether another run forks too, or commits nothing during the same stall."""
    if incident.kind in ("fork", "conflict"):
        return _has_forked(case)
    during = pl.col("committed_ns").is_between(incident.from_ns, incident.to_ns, closed="none")
    return case.table("blocks").filter(during).is_empty()


def _named_incidents(case: Case) -> list[Incident]:
    """Return the forks and long stalls that are put down to faults and attacks alone."""
    return [
        each
        for each in (diagnose(case.stored).incidents if _has_incident(case) else ())
        if each.kind == "fork" or each.to_ns - each.from_ns >= _LONG_NS
        if each.causes and all(cause.section in _SECTIONS for cause in each.causes)
    ]


@law(20)
def removing_the_named_causes_removes_the_stall(case: Case, rng: Rng) -> Claims:
    """Without the faults and attacks that are named for it, a stall or a fork is gone.

    A cause can hide another that would have done as much. The named ones must then suffice alone.
    Causes that are only probable are only counted.
    """
    found = _named_incidents(case)
    case.counts.update("stalls and forks " + each.certainty for each in found)
    incidents = [each for each in found if each.is_explained]
    if not incidents:
        return
    incident = rng.pick(incidents)
    named = [(cause.section, cause.index) for cause in incident.causes]
    cured = case.edited("cured", _without(case.draft, lambda *place: place in named))
    alone = _without(case.draft, lambda *place: place not in named)
    holds = not _recurs(incident, cured) or _recurs(incident, case.edited("alone", alone))
    yield holds, f"{cured.file} lacks the named causes, but not the incident: {incident.summary}"


@law(12)
def a_harmless_decoy_is_never_named(case: Case, rng: Rng) -> Claims:
    """A fault or an attack that hinders nobody is not named as the cause of a stall beside it."""
    if not _has_incident(case):
        return
    nodes = {"ids": rng.some(case.draft.validators, 1, 3)}
    decoys = [
        ("faults", {"kind": "slow_node", "nodes": nodes, "factor": 1.001, "at": "0 s"}),
        ("faults", {"kind": "throttle", "nodes": nodes, "bandwidth_left": "99.9 %", "at": "0 s"}),
        ("faults", {"kind": "link_delay", "from": nodes, "amount": "10 us", "at": "0 s"}),
        ("faults", {"kind": "link_loss", "to": nodes, "probability": "1 ppb", "at": "0 s"}),
        ("faults", {"kind": "clock_skew", "nodes": nodes, "ahead": "10 us", "at": "0 s"}),
    ]
    if case.draft.allows_attacks and not case.draft.get("adversaries"):
        decoys.append(("adversaries", {"kind": "lazy_vote", "nodes": nodes, "amount": "10 us"}))
        if "protocol" not in case.draft.settings:
            decoys.append(("adversaries", {"kind": "stake_grinding", "nodes": nodes, "tries": 2}))
    section, decoy = rng.pick(decoys)
    place = section, len(case.draft.get(section, ()))
    other = case.edited("decoy", case.draft.adding(section, decoy))
    for incident in diagnose(other.stored).incidents:
        named = [(cause.section, cause.index) for cause in incident.causes]
        yield place not in named, f"{other.file} blames its {decoy['kind']}: {incident.summary}"


@law(2)
def planted_causes_are_named_exactly(case: Case, rng: Rng) -> Claims:
    """In a scenario of its own with known causes, an answer without doubt has exactly those."""
    folder = case.folder / "planted"
    found = outcome_of(planted(rng, folder), folder)
    if found.incident is not None and found.incident.is_explained:
        yield found.is_exact, f"the run in {folder} has other causes: {found.incident.summary}"
