"""Find the rules of a protocol that never fired during a search.

A rule is a place in the protocol's source that sends a message, commits a block or enters a view.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import PurePath
from typing import Any, NamedTuple

from sim.protocol.rules import Rules
from sim.search.explore.protocol_code import ProtocolCode, definitions, key_of, source_of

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
        self.total = len(self.unfired_sites)

    @property
    def unfired_sites(self) -> tuple[RuleSite, ...]:
        return tuple(sorted(dict.fromkeys(self._waiting.values())))

    def watch(self, replicas: Iterable[Any]) -> None:
        """Note the rules that fire in these validators. This costs nothing once all have fired."""
        for name in _ACTIONS:
            if any(key[0] == name for key in self._waiting):
                for replica in replicas:
                    setattr(replica.rules, name, self._noting(name, getattr(replica.rules, name)))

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
    code = ProtocolCode(protocol, Rules)
    of_helpers = {each.__name__ for each in code.functions}
    for path, functions in code.by_file().items():
        methods = {each.__name__ for each in functions if code.is_method(each)}
        keys = {key_of(each.__code__) for each in functions}
        with suppress(SyntaxError):  # The file may have changed since it was loaded.
            for definition in definitions(ast.parse(source_of(path)), keys):
                is_method = getattr(definition, "name", "") in methods
                given = {each.arg for each in definition.args.args}
                validators = given if is_method else given - {"self"}
                for call, owner, action in _actions_in(definition):
                    # A module, or a helper of the protocol, may have a `repeat` or a `commit` too.
                    is_ambiguous = owner in functions[0].__globals__ or action in of_helpers
                    if owner in validators or not is_ambiguous:
                        site = RuleSite(PurePath(path).name, call.lineno, ast.unparse(call))
                        for line in range(call.lineno, (call.end_lineno or call.lineno) + 1):
                            yield (action, path, line), site


def _actions_in(definition: ast.AST) -> Iterator[tuple[ast.Call, str, str]]:
    """Yield each call that has the name of an action, with the text before and after its dot."""
    for node in ast.walk(definition):
        match node:
            case ast.Call(ast.Attribute(owner, action)) if action in _ACTIONS:
                yield node, ast.unparse(owner), action
