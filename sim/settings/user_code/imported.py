"""Check that a user's imported modules still agree with their files.

This process runs a module as it was imported, whereas a new worker imports the file and a run
stores it. If a file may have changed since the import, it is executed in a scratch module, and the
two modules are compared.
"""

from __future__ import annotations

import ast
import importlib.util
import inspect
import os
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import redirect_stdout, suppress
from functools import cache
from importlib.machinery import SourceFileLoader
from io import StringIO
from pathlib import Path
from types import ModuleType
from typing import Any

from sim.protocol.rules import OWN_MARK
from sim.settings.user_code.live_objects import SESSION, describe, is_library
from sim.settings.user_code.own import imports, locate_kind

_CLOCK_SLACK_S = 2
"""The resolution of a process's start time, and of file times on some file systems."""


class StaleModule(ValueError):
    """An imported module differs from its file. The message says what to do."""


def check_modules(kind: str) -> None:
    """Raise StaleModule if a module that a class uses is not what its file says."""
    place = kind.rpartition(":")[0]
    if place.endswith(".py"):
        files = {name: text for name, text in locate_kind(kind).sources if name.endswith(".py")}
        names = [name for text in files.values() for name in imported_names(text)]
        check_imported([name for name in names if f"{name}.py" not in files])
    elif not place.startswith("sim."):
        check_imported([place], package=place.partition(".")[0])


def check_imported(names: list[str], package: str = "") -> None:
    """Check modules and all that they import. Of the libraries, only `package` is checked."""
    sources = _sources(names, package)
    for module in reversed(sources):
        if changed := _difference(module, _sources([module.__name__], package), sources):
            # Python trusts cached bytecode if the file has kept its size and its second.
            with suppress(OSError):
                os.unlink(importlib.util.cache_from_source(str(module.__file__)))
            raise StaleModule(
                f"`{changed}` in the imported module `{module.__name__}` differs from its file "
                f"{Path(str(module.__file__)).name}. After editing a file, restart Python, or call "
                f"`importlib.reload` on `{module.__name__}` and then on the modules that import "
                "it. To vary a value from your program, make it a setting of the class"
            )


@cache
def _tree(source: bytes) -> ast.Module:
    """Parse Python source into an AST, which is empty if the source is invalid."""
    with suppress(SyntaxError, ValueError):
        return ast.parse(source)
    return ast.Module([], [])


@cache
def imported_names(source: bytes, package: str = "") -> tuple[str, ...]:
    """Return the full name of every module that the imports in a source may mean."""
    names = list[str]()
    for node, parts in imports(_tree(source)):
        if level := getattr(node, "level", 0):
            parts = package.rsplit(".", level - 1)[0].split(".") + parts
        names += [".".join(parts[: end + 1]) for end in range(len(parts))]
    return tuple(dict.fromkeys(names))


def _sources(names: list[str], package: str) -> dict[ModuleType, bytes]:
    """Read the files of the user's imported modules, following their imports."""
    found = dict[ModuleType, bytes]()
    waiting = list(names)
    for name in waiting:
        module = sys.modules.get(name)
        if module is None or module in found or name in SESSION:
            continue
        is_plain = isinstance(getattr(module.__spec__, "loader", None), SourceFileLoader)
        if is_plain and (name.partition(".")[0] == package or not is_library(name)):
            try:
                found[module] = Path(str(module.__file__)).read_bytes()
            except OSError:
                raise StaleModule(
                    f"cannot read the source of the imported module `{name}`, so the run cannot "
                    "store it: restore the file, or restart Python"
                ) from None
            waiting += imported_names(found[module], module.__package__ or "")
    return found


def _difference(
    module: ModuleType, used: dict[ModuleType, bytes], every: dict[ModuleType, bytes]
) -> str | None:
    """Return a name whose value in a module is not the one that its file gives it."""
    stores = sum(map(_stores, every.values()), Counter[str]())
    if patched := next(_patched(module, _tree(used[module]).body, stores), None):
        return patched
    # Reloading gives a module a new `__spec__`. Until then, later differences are its own state.
    marks, contents = vars(module.__spec__), list(used.values())
    if marks.get("own_checked") == contents or not any(map(_may_be_edited, used)):
        return None
    fresh = _executed(module, used[module])
    live = _described(module)
    if different := [name for name in fresh if fresh[name] != live.get(name)]:
        again = _executed(module, used[module])  # A value such as the time differs on every import.
        if stable := [name for name in different if again.get(name) == fresh[name]]:
            return stable[0]
    marks["own_checked"] = contents
    return None


@cache
def _stores(source: bytes) -> Counter[str]:
    """Count the assignments to each name or attribute."""
    return Counter(
        node.id if isinstance(node, ast.Name) else node.attr
        for node in ast.walk(_tree(source))
        if isinstance(node, ast.Name | ast.Attribute) and isinstance(node.ctx, ast.Store)
    )


def _patched(owner: Any, body: list[ast.stmt], stores: Counter[str]) -> Iterator[str]:
    """Yield the constants and functions of a module or a class that a program has replaced."""
    held = vars(owner)
    for node in body:
        match node:
            case ast.Assign([ast.Name(name)], ast.Constant(value)) | ast.AnnAssign(
                ast.Name(name), _, ast.Constant(value)
            ):
                is_plain = type(held.get(name)) in (bool, int, float, str)
                if is_plain and stores[name] == 1 and held[name] != value:
                    yield name
            case ast.FunctionDef(name) if getattr(held.get(name), "__module__", "") in SESSION:
                yield name
            case ast.ClassDef(name) if inspect.isclass(held.get(name)):
                yield from (f"{name}.{each}" for each in _patched(held[name], node.body, stores))


def _may_be_edited(module: ModuleType) -> bool:
    """Return whether a file is newer than this process, or than its cached bytecode."""
    file = os.stat(str(module.__file__))
    with suppress(OSError):
        cached = os.stat(importlib.util.cache_from_source(str(module.__file__)))
        if cached.st_mtime_ns <= file.st_mtime_ns:
            return True
    started_s: float = importlib.import_module("psutil").Process().create_time()
    return max(file.st_mtime, file.st_ctime) > started_s - _CLOCK_SLACK_S


def _executed(module: ModuleType, source: bytes) -> dict[str, object]:
    """Execute a source in a scratch module, and describe it. Raises StaleModule on failure."""
    assert module.__spec__ is not None
    scratch = importlib.util.module_from_spec(module.__spec__)
    try:
        with redirect_stdout(StringIO()):
            exec(compile(source, str(module.__file__), "exec", dont_inherit=True), vars(scratch))
    except Exception as error:
        raise StaleModule(
            f"the module `{module.__name__}` can no longer be imported ({type(error).__name__}: "
            f"{error}): fix its file and restart Python"
        ) from None
    return _described(scratch)


def _described(module: ModuleType) -> dict[str, object]:
    held = dict(vars(module))
    return {k: describe(v) for k, v in held.items() if k != OWN_MARK and not k.startswith("__")}
