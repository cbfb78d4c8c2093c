"""Reads the ways in which people spell words and numbers, where a spelling has only one meaning.

`Round-Robin` is `round_robin` and `1,000,000` is 1000000, but `1,500` is ambiguous. Text copied
from web pages, chats and word processors has special spaces, invisible characters and typographic
quotes. Each of these is read as what it looks like.
"""

from __future__ import annotations

import difflib
import re
import unicodedata
from collections.abc import Iterable
from decimal import Decimal
from fractions import Fraction

from sim.settings.quantities import DURATION, Dimension, QuantityError, without_noise

_BLANKS = "\t\u00a0\u1680\u2000-\u200a\u202f\u205f\u3000"
_NOTHING = "\u00ad\u200b\u200e\u200f\u2060\ufeff"
_SEEN = re.compile(f"[{_BLANKS}{_NOTHING}]")
_ODD_BLANK = re.compile(f"[{_BLANKS}]")
_INVISIBLE = re.compile(f"[{_NOTHING}]")
_QUOTED = re.compile(
    r"""(?: (?<=[:,\[{-][ ]) | (?<=[\[{]) | ^[ ]* )  # where a value or a key begins
    [\u201c-\u201e\u00ab] (?P<text> [^\u201c-\u201e\u00ab\u00bb"\\\n\r]* ) [\u201c\u201d\u00bb]
    (?= [ ]* (?: [,:\]}] | $ | \r | [ ]\# ) )""",
    re.VERBOSE | re.MULTILINE,
)
_FENCE = re.compile(r"(?:```|~~~)[ \w]*")
_QUOTES = "\u2018\u2019\u201a\u201c\u201d\u201e\u00ab\u00bb\"'`"
_LETTERS = {code: code - 0xFEE0 for code in range(0xFF01, 0xFF5F)}
_LOOKS: dict[int, int | str] = {**_LETTERS, 0x2212: "-", 0x00B5: "u", 0x03BC: "u"}
"""Full-width letters and digits, the minus of typesetters and both forms of the Greek mu."""


