"""Loads a scenario: reads its file and its parents, applies overrides, and checks the result.

This module handles `extends` and `--set`, and finds the place in a file of every error. The meaning
of the settings is in `model` and `rules`.
"""

from __future__ import annotations

import os
import typing
from collections.abc import Mapping, Sequence
from pathlib import Path as FilePath
from typing import Any, TypeAlias

from sim.faults.base import OwnFault
from sim.record.migrations.defaults import OF_KINDS
from sim.record.migrations.scenarios import migrate, plain_values
from sim.scenario.files.placing import complete_validators
from sim.scenario.formats.defaults import SWITCHES
from sim.scenario.loading import library, own, received
from sim.scenario.loading.inputs import ScenarioFileName, attach_extracts, read_files
from sim.scenario.loading.marking import code_nodes, mark_node
from sim.scenario.loading.naming import own_name
from sim.scenario.loading.pinning import enclosing_axes, pin_axes
from sim.scenario.loading.run_folders import LATEST, manifest_of, resolve_latest
from sim.scenario.loading.settle import AmbiguityResolver, node_at, normalise_tree
from sim.scenario.model import DURATION_NS, Scenario, checked_points, own_class_findings, validate
from sim.scenario.sections.sweep import LEFT_OUT, MAX_POINTS
from sim.scenario.sections.validators import GOVERNMENT_REGIONS, MAX_AGENT_REGIONS, Validators
from sim.settings.document import (
    MAX_CHARACTERS,
    REFUSED,
    NullValue,
    RefusedValue,
    SourcePlace,
    YamlNode,
    read_document,
    read_value,
    refuse_unsettled,
)
from sim.settings.errors import Finding, Key, Path, ScenarioError, ScenarioErrors
from sim.settings.fields import is_settings, item_of, without_none
from sim.settings.quantities import DURATION, QuantityError
from sim.settings.reading import MISSING, read_fields
from sim.settings.user_code.origins import is_own_run
from sim.settings.user_code.trust import CodeName, is_trusting, received_from
from sim.settings.values import tree_of
from sim.settings.variants import stale_defaults
from sim.text import TextError, read_text

__all__ = ["Scenario", "ScenarioError", "ScenarioErrors", "load_scenario"]

MAX_PARENTS = 16
NOT_INHERITED = ("name", "title", "question", "sweep", "defaulted")
"""Keys that a scenario does not inherit through `extends`."""
_GIVEN_BY_FILE = ("count", "placement", "stake")
"""Keys of `validators` that give way to a `file` in a child scenario or in an override."""
Overrides: TypeAlias = Sequence[str] | Mapping[str, Any]
"""Texts of the form `a.b.c=value`, or values by dotted path, where None removes a setting."""
_IN_PYTHON = SourcePlace("<scenario>", 0, 0)
_SET_IN_PYTHON = SourcePlace("--set", 0, 0)


def scenario_of(scenario: Scenario | str | os.PathLike[str] | Mapping[str, Any]) -> Scenario:
    """Return a scenario as it is, or load one from a path, a name or a dict."""
    if isinstance(scenario, Mapping):
        return from_values(scenario)
    return scenario if isinstance(scenario, Scenario) else load_scenario(scenario)


def load_scenario(
    path: str | os.PathLike[str],
    overrides: Overrides = (),
    seed: int | None = None,
    replicates: int | None = None,
    *,
    run_code: bool = True,
) -> Scenario:
    """Load, resolve and check the scenario at `path`, or the one of that name (`library.find`).

    `overrides` are applied in order and checked as if they stood in the file. `seed` and
    `replicates` replace those of the file. An override may shorten `duration` so that the run ends
    before some events of the file (`Scenario.fallen_away`).

    Raises ScenarioErrors with everything that is wrong, and OSError if the file cannot be read.
    Checking user-defined classes runs their code. That check is skipped if `run_code` is false, and
    for the scenario of a stored run. Code from somebody else's result is marked as received.
    """
    path = os.path.expanduser(path)
    if (given := FilePath(path)).parent.name == LATEST:
        path = resolve_latest(given.parent) / given.name
    file = os.fspath(path if os.path.lexists(path) else library.find(os.fspath(path)))
    errors: list[ScenarioError] = []
    root = _read(file, (), errors)
    if root is None:
        raise ScenarioErrors(errors)
    return _resolve_tree(root, file, errors, overrides, seed, replicates, run_code)


