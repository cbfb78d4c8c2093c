"""The `sweep` section and its points: all combinations, lists side by side, or a Sobol design.

A path that names no setting is reported when the points are checked.
"""

from __future__ import annotations

import itertools
from collections.abc import Hashable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from decimal import Decimal
from functools import cache
from typing import Annotated, Any, TypeAlias

from sim.settings.errors import Key, Path
from sim.settings.fields import ByKey, Count, Marker, Text, settings
from sim.settings.quantities import DIMENSIONS, Dimension, QuantityError

MAX_POINTS = 10_000
OWN_KEYS = (
    *("schema", "name", "title", "question", "extends", "sweep", "seed", "replicates"),
    *("until", "record"),
)
"""Keys that a sweep cannot vary: replicates vary the seed, the others do not change a run."""
LEFT_OUT = "null"
"""The value with which a point leaves a setting out, so that it has its default or is off."""

Value: TypeAlias = str | int | bool | Decimal | list[Any] | dict[str, Any]
Axis: TypeAlias = tuple[str, tuple[Value, ...]]
End: TypeAlias = str | int | Decimal
Range: TypeAlias = tuple[str, tuple[End, End]]
"""A setting and the two ends between which all its values are equally likely."""
VariantNames: TypeAlias = tuple[Annotated[str, Text(60, what="a name")], ...]
_DIGITS = 6
"""Significant digits of a quantity that is drawn from a range."""
_MICRO = Decimal("0.000001")


@dataclass(frozen=True, slots=True)
class Axes(Marker):
    """`{a.b.c: [value, ...], ...}`, kept as pairs in the order written."""

    def parse(self, value: object) -> tuple[Axis, ...]:
        """Parse a map from setting paths to lists of values. Raises QuantityError."""
        if not isinstance(value, dict) or not value:
            raise QuantityError("expected a list of values for each setting, as in `{a.b: [1, 2]}`")
        bad: list[tuple[str | int, str]] = []
        for path, values in value.items():
            if path.split(".")[0] in OWN_KEYS:
                bad.append((Key(path), f"a sweep cannot vary `{path}`"))
            elif not isinstance(values, list) or not values:
                bad.append((path, "expected a list of values"))
        if bad:
            raise QuantityError("bad axes", tuple(bad))
        return tuple((path, tuple(values)) for path, values in value.items())

    def plain(self, value: tuple[Axis, ...]) -> dict[str, object]:
        return {path: list(values) for path, values in value}

    def json_schema(self) -> dict[str, Any]:
        return {
            "type": "object",
            "minProperties": 1,
            "additionalProperties": {"type": "array", "minItems": 1},
        }


@settings
class GridDesign:
    """All combinations of the values. The last setting varies fastest."""

    grid: Annotated[tuple[Axis, ...], Axes()]
    """The values of each setting, by its dotted path: `validators.count: [50, 100, 150]`. A number
    in a path is an index into a list, as in `faults.0.at`. If a `kind` varies, a key common to both
    kinds keeps its value from the scenario's own kind, even if that is a default. To give each kind
    its own defaults, vary the whole map."""
    names: dict[str, VariantNames] | None = None
    """Display names for the values of some settings, by path, used in tables and figures:
    `quorum.adaptive: [adaptive, fixed]`. Default: the values themselves."""

    @property
    def axes(self) -> tuple[Axis, ...]:
        return self.grid

    @property
    def size(self) -> int:
        """The number of points in the sweep."""
        total = 1
        for _, values in self.grid:
            total *= len(values)
        return total

    def indices(self) -> Iterator[tuple[int, ...]]:
        """Yield, for each point, the rank of each axis's value."""
        return itertools.product(*(range(len(values)) for _, values in self.grid))


@settings
class Zip:
    """One point for the first values of all settings, one for the second values, and so on."""

    zip: Annotated[tuple[Axis, ...], Axes()]
    """Values of each setting, by its path. All lists have the same length."""
    names: VariantNames | None = None
    """A name for each point, which tables and figures show. Default: the point's values."""

    @property
    def axes(self) -> tuple[Axis, ...]:
        return self.zip

    @property
    def size(self) -> int:
        return min(len(values) for _, values in self.zip)

    def indices(self) -> Iterator[tuple[int, ...]]:
        """Yield, for each point, the rank of each axis's value."""
        return ((rank,) * len(self.zip) for rank in range(self.size))