def plainer(text: str) -> tuple[str, dict[int, list[int]]]:
    """Return a document with plain spaces and quotes, and the dropped columns of each line.

    Lines and columns count from 0. Typographic quotes count as quotes only where they enclose a
    whole value. The lines of a Markdown code fence are emptied.
    """
    text = _ODD_BLANK.sub(" ", text)
    dropped: dict[int, list[int]] = {}
    lines = re.split(r"(\r\n|\r|\n)", text)
    for index in range(0, len(lines), 2):
        if _FENCE.fullmatch(lines[index]):
            lines[index] = ""
        columns = [match.start() for match in _INVISIBLE.finditer(lines[index])]
        if columns:
            dropped[index // 2] = columns
            lines[index] = _INVISIBLE.sub("", lines[index])
    return _QUOTED.sub(_with_plain_quotes, "".join(lines)), dropped


def _with_plain_quotes(match: re.Match[str]) -> str:
    before = match[0][: match.start("text") - match.start() - 1]
    return f'{before}"{match["text"]}"'


def unquote(text: str) -> str:
    """Return a word, a name or a number without surrounding spaces and quotes."""
    text = _INVISIBLE.sub("", _ODD_BLANK.sub(" ", text)).translate(_LOOKS).strip()
    if len(text) > 2 and text[0] in _QUOTES and text[-1] in _QUOTES:
        text = text[1:-1].strip()
    return text


def unseen(text: str) -> bool:
    """Return whether `text` has a special space or an invisible character."""
    return _SEEN.search(text) is not None


YES = ("true", "yes", "on", "y")
NO = ("false", "no", "off", "n")
MAX_EXPONENT = 18
MAX_LENGTH = 80
"""Longer texts are never read as numbers or quantities, which keeps the patterns below fast."""

_PLAIN = re.compile(r"[0-9]+(?:\.[0-9]+)?", re.ASCII)
_UNCLEAR = re.compile(r"[1-9][0-9]{0,2},[0-9]{3}", re.ASCII)
_GROUPED = tuple(
    (re.compile(pattern, re.ASCII), group, point)
    for pattern, group, point in (
        (r"[1-9][0-9]{0,2}(?:,[0-9]{3})+\.[0-9]+|[1-9][0-9]{0,2}(?:,[0-9]{3}){2,}", ",", "."),
        (r"[1-9][0-9]{0,2}(?:\.[0-9]{3})+,[0-9]+|[1-9][0-9]{0,2}(?:\.[0-9]{3}){2,}", ".", ","),
        (r"[1-9][0-9]{0,2}(?: [0-9]{3})+(?:[.,][0-9]+)?", " ", ","),
        (r"[1-9][0-9]{0,2}(?:['\u2019][0-9]{3})+(?:[.,][0-9]+)?", "'", ","),
        (r"[1-9][0-9]*(?:_[0-9]+)+(?:\.[0-9]+)?", "_", "."),
        (r"(?:0|[1-9][0-9]*),[0-9]+", "", ","),
        (r"\.[0-9]+|(?:0|[1-9][0-9]*)\.", "", "."),
    )
)
"""Numbers with a mark between groups of digits, and another one before the decimals."""
_CLOCK = re.compile(r"([0-9]{1,3}):([0-5][0-9])(?::([0-5][0-9])(\.[0-9]+)?)?", re.ASCII)
_PARTS = re.compile(
    r"(?P<number>[-+]?[0-9.](?:[0-9.,_'\u2019 ]*[0-9.])?(?:[eE][-+]?[0-9]+)?)"
    r" *(?P<unit>[^0-9 ].*)?",
    re.ASCII,
)
_SCIENTIFIC = re.compile(r"([0-9]+\.?[0-9]*|\.[0-9]+)[eE]([-+]?[0-9]{1,2})", re.ASCII)
_MULTIPLES = {"k": 10**3, "K": 10**3, "thousand": 10**3, "M": 10**6, "million": 10**6}
SHORT_COUNT = rf"^[0-9]+(\.[0-9]+)? ?({'|'.join(_MULTIPLES)})$"
"""The pattern of a count such as `2.5M`, for the JSON Schema."""


def fold_word(word: str) -> str:
    """Return a word in lower case, without hyphens, underscores and spaces."""
    return re.sub(r"[-_ ]", "", unquote(word).casefold())


def one_of(word: str, names: Iterable[str]) -> str:
    """Return the one name that a word spells, or the word itself if it spells none or several."""
    names = list(names)
    if word in names:
        return word
    meant = [name for name in names if fold_word(name) == fold_word(word)]
    return meant[0] if len(meant) == 1 else word


def hint(
    name: str, known: Iterable[str], otherwise: str | None = None, *, cutoff: float = 0.5
) -> str:
    """Suggest the known name closest to `name`. If none is close, return `otherwise` or list
    all."""
    names = list(known)
    close = difflib.get_close_matches(name, names, n=1, cutoff=cutoff)
    if close:
        return f"did you mean `{close[0]}`?"
    return f"expected one of: {', '.join(names)}" if otherwise is None else otherwise


def flag(word: str) -> bool | None:
    """Return the boolean that a word stands for, or None."""
    word = unquote(word).lower()
    if word in YES:
        return True
    return False if word in NO else None


def number(text: str) -> Decimal | None:
    """Return the number that a text spells, or None. Raises QuantityError if it is ambiguous."""
    text = unquote(text)
    if len(text) > MAX_LENGTH:
        return None
    sign, digits = (text[0], text[1:]) if text[:1] in ("-", "+") else ("", text)
    found = _parse_unsigned(digits)
    if found is None:
        return None
    return -found if sign == "-" else found


def short_count(text: str) -> int | None:
    """Return the count that a text such as `100k` or `2.5M` spells, or None for another text.

    Raises QuantityError if it is ambiguous, or not a whole number.
    """
    typed = unquote(text)
    parts = _PARTS.fullmatch(typed) if len(typed) <= MAX_LENGTH else None
    if parts is None or parts["unit"] not in (*_MULTIPLES, "m"):
        return None
    if parts["unit"] == "m":
        # In Kubernetes, 2000m is two.
        raise QuantityError("`m` is ambiguous: use `M` for millions")
    found = number(parts["number"])
    if found is None:
        return None
    exact = Fraction(without_noise(found)) * _MULTIPLES[parts["unit"]]
    if exact.denominator != 1:
        raise QuantityError(f"`{typed}` is not a whole number")
    return int(exact)


def count(value: int | str) -> int:
    """Return an argument such as 5000, "5000" or "5k" as an integer. Raises QuantityError."""
    if not isinstance(value, str):
        return value
    if (short := short_count(value)) is not None:
        return short
    # An argument is no YAML, so a leading zero does not mean octal.
    found = number(re.sub("^0+(?=[0-9])", "", value))
    if found is None or found != found.to_integral_value():
        raise QuantityError(f"`{value}` is not a whole number, such as 5000, 5k or 2.5M")
    return int(found)


def _parse_unsigned(text: str) -> Decimal | None:
    """Parse a plain, scientific or digit-grouped number, or return None. Raises if ambiguous."""
    if _PLAIN.fullmatch(text):
        # A leading zero means octal in YAML 1.1.
        return None if re.match(r"0[0-9]", text) else Decimal(text)
    if _UNCLEAR.fullmatch(text):
        raise unclear(text, _decimal(text.replace(",", ".")), text.replace(",", ""))
    scientific = _SCIENTIFIC.fullmatch(text)
    if scientific:
        exponent = int(scientific[2])
        return None if abs(exponent) > MAX_EXPONENT else Decimal(text)
    for pattern, group, point in _GROUPED:
        if pattern.fullmatch(text):
            text = text.replace("\u2019", "'")
            text = text.replace(group, "") if group else text
            return Decimal(text.replace(point, "."))
    return None


def _decimal(text: str) -> str:
    return f"{Decimal(text).normalize():f}"


def unclear(text: object, *readings: str) -> QuantityError:
    """Return the error for a text that has several readings."""
    either = " or ".join(f"`{reading}`" for reading in readings)
    return QuantityError(f"`{text}` could be {either}; write one of these")


def plain_decimal(value: Decimal) -> Decimal | int:
    """Return a number as YAML reads it: with its decimals, without an exponent."""
    text = f"{value:f}"
    return Decimal(text) if "." in text else int(text)


def quantity(text: str, dimension: Dimension) -> str | Decimal | int:
    """Return a quantity in its canonical unit, a bare number, or `text` itself if it is neither.

    Raises QuantityError if the number or the unit is ambiguous.
    """
    typed = unquote(text)
    if len(typed) > MAX_LENGTH:
        return text
    clock = _CLOCK.fullmatch(typed)
    if clock and dimension is DURATION:
        hours, minutes, seconds, rest = clock.groups()
        if seconds is None:
            sixtieths = int(hours) * 60 + int(minutes)
            raise unclear(typed, f"{sixtieths} min", f"{sixtieths} s")
        return f"{int(hours) * 3600 + int(minutes) * 60 + int(seconds)}{rest or ''} s"
    parts = _PARTS.fullmatch(typed)
    found = None if parts is None else number(parts["number"])
    if parts is None or found is None:
        return text
    if not parts["unit"]:
        return plain_decimal(found)
    return f"{found:f} {dimension.unit(parts['unit'])}"


def folded(name: str) -> str:
    """Return the letters and digits of a name in lower case, without accents."""
    return "".join(filter(str.isalnum, unicodedata.normalize("NFKD", name).casefold()))
