"""Check the user's own classes in a scenario. Checking executes the code of their files."""

from __future__ import annotations

import ast
import inspect
import os
from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from pathlib import Path
from typing import Any

from sim.attacks.base import ValidatorAttack
from sim.faults.base import ValidatorFault
from sim.paths import set_aside
from sim.protocol.dag_rules import DagRules
from sim.protocol.invariant import Invariant
from sim.protocol.policies import ForkRule, QuorumRule, WeightRule
from sim.protocol.rules import AuthorError, Rules
from sim.protocol.words import Certificate, phases_of
from sim.settings.errors import Finding, ScenarioError
from sim.settings.errors import Path as Place
from sim.settings.input_files import InputPath, rename_input
from sim.settings.user_code.imported import check_modules
from sim.settings.user_code.origins import received_folder
from sim.settings.user_code.own import OwnKind, imports, is_own, load, locate_kind, settings_of
from sim.settings.user_code.trust import CodeName, refuse_received
from sim.text import python_text

BASES: Mapping[str, type] = {
    "protocol": Rules,
    "adversaries": ValidatorAttack,
    "faults": ValidatorFault,
    "monitors": Invariant,
    "weights.rule": WeightRule,
    "quorum.rule": QuorumRule,
    "consensus.fork_choice": ForkRule,
}
"""The base class of the user's classes at each key."""
_CLOCK = "reads the real clock: use `self.now_ns` for simulated time, and `self.timer` to wait"
_RANDOMNESS = "differs from run to run: use `self.coin(...)` for seeded random bits"
_FORBIDDEN = dict.fromkeys(("time", "datetime"), _CLOCK) | dict.fromkeys(
    ("random", "secrets", "uuid", "urandom"), _RANDOMNESS
)
_SPEAKING = ("say", "propose", "repeat", "spoke")


def may_hold_class(path: str) -> bool:
    """Return whether the setting at a dotted path lies in or around a user-defined part."""
    return any(f"{path}.".startswith(f"{key}.") or key.startswith(f"{path}.") for key in BASES)


def own_parts(plain: Mapping[str, Any]) -> Iterator[tuple[Place, dict[str, Any]]]:
    """Yield the parts of plain YAML values that name a user-defined class, with their paths."""
    for key in BASES:
        value: Any = plain
        for step in (path := tuple(key.split("."))):
            value = value.get(step) if isinstance(value, Mapping) else None
        for index, part in enumerate(value if isinstance(value, list) else [value]):
            if isinstance(part, dict) and is_own(part.get("kind")):
                yield ((*path, index) if isinstance(value, list) else path), part


def seen_from(folder: Path, plain: Mapping[str, Any]) -> dict[str, Any]:
    """Return plain YAML values for a scenario file in `folder`, with paths relative to it.

    The source of a class from a notebook cell is written into that folder. Raises UntrustedCode for
    received code that the new file would present as the user's own.
    """
    return {key: _seen_from(folder.resolve(), value) for key, value in plain.items()}


def _seen_from(folder: Path, value: Any) -> Any:
    if isinstance(value, dict):
        return seen_from(folder, value)
    if isinstance(value, list):
        return [_seen_from(folder, item) for item in value]
    if isinstance(value, CodeName) and not _stays_received(value):
        refuse_received(value)
    if isinstance(value, OwnKind) and value.is_from_cell:
        folder.mkdir(parents=True, exist_ok=True)
        for name, content in value.sources:
            # The modules that the cell imports are the user's own files, which are never replaced.
            copy = folder / name
            if name == value.file.name and copy.exists() and copy.read_bytes() != content:
                set_aside(copy)
            if not copy.exists():
                copy.parent.mkdir(parents=True, exist_ok=True)
                copy.write_bytes(content)
        return str(value)
    if isinstance(value, OwnKind):
        file = Path(os.path.relpath(value.file.resolve(), folder)).as_posix()
        return f"{file}:{value.rpartition(':')[2]}"
    if isinstance(value, InputPath):
        return rename_input(value, Path(os.path.relpath(value.origin, folder)).as_posix())
    return value


def _stays_received(name: CodeName) -> bool:
    """Return whether a name is that of a file which is received whichever scenario names it."""
    return isinstance(name, OwnKind) and any(
        received_folder(name.file.resolve(), content) for _, content in name.sources[:1]
    )