def _dimension(low: object, high: object) -> Dimension | None:
    """Return the first dimension that fits both values, or None if there is none."""
    for dimension in DIMENSIONS:
        try:
            dimension.parse(low)
            dimension.parse(high)
        except QuantityError:
            continue
        return dimension
    return None


def _amounts(ends: tuple[End, End]) -> tuple[Decimal, Decimal]:
    """Return both ends as numbers in one unit. Raises QuantityError if they are not comparable."""
    dimension = _dimension(*ends)
    if dimension is not None:
        return Decimal(dimension.parse(ends[0])), Decimal(dimension.parse(ends[1]))
    if any(isinstance(end, str | bool) for end in ends):
        raise QuantityError(f"`{ends[0]}` and `{ends[1]}` must be quantities of the same kind")
    return Decimal(ends[0]), Decimal(ends[1])


def value_at(ends: tuple[End, End], share: float) -> Value:
    """Return the value that lies a share of the way from the low end to the high end.

    Quantities are rounded to six digits. Between two integers, every integer is equally likely.
    """
    low, high = _amounts(ends)
    dimension = _dimension(*ends)
    if dimension is not None:
        drawn = int(low) + round((int(high) - int(low)) * share)
        text = dimension.approximate(drawn, _DIGITS)
        return text if low <= dimension.parse(text) <= high else dimension.format(drawn)
    if all(isinstance(end, int) for end in ends):
        return min(int(high), int(low) + int((int(high) - int(low) + 1) * share))
    return (low + (high - low) * Decimal(share)).quantize(_MICRO)


@dataclass(frozen=True, slots=True)
class Ranges(Marker):
    """`{a.b.c: [low, high], ...}`, kept as pairs in the order written."""

    def parse(self, value: object) -> tuple[Range, ...]:
        """Parse a map from setting paths to `[low, high]` ranges. Raises QuantityError."""
        if not isinstance(value, dict) or not value:
            raise QuantityError("expected a range for each setting, as in `{a.b: [1 ms, 9 ms]}`")
        bad: list[tuple[str | int, str]] = []
        for path, ends in value.items():
            if path.split(".")[0] in OWN_KEYS:
                bad.append((Key(path), f"a sweep cannot vary `{path}`"))
                continue
            try:
                self._check(ends)
            except QuantityError as error:
                bad.append((path, str(error)))
        if bad:
            raise QuantityError("bad ranges", tuple(bad))
        return tuple((path, (ends[0], ends[1])) for path, ends in value.items())

    def _check(self, ends: object) -> None:
        """Raise QuantityError unless `ends` is a list of two comparable values with low < high."""
        if not isinstance(ends, list) or len(ends) != 2:
            raise QuantityError("expected a range, `[low, high]`")
        if not all(isinstance(end, str | int | Decimal) for end in ends):
            raise QuantityError("expected two quantities or two numbers")
        low, high = _amounts((ends[0], ends[1]))
        if low >= high:
            raise QuantityError(
                f"the lower bound {ends[0]} must be below the upper bound {ends[1]}"
            )

    def plain(self, value: tuple[Range, ...]) -> dict[str, object]:
        return {path: list(ends) for path, ends in value}

    def json_schema(self) -> dict[str, Any]:
        ends = {"type": ["string", "number"]}
        return {
            "type": "object",
            "minProperties": 1,
            "additionalProperties": {"type": "array", "items": ends, "minItems": 2, "maxItems": 2},
        }


@settings
class Sobol:
    """A Sobol design, which estimates each setting's share of a metric's variance.

    It has base x (settings + 2) points: two independent samples, plus copies of the first with each
    setting in turn taken from the second (Saltelli et al., Comput. Phys. Commun. 181, 2010).
    """

    sobol: Annotated[tuple[Range, ...], Ranges()]
    """The low and high end of each setting, by its dotted path: `consensus.timer_base: [200 ms, 2
    s]`. Values are spread uniformly between them."""
    base: Annotated[int, Count(2, 4_096)] = 64
    """Number of points in each of the two samples. It must be a power of two, because Sobol points
    are balanced only then."""
    draw: Annotated[int, Count(0, 2**63 - 1)] = 1
    """Seed that scrambles the design. It is independent of the scenario's `seed`."""

    @property
    def axes(self) -> tuple[Axis, ...]:
        return _sobol_axes(self.sobol, self.base, self.draw)

    @property
    def size(self) -> int:
        return self.base * (len(self.sobol) + 2)

    def indices(self) -> Iterator[tuple[int, ...]]:
        """Yield, for each point, the rank of each axis's value."""
        return ((rank,) * len(self.sobol) for rank in range(self.size))