def stored_values(file: FilePath) -> Scenario:
    """Return the scenario that a result has stored, without applying rules or executing code.

    Its tables come from their extracts, where the result has them. Raises ScenarioErrors, OSError.
    """
    errors: list[ScenarioError] = []
    if (root := _read(str(file), (), errors)) is None:
        raise ScenarioErrors(errors)
    return _resolve_tree(root, str(file), errors, (), None, None, False, is_opening=True)


def from_values(
    values: Mapping[str, Any],
    overrides: Overrides = (),
    seed: int | None = None,
    replicates: int | None = None,
    *,
    run_code: bool = True,
) -> Scenario:
    """Resolve and check a scenario given as Python values, as `load_scenario` does for a file.

    Paths among the values are relative to the working folder.
    """
    errors: list[ScenarioError] = []
    root = _apply_extends(tree_of(values, _IN_PYTHON, errors), _IN_PYTHON.file, (), errors)
    return _resolve_tree(root, _IN_PYTHON.file, errors, overrides, seed, replicates, run_code)


def _resolve_tree(
    root: YamlNode,
    path: str,
    errors: list[ScenarioError],
    overrides: Overrides,
    seed: int | None,
    replicates: int | None,
    run_code: bool,
    *,
    is_opening: bool = False,
) -> Scenario:
    """Apply the overrides to a tree and return its scenario. Raises ScenarioErrors."""
    assert isinstance(root.content, dict)
    stated = root.content.get("duration")
    if stated is None or isinstance(stated.content, NullValue):
        stated = YamlNode(root.place, DURATION.format(DURATION_NS))
    extra = [] if isinstance(overrides, Mapping) else list(overrides)
    extra = [overrides] if isinstance(overrides, str) else extra
    extra += [f"seed={seed}"] if seed is not None else []
    extra += [f"replicates={replicates}"] if replicates is not None else []
    for key, value in overrides.items() if isinstance(overrides, Mapping) else ():
        node = None if value is None else tree_of(value, _SET_IN_PYTHON, errors, (key,))
        _put(root, key, node, _SET_IN_PYTHON, errors)
    for rank, override in enumerate(extra, 1):
        _override(root, override, rank, errors)
    normalise_tree(root, errors, whole=True)
    refuse_unsettled(root, errors)
    read_files(root, path)
    if is_opening:
        attach_extracts(root, FilePath(path).parent)
    for node in code_nodes(root) if run_code and is_trusting() else ():
        mark_node(node, None)
    held = [] if run_code else _hold_code(root, path)
    _own_keys(root, FilePath(path), errors)
    scenario, found = _check_tree(root, errors, with_rules=not is_opening)
    is_set = root.content.get("duration", stated) is not stated
    if found and is_set and all(error.file != "--set" for error in found):
        root.content.setdefault("shortened_from", stated)
        scenario, found = _check_tree(root, errors)
    elif found and is_set:
        # Events that the shorter duration cuts off must not be reported beside the real errors.
        root.content.setdefault("shortened_from", stated)
        still = _check_tree(root, errors)[1]
        found = [error for error in found if error.file == "--set" or error in still]
    for name in held:
        name.received_from = None
    is_marked = any(received_from(node.content) for node in code_nodes(root))
    if run_code and not is_marked and not _is_stored(FilePath(path)):
        found += _own_errors(root, None if found else scenario)
    if found or scenario is None:
        raise ScenarioErrors(sorted(found, key=_file_order(path)))
    if is_marked and _is_stored(FilePath(path)) and not overrides and "extends" not in root.keys:
        # Up to 0.8, a run's signature covers the names of its code only through this digest.
        manifest = manifest_of(FilePath(path).parent) or {}
        if is_own_run(manifest) and manifest["scenario"]["digest"] == scenario.digest:
            received.release(scenario)
    return scenario


