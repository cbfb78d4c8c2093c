"""Load a user's own classes, named as `file.py:Class` or `package.module:Class` in a `kind`.

A file is read once, together with the files beside it that it imports or names, and travels inside
the scenario. Every worker therefore runs the same text, whatever happens to the file later. Loading
a class executes its author's code.
"""

from __future__ import annotations

import ast
import atexit
import builtins
import hashlib
import importlib
import importlib.util
import inspect
import linecache
import os
import re
import sys
import tempfile
import typing
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import MISSING, dataclass, fields
from decimal import Decimal
from functools import cache, partial
from pathlib import Path, PurePath
from types import ModuleType
from typing import Annotated, Any, TypeAlias

from sim.protocol.invariant import Invariant
from sim.protocol.policies import Policy
from sim.protocol.rules import OWN_MARK, AuthorError
from sim.settings.errors import Finding, Key
from sim.settings.fields import (
    Count,
    Flag,
    Marker,
    Text,
    duration,
    marker_of,
    share,
    size,
    yaml_key,
)
from sim.settings.input_files import file_content
from sim.settings.quantities import QuantityError
from sim.settings.spellings import hint
from sim.settings.user_code.exact_types import with_exact_types
from sim.settings.user_code.origins import COPIES as COPIES
from sim.settings.user_code.origins import received_folder
from sim.settings.user_code.own_state import fingerprints, state_of
from sim.settings.user_code.trust import CodeName, received_from, refuse_received
from sim.text import python_text

Sources: TypeAlias = tuple[tuple[str, bytes], ...]
"""Files by their path relative to the first one, which defines the class."""

PATTERN = r"(?:.+\.py|[A-Za-z_][\w.]*):[A-Za-z_]\w*"
_OF_EFFECTS = ("begin", "change", "edit", "on_alarm")
_EXECUTED: dict[str, tuple[str, object]] = {}
"""For each module loaded from a file: the digest of its sources, and its initial state."""
_BY_UNIT = {"ns": duration("0 s", "365 d"), "bytes": size("0 B", "1 GiB"), "ppm": share()}
_BY_TYPE = {int: Count(-(2**62), 2**62), bool: Flag(), str: Text(1_000)}


class OwnKind(CodeName):
    """`file.py:Class` with the file's content. The text never names a folder above the scenario."""

    file: Path
    sources: Sources = ()
    """Empty if the file could not be read."""
    problem: str | None = None
    """Why the file must not be executed."""
    is_from_cell: bool = False
    """Whether the source was collected from a notebook or a script, so that `file` is not there."""

    @classmethod
    def read(cls, text: str, *folders: Path) -> OwnKind:
        """Return a kind whose file is read from the first of `folders` that has it.

        It is marked as received if that file, or one that it needs, lies in somebody else's result.
        """
        place, _, name = text.rpartition(":")
        given = PurePath(place.replace("\\", "/"))
        outside = given.is_absolute() or ".." in given.parts
        kind = cls(f"{given.name if outside else given.as_posix()}:{name}")
        files = [folder / given for folder in folders]
        kind.file = next((file for file in files if file.is_file()), files[0]).absolute()
        with suppress(OSError):
            kind.sources = _with_imports(kind.file)
        senders = (received_folder(kind.file.parent / name, text) for name, text in kind.sources)
        kind.received_from = next(filter(None, senders), None)
        return kind


def _with_imports(file: Path) -> Sources:
    """Read a file, the files beside it that it imports, and the data files that these name."""
    found = dict[str, bytes]()
    waiting = [file]
    for each in waiting:
        if each.name in found:
            continue
        found[each.name] = each.read_bytes()
        with suppress(SyntaxError, ValueError):
            tree = ast.parse(python_text(found[each.name]))
            names = [part for _, name in imports(tree) for part in name]
            waiting += filter(Path.is_file, (file.with_name(f"{name}.py") for name in names))
            found |= _named_data(tree, file.parent)
    return tuple(found.items())


