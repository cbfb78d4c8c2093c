"""Turn a class that a notebook cell or a script defines into a file that a scenario can carry.

The file has the class and the definitions, imports and constants that it uses, and nothing else of
the session. Workers, `resume` and `verify` then treat it like any other file of the user's.
"""

from __future__ import annotations
import __future__

import ast
import hashlib
import inspect
import linecache
import logging
import symtable
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from types import CodeType, FunctionType
from typing import Any

from sim.settings.user_code.imported import check_imported, imported_names
from sim.settings.user_code.live_objects import (
    SESSION,
    bytecode,
    describe,
    functions_in,
    is_library,
)
from sim.settings.user_code.own import (
    OwnKind,
    Sources,
    as_stored,
    forget_used_files,
    load,
    locate_kind,
)

log = logging.getLogger("creto-sim")


def kind_of(given: type) -> str:
    """Return the `kind` that names a class. Raises ValueError if its source cannot be collected."""
    name = given.__name__
    if given.__qualname__ != name:
        raise ValueError(f"define `{name}` at the top level of a cell or a file")
    if given.__module__ not in SESSION:
        return f"{given.__module__}:{name}"
    session = vars(sys.modules[given.__module__]) | {name: given}
    statements = dict[str, str]()
    waiting = [name]
    for each in waiting:
        _collect(each, session, statements, waiting)
    source = "\n\n".join(["from __future__ import annotations", *statements.values()]) + "\n"
    helpers = _helper_files(source.encode())
    content = b"".join([source.encode(), *(text for _, text in helpers)])
    file = f"cell_{hashlib.sha256(content).hexdigest()[:8]}.py"
    kind = OwnKind(f"{file}:{name}")
    kind.file = Path.cwd() / file
    kind.sources = as_stored(((file, source.encode()), *helpers))
    kind.is_from_cell = True
    forget_used_files()
    rebuilt = vars(sys.modules[load(kind).__module__])
    for each in statements:
        # `_definition` has compared the code, which compiles a little differently in one file.
        if getattr(session[each], "__module__", "") in SESSION and describe(
            rebuilt[each], with_code=False
        ) != describe(session[each], with_code=False):
            raise ValueError(
                f"an attribute or method of `{each}` has changed since its cell ran: move the "
                "change into the definition, and rerun that cell"
            )
    return kind


def warn_if_edited(kind: str) -> None:
    """Warn if a scenario's copy of a class is older than its file or its cell."""
    if not isinstance(kind, OwnKind):
        return
    name = kind.rpartition(":")[2]
    now = kind.sources
    if not kind.is_from_cell:
        now = OwnKind.read(f"{kind.file}:{name}", Path()).sources or now
    elif kind.file.name.startswith("cell_"):  # A mutant has no file either, and no cell.
        given = getattr(sys.modules["__main__"], name, None)
        try:
            now = locate_kind(kind_of(given)).sources if inspect.isclass(given) else now
        except Exception:  # The new version may raise anything.
            now = ()
    if now != kind.sources:
        log.warning(
            "`%s` was edited after this scenario copied it, so the earlier version will be run and "
            "stored. To use the edit, load or build the scenario again.",
            name,
        )


def _helper_files(source: bytes) -> Sources:
    """Return the files of the user's own single-file modules that a source imports."""
    names = imported_names(source)
    check_imported(list(names))
    files = dict[str, bytes]()
    for name in names:
        file = Path(getattr(sys.modules.get(name), "__file__", None) or "")
        if file.name == f"{name}.py" and not is_library(name):
            files |= OwnKind.read(f"{file}:_", Path()).sources
    return tuple(files.items())


def _collect(
    name: str, session: dict[str, Any], statements: dict[str, str], waiting: list[str]
) -> None:
    """Add the statement that binds a name, after those that it needs."""
    if name in statements or name not in session or name.startswith("__"):
        return
    statements[name] = text = _statement(name, session[name], session)
    for used, is_in_function in _globals(symtable.symtable(text, name, "exec")):
        if is_in_function and inspect.isclass(session.get(used)):
            waiting.append(used)  # It may derive from the class that is being added.
        else:
            _collect(used, session, statements, waiting)
    statements[name] = statements.pop(name)


def _globals(scope: symtable.SymbolTable, inside: bool = False) -> Iterator[tuple[str, bool]]:
    """Yield each global name that a scope reads, and whether a function reads it."""
    for symbol in scope.get_symbols():
        if symbol.is_global() and symbol.is_referenced():
            yield symbol.get_name(), inside
    for child in scope.get_children():
        yield from _globals(child, inside or child.get_type() == "function")