def name_in(file: FilePath) -> str:
    """Return the name of the scenario in a file, even if the scenario has errors."""
    root = _read(str(file), (), [])
    stated = root.content.get("name") if root and isinstance(root.content, dict) else None
    return stated.content if stated and isinstance(stated.content, str) else own_name(file.stem)


def stated_values(file: FilePath, overrides: Sequence[str] = ()) -> dict[str, Any]:
    """Return what a valid file, its parents and some overrides state, without any default."""
    root = _read(str(file), (), [])
    assert root is not None
    for rank, override in enumerate(overrides, 1):
        _override(root, override, rank, [])
    return dict(plain_values(root))


def _is_stored(path: FilePath) -> bool:
    return path.name == "scenario.yaml" and path.with_name("manifest.json").exists()


def _hold_code(root: YamlNode, path: str) -> list[CodeName]:
    """Mark the user's own code as if it were received, and return it to be released later.

    Some rules ask a class about itself, which would execute it.
    """
    free = (node for node in code_nodes(root) if not received_from(node.content))
    return [mark_node(node, FilePath(path)) for node in free]


def _own_errors(root: YamlNode, scenario: Scenario | None) -> list[ScenarioError]:
    """Return the errors in user-defined classes, at every point of the sweep if there is one."""
    axes = scenario.sweep.axes if scenario and scenario.sweep else ()
    varies = scenario and any(own.may_hold_class(path) for path, _ in axes)
    plains = scenario.plain_points() if scenario and varies else [root.plain()]
    found = map(own.check_classes, plains)
    errors = [error for findings, in_files in found for error in _locate(root, findings) + in_files]
    if errors or scenario is None:
        return errors
    has_own_faults = any(isinstance(fault, OwnFault) for fault in scenario.faults)
    if not (varies or has_own_faults or scenario.weights.rule):
        return []
    broken = (each for point in scenario.points() for each in own_class_findings(point.scenario))
    return _locate(root, list(dict.fromkeys(broken)))


def _check_tree(
    root: YamlNode, earlier: list[ScenarioError], *, with_rules: bool = True
) -> tuple[Scenario | None, list[ScenarioError]]:
    """Return the scenario of a tree, and all errors: the `earlier` ones and its own."""
    assert isinstance(root.content, dict)
    scenario, findings = validate(root.plain(), with_rules=with_rules)
    if "extends" in root.content:
        # A key that is missing here may be in the parent that could not be read.
        findings = [
            (path, message)
            for path, message in findings
            if path != ("extends",) and not message.endswith(MISSING)
        ]
    errors = earlier + _locate(root, findings)
    if with_rules and scenario is not None and not errors and scenario.sweep is not None:
        errors += _sweep_errors(root, scenario)
    return scenario, errors


def _file_order(path: str) -> Any:
    """Order errors: the file itself, then its parents, then overrides, each by place."""
    return lambda error: (error.file == "--set", error.file != path, error.rank())


def _read(file: str, children: tuple[str, ...], errors: list[ScenarioError]) -> YamlNode | None:
    """Return a file's tree with what it inherits. Raises OSError if the file cannot be opened."""
    try:
        text = read_text(file, MAX_CHARACTERS)
    except TextError as error:
        errors += [
            ScenarioError(file, flaw.line, flaw.column, flaw.message) for flaw in error.flaws
        ]
        return None
    root = read_document(text, ScenarioFileName.of(file, children), errors)
    if root is None:
        return None
    if not isinstance(root.content, dict):
        errors.append(root.place.error("expected a map of settings"))
        return None
    migrate(root, FilePath(file), text)
    return _apply_extends(root, file, children, errors)


def _apply_extends(
    root: YamlNode, file: str, children: tuple[str, ...], errors: list[ScenarioError]
) -> YamlNode:
    """Return a tree completed from the scenario that it extends. `children` extend it in turn."""
    assert isinstance(root.content, dict)
    # JSON files name their schema, and YAML files keep values for aliases under `x-` keys.
    root.content = {
        key: node
        for key, node in root.content.items()
        if key != "$schema" and not key.startswith("x-")
    }
    normalise_tree(root, errors, whole=False)
    extends = root.content.get("extends")
    if extends is None or isinstance(extends.content, RefusedValue):
        return root
    parent = _parent(extends, file, (*children, file), errors)
    if parent is None:
        root.content["extends"] = YamlNode(extends.place, REFUSED)
        return root
    del root.content["extends"]
    assert isinstance(parent.content, dict)
    inherited = {key: node for key, node in parent.content.items() if key not in NOT_INHERITED}
    return _merge_trees(root, YamlNode(parent.place, inherited, parent.keys), Scenario)


