"""Tools to declare settings: the class decorator, field markers, and unions of variants.

A marker turns a YAML value into the integer or text that a field stores. It parses the value,
checks its bounds, writes it back, and describes it in JSON Schema. pydantic is imported only when a
validator or a schema is built.
"""

from __future__ import annotations

import re
import sys
import typing
from collections.abc import Callable, Iterable, Mapping
from contextvars import ContextVar
from dataclasses import dataclass, fields
from decimal import Decimal
from fractions import Fraction
from functools import cache, partial, reduce
from operator import getitem
from typing import Any, TypeVar, dataclass_transform

from sim.settings import quantities, spellings
from sim.settings.document import AmbiguousScalar, Scalar
from sim.settings.quantities import Dimension, QuantityError
from sim.settings.spellings import unquote

Kind = TypeVar("Kind")

UNIT_SUFFIXES = ("_bits_per_s", "_microdegrees", "_micro", "_bytes", "_nhz", "_ns", "_ppm", "_ppb")
"""A field's YAML key is its name without one of these suffixes, since the value has the unit."""

RENAMED = {
    "source": "from",
    "target": "to",
    "lowest": "from",
    "highest": "to",
    "schema_version": "schema",
    "coalition_name": "coalition",
}
"""Fields whose YAML key is a Python keyword, or the name of a method or of another attribute."""


@cache
def yaml_key(name: str) -> str:
    """Return the YAML key of the dataclass field `name`."""
    for suffix in UNIT_SUFFIXES:
        if name.endswith(suffix):
            return name.removesuffix(suffix)
    return RENAMED.get(name, name)


STRICT: Any = {"extra": "forbid", "alias_generator": yaml_key}
"""The pydantic configuration of all settings: unknown keys are refused, and keys have no units."""


@dataclass_transform(frozen_default=True, kw_only_default=True)
def settings(kind: type[Kind]) -> type[Kind]:
    """Turn a class into settings: a frozen dataclass that is read from a map in a scenario file."""
    kind.__pydantic_config__ = STRICT  # type: ignore[attr-defined]
    return dataclass(frozen=True, slots=True, kw_only=True)(kind)


class Marker:
    """Base class of the markers in `Annotated[...]`. `parse` reads a value and `plain` writes
    it."""

    def spelled(self, value: Scalar) -> Scalar:
        """Return the canonical spelling of `value`, or `value` itself if it has none.

        Raises QuantityError if the value is ambiguous.
        """
        return value

    def parse(self, value: object) -> Any:
        raise NotImplementedError

    def plain(self, value: Any) -> object:
        """Return the YAML value (str, int, bool, Decimal, list, dict) that parses to `value`."""
        return value

    def json_schema(self) -> dict[str, Any]:
        raise NotImplementedError

    def __get_pydantic_core_schema__(self, source: Any, handler: Any) -> Any:
        from pydantic_core import core_schema

        return core_schema.no_info_plain_validator_function(self.parse)

    def __get_pydantic_json_schema__(self, schema: Any, handler: Any) -> dict[str, Any]:
        return self.json_schema()


def _check_bounds(marker: Quantity | Count | FixedPoint, number: int, written: object) -> int:
    """Return `number`, or raise QuantityError if it is outside the marker's bounds."""
    if number < marker.minimum:
        limit = marker.plain(marker.minimum)
        raise QuantityError(f"{written} is below the minimum, {limit}")
    if number > marker.maximum:
        limit = marker.plain(marker.maximum)
        raise QuantityError(f"{written} is above the maximum, {limit}")
    return number


