"""Make mutants of a protocol that is written as rules: copies of its source with one mistake each.

A mutant is an ordinary set of files, so any command can load it. It keeps the line numbers of the
original, and nothing here knows a particular protocol.
"""

from __future__ import annotations

import ast
import re
import sys
from collections.abc import Iterator
from pathlib import Path, PurePath
from typing import NamedTuple

from sim.protocol.dag_rules import DagRules
from sim.protocol.rules import Rules
from sim.protocol.words import Ballot, Phase, phases_of
from sim.settings.user_code.own import OwnKind, Sources
from sim.text import python_text

THRESHOLD = "threshold"
CONDITION = "condition"
COMPARISON = "comparison"
RESTART = "restart"
_WEIGHTS = ("quorum", "more_than_f", "f")
_SWAPPED: dict[type[ast.cmpop], tuple[type[ast.cmpop], ...]] = {
    ast.Lt: (ast.LtE, ast.Gt),
    ast.LtE: (ast.Lt, ast.GtE),
    ast.Gt: (ast.GtE, ast.Lt),
    ast.GtE: (ast.Gt, ast.LtE),
}
_OPPOSITES = {"max": "min", "min": "max", "all": "any", "any": "all"}
_THRESHOLD = """

class {name}({name}):
    def quorum_of(self, phase):
        return super().quorum_of(phase) {sign} (phase.__name__ == "{phase}")
"""
_LOSING_PROPOSALS = """
from sim.protocol.words import BlockWord, phases_of

{name}.forgets += tuple(each for each in phases_of({name}) if issubclass(each, BlockWord))
"""
_FORGETTING = """

class {name}({name}):
    def restart(self):
        super().restart()
        {statement}
"""


class Mutant(NamedTuple):
    """One mistake: its kind, its place, what it changes, and the files that have it."""

    kind: str
    file: str
    line: int
    change: str
    sources: Sources


class _Change(NamedTuple):
    kind: str
    old: ast.expr
    new: ast.expr
    text: str


def own_kind(sources: Sources, name: str) -> OwnKind:
    """Return the `kind` of the class `name` in the first of some files."""
    kind = OwnKind(f"{sources[0][0]}:{name}")
    kind.file = Path.cwd() / sources[0][0]
    kind.sources = sources
    kind.is_from_cell = True
    return kind


