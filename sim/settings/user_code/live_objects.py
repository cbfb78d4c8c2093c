"""Describe live classes and functions, so that they can be compared with their supposed source."""

from __future__ import annotations

import inspect
import re
import sys
import sysconfig
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from types import CodeType, FunctionType
from typing import Any

SESSION = ("__main__", "__mp_main__")
"""The module names of a notebook or a script."""
_LIBRARIES = (Path(sysconfig.get_path("stdlib")), Path(__file__).parents[2])
_INCIDENTAL = re.compile(r" at 0x\w+|\b(?:__main__|__mp_main__|own_[0-9a-f]{16}_\w+)\.")
"""Addresses and module names, which differ between an object and its copy."""


def is_library(name: str) -> bool:
    """Return whether a module belongs to Python, to `sim` or to a package that pip has copied."""
    if name in SESSION or name.startswith("own_"):
        return False
    file = getattr(sys.modules.get(name), "__file__", None)
    if not file or {"site-packages", "dist-packages"} & {*Path(file).parts}:
        return True
    return any(map(Path(file).is_relative_to, _LIBRARIES))


def bytecode(code: CodeType) -> tuple[object, ...]:
    """Return what a function does, without its file name and line numbers."""
    constants = [bytecode(c) if isinstance(c, CodeType) else describe(c) for c in code.co_consts]
    names = code.co_name, code.co_names, code.co_varnames, code.co_freevars
    return code.co_code, code.co_exceptiontable, code.co_argcount, names, constants


def functions_in(value: object) -> Iterator[FunctionType]:
    """Yield the functions of a class or a function, including those behind decorators."""
    waiting = [value]
    for each in waiting:
        if inspect.isfunction(each):
            yield each
        if callable(each) or hasattr(type(each), "__get__"):
            inner = (_parts(each) or {}).values()
            waiting += [part for part in inner if all(part is not seen for seen in waiting)]


def describe(value: Any, *, with_code: bool = True, above: tuple[int, ...] = ()) -> object:
    """Return plain values that are equal for two objects that the same source has built."""
    if id(value) in above:
        return "cycle"
    inner = partial(describe, with_code=with_code, above=(*above, id(value)))
    if isinstance(value, dict):
        return [(inner(key), inner(item)) for key, item in value.items()]
    if isinstance(value, list | tuple | set | frozenset):
        items = [inner(item) for item in value]
        return type(value).__name__, sorted(items, key=repr) if hasattr(value, "union") else items
    if type(value).__module__ == "numpy" and hasattr(value, "tolist"):
        return repr(value.tolist())
    if (parts := _parts(value)) is None:
        return value.__name__ if inspect.ismodule(value) else _INCIDENTAL.sub("", repr(value))
    code = bytecode(value.__code__) if with_code and inspect.isfunction(value) else None
    name = getattr(value, "__qualname__", type(value).__qualname__)
    return name, code, {key: inner(part) for key, part in parts.items()}


def _parts(value: Any) -> dict[str, Any] | None:
    """Return the attributes that decide how an object behaves; None if its `repr` must do."""
    if inspect.isclass(value):
        if is_library(value.__module__):
            return {}
        # Python 3.14 generates `__annotate__`, but not for string annotations.
        return {"__bases__": value.__bases__} | {
            name: member
            for name, member in vars(value).items()
            if not name.startswith(("_abc_", "__annotate"))
            if not name.startswith("__") or inspect.isfunction(member)
        }
    if inspect.isfunction(value):
        cells = zip(value.__code__.co_freevars, value.__closure__ or (), strict=True)
        held = {n: c.cell_contents for n, c in cells if n != "__class__" and "empty" not in repr(c)}
        return held | {"__defaults__": value.__defaults__, "__kwdefaults__": value.__kwdefaults__}
    if isinstance(value, property):
        return {"get": value.fget, "set": value.fset}
    if isinstance(value, partial):
        return {"func": value.func, "args": value.args, "keywords": value.keywords}
    if callable(value) or hasattr(type(value), "__get__"):
        for name in ("__func__", "__wrapped__", "func"):
            if inspect.isfunction(wrapped := getattr(value, name, None)):
                return {name: wrapped}
    if hasattr(value, "__dict__") and not is_library(type(value).__module__):
        return dict(vars(value))
    return None