@dataclass(frozen=True, slots=True)
class Quantity(Marker):
    """Marks a field that is written with a unit, such as "500 ms", and stored as an integer.

    `dimension` says what it measures, such as a duration. The stored value, `minimum` and `maximum`
    are in that dimension's base unit, such as nanoseconds.
    """

    dimension: Dimension
    minimum: int
    maximum: int

    def spelled(self, value: Scalar) -> Scalar:
        """Return a quantity in its canonical spelling, without floating-point noise."""
        if not isinstance(value, str):
            return value
        try:
            self.dimension.parse(value)
        except QuantityError:
            value = spellings.quantity(value, self.dimension)
        return self.dimension.denoised(value) if isinstance(value, str) else value

    def parse(self, value: object) -> int:
        return _check_bounds(self, self.dimension.parse(value), value)

    def plain(self, value: int) -> str:
        return self.dimension.format(value)

    def json_schema(self) -> dict[str, Any]:
        low, high = self.dimension.format(self.minimum), self.dimension.format(self.maximum)
        return {
            "type": "string",
            "pattern": self.dimension.pattern,
            "examples": [self.dimension.example],
            "$comment": f"{self.dimension.phrase}, {low} to {high}",
        }


def _quantity(dimension: Dimension, low: str, high: str) -> Quantity:
    return Quantity(dimension, dimension.parse(low), dimension.parse(high))


def duration(low: str, high: str) -> Quantity:
    """Mark a duration kept in nanoseconds."""
    return _quantity(quantities.DURATION, low, high)


def size(low: str, high: str) -> Quantity:
    """Mark a size kept in bytes."""
    return _quantity(quantities.SIZE, low, high)


def bandwidth(low: str, high: str) -> Quantity:
    """Mark a bandwidth kept in bits per second."""
    return _quantity(quantities.BANDWIDTH, low, high)


def rate(low: str, high: str) -> Quantity:
    """Mark a rate kept in nanohertz."""
    return _quantity(quantities.RATE, low, high)


def share(low: str = "0 %", high: str = "100 %") -> Quantity:
    """Mark a share kept in parts per million."""
    return _quantity(quantities.SHARE, low, high)


def probability(low: str = "0 %", high: str = "100 %") -> Quantity:
    """Mark a probability kept in parts per billion."""
    return _quantity(quantities.FINE_SHARE, low, high)


@dataclass(frozen=True, slots=True)
class Count(Marker):
    """Marks a field that is an integer without a unit, between two bounds."""

    minimum: int
    maximum: int

    def spelled(self, value: Scalar) -> Scalar:
        """Return a spelling such as `100k` as an integer. Raises QuantityError if ambiguous."""
        if isinstance(value, str) and (short := spellings.short_count(value)) is not None:
            return short
        number = spellings.number(value) if isinstance(value, str) else value
        if not isinstance(number, Decimal):
            return value
        if isinstance(value, Decimal) and number.as_tuple().exponent == -3:
            # In some locales, 1000 is written as 1.000.
            raise spellings.unclear(value, f"{number.normalize():f}", f"{int(number * 1000)}")
        number = quantities.without_noise(number)
        return int(number) if number == number.to_integral_value() else value

    def parse(self, value: object) -> int:
        if isinstance(value, bool) or not isinstance(value, int):
            raise QuantityError(f"expected a whole number from {self.minimum} to {self.maximum}")
        return _check_bounds(self, value, value)

    def json_schema(self) -> dict[str, Any]:
        return {"type": "integer", "minimum": self.minimum, "maximum": self.maximum}


@dataclass(frozen=True, slots=True)
class FixedPoint(Marker):
    """A decimal number without a unit, kept as an integer number of millionths."""

    minimum: int
    maximum: int
    scale: int = 10**6

    def spelled(self, value: Scalar) -> Scalar:
        """Return a number as a plain decimal without floating-point noise; other values as is."""
        number = spellings.number(value) if isinstance(value, str) else value
        if not isinstance(number, Decimal):
            return value
        if Fraction(number) * self.scale % 1:
            return spellings.plain_decimal(quantities.without_noise(number))
        return spellings.plain_decimal(number) if isinstance(value, str) else value

    def parse(self, value: object) -> int:
        return _check_bounds(self, quantities.parse_decimal(value, self.scale), value)

    def plain(self, value: int) -> Decimal | int:
        text = quantities.format_decimal(value, self.scale)
        return Decimal(text) if "." in text else int(text)

    def json_schema(self) -> dict[str, Any]:
        low = quantities.format_decimal(self.minimum, self.scale)
        high = quantities.format_decimal(self.maximum, self.scale)
        return {"type": "number", "minimum": _json_number(low), "maximum": _json_number(high)}


