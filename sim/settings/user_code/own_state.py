"""The state that a user's code keeps outside its objects: in modules, classes and defaults.

Such state is not part of the simulated world. Without care it would leak from one replicate into
the next one in the same process, and it would be missing after a checkpoint is restored.
"""

from __future__ import annotations

import ast
import inspect
import linecache
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import cache, partial
from io import BytesIO
from types import BuiltinMethodType, CodeType, MethodType, MethodWrapperType, ModuleType
from typing import Any, TypeAlias

import cloudpickle

from sim.protocol.rules import OWN_MARK

State: TypeAlias = dict[tuple[str, str, str], Any]
"""Values by module, owner inside the module (empty for the module itself) and attribute."""


def state_of(modules: Iterable[ModuleType]) -> State:
    """Return the variables of modules and their classes, and their functions' default arguments."""
    state: State = {}
    for module in modules:
        for path, owner in _owners(module):
            if inspect.isfunction(owner):
                held = {"__defaults__": owner.__defaults__, "__kwdefaults__": owner.__kwdefaults__}
                held = {name: value for name, value in held.items() if value} | vars(owner)
                held.pop("__wrapped__", None)
            else:
                imported = _imported_names(_source(module)) if owner is module else frozenset()
                held = {
                    name: value
                    for name, value in vars(owner).items()
                    if name not in imported and _is_variable(name, value)
                }
            state |= {(module.__name__, path, name): value for name, value in held.items()}
    return state


def restore(modules: Iterable[ModuleType], state: State) -> None:
    """Give modules the state that `state_of` returned, and remove variables that it lacks."""
    modules = list(modules)
    owners = {(each.__name__, path): owner for each in modules for path, owner in _owners(each)}
    for key in state_of(modules):
        if key not in state:
            delattr(owners[key[:2]], key[2])
    for key, value in state.items():
        if key[:2] in owners:
            setattr(owners[key[:2]], key[2], value)


def fingerprints(state: State) -> State:
    """Return a value for each variable that changes when the variable does.

    A variable that cannot be pickled, such as a generator, always counts as changed.
    """
    found: State = {}
    for key, value in state.items():
        found[key] = object()
        with suppress(Exception):  # A user's object may raise anything when it is pickled.
            _StatePickler(file := BytesIO()).dump(value)
            found[key] = file.getvalue()
    return found


class _StatePickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Pickles code as its place in the source, because the probes of `explore` are no state."""

    def reducer_override(self, value: Any) -> Any:
        """Pickle a code object as its file, line and name, and defer to the base for the rest."""
        if isinstance(value, CodeType):
            return str, (f"{value.co_filename}:{value.co_firstlineno}:{value.co_qualname}",)
        return super().reducer_override(value)


def _owners(module: ModuleType) -> Iterator[tuple[str, Any]]:
    """Yield a module, and the classes and functions that it defines, with their dotted names."""
    waiting: list[tuple[str, Any]] = [("", module)]
    for path, owner in waiting:
        yield path, owner
        for name, value in () if inspect.isfunction(owner) else vars(owner).items():
            inner = value.__func__ if isinstance(value, staticmethod | classmethod) else value
            is_code = inspect.isfunction(inner) or inspect.isclass(inner)
            is_new = is_code and all(inner is not known for _, known in waiting)
            # An enumeration keeps its members in class attributes that cannot be set.
            if is_new and inner.__module__ == module.__name__ and "_member_map_" not in vars(inner):
                waiting.append((f"{path}.{name}", inner))


def _is_variable(name: str, value: Any) -> bool:
    """Return whether an attribute holds data, rather than code or Python's own bookkeeping."""
    is_code = callable(value) or hasattr(type(value), "__get__") or inspect.ismodule(value)
    is_internal = name.startswith(("__", "_abc_", "@")) or name in ("_fields", "_field_defaults")
    return not is_internal and (not is_code or _is_callable_with_state(value))


def _is_callable_with_state(value: Any) -> bool:
    """Return True for values such as `count().__next__`, or a user's object with `__call__`."""
    if inspect.isclass(value) or not callable(value):
        return False
    if isinstance(value, MethodType | BuiltinMethodType | MethodWrapperType):
        return not isinstance(value.__self__, ModuleType | type | None)
    home = sys.modules.get(type(value).__module__)
    return isinstance(value, partial) or getattr(home, OWN_MARK, False)


def _source(module: ModuleType) -> str:
    return "".join(linecache.getlines(vars(module).get("__source__") or module.__file__ or ""))


@cache
def _imported_names(source: str) -> frozenset[str]:
    """Return the names that a source imports from `sim`: they are not the user's state."""
    names: set[str] = {"annotations"}
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.ImportFrom) and (node.module or "").partition(".")[0] == "sim":
            for alias in node.names:
                module = __import__(str(node.module), fromlist=["*"])
                names |= {*vars(module)} if alias.name == "*" else {alias.asname or alias.name}
    return frozenset(names)