def check_classes(plain: Mapping[str, Any]) -> tuple[list[Finding], list[ScenarioError]]:
    """Load a scenario's user-defined classes. Return the errors in the YAML and in their files."""
    findings = list[Finding]()
    errors = list[ScenarioError]()
    for path, part in own_parts(plain):
        kind = part["kind"]
        base = BASES[".".join(step for step in path if isinstance(step, str))]
        given = part.get("settings")
        try:
            made = load(kind)
            check_modules(kind)
            if not issubclass(made, base):
                raise ImportError(
                    f"`{kind}` is not a subclass of `{base.__module__}.{base.__name__}`"
                )
            _, wrong = settings_of(made, base, given if isinstance(given, dict) else None)
        except (Exception, SystemExit) as error:
            place = AuthorError.place(error)
            if place is None:
                findings.append(((*path, "kind"), str(error)))
            else:
                message = f"{type(error).__name__}: {getattr(error, 'msg', error)}"
                errors.append(ScenarioError(_display_path(kind, place[0]), *place[1:3], message))
            continue
        findings += [((*path, "settings", *inside), text) for inside, text in wrong]
        findings += [((*path, "kind"), text) for text in _uncalled_methods(made, base)]
        if issubclass(made, Rules):
            findings += [((*path, "kind"), text) for text in _wrong_declarations(made)]
            findings += [((*path, "kind"), text) for text in _wrong_lanes(made)]
            findings += [((*path, "kind"), text) for text in _missing_votes(made)]
            errors += [
                ScenarioError(_display_path(kind, file), node.lineno, node.col_offset + 1, text)
                for file, node, text in _mistakes(made, locate_kind(kind))
            ]
    return findings, errors


def _missing_votes(made: type[Rules]) -> Iterator[str]:
    """Yield an error if a certified DAG would deliver its blocks without any certificate."""
    if issubclass(made, DagRules) and made.certified_by and made.received is DagRules.received:
        yield (
            f"`{made.__name__}` sets `certified_by` but never votes: define `received`, or "
            "subclass `sim.protocol.baselines.narwhal.Narwhal`"
        )


def _display_path(kind: str, name: str) -> str:
    """Return the path of one of a kind's files, as its author would open it."""
    return os.path.relpath(kind.file.with_name(name)) if isinstance(kind, OwnKind) else name


def _uncalled_methods(made: type, base: type) -> Iterator[str]:
    """Yield an error for each method that would never be called, due to its name or signature."""
    called = {n: f for n, f in inspect.getmembers(base, inspect.isfunction) if n[0] != "_"}
    own = {n: f for n, f in inspect.getmembers(made, inspect.isfunction) if n[0] != "_"}
    untouched = [name for name in called if own.get(name) is called[name]]
    if len(untouched) == len(called):
        yield f"`{made.__name__}` must define at least one of the methods {', '.join(called)}"
    for name, method in own.items():
        if name not in called:
            for meant in get_close_matches(name, untouched, 1, 0.88):
                yield f"`{made.__name__}.{name}` is never called; did you mean `{meant}`?"
            continue
        wanted = inspect.getfullargspec(called[name])
        try:
            inspect.signature(method).bind(*wanted.args, **dict.fromkeys(wanted.kwonlyargs))
        except TypeError:
            taken = ", ".join(wanted.args + wanted.kwonlyargs)
            yield f"`{made.__name__}.{name}` must accept the arguments ({taken})"


