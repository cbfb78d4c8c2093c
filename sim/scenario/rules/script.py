"""Checks of `lockstep.script`: its validators and phases exist, and each rule is complete."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from types import NoneType, UnionType
from typing import Any, get_args, get_origin

from sim.protocol.types import Block
from sim.protocol.words import BlockWord, Certificate, Phase, phases_of
from sim.scenario.rules.rulebook import Finding, each, hint, needs
from sim.scenario.sections.protocols import Creto, Protocol, rules_of
from sim.scenario.sections.script import (
    FALSIFYING,
    MAIN_PHASES,
    REQUESTS,
    ScriptRule,
    Validators,
    term,
)


def _texts(contents: Any) -> Iterator[str]:
    """Yield every string in nested tuples."""
    if isinstance(contents, tuple):
        for item in contents:
            yield from _texts(item)
    elif isinstance(contents, str):
        yield contents


@needs("lockstep!", "validators", "protocol")
def _fits(lockstep: Any, validators: Any, protocol: Protocol) -> Iterator[Finding]:
    """Refuse a script with unknown validators or phases, or with unsupported settings."""
    byzantine = lockstep.byzantine or ()
    last = validators.count - 1
    for key in ("byzantine", "leaders"):
        if max(getattr(lockstep, key) or (), default=0) > last:
            yield ("lockstep", key), f"expected validators from 0 to {last}"
    if lockstep.leaders and not protocol.has_settable_leaders:
        yield ("lockstep", "leaders"), "the main protocol selects its leaders by `consensus.leader`"
    phases: dict[str, Phase | None] = dict.fromkeys(MAIN_PHASES)
    if lockstep.script and not isinstance(protocol, Creto):
        try:
            phases = {phase.__name__: phase for phase in phases_of(rules_of(protocol)[0])}
        except (Exception, SystemExit):
            return  # Loading the protocol reports this error at its line.
    for path, rule in each("script", lockstep.script or ()):
        for key, ids in (("from", rule.source), ("to", rule.target)):
            if ids is not None and not 0 <= max(ids, default=-1) <= last:
                yield ("lockstep", *path, key), f"expected validators from 0 to {last}"
        for key, text in (*_unknown_phases(rule, phases), *_misuses(rule, byzantine, phases)):
            yield ("lockstep", *path, key), text


def _unknown_phases(rule: ScriptRule, phases: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yield (key, error message) for each phase that a rule names but the protocol lacks."""
    named = [("phase", name) for name in rule.phase or () if name not in REQUESTS]
    for key, contents in (("value", rule.value), ("proof", rule.proof)):
        parts = (found[1].groupdict() for found in map(term, _texts(contents)) if found)
        named += [(key, part["phase"]) for part in parts if "phase" in part]
    for key, name in named:
        if name not in phases:
            known = hint(name, list(phases), f"its phases are {', '.join(phases)}")
            yield key, f"the protocol has no phase `{name}`; {known}"


def _misuses(
    rule: ScriptRule, byzantine: Validators, phases: dict[str, Phase | None]
) -> Iterator[tuple[str, str]]:
    """Yield the key and the error for each setting that does not go with the rule's action."""
    if rule.does == "delay" and rule.rounds is None:
        yield "does", "`delay` requires `rounds`"
    if rule.does in ("deliver", "drop") and rule.rounds is not None:
        yield "rounds", f"has no effect with `{rule.does}`; use `does: delay`"
    given = [key for key in ("value", "proof") if getattr(rule, key) is not None]
    if rule.does not in FALSIFYING:
        yield from ((key, "requires `does: replace` or `does: send`") for key in given)
        return
    if None in phases.values():
        yield "does", "a script cannot forge the main protocol's messages; use `deeds`"
        return
    if rule.source is None or not set(rule.source) <= set(byzantine):
        yield "does", f"`{rule.does}` requires `from`, with senders listed in `lockstep.byzantine`"
    if rule.phase is None or set(rule.phase) & set(REQUESTS):
        yield "does", f"`{rule.does}` requires the `phase` of a signed message"
    if rule.does == "replace" and not given:
        yield "does", "`replace` requires a `value` or a `proof`"
    if rule.does == "send" and rule.view is None:
        yield "does", "`send` requires a `view`"
    if rule.proof is not None and not isinstance(rule.proof, tuple):
        yield "proof", "expected a list of certificates and signed messages"
    for phase in filter(None, map(phases.get, rule.phase or ())):
        is_absent = rule.value is None
        if is_absent and rule.does == "replace":
            continue
        if not (phase.holds is bytes if is_absent else _may_hold(rule, rule.value, phase.holds)):
            holds = "a block" if issubclass(phase, BlockWord) else _type_text(phase.holds)
            yield "does" if is_absent else "value", f"`{phase.__name__}` must contain {holds}"


def _type_text(holds: Any) -> str:
    return re.sub(r"\w+\.|<class '|'>", "", str(holds))


def _may_hold(rule: ScriptRule, contents: Any, holds: Any) -> bool:
    """Return whether scripted contents can have the type that a phase declares in `holds`."""
    kinds = get_args(holds)
    if get_origin(holds) is UnionType:
        return any(_may_hold(rule, contents, kind) for kind in kinds)
    if isinstance(contents, tuple):
        if get_origin(holds) is not tuple:
            return False
        kinds = kinds[:1] * len(contents) if kinds[-1] is Ellipsis else kinds
        pairs = zip(contents, kinds, strict=False)
        return len(kinds) == len(contents) and all(_may_hold(rule, *pair) for pair in pairs)
    found = term(contents) if isinstance(contents, str) else None
    if found is None:
        return holds is int
    if contents in ("same", "twin") and rule.does == "send":
        return False
    if found[0] == "message":
        return bool(getattr(holds, "__name__", "") == found[1]["phase"])
    allowed = {"none": (None, NoneType), "nil": (bytes,), "certificate": (Certificate,)}
    return contents == "same" or holds in allowed.get(
        contents, allowed.get(found[0], (bytes, Block))
    )
