"""Find the rules of a protocol that never fired during a search.

A rule is a place in the protocol's source that sends a message, commits a block or enters a view.
"""

from __future__ import annotations

import ast
import inspect
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import PurePath
from textwrap import dedent
from typing import Any, NamedTuple

from sim.protocol.rules import Rules

_ACTIONS = ("say", "propose", "repeat", "commit", "enter")


class RuleSite(NamedTuple):
    """A rule, by its file name, its first line and the text of its call."""

    file: str
    line: int
    text: str

    def __str__(self) -> str:
        return f"{self.file}:{self.line}: {self.text}"


class RuleCoverage:
    """The rules of one protocol, and those that have not fired in any validator it watched."""

    def __init__(self, rules: Rules | None) -> None:
        self._waiting = dict(_sites(type(rules))) if rules is not None else {}
        self.total = len(self.unfired)

    @property
    def unfired(self) -> tuple[RuleSite, ...]:
        return tuple(sorted(dict.fromkeys(self._waiting.values())))

    def watch(self, cores: Iterable[Any]) -> None:
        """Note the rules that fire in these validators. This costs nothing once all have fired."""
        for name in _ACTIONS:
            if any(key[0] == name for key in self._waiting):
                for core in cores:
                    setattr(core.rules, name, self._noting(name, getattr(core.rules, name)))

    def _noting(self, name: str, action: Callable[..., Any]) -> Callable[..., Any]:
        def call(*values: Any, **named: Any) -> Any:
            result = action(*values, **named)
            if result is not False:
                caller = sys._getframe(1)
                fired = self._waiting.get((name, caller.f_code.co_filename, caller.f_lineno))
                if fired is not None:
                    self._waiting = {k: site for k, site in self._waiting.items() if site != fired}
            return result

        return call


def _sites(protocol: type[Rules]) -> Iterator[tuple[tuple[str, str, int], RuleSite]]:
    """Yield each rule under its action, path and line, once for each line that it spans."""
    replaced: set[str] = set()
    for each in protocol.__mro__[: protocol.__mro__.index(Rules)]:
        for name, method in vars(each).items():
            if name in replaced or not inspect.isfunction(method):
                continue
            if "super" not in method.__code__.co_names:
                replaced.add(name)
            with suppress(OSError, SyntaxError):  # The source may not be available.
                yield from _sites_of(method)


def _sites_of(method: Any) -> Iterator[tuple[tuple[str, str, int], RuleSite]]:
    lines, first = inspect.getsourcelines(method)
    path = method.__code__.co_filename
    for node in ast.walk(ast.parse(dedent("".join(lines)))):
        match node:
            case ast.Call(ast.Attribute(ast.Name("self"), action)) if action in _ACTIONS:
                site = RuleSite(PurePath(path).name, first + node.lineno - 1, ast.unparse(node))
                for line in range(node.lineno, (node.end_lineno or node.lineno) + 1):
                    yield (action, path, first + line - 1), site