class Mutator:
    """The source of a protocol, with the classes that it inherits from, and its mutants.

    `own` has the files of a class that was loaded from a file. The code of `Rules` and `DagRules`
    belongs to the simulator, and is left as it is.
    """

    def __init__(self, protocol: type[Rules], own: Sources = ()) -> None:
        self.protocol = protocol
        self._files = dict(own)
        self._classes = [each for each in protocol.__mro__ if each not in DagRules.__mro__]
        self._homes: dict[str, str] = {}
        """The file of each module that defines one of these classes."""
        installed = []
        for module in dict.fromkeys(each.__module__ for each in self._classes):
            if label := vars(sys.modules[module]).get("__source__"):
                self._homes[module] = PurePath(label).name
            else:
                installed.append(module)
                self._homes[module] = f"{module.rpartition('.')[2]}.py"
                while self._homes[module] in self._files:
                    self._homes[module] = f"base_{self._homes[module]}"
                source = Path(sys.modules[module].__file__ or "").read_bytes()
                self._files[self._homes[module]] = source
        self._texts = {f: python_text(s) for f, s in self._files.items() if f.endswith(".py")}
        for module in installed:
            beside = f"from {self._homes[module].removesuffix('.py')} import"
            for file, text in self._texts.items():
                self._texts[file] = re.sub(rf"from {re.escape(module)} import", beside, text)
        self._trees = {file: ast.parse(text) for file, text in self._texts.items()}
        self._main = next(iter(self._files))

    def sources(self, changed: dict[str, str] | None = None) -> Sources:
        """Return the files of the protocol, with other texts for those that are `changed`."""
        texts = self._texts | (changed or {})
        return tuple((self._files | {name: t.encode() for name, t in texts.items()}).items())

    def mutants(self) -> list[Mutant]:
        """Return all different mutants, in the order of the source."""
        found = [*self._of_phases()]
        for file, function in self._functions():
            for kind, old, new, change in _changes(function):
                text = _splice_source(self._texts[file], old, new)
                found.append(Mutant(kind, file, old.lineno, change, self.sources({file: text})))
            if function.name in ("start", "__init__"):
                found += self._forgetful(file, function)
        different = {mutant.sources: mutant for mutant in found}.values()
        return sorted(different, key=lambda each: ([*self._files].index(each.file), each.line))

    def _functions(self) -> Iterator[tuple[str, ast.FunctionDef]]:
        """Yield the methods that no subclass replaces, and the functions beside their classes."""
        replaced: set[str] = set()
        for each in self._classes:
            file, definition = self._definition(each)
            for node in definition.body if definition else ():
                if isinstance(node, ast.FunctionDef) and node.name not in replaced:
                    yield file, node
                    if "super()" not in ast.unparse(node):
                        replaced.add(node.name)
        for file in self._homes.values():
            yield from ((file, e) for e in self._trees[file].body if isinstance(e, ast.FunctionDef))

    def _definition(self, wanted: type) -> tuple[str, ast.ClassDef | None]:
        label = vars(sys.modules[wanted.__module__]).get("__source__", "")
        file = self._homes.get(wanted.__module__, PurePath(label).name)
        nodes = self._trees[file].body if file in self._trees else []
        named = [e for e in nodes if isinstance(e, ast.ClassDef) and e.name == wanted.__name__]
        return file, named[-1] if named else None

    def _of_phases(self) -> Iterator[Mutant]:
        """Yield the mutants that change the size of a certificate, or forget a signed message."""
        phase: Phase
        for phase in phases_of(self.protocol):
            (file, definition) = self._definition(phase)
            name = phase.__name__
            if definition is None:
                continue
            signs = {"-": "less", "+": "more"} if issubclass(phase, Ballot) else {}
            for sign, word in signs.items():
                change = f"a certificate of `{name}` needs a weight of one {word}"
                sources = self._append_code(_THRESHOLD, self._texts, sign=sign, phase=name)
                yield Mutant(THRESHOLD, file, definition.lineno, change, sources)
            if phase.durable:
                # A validator that kept the proposals would only sign the same again.
                change = f"a restart forgets that `{name}` was signed, and the proposals"
                texts = self._texts | {file: f"{self._texts[file]}\n\n{name}.durable = False\n"}
                sources = self._append_code(_LOSING_PROPOSALS, texts)
                yield Mutant(RESTART, file, definition.lineno, change, sources)

    def _forgetful(self, file: str, start: ast.FunctionDef) -> Iterator[Mutant]:
        """Yield a mutant for each attribute, in which a restart repeats its first assignment."""
        arguments = {each.arg for each in start.args.args[1:]}
        local = arguments | _names(start, ast.Store)
        for node in start.body:
            if isinstance(node, ast.Assign | ast.AnnAssign) and node.value is not None:
                targets = node.targets if isinstance(node, ast.Assign) else [node.target]
                for target, value in (pair for e in targets for pair in _bindings(e, node.value)):
                    if local & _names(value, ast.Load) - _names(value, ast.Store):
                        continue  # A restart does not have the variables of `start`.
                    statement = f"{ast.unparse(target)} = {ast.unparse(value)}"
                    sources = self._append_code(_FORGETTING, self._texts, statement=statement)
                    yield Mutant(
                        RESTART, file, node.lineno, f"a restart sets `{statement}`", sources
                    )

    def _append_code(self, template: str, texts: dict[str, str], **values: str) -> Sources:
        """Return files in which more code follows the protocol's class, and changes it."""
        more = template.format(name=self.protocol.__name__, **values)
        return self.sources(texts | {self._main: texts[self._main] + more})