def _merge_trees(child: YamlNode, parent: YamlNode, annotation: Any) -> YamlNode:
    """Return the child's tree completed from the parent's, without changing either.

    Maps of settings merge key by key. A list, a union or a placement is one value, and replaces the
    parent's.
    """
    annotation = without_none(annotation)
    mergeable = is_settings(annotation) or typing.get_origin(annotation) is dict
    if not (mergeable and isinstance(child.content, dict) and isinstance(parent.content, dict)):
        return child
    content = dict(parent.content)
    file = child.content.get("file") if annotation is Validators else None
    if file is not None and not isinstance(file.content, NullValue):
        content = {key: node for key, node in content.items() if key not in _GIVEN_BY_FILE}
    for key, node in child.content.items():
        if key in content:
            content[key] = _merge_trees(node, content[key], item_of(annotation, key))
        else:
            content[key] = node
    return YamlNode(child.place, content, parent.keys | child.keys)


def _parent(
    extends: YamlNode, file: str, family: tuple[str, ...], errors: list[ScenarioError]
) -> YamlNode | None:
    if not isinstance(extends.content, str):
        errors.append(extends.place.error("`extends` must be a single file or scenario name"))
        return None
    path = os.path.join(os.path.dirname(file), os.path.expanduser(extends.content))
    path = os.path.normpath(path)
    seen = [os.path.realpath(member) for member in family]
    is_name = not os.path.isfile(path) and not path.endswith((".yaml", ".yml"))
    if is_name and (named := library.named_parents(extends.content, FilePath(file).parent)):
        # A file may be called like the shipped scenario that it extends.
        path = str(next((each for each in named if os.path.realpath(each) not in seen), named[0]))
    elif is_name and not os.path.exists(path):
        meant = library.suggestion(extends.content)
        errors.append(extends.place.error(f"`{extends.content}`: no such scenario{meant}"))
        return None
    if os.path.realpath(path) in seen:
        errors.append(extends.place.error(f"`{extends.content}` creates an `extends` cycle"))
        return None
    if len(family) > MAX_PARENTS:
        errors.append(
            extends.place.error(f"`extends` is nested more than {MAX_PARENTS} levels deep")
        )
        return None
    try:
        return _read(path, family, errors)
    except OSError as error:
        reason = error.strerror or "cannot be read"
        errors.append(extends.place.error(f"`{extends.content}`: {reason}"))
        return None


def _own_keys(root: YamlNode, path: FilePath, errors: list[ScenarioError]) -> None:
    """Fill in the defaults that depend on the file or on another section."""
    assert isinstance(root.content, dict)
    if "name" not in root.content:
        root.content["name"] = YamlNode(root.place, own_name(path.stem))
    agents = root.content.get("agents")
    if agents and isinstance(agents.content, dict) and "placement" not in agents.content:
        regions = _validators_regions(root.content) or GOVERNMENT_REGIONS.regions
        agents.content["placement"] = tree_of(regions, agents.place, errors)


def _validators_regions(sections: Mapping[str, YamlNode]) -> Sequence[str]:
    """Return the regions that the validators' `placement` or `file` names, if that is valid."""
    plain = {key: sections[key].plain() for key in ("network", "validators") if key in sections}
    stated = plain.get("validators")
    if not isinstance(stated, dict):
        return ()
    delays = network.get("delays") if isinstance(network := plain.get("network"), dict) else None
    if "file" in stated or (isinstance(delays, dict) and delays.get("kind") == "graph"):
        valid = read_fields(Scenario, plain)[0]
        complete_validators(plain, valid)
        regions = valid["validators"].placement.regions if "validators" in valid else ()
        return regions[:MAX_AGENT_REGIONS]  # A rule refuses more, and says why.
    named = stated.get("placement")
    return (
        [name for name in named if isinstance(name, str)] if isinstance(named, dict | list) else ()
    )


