"""Turns Python values into the tree that a YAML file gives, so that both are checked alike."""

from __future__ import annotations

import math
import os
from collections.abc import Callable, Iterable, Mapping
from datetime import date, timedelta
from decimal import Decimal
from functools import wraps
from itertools import islice
from typing import Any, ParamSpec, TypeVar

from sim.settings.document import (
    MAX_DEPTH,
    MAX_NODES,
    REFUSED,
    NullValue,
    Scalar,
    SourcePlace,
    YamlNode,
)
from sim.settings.errors import Path, ScenarioError, ScenarioErrors
from sim.settings.fields import is_settings, to_plain
from sim.settings.input_files import frame_input, graph_input
from sim.settings.quantities import Share
from sim.settings.spellings import plain_decimal
from sim.settings.user_code.own_cells import kind_of

Arguments = ParamSpec("Arguments")
Result = TypeVar("Result")


def tree_of(
    value: object, place: SourcePlace, errors: list[ScenarioError], path: Path = ()
) -> YamlNode:
    """Return the tree of dicts, lists and scalars, with every node at `place`.

    Tuples, ranges, NumPy values, paths, timedeltas, data frames, graphs, settings objects and
    classes are accepted too. None in a dict or in a sweep is YAML's null. A value that no file
    could hold is reported in `errors` under `path`. Raises ScenarioErrors beyond the limits on
    depth and size that files have, and for a class whose source cannot be collected.
    """
    count = 0

    def node(value: object, path: Path) -> YamlNode:
        nonlocal count
        count += 1
        if len(path) >= MAX_DEPTH or count > MAX_NODES:
            limit = f"{MAX_NODES:,} values" if count > MAX_NODES else f"{MAX_DEPTH} levels"
            raise ScenarioErrors([place.error(f"the scenario has more than {limit}")])
        if value is None and path and str(path[0]).partition(".")[0] == "sweep":
            return YamlNode(place, NullValue("None"))
        if isinstance(value, type):
            value = _class_value(value, place, path)
        elif (file := frame_input(value)) is not None:
            value = file
        elif (file := graph_input(value)) is not None:
            value = file if path[-1:] == ("file",) else {"file": file}
        elif is_settings(type(value)):
            value = to_plain(value)
        else:
            value = _from_array(value)
        if isinstance(value, Mapping):
            content = {
                str(key): YamlNode(place, NullValue("None"))
                if item is None
                else node(item, (*path, str(key)))
                for key, item in value.items()
            }
            return YamlNode(place, content, dict.fromkeys(content, place))
        if isinstance(value, Iterable) and not isinstance(value, str | bytes | set | frozenset):
            items = enumerate(islice(value, MAX_NODES + 1))
            return YamlNode(place, [node(item, (*path, index)) for index, item in items])
        scalar = _scalar(value)
        if scalar is None:
            message = f"expected text, a finite number, a list or a dict, not {value!r:.60}"
            errors.append(place.error(f"{'.'.join(map(str, path))}: {message}"))
        return YamlNode(place, REFUSED if scalar is None else scalar)

    return node(value, path)


def plain_arguments(function: Callable[Arguments, Result]) -> Callable[Arguments, Result]:
    """Let a function take NumPy values and series wherever it takes numbers and lists."""

    @wraps(function)
    def call(*args: Arguments.args, **keys: Arguments.kwargs) -> Result:
        return function(*_builtin(args), **_builtin(keys))

    return call


def _builtin(value: Any, depth: int = 0) -> Any:
    """Return a value with Python's own numbers and lists in place of those of array libraries."""
    if depth < MAX_DEPTH and type(value) in (list, tuple):
        return type(value)(_builtin(item, depth + 1) for item in value)
    if depth < MAX_DEPTH and type(value) is dict:
        return {key: _builtin(item, depth + 1) for key, item in value.items()}
    return _from_array(value)


def _from_array(value: Any) -> Any:
    """Return a NumPy scalar, an array or a series as Python values, and anything else as it is."""
    if not hasattr(type(value), "tolist") and not hasattr(type(value), "to_list"):
        return value
    if str(getattr(value, "dtype", "")).lower() in ("float16", "float32"):
        import numpy as np

        # The shortest text that identifies a narrow float is 0.1, and not 0.10000000149.
        value = np.asarray(value).astype(str).astype(float)
    return value.tolist() if hasattr(value, "tolist") else value.to_list()


def _class_value(given: type, place: SourcePlace, path: Path) -> object:
    """Return what a file says for a class: its name as a `kind`, or a section with that kind."""
    try:
        kind = kind_of(given)
    except ValueError as error:
        raise ScenarioErrors([place.error(f"{'.'.join(map(str, path))}: {error}")]) from None
    keys = ".".join(step for step in path if isinstance(step, str)).split(".")
    return kind if keys[-1] == "kind" else {"kind": kind}


def _scalar(value: object) -> Scalar | None:
    """Return the YAML scalar for a Python value, or None if there is none."""
    if isinstance(value, Share) and math.isfinite(value):
        return value.text
    if isinstance(value, float) and math.isfinite(value):
        # Twelve digits drop the noise of arithmetic, as in 3 * 0.1.
        return int(value) if value.is_integer() else plain_decimal(Decimal(f"{value:.12g}"))
    if isinstance(value, timedelta):
        return f"{value // timedelta(microseconds=1)} us"
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, os.PathLike):
        return os.fsdecode(value)
    if isinstance(value, str | int) or (isinstance(value, Decimal) and value.is_finite()):
        return value
    return None
