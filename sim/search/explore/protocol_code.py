"""Find the functions that a protocol may call, so that a search can watch them.

The walk starts at the protocol's methods. It follows every name that their code uses, into the
user's other modules, helper classes, closures, decorators and tables of functions.
"""

from __future__ import annotations

import ast
import dis
import linecache
import sys
from collections.abc import Collection, Iterator, Mapping
from functools import cached_property, partial, partialmethod
from pathlib import PurePath
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import Any, TypeAlias, cast

from sim.protocol.rules import OWN_MARK, Rules

Definition: TypeAlias = ast.FunctionDef | ast.Lambda
CodeKey: TypeAlias = tuple[str, int]
"""The name and the first line of a function. All closures of one definition share them."""
_RUN_AT_IMPORT = ("__init_subclass__", "__set_name__")
_CONSTRUCTORS = ("__new__", "__init__", "__post_init__")
_OF_DATACLASSES = "__create_fn__"
"""The beginning of the qualified name of a method that `dataclasses` has generated."""


class ProtocolCode:
    """The code of a protocol, without that of the class `base` and of the runtime."""

    def __init__(self, protocol: type | None, base: type) -> None:
        self.functions: list[FunctionType] = []
        self.unwatched: list[str] = []
        """What the protocol may also call, with the reason why it cannot be watched."""
        self._classes = [c for c in protocol.__mro__ if c not in base.__mro__] if protocol else []
        self._modules = {each.__module__ for each in self._classes}
        self._packages = {name.partition(".")[0] for name in self._modules} - {"sim"}
        self._names: set[str] = set()
        self._namespaces: list[Mapping[str, Any]] = []
        """The modules and other protocols, of which only the members in `_names` count."""
        self._seen: dict[int, Any] = {}
        # A method that a subclass replaces is of use only if something calls it through its class.
        members = {k: v for each in reversed(self._classes) for k, v in vars(each).items()}
        waiting = [value for name, value in members.items() if name not in _RUN_AT_IMPORT]
        while waiting:
            for value in waiting:
                if id(value) not in self._seen:
                    self._seen[id(value)] = value
                    waiting += self._parts(value)
            named = (v for each in self._namespaces for k, v in each.items() if k in self._names)
            waiting = [value for value in named if id(value) not in self._seen]

    def by_file(self) -> dict[str, list[FunctionType]]:
        """Return the functions by the path of their source."""
        found: dict[str, list[FunctionType]] = {}
        for function in self.functions:
            found.setdefault(function.__code__.co_filename, []).append(function)
        return found

    def is_method(self, function: FunctionType) -> bool:
        """Return whether one of the protocol's classes defines a function, perhaps decorated."""
        code = function.__code__
        scope = code.co_qualname.rpartition(".")[0]
        return any(scope == each.__qualname__ for each in self._classes)

    def _parts(self, value: Any) -> list[Any]:
        """Return the objects through which a value may lead to more code."""
        if isinstance(value, FunctionType):
            return self._of_function(value)
        if isinstance(value, ModuleType):
            if self._is_followed(vars(value)):
                self._namespaces.append(vars(value))
            return []
        if isinstance(value, type):
            return self._of_class(value, _RUN_AT_IMPORT)
        if hasattr(type(value), "cache_info"):
            # It may have run before the search, and then never runs again.
            if self._is_followed(getattr(value.__wrapped__, "__globals__", {})):
                self.unwatched.append(f"{place_of(value.__wrapped__)}, whose results are cached")
            return []
        # An object that exists before the search is not constructed during it.
        methods = self._of_class(type(value), _RUN_AT_IMPORT + _CONSTRUCTORS)
        attributes = getattr(value, "__dict__", {}).values() if methods else ()
        return [*_contents(value), *methods, *attributes]

    def _of_class(self, kind: type, skipped: Collection[str]) -> list[Any]:
        members = []
        for each in kind.__mro__:
            module = sys.modules.get(each.__module__)
            if each in self._classes or module is None or not self._is_followed(vars(module)):
                continue
            if issubclass(kind, Rules):
                self._namespaces.append(vars(each))
            else:
                members += [value for name, value in vars(each).items() if name not in skipped]
        return members

    def _of_function(self, function: FunctionType) -> list[Any]:
        code = function.__code__
        parts = [*_closure_values(function), *vars(function).values()]
        is_generated = code.co_qualname.startswith(_OF_DATACLASSES)
        if is_generated or not self._is_followed(function.__globals__):
            return parts
        self.functions.append(function)
        codes = codes_in(code)
        names = {name for each in codes for name in each.co_names}
        self._names |= names
        named = [function.__globals__.get(name) for name in sorted(names)]
        named += self._imports_of(function, codes)
        if not names.isdisjoint(["super", *(each.__name__ for each in self._classes)]):
            named += [v for each in self._classes for k, v in vars(each).items() if k in names]
        if "getattr" in names:  # It may compute the name of any function of a module.
            modules = [vars(each) for each in named if isinstance(each, ModuleType)]
            named += [v for each in filter(self._is_followed, modules) for v in _functions(each)]
        if "globals" in names:
            named += _functions(function.__globals__)
        defaults = [function.__defaults__, function.__kwdefaults__]
        return [*parts, *named, *defaults]

    def _imports_of(self, function: FunctionType, codes: list[CodeType]) -> Iterator[ModuleType]:
        """Yield the modules that a function imports in its body."""
        # Only some versions of mypy know this attribute, which functions have had since 3.10.
        load = cast(Any, function).__builtins__["__import__"]
        for code in codes:
            steps = [each for each in dis.get_instructions(code) if each.opname != "EXTENDED_ARG"]
            for level, members, step in zip(steps, steps[1:], steps[2:], strict=False):
                if step.opname != "IMPORT_NAME":
                    continue
                try:
                    yield load(step.argval, function.__globals__, {}, members.argval, level.argval)
                except Exception:  # A user's module may raise anything.
                    self.unwatched.append(f"the module `{step.argval}`, which cannot be imported")

    def _is_followed(self, namespace: Mapping[str, Any]) -> bool:
        """Return whether a module is the protocol's or its author's, and note any other library."""
        name = namespace.get("__name__", "")
        package = name.partition(".")[0]
        if name in self._modules or package in self._packages or namespace.get(OWN_MARK):
            return True
        if name in sys.modules and package != "sim" and package not in sys.stdlib_module_names:
            self.unwatched.append(f"the library `{package}`")
        return False


