"""Parses and prints quantities exactly: `80 ms`, `5 Gbit/s`, `256 KiB`, `0.2 /s`, `15 %`.

This module defines the units that a scenario may use, and the integer base unit of each dimension.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from decimal import Context, Decimal
from fractions import Fraction
from functools import lru_cache

MAX_INTEGER = 2**63 - 1
"""Every quantity fits a signed 64-bit column."""

_FLOAT_DIGITS = 15
_AMOUNT = re.compile(r"(?P<number>[0-9]{1,18}(?:\.[0-9]{1,36})?) ?(?P<unit>[^0-9\s.].*)", re.ASCII)
_BARE = re.compile(r"[0-9]+(?:\.[0-9]+)?", re.ASCII)


class QuantityError(ValueError):
    """A value that its field does not accept. The message says what would be accepted.

    If the value is a map or a list, `parts` holds the key or index and the message of each bad
    item.
    """

    def __init__(self, message: str, parts: tuple[tuple[str | int, str], ...] = ()) -> None:
        super().__init__(message)
        self.parts = parts


@dataclass(frozen=True, slots=True, eq=False)
class Dimension:
    """One kind of quantity: its units as multiples of the integer base unit it is kept in."""

    name: str
    units: Mapping[str, Fraction]
    example: str
    rounded: bool = False
    """Whether a value between two integers is rounded (half to even) instead of refused."""
    spellings: Mapping[str, str] = field(default_factory=dict)
    """Other spellings of units. They are in lower case where letter case makes no difference."""
    unclear: Mapping[str, str] = field(default_factory=dict)
    """Ambiguous units, each with advice on what to write instead."""

    def parse(self, text: object) -> int:
        """Return the integer in base units. Raises QuantityError."""
        text = text.text if isinstance(text, Share) else text
        if isinstance(text, bool) or not isinstance(text, str | int | Decimal):
            raise QuantityError(f"expected {self.phrase}, such as `{self.example}`")
        if not isinstance(text, str) or _BARE.fullmatch(text):
            suggestion = f"{text} {self.example.split(' ', 1)[1]}"
            if "%" in self.units and 0 < (fraction := Decimal(text)) < 1:
                # Somebody who writes 0.3 for a share most likely means a fraction of the whole.
                suggestion = f"{(fraction * 100).normalize():f} %` or `{text} %"
            raise QuantityError(
                f"{text} has no unit; {self.phrase} needs one, as in `{suggestion}`"
            )
        match = _AMOUNT.fullmatch(self.denoised(text.strip()))
        if match is None:
            raise QuantityError(f"`{text}` is not {self.phrase}; write it like `{self.example}`")
        scale = self.units.get(match["unit"])
        if scale is None:
            raise QuantityError(f"`{match['unit']}` {self._bad_unit(match['unit'])}")
        return self._integer(Fraction(match["number"]) * scale, text)

    def denoised(self, text: str) -> str:
        """Return a quantity without floating-point noise, if it would otherwise be too fine."""
        match = _AMOUNT.fullmatch(text) if len(text) > _FLOAT_DIGITS and not self.rounded else None
        if match is None or (Fraction(match["number"]) * self.units.get(match["unit"], 0)) % 1 == 0:
            return text
        number = without_noise(Decimal(match["number"]))
        steps = Fraction(number) * self.units[match["unit"]]
        # A quotient such as 4 / 3 fills all digits of a float. Rounding it changes under 0.1 %.
        if _is_printed_float(number) and steps % 1 and steps > 500:
            exact = round(steps) / Fraction(self.units[match["unit"]])
            number = Decimal(exact.numerator) / exact.denominator
        return f"{number:f} {match['unit']}"

    def unit(self, spelling: str) -> str:
        """Return the canonical unit for a spelling, or the spelling itself if it is not known."""
        if spelling in self.units or spelling in self.unclear:
            return spelling
        return self.spellings.get(spelling, self.spellings.get(spelling.lower(), spelling))

    @lru_cache(maxsize=4096)  # noqa: B019
    def format(self, value: int) -> str:
        """Return an exact text, preferring whole numbers to decimals and then the shortest form.

        A dimension that rounds is printed in its first unit, the only one that is sure to be exact.
        """
        if value == 0:
            return f"0 {self.example.split(' ', 1)[1]}"
        texts = [
            f"{number} {unit}"
            for unit, scale in self.units.items()
            if (number := _decimal(Fraction(value) / scale)) is not None
        ]
        if self.rounded:
            return texts[0]
        return min(texts, key=lambda text: ("." in text, len(text)))

    def approximate(self, value: int, digits: int = 6) -> str:
        """Return a text with `digits` significant digits, in the largest decimal unit that fits.

        A less precise estimate is printed with fewer digits, or as a range.
        """
        ends = merged(shown_values(value, digits), is_share=self is SHARE)
        is_near_whole = self is SHARE and ends[-1] > 990_000
        digits = min(digits, 3) if ends[1:] and not is_near_whole else digits
        return " to ".join(dict.fromkeys(self._rounded_text(each, digits) for each in ends))

    def _rounded_text(self, value: int, digits: int) -> str:
        """Format a value to `digits` significant digits, in the largest fitting decimal unit."""
        rounded = round(value, min(0, digits - len(str(abs(value)))))
        scales = [
            (scale, unit) for unit, scale in self.units.items() if set(str(scale)) <= set("01/")
        ]
        fitting = [pair for pair in scales if pair[0] <= abs(rounded)]
        scale, unit = max(fitting, default=min(scales))
        number = _decimal(Fraction(rounded) / scale)
        return f"{number} {unit}"

    @property
    def phrase(self) -> str:
        return f"{'an' if self.name[0] in 'aeiou' else 'a'} {self.name}"

    @property
    def pattern(self) -> str:
        """Regular expression of the texts this dimension takes, for the JSON Schema."""
        units = "|".join(re.escape(unit).replace("/", "\\/") for unit in self.units)
        return rf"^[0-9]{{1,18}}(\.[0-9]{{1,18}})? ?({units})$"

    def _integer(self, value: Fraction, text: str) -> int:
        """Return a value in whole base units. Raises QuantityError if too precise or too large."""
        if value.denominator != 1:
            if not self.rounded:
                raise QuantityError(
                    f"`{text}` is too precise: the resolution of {self.phrase} is {self.format(1)}"
                )
            value = Fraction(round(value))
        if value > MAX_INTEGER:
            raise QuantityError(f"`{text}` exceeds the largest supported {self.name}")
        return int(value)

    def _bad_unit(self, unit: str) -> str:
        """Return the end of the error message for an unknown or ambiguous unit."""
        if unit in self.unclear:
            return f"is ambiguous: {self.unclear[unit]}"
        for known in self.units:
            if known.lower() == unit.lower():
                return f"is not a unit; did you mean `{known}`?"
        return f"is not a unit for {self.phrase}; valid units: {', '.join(self.units)}"


def _is_printed_float(number: Decimal) -> bool:
    return _FLOAT_DIGITS <= len(number.as_tuple().digits) <= 17


def without_noise(number: Decimal) -> Decimal:
    """Return 0.3 for 0.30000000000000004, and a number that is not such a near miss as it is.

    Noise needs as many digits as a float prints, and a run of zeros or nines before it. A single
    operation spoils only the digits after the 15th, but a long sum or a difference spoils more.
    """
    if _is_printed_float(number) and number != number.to_integral_value():
        for digits in (_FLOAT_DIGITS, 12):
            rounded = Context(prec=digits).normalize(number)
            if len(rounded.as_tuple().digits) <= digits - 2:
                return Decimal(f"{rounded:f}")
    return number


def _decimal(value: Fraction) -> str | None:
    """Return `value` as a finite decimal of at most 18 places, or None."""
    places = 0
    while value.denominator != 1 and 10**places % value.denominator:
        places += 1
        if places > 18:
            return None
    whole = int(value * 10**places)
    digits = str(whole).rjust(places + 1, "0")
    return f"{digits[:-places]}.{digits[-places:]}" if places else digits


def _unit_spellings(**words: str) -> dict[str, str]:
    """Return the unit for each word, given the words for each unit."""
    return {word: unit for unit, listed in words.items() for word in listed.split()}


def _table(**units: int) -> dict[str, Fraction]:
    return {unit: Fraction(scale) for unit, scale in units.items()}


DURATION = Dimension(
    "duration",
    {
        **_table(d=86_400 * 10**9, h=3_600 * 10**9, min=60 * 10**9),
        **_table(s=10**9, ms=10**6, us=10**3, ns=1),
    },
    "80 ms",
    spellings=_unit_spellings(
        d="d day days",
        h="h hr hrs hour hours",
        min="min mins minute minutes",
        s="s sec secs second seconds",
        ms="msec msecs millisecond milliseconds",
        us="us usec usecs microsecond microseconds",
        ns="ns nsec nsecs nanosecond nanoseconds",
    ),
    unclear=dict.fromkeys(("m", "M"), "use `min` for minutes or `ms` for milliseconds"),
)
"""Kept in nanoseconds."""

SIZE = Dimension(
    "size",
    {
        **_table(GiB=2**30, MiB=2**20, KiB=2**10),
        **_table(GB=10**9, MB=10**6, kB=10**3, B=1),
    },
    "256 KiB",
    spellings=_unit_spellings(GiB="gib", MiB="mib", KiB="kib", B="byte bytes"),
    unclear={
        **dict.fromkeys(("KB", "K", "k"), "use `kB` for 1000 bytes or `KiB` for 1024"),
        "M": "use `MB` for 1000**2 bytes or `MiB` for 1024**2",
        "G": "use `GB` for 1000**3 bytes or `GiB` for 1024**3",
    },
)
"""Kept in bytes."""

BANDWIDTH = Dimension(
    "bandwidth",
    {
        f"{prefix}bit/s": Fraction(10**power)
        for prefix, power in (("T", 12), ("G", 9), ("M", 6), ("k", 3), ("", 0))
    },
    "5 Gbit/s",
    spellings={
        spelling: f"{prefix}bit/s"
        for prefix in ("T", "G", "M", "k")
        for spelling in (
            *(f"{prefix}bps", f"{prefix}b/s", f"{prefix.upper()}bps", f"{prefix.upper()}b/s"),
            *(f"{prefix.lower()}bit/s", f"{prefix.lower()}bits/s", f"{prefix.lower()}bit/sec"),
        )
    },
)
"""Kept in bits per second."""

RATE = Dimension(
    "rate",
    {
        "/s": Fraction(10**9),
        "/min": Fraction(10**9, 60),
        "/h": Fraction(10**9, 3_600),
        "/d": Fraction(10**9, 86_400),
    },
    "0.2 /s",
    rounded=True,
    spellings={
        **dict.fromkeys(("/sec", "/second", "per s", "per sec", "per second", "hz"), "/s"),
        **dict.fromkeys(("/minute", "per min", "per minute"), "/min"),
        **dict.fromkeys(("/hour", "per h", "per hour"), "/h"),
        **dict.fromkeys(("/day", "per d", "per day"), "/d"),
    },
    unclear={"/m": "use `/min` for per minute; there is no monthly unit"},
)
"""Kept in nanohertz (events per 10**9 seconds), rounded to the nearest."""

_PERCENT = dict.fromkeys(("percent", "per cent", "pct"), "%")
SHARE = Dimension("share", {"%": Fraction(10**4)}, "15 %", spellings=_PERCENT)
"""Kept in parts per million."""

FINE_SHARE = Dimension(
    "probability",
    {"%": Fraction(10**7), "ppm": Fraction(10**3), "ppb": Fraction(1)},
    "0.001 %",
    spellings=_PERCENT | {"ppm": "ppm", "ppb": "ppb"},
)
"""Kept in parts per billion."""

DIMENSIONS = (DURATION, SIZE, BANDWIDTH, RATE, SHARE, FINE_SHARE)


def parse_decimal(value: object, scale: int) -> int:
    """Return a bare decimal times `scale` as an exact integer. Raises QuantityError."""
    if isinstance(value, bool) or not isinstance(value, int | Decimal):
        raise QuantityError("expected a number without a unit, such as `1.5`")
    scaled = Fraction(value) * scale
    if scaled.denominator != 1:
        raise QuantityError(f"{value} has too many decimal places (at most {len(str(scale)) - 1})")
    return int(scaled)


def format_decimal(value: int, scale: int) -> str:
    """Return the exact decimal text of `value` / `scale`, `scale` a power of ten."""
    text = _decimal(Fraction(abs(value), scale))
    return f"-{text}" if value < 0 else f"{text}"


class AtLeast(int):
    """A lower bound: the thing that it measures had not finished when the run ended."""

    __slots__ = ()


class Between(AtLeast):
    """A lower bound on a value that is also known to be no greater than `most`."""

    most: int

    def __new__(cls, least: int, most: int = 0) -> Between:
        value = super().__new__(cls, least)
        value.most = most
        return value


def share_at_best(share_ppm: int) -> int:
    """Return the upper end of a share's range, as if undecided requests were served in time."""
    return share_ppm.most if isinstance(share_ppm, Between) else share_ppm


