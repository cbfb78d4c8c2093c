"""Create a user's weight, quorum or fork rule, and check every result that it returns.

The protocol computes with integers only, so this is also where a weight rule's floats become
integers.
"""

from __future__ import annotations

import math
import reprlib
from collections.abc import Callable, Sequence
from decimal import Decimal
from fractions import Fraction
from numbers import Integral, Rational, Real
from typing import Any

from sim.protocol.policies import (
    Branch,
    ForkRule,
    Member,
    QuorumRule,
    QuorumSignals,
    WeightRule,
)
from sim.scenario.sections.chain import OwnRule
from sim.settings.user_code.own import error_in, instance, load

_FLOAT_BITS = 40
"""Floats are rounded to this many bits of the largest one, which is about twelve digits. That is
finer than voting weights, and hides the last bits, in which platforms' `log` and `pow` differ."""


def weight_rule(stated: OwnRule | WeightRule | None) -> WeightRule | None:
    """Return the rule that `weights.rule` names, if any. This executes its file."""
    return _CheckedWeights(stated) if isinstance(stated, OwnRule) else stated


def quorum_rule(stated: OwnRule | None) -> QuorumRule | None:
    """Return the rule that `quorum.rule` names, if any. This executes its file."""
    return None if stated is None else _CheckedQuorum(stated)


def fork_rule(stated: OwnRule | None) -> ForkRule | None:
    """Return the rule that `consensus.fork_choice` names, if any. This executes its file."""
    return None if stated is None else _CheckedFork(stated)


class _UserMethod:
    """The method of a user's rule. Its errors are AuthorErrors at the user's file and line."""

    def __init__(self, stated: OwnRule, base: type, name: str) -> None:
        if not issubclass(load(stated.kind), base):
            raise TypeError(f"`{stated.kind}` is not a subclass of `sim.{base.__name__}`")
        self._rule = instance(stated, base)
        self._name = name

    def result(self, given: object, checked: Callable[[Any], Any]) -> Any:
        """Return the checked result. A second call exposes state and random numbers."""
        first, second = (checked(getattr(self._rule, self._name)(given)) for _ in range(2))
        if first != second:
            raise self.error(
                "returned different results for the same argument, so validators would disagree; "
                "it must not use random numbers, the clock or state from earlier calls"
            )
        return first

    def error(self, text: str) -> Exception:
        return error_in(getattr(type(self._rule), self._name), text)


def _is_number(value: object) -> bool:
    """Return whether a value is a finite number, also one of NumPy."""
    if type(value) is float or (isinstance(value, Real | Decimal) and not _is_exact(value)):
        return math.isfinite(value)
    return _is_exact(value)


def _is_exact(value: object) -> bool:
    return type(value) is not float and isinstance(value, int | Rational)


class _CheckedWeights(WeightRule):
    def __init__(self, stated: OwnRule) -> None:
        self._method = _UserMethod(stated, WeightRule, "weigh")

    def weigh(self, members: Sequence[Member]) -> list[int]:
        """Call the user's rule, and scale its weights proportionally to integers."""
        values = self._method.result(members, lambda found: self._checked(found, members))
        if all(map(_is_exact, values)):
            ratios = [Fraction(int(each.numerator), int(each.denominator)) for each in values]
            scale = math.lcm(*(each.denominator for each in ratios))
            return [each.numerator * (scale // each.denominator) for each in ratios]
        shift = _FLOAT_BITS - math.frexp(max(values))[1]
        return [round(math.ldexp(each, shift)) for each in values]

    def _checked(self, found: Any, members: Sequence[Member]) -> list[Any]:
        """Return the user's weights as a list; raise unless each is valid and one is positive."""
        values = found.tolist() if hasattr(found, "tolist") else found
        if not isinstance(values, list | tuple) or len(values) != len(members):
            raise self._method.error(
                f"must return a list with one number for each of the {len(members)} members, "
                f"not {reprlib.repr(found)}"
            )
        for member, value in zip(members, values, strict=True):
            if not _is_number(value) or value < 0:
                raise self._method.error(
                    f"returned {reprlib.repr(value)} for {member}: a weight must be a finite, "
                    "non-negative number"
                )
        if not any(values):
            raise self._method.error("returned 0 for every member, so no validator could vote")
        return list(values)


class _CheckedQuorum(QuorumRule):
    def __init__(self, stated: OwnRule) -> None:
        self._method = _UserMethod(stated, QuorumRule, "next_level")

    def next_level(self, signals: QuorumSignals) -> Any:
        return self._method.result(signals, lambda found: self._checked(found, signals))

    def _checked(self, found: Any, signals: QuorumSignals) -> int | tuple[int, str]:
        """Return the user's quorum level, with its reason if any; raise if it is not a level."""
        has_reason = isinstance(found, tuple) and len(found) == 2 and isinstance(found[1], str)
        level = found[0] if has_reason else found
        if not isinstance(level, Integral) or not 0 <= int(level) < len(signals.levels_ppm):
            raise self._method.error(
                f"returned {reprlib.repr(found)} for {signals}: a level is an index into "
                f"`quorum.levels`, from 0 to {len(signals.levels_ppm) - 1}"
            )
        return (int(level), str(found[1])) if has_reason else int(level)


class _CheckedFork(ForkRule):
    def __init__(self, stated: OwnRule) -> None:
        self._method = _UserMethod(stated, ForkRule, "score")

    def score(self, branch: Branch) -> Any:
        return self._method.result(branch, self._checked)

    def _checked(self, found: Any) -> tuple[Any, ...]:
        """Return the user's fork score as a tuple; raise unless all parts are finite numbers."""
        parts = tuple(found) if isinstance(found, tuple | list) else (found,)
        if not all(map(_is_number, parts)):
            raise self._method.error(
                f"returned {reprlib.repr(found)}: a score must be a finite number or tuple of them"
            )
        return parts