def _json_number(text: str) -> int | float:
    return float(text) if "." in text else int(text)


def decimal(low: str, high: str) -> FixedPoint:
    """Mark a bare decimal kept in millionths."""
    return FixedPoint(
        quantities.parse_decimal(Decimal(low), 10**6),
        quantities.parse_decimal(Decimal(high), 10**6),
    )


@dataclass(frozen=True, slots=True)
class Flag(Marker):
    """`true` or `false`."""

    def spelled(self, value: Scalar) -> Scalar:
        flag = spellings.flag(value) if isinstance(value, str) else None
        return value if flag is None else flag

    def parse(self, value: object) -> bool:
        if not isinstance(value, bool):
            raise QuantityError("expected `true` or `false`")
        return value

    def json_schema(self) -> dict[str, Any]:
        return {"type": "boolean"}


@dataclass(frozen=True, slots=True)
class Text(Marker):
    """Text of at most `maximum` characters, which must match `pattern` if there is one."""

    maximum: int
    pattern: str = ""
    what: str = "text"
    place: bool = False
    """Whether the text names a region, a zone or a provider."""

    def spelled(self, value: Scalar) -> Scalar:
        """Accept an ambiguous scalar that is text, and unquote text that misses the pattern."""
        if isinstance(value, AmbiguousScalar):
            return str(value) if value.is_text else value
        if not isinstance(value, str) or not self.pattern or re.fullmatch(self.pattern, value):
            return value
        return unquote(value)

    def parse(self, value: object) -> str:
        """Return non-blank text within the length limit and pattern. Raises QuantityError."""
        if not isinstance(value, str):
            raise QuantityError(f"expected {self.what}; quote the value if it is text")
        if not value.strip():
            raise QuantityError(f"expected {self.what}, found an empty string")
        if len(value) > self.maximum:
            raise QuantityError(f"longer than {self.maximum} characters")
        # Only a path may hold surrogates: Python uses them for bytes of a name that are not text.
        if "path" not in self.what and (half := re.search(r"[\ud800-\udfff]", value)):
            raise QuantityError(f"U+{ord(half[0]):04X} is an unpaired surrogate")
        if self.pattern and not re.fullmatch(self.pattern, value):
            raise QuantityError(f"`{value}` is not {self.what}")
        return value

    def json_schema(self) -> dict[str, Any]:
        schema: dict[str, Any] = {"type": "string", "minLength": 1, "maxLength": self.maximum}
        if self.pattern:
            schema["pattern"] = f"^(?:{self.pattern})$"
        return schema


@dataclass(frozen=True, slots=True)
class OneOf(Marker):
    """One of a fixed list of names."""

    names: tuple[str, ...]
    what: str

    def minds_case(self) -> bool:
        """Return whether letter case can change the meaning, so that only `spelled` may mend it."""
        return False

    def spelled(self, value: Scalar) -> Scalar:
        return spellings.one_of(value, self.names) if isinstance(value, str) else value

    def parse(self, value: object) -> str:
        if isinstance(value, str) and value in self.names:
            return value
        near = spellings.hint(str(value), self.names, cutoff=0.6)
        raise QuantityError(f"unknown {self.what} `{value}`; {near}")

    def json_schema(self) -> dict[str, Any]:
        return {"type": "string", "enum": list(self.names)}