def _override(root: YamlNode, override: str, rank: int, errors: list[ScenarioError]) -> None:
    path, equals, text = override.partition("=")
    place = SourcePlace("--set", rank, 1)
    if not equals or not path:
        errors.append(place.error(f"`{override}` is not of the form `a.b.c=value`"))
        return
    value = read_value(text, rank, len(path) + 1, errors)
    if value is not None:
        _put(root, path, None if isinstance(value.content, NullValue) else value, place, errors)


def _drop_stated_validators(root: YamlNode) -> None:
    """Remove the keys that a file of validators replaces, unless an override has set them."""
    section = root.content.get("validators") if isinstance(root.content, dict) else None
    if section is not None and isinstance(section.content, dict):
        section.content = {
            key: node
            for key, node in section.content.items()
            if key not in _GIVEN_BY_FILE or node.place.file == "--set"
        }


def _switches_off(root: YamlNode, names: list[str]) -> bool:
    """Return whether a null at a path switches off a default that the scenario would have."""
    assert isinstance(root.content, dict)
    section = root.content.get(names[0])
    is_there = section is not None and isinstance(section.content, dict)
    return (is_there or names[0] in ("network", "consensus")) and ".".join(names) in SWITCHES


def _put(
    root: YamlNode,
    path: str,
    value: YamlNode | None,
    place: SourcePlace,
    errors: list[ScenarioError],
    *,
    pins: bool = True,
) -> None:
    """Set the value at a dotted path, or remove it or switch it off if `value` is None.

    With `pins`, the change also holds at every point of the sweep.
    """
    resolver = AmbiguityResolver(root, errors)
    names, annotation = resolver.locate(path.split("."))
    if value is not None and annotation is not None:
        # A later override may lead into this value, and names its keys in their canonical form.
        resolver.settle(value, annotation, tuple(names))
    if value is None and _switches_off(root, names):
        value = YamlNode(place, NullValue("null"))
    if names[0] == "extends":
        errors.append(place.error("`extends` cannot be overridden"))
        return
    if names == ["validators", "file"] and value is not None:
        _drop_stated_validators(root)
    if names[-1] == "kind" and value is not None:
        for key in stale_defaults(Scenario, root.plain(), names[:-1], value.content, OF_KINDS):
            _put(root, ".".join([*names[:-1], key]), None, place, errors, pins=False)
    enclosing = enclosing_axes(root, names) if pins else []
    if pins:
        pin_axes(root, names, value)
    for steps, values in enclosing:
        field = item_of(resolver.locate(steps[:-1])[1], steps[-1])
        # A point that switches an optional part off has no setting to override.
        is_optional = field is None or field != without_none(field)
        options = [each for each in values if each.content != LEFT_OUT or not is_optional]
        if all(isinstance(option.content, dict | list) for option in options):
            for option in options:
                _write(option, path, names[len(steps) :], value and value.copy(), place, errors)
        else:
            whole = ".".join(steps)
            message = f"cannot set `{path}`, because a sweep point replaces `{whole}`"
            errors.append(place.error(f"{message}; set all of `{whole}` instead"))
    # Outside the sweep, a swept section may be absent, or of a kind that lacks the key.
    if all(annotation and node_at(root, steps) for steps, _ in enclosing):
        _write(root, path, names, value, place, errors, is_known=annotation is not None)


