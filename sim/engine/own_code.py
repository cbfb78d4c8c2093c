"""Keep the state of user-defined modules and classes from leaking between replicates."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from copy import deepcopy
from types import ModuleType

from sim.scenario.model import Scenario
from sim.settings.own import is_own, modules_of
from sim.settings.own_state import fingerprints, restore, state_of


def own_kinds(scenario: Scenario) -> list[str]:
    """Return the user's classes in one point of a scenario."""
    parts = (scenario.protocol, *scenario.faults, *scenario.adversaries, *(scenario.monitors or ()))
    return [part.kind for part in parts if is_own(part.kind)]


def own_modules(scenario: Scenario) -> list[ModuleType]:
    """Load and return the modules of the user's classes in one point of a scenario."""
    return list(dict.fromkeys(each for kind in own_kinds(scenario) for each in modules_of(kind)))


@contextmanager
def restored_modules(scenario: Scenario) -> Iterator[None]:
    """Undo what a replicate changes in the installed modules that its scenario names.

    A file is simply executed again for the next replicate. An installed module is not, because the
    user's program may hold its classes, or may have set its variables on purpose.
    """
    kinds = [kind for kind in own_kinds(scenario) if ".py:" not in kind]
    modules = [each for kind in kinds for each in modules_of(kind)]
    before = state_of(modules)
    marks, copies = fingerprints(before), dict(before)
    for key, value in before.items():
        with suppress(Exception):  # What cannot be copied is kept as it is.
            copies[key] = deepcopy(value)
    try:
        yield
    finally:
        after = fingerprints(state_of(modules))
        restore(modules, {k: before[k] if after.get(k) == marks[k] else copies[k] for k in before})