def as_stored(sources: Sources) -> Sources:
    """Return sources in the order in which they are read from a run, which names their modules."""
    if len(sources) == 1:
        return sources
    return _with_imports(Path(_data_folder(sources).name, sources[0][0]))


def _named_data(tree: ast.AST, folder: Path) -> dict[str, bytes]:
    """Read the files below `folder` that a string names, if the source uses `__file__`."""
    nodes = list(ast.walk(tree))
    found = {}
    if any(isinstance(node, ast.Name) and node.id == "__file__" for node in nodes):
        for node in nodes:
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                path = PurePath(node.value)
                if not (path.anchor or ".." in path.parts or path.suffix == ".py"):
                    with suppress(OSError, ValueError):
                        found[path.as_posix()] = file_content(folder / path)
    return found


def imports(tree: ast.AST) -> Iterator[tuple[ast.stmt, list[str]]]:
    """Yield each import statement with the parts of the imported name, such as `os`, `urandom`."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Import | ast.ImportFrom):
            origin = getattr(node, "module", None) or ""
            for alias in node.names:
                yield node, f"{origin}.{alias.name}".strip(".*").split(".")


def locate_kind(kind: str) -> OwnKind:
    """Return a kind with its files. A plain string is relative to the working folder."""
    if isinstance(kind, OwnKind):
        return kind
    place, _, name = kind.rpartition(":")
    file = place if place.endswith(".py") else _imported(kind).__file__
    return OwnKind.read(f"{file}:{name}", Path())


def _imported(kind: str) -> ModuleType:
    """Import the module of `module:Class`, from a run's copy if it is not installed."""
    refuse_received(kind)
    name = kind.rpartition(":")[0]
    copy = kind.stored_module if isinstance(kind, CodeName) else ()
    if copy and name not in sys.modules and importlib.util.find_spec(name) is None:
        sys.path.append(_data_folder(copy).name)
    return importlib.import_module(name)


def _home(kind: str) -> ModuleType:
    """Return the module of a class, and execute it first if necessary."""
    place = kind.rpartition(":")[0]
    if not place.endswith(".py"):
        module = _imported(kind)
        vars(module)[OWN_MARK] = not place.startswith("sim.")
        return module
    found = locate_kind(kind)
    if found.problem:
        raise AuthorError(f"{found.problem}; it was not executed")
    refuse_received(found)
    if not found.sources:
        raise ImportError(f"`{os.path.relpath(found.file)}` is not a readable file")
    return _module(found.sources, found.sources[0][0])


def is_executed(kind: str) -> bool:
    """Return whether this process has executed the file of a class, so that `load` runs no code."""
    place = kind.rpartition(":")[0]
    if received_from(kind):
        return False
    if not place.endswith(".py"):
        return place in sys.modules
    found = locate_kind(kind)
    if found.problem or not found.sources:
        return False
    return _name(found.sources, found.sources[0][0]) in sys.modules


def modules_of(kind: str, wanted: Collection[str] = ()) -> list[ModuleType]:
    """Return the user's modules that a class has imported; none for one that ships with `sim`.

    A file that is imported inside a function may not be loaded yet. It is loaded now if its
    module's name is in `wanted`.
    """
    home = _home(kind)
    if ".py:" not in kind:
        return [home] if vars(home)[OWN_MARK] else []
    sources = locate_kind(kind).sources
    names = {file: _name(sources, file) for file, _ in sources if file.endswith(".py")}
    return [
        _module(sources, f) for f, name in names.items() if name in wanted or name in sys.modules
    ]


def installed_digest(kind: str) -> str:
    """Return a digest of the files of an installed module, `package.module:Class`."""
    return _digest(locate_kind(kind).sources)


def forget_used_files() -> None:
    """Have files executed again on their next use, if a replicate has changed their state."""
    for name, (digest, marks) in list(_EXECUTED.items()):
        if name in sys.modules and fingerprints(state_of([sys.modules[name]])) != marks:
            for each in [each for each, (other, _) in _EXECUTED.items() if other == digest]:
                del _EXECUTED[each]
                sys.modules.pop(each, None)