@dataclass(frozen=True, slots=True)
class Placement:
    """How validators or agents are spread over regions.

    If `amounts` is None they are spread evenly, and the remainder goes to the first regions.
    """

    regions: tuple[str, ...]
    amounts: tuple[int, ...] | None = None

    def counts(self, total: int) -> tuple[int, ...]:
        """Return how many of `total` are in each region.

        Amounts that do not add up to `total` are treated as shares. They are rounded by largest
        remainder, and ties go to the earlier region.
        """
        if self.amounts is None:
            share, rest = divmod(total, len(self.regions))
            return tuple(share + (i < rest) for i in range(len(self.regions)))
        whole = sum(self.amounts)
        if whole in (0, total):
            return self.amounts
        floors = [amount * total // whole for amount in self.amounts]
        remainders = [amount * total % whole for amount in self.amounts]
        order = sorted(range(len(floors)), key=lambda i: (-remainders[i], i))
        for i in order[: total - sum(floors)]:
            floors[i] += 1
        return tuple(floors)

    def each(self, total: int) -> list[str]:
        """Return the region of each of `total` members, which are numbered region by region."""
        pairs = zip(self.regions, self.counts(total), strict=True)
        return [region for region, count in pairs for _ in range(count)]


@dataclass(frozen=True, slots=True)
class Placed(Marker):
    """`{region: amount}` or `[region, ...]`, kept as a Placement."""

    item: Marker
    even: bool = True
    limit: int = 1000

    def parse(self, value: object) -> Placement:
        """Parse amounts by region or, if `even`, a list of regions. Raises QuantityError."""
        if self.even and isinstance(value, list) and value:
            return Placement(self._regions(value))
        if not isinstance(value, dict) or not value:
            otherwise = ", or a list of regions" if self.even else ""
            raise QuantityError(
                f"expected amounts by region, as in `{{aws:us-gov-west-1: ...}}`{otherwise}"
            )
        if len(value) > self.limit:
            raise QuantityError(f"{len(value)} regions exceed the limit of {self.limit}")
        amounts = []
        bad = []
        for region, amount in value.items():
            try:
                amounts.append(self.item.parse(amount))
            except QuantityError as error:
                bad.append((region, str(error)))
        if bad:
            raise QuantityError("bad amounts", tuple(bad))
        return Placement(tuple(value), tuple(amounts))

    def _regions(self, value: list[object]) -> tuple[str, ...]:
        """Validate a list of distinct region names within the limit. Raises QuantityError."""
        if len(value) > self.limit:
            raise QuantityError(f"{len(value)} regions exceed the limit of {self.limit}")
        bad: list[tuple[str | int, str]] = []
        for index, region in enumerate(value):
            if not isinstance(region, str):
                bad.append((index, "expected the name of a region"))
            elif region in value[:index]:
                bad.append((index, f"{region} is listed twice"))
        if bad:
            raise QuantityError("bad regions", tuple(bad))
        return tuple(str(region) for region in value)

    def plain(self, value: Placement) -> object:
        if value.amounts is None:
            return list(value.regions)
        return {
            region: self.item.plain(amount)
            for region, amount in zip(value.regions, value.amounts, strict=True)
        }

    def json_schema(self) -> dict[str, Any]:
        by_region = {
            "type": "object",
            "minProperties": 1,
            "maxProperties": self.limit,
            "additionalProperties": self.item.json_schema(),
        }
        if not self.even:
            return by_region
        evenly = {
            "type": "array",
            "items": {"type": "string"},
            "minItems": 1,
            "maxItems": self.limit,
            "uniqueItems": True,
        }
        return {"oneOf": [by_region, evenly]}


TAG = "?"
"""Marks the steps of an error's location that name a union's member, not a key of the file."""


_WHOLE_SCHEMA = ContextVar("whole_schema", default=False)


def whole_adapter(kind: Any) -> Any:
    """Return pydantic's adapter of a class with all members of its unions, as JSON Schema needs.

    Other adapters build a member when a file uses it, since a file uses few of the hundreds.
    """
    from pydantic import TypeAdapter

    before = _WHOLE_SCHEMA.set(True)
    try:
        return TypeAdapter(kind)
    finally:
        _WHOLE_SCHEMA.reset(before)


@cache
def _member_adapter(kind: Any) -> Any:
    """Return the cached pydantic adapter for one member class of a union."""
    from pydantic import TypeAdapter

    return TypeAdapter(kind)


def _read_member(kind: Any, value: object) -> Any:
    return _member_adapter(kind).validate_python(value)


class Choice:
    """Base class of the markers that decide which class of a union a map of settings becomes."""

    def kinds_of(self, union: Any) -> Mapping[str, Any]:
        """Return the classes of the marked union, by the tag that selects each."""
        raise NotImplementedError

    def tag(self, value: Mapping[str, Any], kinds: Iterable[str]) -> Any:
        """Return the tag among `kinds` that a map of settings selects, or None."""
        raise NotImplementedError

    def _schema(self, source: Any, handler: Any, error: str, message: str, names: str = "") -> Any:
        """Return pydantic's tagged-union schema, which reports `error` for an unknown tag."""
        from pydantic_core import core_schema

        def member(kind: Any) -> Any:
            if _WHOLE_SCHEMA.get():
                return handler.generate_schema(kind)
            return core_schema.no_info_plain_validator_function(partial(_read_member, kind))

        kinds = self.kinds_of(source)
        return core_schema.tagged_union_schema(
            {TAG + tag: member(kind) for tag, kind in kinds.items()},
            lambda value: f"{TAG}{self.tag(value, kinds) if isinstance(value, dict) else None}",
            custom_error_type=error,
            custom_error_message=message,
            custom_error_context={"names": names},
        )


ALL = "all"
"""The word that selects all validators, agents or DHT nodes."""


@dataclass(frozen=True, eq=False)
class ByKey(Choice):
    """In `Annotated[A | B, ByKey("a thing")]`, selects the class whose first key is in the map.

    If keys alone cannot decide, `choose` returns the class, and `keys` lists the keys that it
    reads.
    """

    what: str
    choose: Callable[[Mapping[str, Any]], type[Any] | None] | None = None
    keys: tuple[str, ...] = ()
    takes_all: bool = False
    """Whether the word `all` may stand for the map `{share: 100 %}`."""

    def kinds_of(self, union: Any) -> Mapping[str, Any]:
        """Return the union's classes by their first YAML key or, with `choose`, by class name."""
        kinds = typing.get_args(union)
        if self.choose is not None:
            return {kind.__name__: kind for kind in kinds}
        return {yaml_key(fields(kind)[0].name): kind for kind in kinds}

    def tag(self, value: Mapping[str, Any], kinds: Iterable[str]) -> Any:
        """Return the name of the class that `choose` picks, or the first tag among the keys."""
        if self.choose is not None:
            return getattr(self.choose(value), "__name__", None)
        return next((key for key in kinds if key in value), None)

    def __get_pydantic_core_schema__(self, source: Any, handler: Any) -> Any:
        keys = ", ".join(f"`{key}`" for key in self.keys or self.kinds_of(source))
        word = f"; or the word `{ALL}`" if self.takes_all else ""
        return self._schema(source, handler, "key", f"expected {self.what}: one of {keys}{word}")


@dataclass(frozen=True, slots=True)
class ByKind(Choice):
    """In `Annotated[A | B, ByKind()]`, selects the class by the value of the key `kind`."""

    def kinds_of(self, union: Any) -> Mapping[str, Any]:
        return {name: member for member in typing.get_args(union) for name in _kind_names(member)}

    def tag(self, value: Mapping[str, Any], kinds: Iterable[str]) -> Any:
        kind = value.get("kind")
        return OWN if isinstance(kind, str) and (":" in kind or ".py" in kind) else kind

    def __get_pydantic_core_schema__(self, source: Any, handler: Any) -> Any:
        return self._schema(source, handler, "kind", "{names}", ", ".join(self.kinds_of(source)))


OWN = "file.py:Class"
"""The tag of every `kind` that names a user-defined class."""


@cache
def _kind_names(member: Any) -> tuple[str, ...]:
    """Return the values that the field `kind` allows, without evaluating other annotations."""
    kind = eval(member.__dataclass_fields__["kind"].type, vars(sys.modules[member.__module__]))
    return typing.get_args(kind) if typing.get_origin(kind) is typing.Literal else (OWN,)


@cache
def members_of(kind: Any) -> Mapping[str, Any]:
    """Return the annotations of a class of settings by YAML key, markers included."""
    hints = typing.get_type_hints(kind, include_extras=True)
    return {yaml_key(item.name): hints[item.name] for item in fields(kind)}


def is_settings(annotation: Any) -> bool:
    """Return whether an annotation is a class of settings."""
    return hasattr(annotation, "__pydantic_config__")


def without_none(annotation: Any) -> Any:
    """Return `X` for the annotation `X | None`, and any other as it is."""
    pair = getattr(annotation, "__args__", ())
    others = [each for each in pair if each is not type(None)] if len(pair) == 2 else ()
    return others[0] if len(others) == 1 else annotation


def marker_of(annotation: Any, kind: type[Kind]) -> Kind | None:
    """Return the marker of one kind in an annotation, also in that of an optional field."""
    annotation = without_none(annotation)
    for marker in (annotation, *getattr(annotation, "__metadata__", ())):
        if isinstance(marker, kind):
            return marker
    return None


def kinds_of(annotation: Any) -> Mapping[str, Any]:
    """Return the classes that a map of settings may become, by the tag that selects each."""
    annotation = without_none(annotation)
    choice = marker_of(annotation, Choice)
    if choice is not None:
        return choice.kinds_of(typing.get_args(annotation)[0])
    return {"": annotation} if is_settings(annotation) else {}


def item_of(annotation: Any, key: str | int) -> Any:
    """Return the annotation of the item at `key` in a value, or None if there can be no such
    item."""
    annotation = without_none(annotation)
    placed = marker_of(annotation, Placed)
    if placed is not None:
        return placed.item
    if is_settings(annotation):
        return members_of(annotation).get(str(key))
    arguments = typing.get_args(annotation)
    if typing.get_origin(annotation) is dict:
        return arguments[1]
    if typing.get_origin(annotation) is tuple:
        rank = 0 if arguments[-1] is Ellipsis else int(key)
        return arguments[rank] if rank < len(arguments) else None
    return None


@cache
def _off_by_default(kind: Any) -> frozenset[str]:
    return frozenset(yaml_key(item.name) for item in fields(kind) if item.default is None)


def to_plain(value: Any, annotation: Any = None, *, nulls: bool = False) -> Any:
    """Return the YAML values of settings, without the optional parts that are absent.

    Values are str, int, bool, Decimal, list and dict. `annotation` is that of the field that holds
    `value`. Settings leave out their `computed_keys`, whose values are read from a file. An
    absent part is stated as None if it is on by default or among their dotted `null_keys`, or with
    `nulls`.
    """
    marker = marker_of(annotation, Marker)
    if marker is not None and value is not None:
        return marker.plain(value)
    if is_settings(type(value)):
        kind: Any = type(value)
        found = {yaml_key(item.name): getattr(value, item.name) for item in fields(kind)}
        optional = () if nulls else _off_by_default(kind)
        computed = getattr(value, "computed_keys", ())
        plain = {
            key: to_plain(found[key], members_of(kind)[key], nulls=nulls)
            for key in sorted(found, key=lambda key: key != "kind")
            if (found[key] is not None or key not in optional) and key not in computed
        }
        for path in getattr(value, "null_keys", ()):
            *outer, last = path.split(".")
            reduce(getitem, outer, plain)[last] = None
        return plain
    if isinstance(value, tuple):
        return [to_plain(e, item_of(annotation, at), nulls=nulls) for at, e in enumerate(value)]
    if isinstance(value, dict):
        return {k: to_plain(e, item_of(annotation, k), nulls=nulls) for k, e in value.items()}
    return value
