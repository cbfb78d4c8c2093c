"""Turn a class that a notebook cell or a script defines into a file that a scenario can carry.

The file has the class and the definitions, imports and constants that it uses, and nothing else of
the session. Workers, `resume` and `verify` then treat it like any other file of the user's.
"""

from __future__ import annotations

import ast
import hashlib
import inspect
import linecache
import symtable
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

from sim.settings.user_code.own import OwnKind, load

_SESSION = ("__main__", "__mp_main__")


def kind_of(given: type) -> str:
    """Return the `kind` that names a class. Raises ValueError if its source cannot be collected."""
    name = given.__name__
    if given.__qualname__ != name:
        raise ValueError(f"define `{name}` at the top level of a cell or a file")
    if given.__module__ not in _SESSION:
        return f"{given.__module__}:{name}"
    session = vars(sys.modules[given.__module__]) | {name: given}
    statements = dict[str, str]()
    waiting = [name]
    for each in waiting:
        _collect(each, session, statements, waiting)
    source = "\n\n".join(["from __future__ import annotations", *statements.values()]) + "\n"
    file = f"cell_{hashlib.sha256(source.encode()).hexdigest()[:8]}.py"
    kind = OwnKind(f"{file}:{name}")
    kind.file = Path.cwd() / file
    kind.sources = ((file, source.encode()),)
    kind.is_from_cell = True
    rebuilt = vars(sys.modules[load(kind).__module__])
    for each in statements:
        if inspect.isclass(session[each]) and _members(rebuilt[each]) != _members(session[each]):
            raise ValueError(
                f"a value or a method of `{each}` has changed since its cell ran: put the change "
                "into the class, and run that cell again"
            )
    return kind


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
    if home in _SESSION and getattr(value, "__qualname__", None) == name:
        return _definition(value, session)
    for module in (home, *sys.modules):
        names = getattr(sys.modules.get(module), "__dict__", {})
        if module not in _SESSION and own_name in names and names[own_name] is value:
            return f"from {module} import {own_name} as {name}"
    raise ValueError(
        f"the class uses `{name}`, a value of the type {type(value).__name__} that cannot be "
        "copied into a run: make it a setting of the class, or compute it inside the class"
    )


def _definition(value: Any, session: dict[str, Any]) -> str:
    """Return the source of a class or a function, from the cell or the script that defined it."""
    name = value.__name__
    for base in getattr(value, "__bases__", ()):
        if base.__module__ in _SESSION and session.get(base.__name__) is not base:
            raise ValueError(f"`{name}` derives from an earlier `{base.__name__}`: run it again")
    members = map(inspect.unwrap, filter(inspect.isfunction, (value, *vars(value).values())))
    codes = [each.__code__ for each in members if each.__qualname__.partition(".")[0] == name]
    # A class without methods does not know its place, so the latest definition is taken.
    places = [(linecache.getlines(each.co_filename), each.co_firstlineno) for each in codes]
    places += [([cell], 0) for cell in reversed(session.get("_ih", ()))]
    for lines, line in (*places, (linecache.getlines(session.get("__file__", "")), 0)):
        with suppress(SyntaxError):
            found = [
                node
                for node in ast.walk(ast.parse("".join(lines)))
                if isinstance(node, ast.ClassDef | ast.FunctionDef) and node.name == name
                if not line or min(n.lineno for n in (node, *node.decorator_list)) <= line
            ]
            if found:
                return ast.unparse(found[-1])
    raise ValueError(f"Python has not kept the source of `{name}`: name it as `file.py:{name}`")


def _is_literal(value: object) -> bool:
    if type(value) not in (bool, int, float, str, bytes, tuple, list, dict, set, type(None)):
        return False
    try:
        return bool(ast.literal_eval(repr(value)) == value)
    except (ValueError, SyntaxError):
        return False


def _members(kind: type) -> dict[str, object]:
    """Return the constants of a class, and for each method the name that it was defined under."""
    found = dict[str, object]()
    for name, member in inspect.getmembers(kind):
        if name.startswith("__annotate"):
            # Python 3.14 generates this function, but not for the copy's string annotations.
            continue
        function = member.fget if isinstance(member, property) else member
        if inspect.isfunction(function) or inspect.ismethod(function):
            found[name] = function.__qualname__
        elif _is_literal(member) and not name.startswith("__"):
            found[name] = member
    return found
