"""Find the lines and branches of a protocol's own code that never ran during a search.

While a search runs, the protocol's functions get code that is compiled from their source with a
probe before each statement and in each branch. A probe that has been reached is left out the next
time, so a long search runs almost at full speed. A trace function would slow it down severalfold.
"""

from __future__ import annotations

import ast
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import PurePath
from threading import Lock
from types import CodeType, FunctionType
from typing import Any, NamedTuple

from sim.protocol.dag_rules import DagRules
from sim.search.explore.protocol_code import (
    Definition,
    ProtocolCode,
    codes_in,
    definitions,
    key_of,
    place_of,
    source_of,
)

LINE = "never ran"
NEVER_TRUE = "was never true"
NEVER_FALSE = "was never false"
# The reasons why a search cannot tell what ran.
_NO_RULES = "the protocol is not a `Rules` subclass"
_NO_SOURCE = "its source is missing or does not match the running code"
_IN_USE = "another search in this process was instrumenting the same code"
_LOADED_AGAIN = (
    "the protocol changes a module or class variable, so its file is reloaded for each network. "
    "Keep such state in `self`"
)
_LITERALS = (ast.Constant, ast.List, ast.Tuple, ast.Set, ast.Dict, ast.JoinedStr, ast.Lambda)
"""Expressions whose truth does not depend on the run, like the default in `votes or []`."""
_PLACEHOLDER = "<the probes of explore>"
"""A constant in the compiled code, which is then replaced by the object that the probes call."""
_PROBING = Lock()
"""All threads share a function's code, so only one search at a time can have probes in it."""


class CodeGap(NamedTuple):
    """A statement or a condition, by its file name, line and column, and what it never did."""

    file: str
    line: int
    column: int
    text: str
    what: str

    def __str__(self) -> str:
        return f"{self.file}:{self.line}: `{self.text}` {self.what}"


class _Reached:
    """What the probes call. A constant of compiled code must be hashable, which a set is not."""

    def __init__(self) -> None:
        self.numbers: set[int] = set()
        self.add = self.numbers.add

    def outcome(self, value: Any, if_true: int, if_false: int) -> Any:
        """Note whether a value is true, and return it."""
        try:
            self.add(if_true if value else if_false)
        except Exception:  # The last operand may be a value without a truth, such as an array.
            self.numbers.update((if_true, if_false))
        return value


class BranchCoverage:
    """The statements and branches of a protocol, or of none, and those that have not run."""

    def __init__(self, protocol: type | None) -> None:
        self._protocol = protocol
        self.why_unknown = "" if protocol else _NO_RULES
        """Why it cannot be told what has run, or "" if it can."""
        code = ProtocolCode(protocol, DagRules)
        self._unwatched = code.unwatched
        self._originals: dict[FunctionType, CodeType] = {}
        self._sources: dict[str, str] = {}
        for path, functions in code.by_file().items():
            self._watch(path, functions)
        self._reached = _Reached()
        self._sites: dict[CodeGap, int] = {}
        """The number of each probe."""
        self._probed: dict[FunctionType, CodeType] = {}
        self._reached_before = 0
        self._is_probing = False
        if not self._originals:
            self._give_up(_NO_SOURCE)
        if not self.why_unknown:
            self._compile()

    @property
    def gaps(self) -> tuple[CodeGap, ...] | None:
        """What has not run, or None if that cannot be told."""
        if self.why_unknown:
            return None
        return tuple(sorted(g for g, n in self._sites.items() if n not in self._reached.numbers))

    @property
    def unwatched(self) -> tuple[str, ...]:
        """The code that the protocol may call, but that has no probes."""
        return tuple(sorted({*self._unwatched}))

    @property
    def sites(self) -> tuple[CodeGap, ...]:
        """The gaps before anything has run."""
        return tuple(self._sites)

    @contextmanager
    def probing(self) -> Iterator[None]:
        """Note what runs within this context."""
        self._is_probing = not self.why_unknown and _PROBING.acquire(blocking=False)
        if not self._is_probing:
            self._give_up(_IN_USE)
        try:
            self._install(self._probed)
            yield
        finally:
            self._install(self._originals)
            if self._is_probing:
                _PROBING.release()
            self._is_probing = False

    def check(self, protocol: type) -> None:
        """Mark the coverage as unknown if a network runs a reloaded copy of the watched class."""
        if protocol is not self._protocol:
            self._give_up(_LOADED_AGAIN)

    def _give_up(self, why: str) -> None:
        self.why_unknown = self.why_unknown or why

    def drop_reached_probes(self) -> None:
        """Compile the functions again, if more probes have been reached."""
        if self._is_probing and len(self._reached.numbers) > self._reached_before:
            self._reached_before = len(self._reached.numbers)
            self._compile()
            self._install(self._probed)

    def _install(self, codes: dict[FunctionType, CodeType]) -> None:
        for function, code in codes.items() if self._is_probing else ():
            function.__code__ = code

    def _watch(self, path: str, functions: list[FunctionType]) -> None:
        """Keep the functions of a file whose source compiles to the very code that runs."""
        if not (text := source_of(path)):
            self._unwatched += [f"{place_of(each)}, whose source is missing" for each in functions]
            return
        compiled: list[CodeType] = []
        with suppress(SyntaxError, ValueError):
            compiled = _codes(text, path)
        self._sources[path] = text
        namesakes = Counter(map(key_of, compiled))
        for function in functions:
            if function.__code__ not in compiled:
                self._give_up(_NO_SOURCE)
            elif namesakes[key_of(function.__code__)] > 1:
                self._unwatched.append(f"{place_of(function)}, defined on a shared line")
            else:
                self._originals[function] = function.__code__

    def _compile(self) -> None:
        for path, text in self._sources.items():
            keys = {f: key_of(c) for f, c in self._originals.items() if c.co_filename == path}
            tree = ast.parse(text)
            prober = _Prober(PurePath(path).name, self._sites, self._reached.numbers)
            for node in list(definitions(tree, {*keys.values()})):
                prober.probe_body(node)
            codes = {key_of(each): each for each in _codes(ast.fix_missing_locations(tree), path)}
            self._probed |= {each: self._connect_probes(codes[key]) for each, key in keys.items()}

    def _connect_probes(self, code: CodeType) -> CodeType:
        """Return some code, and the code within it, with the placeholder replaced."""

        def substitute(value: Any) -> Any:
            if isinstance(value, CodeType):
                return self._connect_probes(value)
            return self._reached if type(value) is str and value == _PLACEHOLDER else value

        return code.replace(co_consts=tuple(map(substitute, code.co_consts)))