def _bindings(target: ast.expr, value: ast.expr) -> Iterator[tuple[ast.expr, ast.expr]]:
    """Yield the attributes that an assignment sets, each with its value."""
    if isinstance(target, ast.Attribute):
        yield target, value
    elif isinstance(target, ast.Tuple) and isinstance(value, ast.Tuple):
        for pair in zip(target.elts, value.elts, strict=False):
            yield from _bindings(*pair)


def _changes(function: ast.FunctionDef) -> Iterator[_Change]:
    """Yield each mistake that can be made in a function."""
    for node in ast.walk(function):
        match node:
            case ast.Attribute(ast.Name("self"), weight, ast.Load()) if weight in _WEIGHTS:
                for sign in (ast.Sub(), ast.Add()):
                    yield _replacement(THRESHOLD, node, ast.BinOp(node, sign, ast.Constant(1)))
            case ast.BoolOp(operator, parts):
                for part in [part for part in parts if not _has(part, ast.NamedExpr)]:
                    rest = [each for each in parts if each is not part]
                    new = ast.BoolOp(operator, rest) if rest[1:] else rest[0]
                    yield _Change(CONDITION, node, new, f"`{ast.unparse(part)}` is left out")
            case ast.If(test, body):
                # The condition of a bare `return` or `continue` guards the code below it.
                leaves = isinstance(body[0], ast.Return | ast.Continue)
                yield from _drop_condition(test, not leaves or _has(body[0], ast.Call))
            case ast.comprehension(ifs=tests):
                yield from (change for test in tests for change in _drop_condition(test, True))
            case ast.Compare():
                yield from _comparisons(node)
            case ast.Call(ast.Name(called) as name) if called in _OPPOSITES:
                yield _replacement(COMPARISON, name, ast.Name(_OPPOSITES[called]))


def _replacement(kind: str, old: ast.expr, new: ast.expr) -> _Change:
    return _Change(kind, old, new, f"`{ast.unparse(old)}` becomes `{ast.unparse(new)}`")


def _drop_condition(test: ast.expr, value: bool) -> Iterator[_Change]:
    """Yield a condition as a constant, unless it has several parts or assigns a name."""
    if not (isinstance(test, ast.BoolOp) or _has(test, ast.NamedExpr)):
        yield _replacement(CONDITION, test, ast.Constant(value))


def _comparisons(node: ast.Compare) -> Iterator[_Change]:
    """Yield a comparison with each operator swapped, and a chain of them without either end."""
    left = node.left
    operators = node.ops
    right = node.comparators
    for at, operator in enumerate(operators):
        for other in _SWAPPED.get(type(operator), ()):
            swapped = [*operators[:at], other(), *operators[at + 1 :]]
            yield _replacement(COMPARISON, node, ast.Compare(left, swapped, right))
    if len(operators) > 1:
        yield _replacement(CONDITION, node, ast.Compare(left, operators[:-1], right[:-1]))
        yield _replacement(CONDITION, node, ast.Compare(right[0], operators[1:], right[1:]))


def _names(node: ast.AST, use: type[ast.expr_context]) -> set[str]:
    """Return the variables that some code reads, or those that it assigns."""
    return {e.id for e in ast.walk(node) if isinstance(e, ast.Name) and isinstance(e.ctx, use)}


def _has(node: ast.AST, kind: type[ast.AST]) -> bool:
    return any(isinstance(each, kind) for each in ast.walk(node))


def _splice_source(text: str, old: ast.expr, new: ast.expr) -> str:
    """Return a source with one expression replaced by another, on as many lines."""
    lines = text.encode().splitlines(keepends=True)  # The columns of a node count bytes.
    first, last = old.lineno - 1, (old.end_lineno or old.lineno) - 1
    middle = f"({ast.unparse(new)}{chr(10) * (last - first)})".encode()
    changed = lines[first][: old.col_offset] + middle + lines[last][old.end_col_offset :]
    return b"".join([*lines[:first], changed, *lines[last + 1 :]]).decode()
