"""What means nothing changes nothing: idle faults and attacks, names, and the order of a file."""

from __future__ import annotations

import json
from collections.abc import Collection
from typing import Any

from sim.search.draws import Rng, Settings, milliseconds, time_text
from tests.laws.case import Case
from tests.laws.draft import Draft
from tests.laws.generate import CITIES
from tests.laws.lawbook import Claims, law

_NEW_NAMES = dict(zip(CITIES, ("zeta", "mu", "alpha"), strict=True))
"""They reverse the alphabetical order."""
_ACTION_TABLES = (
    *("messages", "commits", "certificates", "views", "rejections"),
    *("stations", "machines", "traffic", "samples"),
)
"""The tables of what validators and agents did, whoever of them counts as honest."""


def _same_metrics(case: Case, other: Case) -> Claims:
    changed = {
        name: (value, other.metrics.get(name))
        for name, value in case.metrics.items()
        if value != other.metrics.get(name)
    }
    yield not changed, f"{other.file} differs in {dict(list(changed.items())[:4])}"


def _same_tables(case: Case, other: Case, but: Collection[str] = ()) -> Claims:
    ours, theirs = case.probe.table_digests, other.probe.table_digests
    changed = [name for name in ours | theirs if ours.get(name) != theirs.get(name)]
    yield set(changed) <= set(but), f"{other.file} differs in the tables {changed}"


def _with_late(draft: Draft, section: str, item: Settings) -> Draft:
    """Add a fault or an attack that begins after the end, as `--set duration=...` leaves one."""
    key = "at" if section == "faults" else "start"
    return draft.having(shortened_from="1 min").adding(section, item | {key: "30 s"})


@law(7)
def a_fault_that_does_nothing_changes_nothing(case: Case, rng: Rng) -> Claims:
    """A fault of no strength, or one after the end, leaves every other table as it is."""
    draft, end_ms = case.draft, milliseconds(case.draft.get("duration"))
    nodes = {"ids": rng.some(draft.validators, 1, 2)}
    # A fault without a name draws its random numbers by its position in the order of `at`.
    unnamed = [milliseconds(f.get("at", "0 s")) for f in draft.get("faults", ()) if "name" not in f]
    at_ms = rng.time_ms(max(unnamed, default=0) + 1, end_ms)
    if at_ms < end_ms and rng.flip(70):
        idle = (
            {"kind": "slow_node", "nodes": nodes, "factor": 1},
            {"kind": "throttle", "nodes": nodes, "bandwidth_left": "100 %"},
            {"kind": "link_loss", "to": nodes, "probability": "1 ppb"},
        )
        draft = draft.adding("faults", rng.pick(idle) | {"at": time_text(at_ms)})
    else:
        late = {"kind": "link_loss", "to": nodes}, {"kind": "kms_outage", "nodes": nodes}
        draft = _with_late(draft, "faults", rng.pick(late))
    other = case.edited("idle_fault", draft)
    # The table `pauses` begins a new period wherever a fault begins.
    yield from _same_tables(case, other, but=("faults", "fault_effects", "pauses"))
    yield from _same_metrics(case, other)


@law(7)
def an_attack_that_does_nothing_changes_nothing(case: Case, rng: Rng) -> Claims:
    """An attack that never begins changes nothing that anybody does.

    Its validators do not count as honest, so figures such as the first honest commit may change.
    """
    draft = case.draft
    if not draft.allows_attacks:
        return
    if "agents" in draft.settings and rng.flip(50):
        spam = {"kind": "agent_spam", "agents": {"random": 2}, "rate": "50 /s"}
        other = case.edited("idle_attack", _with_late(draft, "adversaries", spam))
        yield from _same_metrics(case, other)
        yield from _same_tables(case, other)
        return
    groups = (each.get("nodes", {}).get("ids", ()) for each in draft.get("adversaries", ()))
    nodes = {"ids": [rng.pick(sorted(set(draft.validators).difference(*groups)))]}
    stakes = draft.settings["validators"].get("stake", {}).get("amounts", ())
    if stakes and 3 * stakes[nodes["ids"][0]] >= sum(stakes):
        return  # It may commit long before any honest validator, whose commit frees batches.
    attack = {"kind": rng.pick(("silent", "equivocate", "double_vote")), "nodes": nodes}
    other = case.edited("idle_attack", _with_late(draft, "adversaries", attack))
    names = {*case.probe.table_digests, *other.probe.table_digests}
    yield from _same_tables(case, other, but=names.difference(_ACTION_TABLES))


@law(12)
def renaming_regions_changes_nothing(case: Case, rng: Rng) -> Claims:
    """Regions of the user's own give the same figures under other names."""
    if case.regions[0] not in CITIES:
        return
    text = json.dumps([case.draft.settings, case.draft.files], default=float)
    for old, new in _NEW_NAMES.items():
        text = text.replace(old, new)
    renamed = Draft(*json.loads(text), case.draft.texts)
    yield from _same_metrics(case, case.edited("renamed", renamed))


def _shuffled(items: Collection[Any], rng: Rng) -> list[Any]:
    return sorted(items, key=lambda _: rng.whole(0, 10**9))


def _with_shuffled_keys(value: Any, rng: Rng) -> Any:
    if isinstance(value, dict):
        return {key: _with_shuffled_keys(value[key], rng) for key in _shuffled(value, rng)}
    return [_with_shuffled_keys(item, rng) for item in value] if isinstance(value, list) else value


@law(7)
def reordering_a_file_changes_nothing(case: Case, rng: Rng) -> Claims:
    """The order of keys, faults, columns and rows has no meaning, except for validators."""
    settings = case.draft.settings | {"faults": case.draft.get("faults", [])[::-1]}
    files = {
        name: rows if name == "validators.csv" else _shuffled(rows, rng)
        for name, rows in case.draft.files.items()
    }
    reordered = Draft(*_with_shuffled_keys([settings, files], rng), case.draft.texts)
    other = case.edited("reordered", reordered)
    # These two tables state the position of each fault in the file.
    yield from _same_tables(case, other, but=("faults", "fault_effects", "rollouts"))
    yield from _same_metrics(case, other)