def _statement(name: str, value: Any, session: dict[str, Any]) -> str:
    """Return an assignment, an import or a definition that gives a name its value."""
    if _is_literal(value):
        return f"{name} = {value!r}"
    if inspect.ismodule(value):
        return f"import {value.__name__} as {name}"
    home = getattr(value, "__module__", "")
    own_name = getattr(value, "__name__", name)
    if home in SESSION and getattr(value, "__qualname__", None) == name:
        return _definition(value, session)
    for module in (home, *sys.modules):
        names = getattr(sys.modules.get(module), "__dict__", {})
        if module not in SESSION and own_name in names and names[own_name] is value:
            return f"from {module} import {own_name} as {name}"
    if home not in SESSION and not is_library(home) and hasattr(sys.modules.get(home), own_name):
        raise ValueError(f"`{name}` is from an earlier version of `{home}`: import it again")
    raise ValueError(
        f"the class uses `{name}`, whose type ({type(value).__name__}) cannot be copied into a "
        "run: make it a setting of the class, or compute it inside the class"
    )


def _definition(value: Any, session: dict[str, Any]) -> str:
    """Return the source of a class or a function: the latest one that compiles to its code."""
    name = value.__name__
    for base in getattr(value, "__bases__", ()):
        if base.__module__ in SESSION and session.get(base.__name__) is not base:
            raise ValueError(f"`{name}` extends an outdated `{base.__name__}`: rerun its cell")
    functions = [f for f in functions_in(value) if f.__code__.co_qualname.split(".")[0] == name]
    for function in functions:
        _check_globals(function, session)
    live = [function.__code__ for function in functions]
    for tree in _trees(name, [code.co_filename for code in live], session):
        for node in reversed(list(ast.walk(tree))):
            is_definition = isinstance(node, ast.ClassDef | ast.FunctionDef) and node.name == name
            if is_definition and isinstance(node, ast.stmt) and _compiles_to(live, node, tree):
                return ast.unparse(node)
    raise ValueError(
        f"cannot find the current source of `{name}`: define it again in a plain cell, or move it "
        f"to a file and refer to it as `file.py:{name}`"
    )


def _check_globals(function: FunctionType, session: dict[str, Any]) -> None:
    """Refuse a function that sees other values than the session does, as after `%run`."""
    for name in [name for code in _nested(function.__code__) for name in code.co_names]:
        seen, held = function.__globals__.get(name), session.get(name)
        if name in function.__globals__ and seen is not held and describe(seen) != describe(held):
            raise ValueError(
                f"`{function.__qualname__}` uses a different `{name}` from the notebook's current "
                "one: define both in cells, or both in one file"
            )


def _trees(name: str, files: list[str], session: dict[str, Any]) -> Iterator[ast.Module]:
    """Yield the parsed texts that may define a name, the likeliest first."""
    texts = list[str]()
    for file in dict.fromkeys([*files, session.get("__file__", "")]):
        texts.append("".join(linecache.getlines(file)))
        linecache.checkcache(file)
        texts.append("".join(linecache.getlines(file)))
    # A class without methods does not know its file, and `exec` may have been given a variable.
    texts += reversed(session.get("_ih", ()))
    texts += [value for value in session.values() if isinstance(value, str)]
    for text in dict.fromkeys(texts):
        yield from _parsed(text, name)


def _parsed(text: str, name: str) -> Iterator[ast.Module]:
    """Yield a text's tree, and those of its strings: `%%time` and `exec` take code as a string."""
    if f"class {name}" in text or f"def {name}" in text:
        with suppress(SyntaxError, ValueError):
            yield (tree := ast.parse(text))
            for node in ast.walk(tree):
                if isinstance(node, ast.Constant) and isinstance(node.value, str):
                    yield from _parsed(node.value, name)


def _compiles_to(live: list[CodeType], node: ast.stmt, tree: ast.Module) -> bool:
    """Return whether a definition gives every one of some code objects.

    Bytecode depends on the imports that are compiled with it. IPython compiles each statement of a
    cell alone, whereas a script or a magic compiles them together.
    """
    flags = live[0].co_flags & __future__.annotations.compiler_flag if live else 0
    first = min(each.lineno for each in (node, *getattr(node, "decorator_list", ())))
    lines = range(first, (node.end_lineno or first) + 1)
    for unit in (ast.Module([node], []), tree):
        with suppress(SyntaxError):
            codes = _nested(compile(unit, "", "exec", flags, dont_inherit=True))
            compiled = [bytecode(code) for code in codes if code.co_firstlineno in lines]
            if all(bytecode(code) in compiled for code in live):
                return True
    return False


def _nested(code: CodeType) -> Iterator[CodeType]:
    """Yield a code object and all the code objects nested in it."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _nested(constant)


def _is_literal(value: object) -> bool:
    """Return whether a value's `repr` is a Python literal that evaluates to an equal value."""
    if type(value) not in (bool, int, float, str, bytes, tuple, list, dict, set, type(None)):
        return False
    try:
        return bool(ast.literal_eval(repr(value)) == value)
    except (ValueError, SyntaxError):
        return False
