"""Scenarios as Python values: load one, derive variants from it, display it and save it."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping, Sequence
from copy import deepcopy
from dataclasses import fields
from pathlib import Path
from typing import Any, Literal

from sim.analysis.card import Card, Displayed, title_of
from sim.attacks.kinds import Attack
from sim.faults.kinds import AnyFault
from sim.paths import user_path
from sim.scenario import model
from sim.scenario.formats.filling import leave_out_defaults
from sim.scenario.loading import load, received, removal
from sim.scenario.loading.own import seen_from
from sim.scenario.notes.outline import outline, size_of
from sim.scenario.notes.warnings import warnings_of
from sim.settings.document import yaml_text
from sim.settings.errors import ScenarioErrors
from sim.settings.fields import kinds_of, to_plain

__all__ = ["Scenario", "load_scenario"]


class Scenario(model.Scenario, Displayed):
    """A validated, immutable scenario. Create one with `load_scenario`.

    Methods that modify a scenario return a new one, which is validated like a file;
    `ScenarioErrors` lists every problem. Settings are attributes with the unit in their name:
    `scenario.duration_ns`, `scenario.validators.count`.

    Values may be NumPy numbers and arrays, ranges, paths and `timedelta`s, but a bare number is not
    accepted as a duration or a share. The `stake` from `sim.worst` and the `headroom` from
    `sim.capacity` are `sim.Share`s and can be passed in directly.

    A class from a notebook cell or script is copied to a file such as `cell_1a2b3c4d.py`, along
    with the functions, classes, imports and plain constants that it uses. Workers execute that
    file, runs store it, and `save` writes it next to the scenario. A class that uses other session
    state, such as a frame, is rejected. The plain `python` prompt may not retain a class's source.
    Single-file modules of your own that it imports are copied too, but not packages.

    An imported module must match its source file. If the file is newer than this process,
    validation executes it again, so importing it should have no side effects.
    """

    __slots__ = ()

    def set(self, changes: Mapping[str, Any] | None = None, /, **keys: Any) -> Scenario:
        """Return a copy with some settings overridden, like `--set` on the command line.

        `changes` maps dotted paths to values: `{"quorum.initial_level": 1, "faults.0.at": "3 s"}`.
        Top-level keys may be keyword arguments: `set(duration="20 s", seed=2)`. A dict or a list
        replaces the whole setting at its path, and None restores the default or disables an
        optional feature. A custom protocol may be given as a class: `set(protocol=Mine)`. An
        overridden setting is removed from the sweep.
        """
        given = {**(changes or {}), **keys}
        return _api_scenario(load.from_values(removal.before_changes(self, given), given))

    def with_attack(self, kind: str | type, **settings: Any) -> Scenario:
        """Return a copy with an attack appended to `adversaries`.

        `settings` are the attack's keys, as in a file:
        `with_attack("silent", nodes={"stake": "20 %"}, start="2 s")`. Write `from_` for the key
        `from`. The command `creto-sim explain adversaries` lists the kinds and their keys. `kind`
        may also be a custom class from a notebook cell or a module.
        """
        return self._with_item("adversaries", kind, settings)

    def with_fault(self, kind: str | type, **settings: Any) -> Scenario:
        """Return a copy with a fault appended to `faults`.

        `settings` are the fault's keys, as in a file:
        `with_fault("crash", nodes={"count": 2}, at="2 s", until="5 s")`. Write `from_` for the key
        `from`. The command `creto-sim explain faults` lists the kinds and their keys. `kind` may
        also be a custom class.
        """
        return self._with_item("faults", kind, settings)

    def with_sweep(
        self,
        axes: Mapping[str, Iterable[Any]],
        *,
        replicates: int | None = None,
        design: Literal["grid", "zip", "sobol"] = "grid",
        names: Iterable[str] | Mapping[str, Iterable[str]] | None = None,
    ) -> Scenario:
        """Return a copy that sweeps some settings, replacing any existing sweep.

        `axes` maps dotted paths to their values: `{"quorum.initial_level": [0, 1, 2]}`. A `grid`
        runs every combination, `zip` pairs the lists element by element, and `sobol` samples each
        setting between two bounds. `replicates` is the number of runs per point; None keeps the
        scenario's own. Empty `axes` give a scenario without a sweep. `names` are as for
        `sim.sweep`.
        """
        if design == "grid" and len(axes) == 1 and not isinstance(names, Mapping | None):
            names = dict.fromkeys(axes, names)
        named = {} if names is None else {"names": names}
        changes: dict[str, Any] = {"sweep": {design: axes, **named} if axes else None}
        return self.set(changes if replicates is None else changes | {"replicates": replicates})

    def without(self, *paths: str) -> Scenario:
        """Return a copy without some sections or items: `"agents"`, `"faults.0"`, `"sweep"`.

        Expectations, faults, attacks and sweep axes that depend on a removed item are removed with
        it. For example, removing the last attack drops the expectation that offenders are slashed.
        A removed setting reverts to its default, and an optional feature is disabled.
        """
        return _api_scenario(load.from_values(removal.without(self, paths)))

    def to_dict(self) -> dict[str, Any]:
        """Return all settings, defaults included, as a dict that `load_scenario` accepts."""
        plain: dict[str, Any] = to_plain(self)
        return plain

    def save(self, path: str | os.PathLike[str]) -> Path:
        """Write all settings, defaults included, to a YAML file, and return its path.

        An existing file is overwritten. Paths to other files are written relative to the new file,
        which may change the scenario's digest. Saving does not make received code your own: a
        Python file stays in its sender's folder, and a module or a command raises a RunError unless
        the scenario was loaded with `trust=True`.
        """
        file = user_path(path)
        plain = seen_from(file.parent, to_plain(self))
        file.write_text(yaml_text(plain), encoding="utf-8", newline="\n")
        return file

    def _with_item(self, section: str, kind: str | type, settings: Mapping[str, Any]) -> Scenario:
        """Return the scenario with one more entry in the list `section`."""
        item = {"kind": kind, **{key.removesuffix("_"): value for key, value in settings.items()}}
        plain = to_plain(self)
        changes = {section: [*plain[section], item]}
        if self.sweep is not None:
            # Restating the earlier items must not pin them, and every point gets the new one.
            changes["sweep"] = sweep = plain["sweep"]
            for axes in (sweep.get(design, {}) for design in ("grid", "zip")):
                if section in axes:
                    lists = (each if isinstance(each, list) else [] for each in axes[section])
                    axes[section] = [[*each, item] for each in lists]
        try:
            return self.set(changes)
        except ScenarioErrors as errors:
            if section == "adversaries" and kind in kinds_of(AnyFault):
                errors.add_note(f"`{kind}` is a fault: use with_fault")
            elif section == "faults" and kind in kinds_of(Attack):
                errors.add_note(f"`{kind}` is an attack: use with_attack")
            raise

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, model.Scenario):
            return NotImplemented
        unstated = {"defaulted": None}
        return _field_values(self) | unstated == _field_values(other) | unstated

    def __hash__(self) -> int:
        return hash(self.digest)

    def __repr__(self) -> str:
        events = [
            f"{label}: {', '.join(dict.fromkeys(item.kind for item in items))}"
            for label, items in (("attacks", self.adversaries), ("faults", self.faults))
            if items
        ]
        return f"<Scenario {self.name}: {'; '.join([size_of(self, needs=False), *events])}>"

    def card(self) -> Card:
        """Return the summary card that a notebook displays."""
        lines = {"question": [self.question], **outline(self)}
        return Card(
            title=title_of(self),
            warnings=[("warning", warning) for warning in warnings_of(self)],
            lines=[(label, "\n".join(texts)) for label, texts in lines.items() if texts],
            footer=f"name: {self.name}, digest: {self.digest[:8]}",
        )


def load_scenario(
    path: str | os.PathLike[str] | Mapping[str, Any] | model.Scenario,
    overrides: Sequence[str] | Mapping[str, Any] = (),
    seed: int | None = None,
    replicates: int | None = None,
    *,
    run_code: bool = True,
    trust: bool = False,
) -> Scenario:
    """Load and validate a scenario from a file, a shipped name or a dict.

    Args:
        path: The path of a YAML file, a name that `creto-sim list` shows (`"threats/eclipse"`), a
            dict with the keys of a file, or a scenario. It needs `validators.count` or
            `validators.file`, which may be a data frame.
        overrides: Settings to override, as a dict of dotted paths and values or as `"a.b.c=value"`
            strings.
        seed: Overrides the scenario's seed.
        replicates: Overrides the scenario's number of replicates.
        run_code: Whether to validate the scenario's custom classes, which executes their files.
        trust: Whether the code that comes from somebody else's result may run. Without it, running
            such a scenario, or one derived from it, raises a RunError that lists the code.

    Raises:
        ScenarioErrors: A ValueError that lists every problem in the scenario.
        FileNotFoundError: If there is no such file or name.
    """
    if trust:
        loaded = deepcopy(load_scenario(path, overrides, seed, replicates, run_code=run_code))
        received.release(loaded)
        return loaded
    if isinstance(path, model.Scenario):
        if not overrides and seed is None and replicates is None:
            return _api_scenario(path)
        texts = [overrides] if isinstance(overrides, str) else overrides
        plain = to_plain(path)
        leave_out_defaults(path, plain, [text.partition("=")[0] for text in texts])
        path = plain
    if isinstance(path, Mapping):
        return _api_scenario(load.from_values(path, overrides, seed, replicates, run_code=run_code))
    assert not isinstance(path, model.Scenario)
    return _api_scenario(load.load_scenario(path, overrides, seed, replicates, run_code=run_code))


def _field_values(scenario: model.Scenario) -> dict[str, Any]:
    return {item.name: getattr(scenario, item.name) for item in fields(scenario)}


def _api_scenario(scenario: model.Scenario) -> Scenario:
    return scenario if isinstance(scenario, Scenario) else Scenario(**_field_values(scenario))
