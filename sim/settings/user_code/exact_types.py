"""Convert the values of users' attacks and faults to the exact types that the engine needs.

Compiled code accepts no float or NumPy integer as an `int`, and no list as a tuple.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import cache
from numbers import Real
from operator import index
from typing import Any, get_type_hints

_DEEPEST = 32
"""Deeper parts stay as they are. Validators refuse such messages, and recursion would fail."""
_field_types: Callable[[type], dict[str, Any]] = cache(get_type_hints)


def whole(value: Any, name: str = "each argument") -> int:
    """Return the integer that is nearest to a number. Raises TypeError for any other value."""
    if not isinstance(value, Real):
        raise TypeError(f"{name} must be a number, not {type(value).__name__}")
    return index(round(value))


def with_exact_types(value: Any, trusted: Iterable[object] = ()) -> Any:
    """Return an effect or a message with integers for all numbers, and tuples for all lists.

    A part that needs no change stays the same object, and a part that occurs twice stays one, so
    that it is signed once. Fields of type `Any` and the `trusted` parts are not looked into. Raises
    TypeError if a field of type `int` or `bytes` holds something else.
    """
    done = {id(each): each for each in trusted}

    def convert(part: Any, depth: int, expected: object = None, name: str = "") -> Any:
        if expected is bytes and not isinstance(part, bytes):
            raise TypeError(f"{name} must be bytes, not {type(part).__name__}")
        if expected is Any or isinstance(part, int):
            return part
        if expected is int or isinstance(part, Real):
            return whole(part, name)
        if not isinstance(part, tuple | list) or depth > _DEEPEST:
            return part
        if id(part) not in done:
            done[id(part)] = convert_items(part, depth + 1)
        return done[id(part)]

    def convert_items(part: Any, depth: int) -> tuple[Any, ...]:
        kind = type(part) if isinstance(part, tuple) else tuple
        if names := getattr(kind, "_fields", ()):
            types = _field_types(kind)
            items = [
                convert(each, depth, types.get(name), f"`{kind.__name__}.{name}`")
                for name, each in zip(names, part, strict=True)
            ]
        else:
            items = [convert(each, depth) for each in part]
        is_same = type(part) is kind and all(a is b for a, b in zip(items, part, strict=True))
        return part if is_same else tuple.__new__(kind, items)

    return convert(value, 0)