class _Prober(ast.NodeTransformer):
    """Adds the probes that have not been `reached` to a function, and numbers them in `sites`."""

    def __init__(self, file: str, sites: dict[CodeGap, int], reached: set[int]) -> None:
        self._file = file
        self._sites = sites
        self._reached = reached

    def probe_body(self, node: Definition) -> None:
        """Add probes to the body of a function, but not to its defaults and decorators."""
        if isinstance(node, ast.Lambda):
            node.body = self._noting_that_it_ran(node.body)
        else:
            node.body = self.visit(ast.Module(node.body, [])).body

    def visit(self, node: ast.AST) -> Any:
        if not isinstance(node, ast.stmt) or _is_inert(node):
            return super().visit(node)
        probe = self._probe(node, LINE)
        node = super().visit(node)
        return node if probe is None else [ast.copy_location(ast.Expr(probe), node), node]

    def visit_Assert(self, node: ast.Assert) -> ast.Assert:
        return node  # Its condition is meant never to be false.

    def visit_Lambda(self, node: ast.Lambda) -> ast.Lambda:
        self.probe_body(node)
        return node

    def visit_If(self, node: ast.If | ast.IfExp | ast.While) -> ast.AST:
        test = self._condition(node.test)
        node.test = ast.Constant(None)  # The condition must not be visited twice.
        self.generic_visit(node)
        node.test = test
        return node

    visit_IfExp = visit_While = visit_If

    def visit_comprehension(self, node: ast.comprehension) -> ast.comprehension:
        node.iter = self.visit(node.iter)
        node.ifs = [self._condition(each) for each in node.ifs]
        return node

    def visit_BoolOp(self, node: ast.BoolOp) -> ast.BoolOp:
        node.values = [self._operand(each) for each in node.values]
        return node

    def _noting_that_it_ran(self, node: ast.expr) -> ast.expr:
        probe = self._probe(node, LINE)
        node = self.visit(node)
        # A probe returns None, so `probe or value` is the value.
        return node if probe is None else ast.BoolOp(ast.Or(), [probe, node])

    def _condition(self, node: ast.expr) -> ast.expr:
        """Probe an expression of which only the truth is used. A reached outcome costs no call."""
        match node:
            case ast.BoolOp():
                node.values = [self._condition(each) for each in node.values]
                return node
            case ast.UnaryOp(ast.Not(), ast.BoolOp()):
                node.operand = self._condition(node.operand)
                return node
            case ast.Constant():
                return node
        if_true = self._probe(node, NEVER_TRUE)
        if_false = self._probe(node, NEVER_FALSE)
        true = ast.Constant(True) if if_true is None else ast.UnaryOp(ast.Not(), if_true)
        probed = ast.IfExp(self.visit(node), true, if_false or ast.Constant(False))
        return ast.copy_location(probed, node)

    def _operand(self, node: ast.expr) -> ast.expr:
        """Probe an operand of `and` or `or` whose value is used."""
        is_plain = not isinstance(node, (ast.BoolOp, *_LITERALS))
        numbers = [self._number(node, what) for what in (NEVER_TRUE, NEVER_FALSE) if is_plain]
        operand: ast.expr = self.visit(node)
        if self._reached.issuperset(numbers):
            return operand
        return _call("outcome", [operand, *map(ast.Constant, numbers)], node)

    def _probe(self, node: ast.stmt | ast.expr, what: str) -> ast.expr | None:
        """Return the probe of a statement or a condition, unless it has been reached."""
        number = self._number(node, what)
        return None if number in self._reached else _call("add", [ast.Constant(number)], node)

    def _number(self, node: ast.stmt | ast.expr, what: str) -> int:
        text = ast.unparse(node).partition("\n")[0]
        site = CodeGap(self._file, node.lineno, node.col_offset, text, what)
        return self._sites.setdefault(site, len(self._sites))


def _call(method: str, arguments: list[ast.expr], place: ast.AST) -> ast.expr:
    """Return a call of a method of `_Reached`."""
    function = ast.Attribute(ast.Constant(_PLACEHOLDER), method, ast.Load())
    return ast.copy_location(ast.Call(function, arguments, []), place)


def _is_inert(statement: ast.stmt) -> bool:
    """Return whether a statement does nothing when it runs, like a docstring."""
    is_constant = isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)
    return is_constant or isinstance(statement, ast.Pass | ast.Global | ast.Nonlocal)


def _codes(source: str | ast.Module, path: str) -> list[CodeType]:
    """Compile a file, and return the code of all its classes and functions."""
    return codes_in(compile(source, path, "exec", dont_inherit=True))