def _wrong_declarations(protocol: type[Rules]) -> Iterator[str]:
    """Yield an error for each mistake in a protocol's declaration of its fault model."""
    name = protocol.__name__
    forgets = protocol.forgets
    if type(protocol.resilience) is not int or protocol.resilience < 1:
        yield f"`{name}.resilience` must be a positive integer, such as 3 for n >= 3f + 1"
    if type(protocol.crash_percent) is not int or not 0 <= protocol.crash_percent < 50:
        yield f"`{name}.crash_percent` must be an integer from 0 to 49"
    if type(protocol.quorum_percent) is not int or not 0 <= protocol.quorum_percent <= 100:
        yield f"`{name}.quorum_percent` must be an integer from 0 to 100"
    if type(protocol.crash_resilience) is not int or protocol.crash_resilience < 0:
        yield f"`{name}.crash_resilience` must be an integer, such as 2 for n >= 3f + 2c + 1"
    if not isinstance(protocol.byzantine, bool | None):
        yield f"`{name}.byzantine` must be True or False"
    if protocol.reconfigurable and not protocol.chained:
        yield f"`{name}.reconfigurable` requires a chain: DAG blocks have no common height"
    leaders = protocol.honest_leaders
    if leaders is not None and (type(leaders) is not int or not 1 <= leaders <= 30):
        yield f"`{name}.honest_leaders` must be an integer from 1 to 30"
    bounds = [
        "timer_base",
        *(each for each in settings_of(protocol, Rules, None)[0] if each.endswith("_ns")),
    ]
    if protocol.synchrony not in (None, *bounds):
        known = " or ".join(f'"{each}"' for each in bounds)
        yield f"`{name}.synchrony` must specify the delay bound: {known}, or a new `_ns` setting"
    if not isinstance(forgets, tuple | list):
        yield f'`{name}.forgets` must be a tuple, such as `("lock",)`'
        return
    for lost in forgets:
        if isinstance(lost, str) and not hasattr(protocol, lost):
            yield f"`{name}.forgets` lists `{lost}`, so the class must define its reset value"
        elif not isinstance(lost, str) and lost not in phases_of(protocol):
            yield f"`{name}.forgets` can contain only attribute names and phases, not {lost!r}"


def _wrong_lanes(protocol: type[Rules]) -> Iterator[str]:
    """Yield an error if `lane_phases` holds anything but phases, or does not match `upon_lanes`."""
    name = protocol.__name__
    phases = protocol.lane_phases
    known = phases_of(protocol)
    has_rules = protocol.upon_lanes is not Rules.upon_lanes
    if not isinstance(phases, tuple | list) or any(phase not in known for phase in phases):
        yield f"`{name}.lane_phases` must be a tuple of phases, such as `(Car, Stored)`"
    elif phases and not has_rules:
        yield f"`{name}.lane_phases` requires rules for these phases in `upon_lanes`"
    elif has_rules and not phases:
        yield f"`{name}.upon_lanes` is never called: list its phases in `lane_phases`"


def _mistakes(protocol: type[Rules], kind: OwnKind) -> Iterator[tuple[str, Any, str]]:
    """Yield the file, node and message of each mistake that a protocol's source text shows."""
    trees = {
        file: ast.parse(python_text(text)) for file, text in kind.sources if file.endswith(".py")
    }
    for file, tree in trees.items():
        for line, parts in imports(tree):
            for name in [part for part in parts if part in _FORBIDDEN][:1]:
                yield file, line, f"`{name}` {_FORBIDDEN[name]}"
    classes = {}
    sent = {}
    read = set()
    spoken_at = set()
    for file, node in [(file, node) for file, tree in trees.items() for node in ast.walk(tree)]:
        match node:
            case ast.ClassDef(name=name):
                classes[name] = (file, node)
            case ast.Call(ast.Name("hash" | "id" as name)):
                yield file, node, f"`{name}` {_RANDOMNESS}"
            case ast.Attribute(ast.Name("os" | "np" | "numpy"), "random" | "urandom" as name):
                yield file, node, f"`{name}` {_RANDOMNESS}"
            case ast.Call(ast.Attribute(attr=act), [ast.Name() as phase, *_]) if act in _SPEAKING:
                sent[phase.id] = (file, node)
                if not any(each.arg == "proof" for each in node.keywords):
                    # With a proof, the message may only serve to forward that proof.
                    spoken_at.add(phase)
            case ast.Name(id=name) | ast.Attribute(attr=name) if node not in spoken_at:
                read.add(name)
    # A message that holds a certificate delivers it, whether or not a rule reads the message.
    for name in [each.__name__ for each in phases_of(protocol) if each.holds is not Certificate]:
        if name in sent and name in classes and name not in read:
            message = f"`{name}` is sent, but no rule reads it: use `self.said({name}, ...)`"
            yield *sent[name], message
    if protocol.__bases__ == (Rules,) and protocol.__name__ in classes:
        if protocol.upon is Rules.upon:
            yield *classes[protocol.__name__], "must define its rules in the method `upon`"
        elif "commit" not in read:
            yield *classes[protocol.__name__], "no rule calls `self.commit`, so nothing commits"