@cache
def _sobol_axes(ranges: tuple[Range, ...], base: int, draw: int) -> tuple[Axis, ...]:
    """Return each setting's path with its value at every point of the Sobol design."""
    design = sobol_design(len(ranges), base, draw)
    return tuple(
        (path, tuple(value_at(ends, float(share)) for share in design[:, column]))
        for column, (path, ends) in enumerate(ranges)
    )


def sobol_design(settings: int, base: int, draw: int) -> Any:
    """Return base x (settings + 2) points in the unit cube, block by block: A, B, then A with the
    i-th column of B for each i.

    `base` is a power of two; ValueError otherwise. Source: Saltelli et al., "Variance based
    sensitivity analysis of model output", Comput. Phys. Commun. 181 (2010); Owen, "Scrambling
    Sobol' and Niederreiter-Xing points", J. Complexity 14 (1998).
    """
    import numpy as np
    from scipy.stats import qmc

    from sim.world.chance import Chance

    if settings < 1 or base < 2 or base & (base - 1):
        raise ValueError(f"a design needs at least one setting and a power-of-two base, got {base}")
    stream = Chance(draw, 0).stream("study/sobol")
    points = qmc.Sobol(2 * settings, scramble=True, rng=stream).random(base)
    a, b = points[:, :settings], points[:, settings:]
    blocks = [a, b]
    for index in range(settings):
        mixed = a.copy()
        mixed[:, index] = b[:, index]
        blocks.append(mixed)
    return np.concatenate(blocks)


Sweep: TypeAlias = Annotated[GridDesign | Zip | Sobol, ByKey("a sweep")]


def by_value(value: Any) -> Hashable:
    """Return a key that is equal for all spellings of a plain value, as `20 ms` and `0.02 s`."""
    if isinstance(value, Mapping):
        return frozenset((key, by_value(item)) for key, item in value.items())
    if isinstance(value, list):
        return tuple(map(by_value, value))
    for dimension in DIMENSIONS if isinstance(value, str) else ():
        with suppress(QuantityError):
            return dimension.example, dimension.parse(value)
    plain: Hashable = value
    return plain


def values_at(sweep: GridDesign | Zip | Sobol, ranks: tuple[int, ...]) -> dict[str, Value]:
    """Return the value of each setting at the point of these ranks, by the setting's path."""
    return {path: values[rank] for (path, values), rank in zip(sweep.axes, ranks, strict=True)}


def set_path(plain: dict[str, Any], path: str, value: Any) -> Path:
    """Set `a.b.0.c` in a tree of plain values, making maps on the way, and return the path.

    Raise QuantityError if the path leads through a value that is neither map nor list.
    """
    steps: list[str | int] = []
    at: Any = plain
    names = path.split(".")
    for rank, name in enumerate(names):
        last = rank == len(names) - 1
        if isinstance(at, dict):
            steps.append(name)
            inner = at.get(name)
            at[name] = value if last else ({} if inner is None else inner)
            at = at.pop(name) if last and value == LEFT_OUT else at[name]
        elif isinstance(at, list) and name.isdecimal() and int(name) < len(at):
            steps.append(int(name))
            at[int(name)] = value if last else at[int(name)]
            at = at[int(name)]
        else:
            raise QuantityError(f"invalid path `{path}`: there is no `{name}`")
    return tuple(steps)


def value_text(value: Any) -> str:
    """Return a plain value on one line, as YAML's flow style writes it."""
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{key}: {value_text(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(value_text(item) for item in value) + "]"
    if value is None:
        return LEFT_OUT
    return str(value).lower() if isinstance(value, bool) else str(value)