def load(kind: str) -> Any:
    """Return a class. Raises what its file raises, and ImportError if the class is not there."""
    place, _, name = kind.rpartition(":")
    module = _home(kind)
    classes = {key: value for key, value in vars(module).items() if isinstance(value, type)}
    if name not in classes:
        own = [key for key, value in classes.items() if value.__module__ == module.__name__]
        raise ImportError(f"`{place}` has no class `{name}`; {hint(name, own)}")
    return classes[name]


@cache
def _digest(sources: Sources) -> str:
    return hashlib.sha256(repr(sources).encode()).hexdigest()[:16]


def _name(sources: Sources, file: str) -> str:
    """Return the module name for a file. It includes a digest, so that two `mine.py` differ."""
    return f"own_{_digest(sources)}_{PurePath(file).name.removesuffix('.py')}"


@cache
def _data_folder(sources: Sources) -> tempfile.TemporaryDirectory[str]:
    """Write sources into a temporary folder, to which `__file__` points.

    Only the files that a run keeps are there, so code that needs any other fails at once, rather
    than on the machine of whoever repeats the run.
    """
    folder = tempfile.TemporaryDirectory(prefix="creto-sim-own-")
    atexit.register(folder.cleanup)
    for name, content in sources:
        file = Path(folder.name, name)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content)
    return folder


def _module(sources: Sources, file: str) -> ModuleType:
    """Execute a file, unless it has been executed, and return its module."""
    texts = dict(sources)
    name = _name(sources, file)
    if name in sys.modules:
        return sys.modules[name]

    def beside_first(wanted: str, *rest: Any) -> ModuleType:
        beside = f"{wanted}.py"
        if beside in texts:
            return _module(sources, beside)
        try:
            return __import__(wanted, *rest)
        except ModuleNotFoundError as error:
            if error.name == wanted.partition(".")[0]:
                error.msg += (
                    f". Single files next to {file} are loaded with it, but packages are not: move "
                    "the package's files there, or install the package"
                )
            raise

    label = f"{_digest(sources)}/{file}"
    code = compile(python_text(texts[file]), label, "exec", dont_inherit=True)
    linecache.cache[label] = (0, None, python_text(texts[file]).splitlines(True), label)
    module = sys.modules[name] = ModuleType(name)
    known = vars(builtins) | {"__import__": beside_first}
    vars(module).update({OWN_MARK: True, "__builtins__": known, "__source__": label})
    if "__file__" in python_text(texts[file]):
        module.__file__ = os.path.join(_data_folder(sources).name, file)
    try:
        exec(code, vars(module))
    except BaseException as error:
        del sys.modules[name]
        if isinstance(error, FileNotFoundError) and "creto-sim-own-" in str(error.filename):
            error.strerror = (
                "to use a data file, write its relative path as a single string literal"
            )
            error.filename = str(error.filename).partition(_data_folder(sources).name)[2][1:]
        raise
    _EXECUTED[name] = _digest(sources), fingerprints(state_of([module]))
    return module


def settings_of(
    kind: Any, base: type, given: Mapping[str, Any] | None
) -> tuple[dict[str, Any], list[Finding]]:
    """Return a class's settings by attribute, with their defaults, and the errors in `given`.

    The settings are the annotated attributes that the class adds to `base`. The notation of each
    follows from its marker, from the suffix of its name (`_ns`, `_bytes`, `_ppm`), or from its type
    (int, bool, str). A weight, quorum or fork rule may also have floats.
    """
    inherited = {name for each in base.__mro__ for name in vars(each).get("__annotations__", ())}
    declared = getattr(kind, "__dataclass_fields__", {})
    values = {}
    findings = list[Finding]()
    left = dict(given or {})
    known = []
    for name, type_ in typing.get_type_hints(kind, include_extras=True).items():
        unit = _BY_UNIT.get(name.rpartition("_")[2]) if type_ is int else None
        marker = marker_of(type_, Marker) or unit or _BY_TYPE.get(type_)
        marker = _Float() if type_ is float and issubclass(base, Policy) else marker
        if marker is None or name in inherited or name.startswith("_"):
            continue
        known.append(key := yaml_key(name))
        values[name] = declared[name].default if name in declared else getattr(kind, name, MISSING)
        try:
            if key in left:
                values[name] = marker.parse(marker.spelled(left.pop(key)))
            elif values[name] is MISSING:
                findings.append(((), f"`{key}` is missing"))
        except QuantityError as error:
            findings.append(((key,), str(error)))
    for key in left:
        near = hint(key, known, f"valid settings: {', '.join(known) or 'none'}")
        findings.append(((Key(key),), f"`{key}` is not a setting of {kind.__name__}; {near}"))
    return values, findings