def _write(
    at: YamlNode,
    path: str,
    names: list[str],
    value: YamlNode | None,
    place: SourcePlace,
    errors: list[ScenarioError],
    *,
    is_known: bool = True,
) -> None:
    """Set or remove the value that `names` lead to. `path` is the override's key, for errors."""
    for index, name in enumerate(names):
        if isinstance(at.content, NullValue):
            at.content = {}
        content: Any = at.content
        if isinstance(content, dict):
            step: str | int = name
        elif isinstance(content, list) and name.isdecimal() and int(name) < len(content):
            step = int(name)
        else:
            errors.append(place.error(f"invalid path `{path}`: there is no `{name}`"))
            return
        is_new = isinstance(content, dict) and name not in content
        if is_new and value is None:
            if not is_known:
                errors.append(place.error(f"`{path}` is not a known setting"))
            return
        if index < len(names) - 1:
            at.keys.setdefault(name, place)
            at = content.setdefault(name, YamlNode(place, {})) if is_new else content[step]
        elif value is None:
            del content[step]
        else:
            content[step] = value
            at.keys[name] = place


def _locate(root: YamlNode, findings: list[Finding]) -> list[ScenarioError]:
    """Return findings as errors with places. Those inside a value that was refused are dropped."""
    placed = []
    for path, message in findings:
        place = _place(root, path)
        if place is not None:
            name = ".".join(str(step) for step in path)
            placed.append(place.error(f"{name}: {message}" if name else message))
    return placed


def _place(root: YamlNode, path: Path) -> SourcePlace | None:
    """Return the place of the value or key at `path`, or else that of the nearest map around it."""
    at = root
    place = root.place
    for step in path:
        content = at.content
        if isinstance(content, dict) and isinstance(step, Key):
            return at.keys.get(step, place)
        if isinstance(content, dict) and step in content:
            place = at.keys.get(str(step), place)
            at = content[str(step)]
        elif isinstance(content, list) and isinstance(step, int) and step < len(content):
            at = content[step]
            place = at.place
        else:
            return place
        if isinstance(at.content, RefusedValue):
            return None
        if not isinstance(at.content, dict):
            place = at.place
    return place


def _sweep_errors(root: YamlNode, scenario: Scenario) -> list[ScenarioError]:
    """Check every point of a sweep. An error in a varied setting is placed at its value."""
    assert scenario.sweep is not None
    assert isinstance(root.content, dict)
    sweep = scenario.sweep
    kind = next(kind for kind in ("grid", "zip", "sobol") if hasattr(sweep, kind))
    place = _place(root, ("sweep", kind))
    assert place is not None
    if kind == "zip" and any(len(values) != sweep.size for _, values in sweep.axes):
        return [place.error("sweep.zip: all lists must have the same length")]
    if sweep.size > MAX_POINTS:
        return [place.error(f"sweep: {sweep.size} points exceed the limit of {MAX_POINTS}")]
    try:
        _, wrong = checked_points(scenario)
    except QuantityError as error:
        return [place.error(f"sweep: {error}")]
    axes = [("sweep", kind, path) for path, _ in sweep.axes]
    ranks = list(sweep.indices())
    mistakes: dict[tuple[SourcePlace, Path, str], list[tuple[int, str]]] = {}
    for index, paths, findings in wrong:
        # Values drawn from a range have no place of their own, so they take that of the range.
        pairs = zip(axes, ranks[index], strict=True)
        nodes: list[Path] = [axis if kind == "sobol" else (*axis, rank) for axis, rank in pairs]
        for path, message in findings:
            where = _swept_place(root, path, paths, nodes) or place
            same = "" if kind == "sobol" else message
            mistakes.setdefault((where, path, same), []).append((index, message))
    errors = []
    for (where, path, _), [(index, message), *others] in mistakes.items():
        more = f" and {len(others):,} more" if others else ""
        errors.append(where.error(f"point {index}{more}: {'.'.join(map(str, path))}: {message}"))
    return errors


def _swept_place(
    root: YamlNode, path: Path, paths: list[Path], nodes: list[Path]
) -> SourcePlace | None:
    """Return the place in the sweep of a finding at `path`. `nodes` lead to the point's values."""
    for swept, node in zip(paths, nodes, strict=True):
        if path and isinstance(path[-1], Key) and swept[: len(path)] == path:
            # The name of the setting is wrong, whatever its value.
            return _place(root, (*node[:2], Key(node[2])))
        if path[: len(swept)] == swept:
            return _place(root, (*node, *path[len(swept) :]))
    for swept, node in zip(paths, nodes, strict=True):
        if path[:1] == swept[:1]:
            return _place(root, node)
    return None
