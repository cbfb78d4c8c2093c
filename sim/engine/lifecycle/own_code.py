"""Check a scenario's user-defined code, and keep its state from leaking between replicates."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager, suppress
from copy import deepcopy
from types import BuiltinMethodType, MethodWrapperType, ModuleType

from sim.record.folder.runs import RunError
from sim.scenario.model import Scenario
from sim.settings.user_code.imported import StaleModule, check_modules
from sim.settings.user_code.own import is_own, modules_of
from sim.settings.user_code.own_cells import warn_if_edited
from sim.settings.user_code.own_state import fingerprints, restore, state_of


def own_kinds(scenario: Scenario) -> list[str]:
    """Return the user's classes in one point of a scenario."""
    parts = (scenario.protocol, *scenario.faults, *scenario.adversaries, *(scenario.monitors or ()))
    return [part.kind for part in (*parts, *scenario.own_rules().values()) if is_own(part.kind)]


def installed_kinds(scenario: Scenario) -> list[str]:
    """Return the classes in one point of a scenario that are named as `package.module:Class`."""
    return [kind for kind in own_kinds(scenario) if ".py:" not in kind]


def check_own_code(points: Iterable[Scenario]) -> None:
    """Raise RunError if other code would run than is stored. Warn of edits that will not run."""
    for kind in dict.fromkeys(kind for point in points for kind in own_kinds(point)):
        try:
            check_modules(kind)
        except StaleModule as error:
            raise RunError(str(error)) from None
        warn_if_edited(kind)


def own_modules(scenario: Scenario, wanted: Collection[str] = ()) -> list[ModuleType]:
    """Load and return the modules of the user's classes in one point; see `modules_of`."""
    kinds = own_kinds(scenario)
    return list(dict.fromkeys(each for kind in kinds for each in modules_of(kind, wanted)))


def _deep_copy(value: object) -> object:
    """Return a deep copy. `deepcopy` alone would not copy the object of a built-in method."""
    if isinstance(value, BuiltinMethodType | MethodWrapperType):
        return getattr(deepcopy(value.__self__), value.__name__)
    return deepcopy(value)


@contextmanager
def restored_modules(scenario: Scenario) -> Iterator[None]:
    """Undo what a replicate changes in the installed modules that its scenario names.

    A file is simply executed again for the next replicate. An installed module is not, because the
    user's program may hold its classes.
    """
    modules = [each for kind in installed_kinds(scenario) for each in modules_of(kind)]
    before = state_of(modules)
    marks = fingerprints(before)
    copies = dict(before)
    for key, value in before.items():
        with suppress(Exception):  # What cannot be copied is kept as it is.
            copies[key] = _deep_copy(value)
    try:
        yield
    finally:
        after = fingerprints(state_of(modules))
        restore(modules, {k: before[k] if after.get(k) == marks[k] else copies[k] for k in before})