def instance(part: Any, base: type) -> Any:
    """Create an object of a part's user-defined class, with the part's fields and settings."""
    kind = load(part.kind)
    made = kind.__new__(kind)
    stated = {item.name: getattr(part, item.name) for item in fields(part)}
    values, _ = settings_of(kind, base, part.settings)
    for name, value in (stated | values | {"kind": str(part.kind)}).items():
        object.__setattr__(made, name, value)
    for name, method in inspect.getmembers(made, inspect.ismethod):
        if hasattr(base, name) and getattr(method, "__globals__", {}).get(OWN_MARK):
            object.__setattr__(made, name, partial(_call, method))
    return made


def _call(method: Any, *given: Any, **named: Any) -> Any:
    """Call a user-defined method, and return its result in the types that the engine needs.

    If it raises an exception, the error names the arguments.
    """
    try:
        result = method(*given, **named)
        result = list(result) if inspect.isgenerator(result) else result
    except Exception as error:
        shown = (str(each) if isinstance(each, int) else type(each).__name__ for each in given)
        pairs = map("=".join, zip(inspect.signature(method).parameters, shown, strict=False))
        raise AuthorError.of(error, f"in {method.__name__}({', '.join(pairs)})") from None
    if method.__name__ in _OF_EFFECTS and type(result) not in (list, tuple):
        raise error_in(method, "must yield effects, or return a list of them")
    if isinstance(method.__self__, Invariant):
        return str(result) if result else None
    if isinstance(method.__self__, Policy) or type(result) not in (list, tuple):
        return result
    trusted = [part for each in given for part in (each if type(each) is list else [each])]
    try:
        return type(result)(with_exact_types(tuple(result), trusted))
    except (TypeError, ValueError, OverflowError) as error:
        raise error_in(method, f"returned an invalid value: {error}") from None


def error_in(method: Any, text: str) -> AuthorError:
    """Return an error about the result of a user's method, at the line that defines it."""
    code = inspect.unwrap(method).__code__
    place = f"{PurePath(code.co_filename).name}:{code.co_firstlineno}:1"
    return AuthorError(f"{place}: `{method.__name__}` {text}")


class _Float(Marker):
    def parse(self, value: object) -> float:
        if isinstance(value, bool) or not isinstance(value, int | Decimal):
            raise QuantityError("expected a number without a unit, such as 0.5")
        return float(value)


@dataclass(frozen=True, slots=True)
class AnySettings(Marker):
    """A map of scalar values, which only the user-defined class can validate."""

    def parse(self, value: object) -> dict[str, Any]:
        if not isinstance(value, dict) or any(isinstance(v, dict | list) for v in value.values()):
            raise QuantityError("expected a map of settings, each with a single value")
        return dict(value)

    def plain(self, value: Any) -> object:
        return dict(value)

    def json_schema(self) -> dict[str, Any]:
        return {"type": "object", "additionalProperties": {"type": ["string", "number", "boolean"]}}


def is_own(kind: object) -> bool:
    """Return whether a value names a user-defined class."""
    return isinstance(kind, str) and re.fullmatch(PATTERN, kind) is not None


ClassName: TypeAlias = Annotated[str, Text(300, PATTERN, "a custom class, as in `file.py:Class`")]
ClassSettings: TypeAlias = Annotated[dict[str, Any], AnySettings()]