def _contents(value: Any) -> list[Any]:
    """Return the items of a container, or the objects inside a wrapper of a function."""
    match value:
        case Mapping():
            return [*value.keys(), *value.values()]
        case list() | tuple() | set() | frozenset():
            return list(value)
        case property():
            return [value.fget, value.fset, value.fdel]
        case staticmethod() | classmethod():
            return [value.__func__]
        case MethodType():
            return [value.__func__, value.__self__]
        case partial() | partialmethod():
            return [value.func, value.args, value.keywords]
        case cached_property():
            return [value.func]
    return []


def _closure_values(function: FunctionType) -> Iterator[Any]:
    for cell in function.__closure__ or ():
        try:
            yield cell.cell_contents
        except ValueError:  # The variable has no value yet.
            continue


def _functions(namespace: Mapping[str, Any]) -> list[FunctionType]:
    return [each for each in namespace.values() if isinstance(each, FunctionType)]


def codes_in(code: CodeType) -> list[CodeType]:
    """Return some code, and that of all classes and functions within it."""
    found = [code]
    for each in found:
        found += [inner for inner in each.co_consts if isinstance(inner, CodeType)]
    return found


def source_of(path: str) -> str:
    """Return the text of a file of code, or "" if it is not available."""
    return "".join(linecache.getlines(path))


def place_of(function: FunctionType) -> str:
    """Return the file, the line and the name of a function."""
    code = function.__code__
    return f"{PurePath(code.co_filename).name}:{code.co_firstlineno}: `{code.co_name}`"


def key_of(code: CodeType) -> CodeKey:
    """Return the key by which `definitions` finds the source of some code."""
    return code.co_name, code.co_firstlineno


def definitions(node: ast.AST, keys: Collection[CodeKey]) -> Iterator[Definition]:
    """Yield the definitions of some functions, except those that lie within one of the others."""
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.Lambda) and ("<lambda>", child.lineno) in keys:
            yield child
        elif isinstance(child, ast.FunctionDef) and (child.name, _first_line(child)) in keys:
            yield child
            # Its defaults and decorators are evaluated outside its body.
            for outside in (child.args, *child.decorator_list):
                yield from definitions(outside, keys)
        else:
            yield from definitions(child, keys)


def _first_line(node: ast.FunctionDef) -> int:
    return min([node.lineno, *(each.lineno for each in node.decorator_list)])