class Approximate(int):
    """An estimate of a value that is only known to lie from `least` to `most`, both included."""

    least: int
    most: int

    def __new__(cls, estimate: int, least: int = 0, most: int = 0) -> Approximate:
        value = super().__new__(cls, estimate)
        value.least = least
        value.most = most
        return value


def estimated(estimate: int, least: int, most: int) -> int:
    """Return an `Approximate`, or a plain integer if its range holds only one value."""
    return estimate if least == most else Approximate(estimate, least, most)


def shown_values(value: int, digits: int) -> tuple[int, ...]:
    """Return a value, or the ends of its range if it may be off by more than its last digit."""
    if isinstance(value, Approximate):
        last_digit = 10 ** max(0, len(str(abs(value))) - digits)
        if max(value - value.least, value.most - value) > last_digit:
            return value.least, value.most
    return (int(value),)


def merged(ends: tuple[int, ...], *, is_share: bool = False) -> tuple[int, ...]:
    """Replace a range whose ends are within 1 % by its midpoint, rounded to the known digits.

    For a share in parts per million, the distances of the ends from 100 % must also be within 1 %.
    """
    least, most = ends[0], ends[-1]
    scale = min(abs(least), abs(10**6 - most)) if is_share else abs(least)
    if not 0 < 100 * (most - least) <= scale:
        return ends
    return (round((least + most) // 2, 1 - len(str(3 * (most - least)))),)


def range_of(value: float) -> tuple[float, float]:
    """Return the least and the most that the true value of a metric can be."""
    if isinstance(value, Approximate):
        return value.least, value.most
    if isinstance(value, Between):
        return value, value.most
    return value, (float("inf") if isinstance(value, AtLeast) else value)


def highest(values: Sequence[int]) -> int:
    """Return the maximum of some metrics, with the uncertainty range that theirs imply."""
    least, most = (max(ends) for ends in zip(*map(range_of, values), strict=True))
    if most == float("inf"):
        return AtLeast(least)
    return estimated(int(max(values)), int(least), int(most))


class Share(float):
    """A fraction of 1 that is accepted wherever a share such as "15 %" is: `Share(0.15)`.

    A plain number is refused there, because it could also be meant as per cent.
    """

    __slots__ = ()

    @property
    def text(self) -> str:
        """The share as a scenario states it, to the nearest part per million: "15 %"."""
        return f"{format_decimal(round(self * 10**6), 10**4)} %"


def plural(count: int, noun: str) -> str:
    """Return a count with its noun: `1 region`, `3 regions`."""
    return f"{count:,} {noun}{'' if count == 1 else 's'}"
