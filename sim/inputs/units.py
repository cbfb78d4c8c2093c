"""Reads what a header, or the text around a cell's number, says about that number.

`notation` splits a text such as `price (USD/month)`, `K c/s` or `rtt_p95_ms` into its multiple,
unit, period, currency, statistic and other words. Whoever reads a column must use or refuse each.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterator
from dataclasses import dataclass, replace
from fractions import Fraction
from functools import lru_cache
from math import prod
from typing import TypeAlias

from sim.inputs.glued_words import separate_words
from sim.settings.quantities import BANDWIDTH, DURATION, RATE, SIZE, Dimension

Term: TypeAlias = tuple[str, Fraction]
"""A kind of unit and its size: `time` in nanoseconds, `data` in bytes, a `share`, or a noun."""
Meanings: TypeAlias = tuple[tuple[str, str], ...]
"""Words of a file, each with the text that replaces it."""

HOURS_PER_MONTH = 730
"""The month by which AWS and Azure convert hourly prices: 365 days divided by 12."""
COUNTED = (
    r"(?:tx[sn]?|txns|trans\w*|ops?|operations?|req\w*|quer\w*|msgs?|messages?|cmds?|commands?)"
)
BYTE_RATES = ("GB/s", "MB/s", "kB/s", "B/s", "GiB/s", "MiB/s", "KiB/s")
BRACKETS = re.compile(r"[(\[]([^()\[\]]*)[)\]]")
_ONE = Fraction(1)
_HOUR = DURATION.units["h"]
_TIMES = {
    **{word: DURATION.units[unit] for word, unit in DURATION.spellings.items()},
    "ms": DURATION.units["ms"],
    **dict.fromkeys(("week", "weeks", "wk"), 168 * _HOUR),
    **dict.fromkeys(("month", "months", "mo"), HOURS_PER_MONTH * _HOUR),
    **dict.fromkeys(("year", "years", "yr"), 12 * HOURS_PER_MONTH * _HOUR),
}
_SHARES = {"%": 100, "percent": 100, "pct": 100, "‰": 10**3, "ppm": 10**6, "ppb": 10**9}
_SHARES |= {"fraction": 1}
_MULTIPLES = {
    10**3: "[kK]|(?i:thousands?|tsd)",
    10**6: "M|MM|(?i:millions?|mil|mio|mn)",
    10**9: "G|(?i:billions?|bil|bn|mrd)",
    10**12: "T|(?i:trillions?|tri)",
}
_REWRITTEN = (
    (r"(?i)\b(?:us ?\$|(?:us )?dollars?\b)", " USD "),
    (r"(?i)\bper ?cent\b", "%"),
    *((rf"\b{code[:2]}?\$", f" {code} ") for code in ("CAD", "AUD", "NZD", "HKD", "SGD")),
    (r"\bR\$", " BRL "),
    (r"(?i)(?<![0-9,.])'?000'?s?\b|\b1[,. ]?000'?s\b", " thousand "),
    (r"\b10\^[-\u2212]([0-9]{1,2})\b", r"1e-\1"),
    (r"\b10\^([0-9]{1,2})\b", r"1e\1"),
    (r"(?i)\b([0-9.]+)(?:th|st|nd)? ?(?:percentile|pctl|%ile)|\b([0-9.]+)th\b", r"p\1\2"),
    (r"(?i)\b(hour|week|month|year)ly\b", r"per \1"),
    (r"(?i)\bdaily\b", "per day"),
    (r"(?i)\b(?:annual(?:ly)?|p\. ?a|per annum)\b", "per year"),
    (r"(?i)\bpcm\b", "per month"),
    (r"\b([kKM]?)(?i:[trqc]ps|reqps|hz)\b", r"\1 per s"),
    (r"(?i)\b(?:[trqco]pm|reqpm)\b", "per min"),
    (r"(?i)\b(ops?|req|c|reads|writes)/m\b", r"\1/min"),
    (rf"\b([kKMm])((?i:{COUNTED})|c(?=/))\b", r"\1 \2"),
    (r"\b((?i:bandwidth|bw|capacity|up|down)) bps\b", r"\1 bit/s"),
    (r"\b((?i:bandwidth|bw|capacity|up|down)) Bps\b", r"\1 byte/s"),
    (r"(?i)\b([kmgt])[ie]bi(bit|byte)", r"\1i\2"),
    (r"\b([KMGT]?)BPS\b", r"\1bit/s"),
    (r"(?i)\b([kmgt]i?|kilo|mega|giga|tera|)bit(?:s|ps)?\b(?! ?/| per)", r"\1bit/s"),
    (r"\b([kKMGTmgt]?i?[bB])ps\b", r"\1/s"),
)
"""Spellings that stand for several words. They are applied in this order."""
_TOKEN = re.compile(r"[pP][0-9][0-9.]*|[0-9]+(?:[.,][0-9]+)*(?:e-?[0-9]{1,2})?|[^\W\d]+|[^\w\s]")
_CAMEL = re.compile(r"(?<=[a-z]{2})(?=[A-Z])|(?<=[A-Z]{3})(?=[A-Z][a-z]\b)")
_RESCALED = re.compile(
    r"(?<!\w)(?<![0-9] )[x\u00d7*] ?(?!86|64)[0-9]{1,3}\b(?![,.' ]000)"
    r"|\b(?!1000)(?<!1[,. ])[0-9]{1,3} ?[x\u00d7*](?![0-9a-z]| [0-9])|[a-z] ?[\u00d7*] ?[0-9]\b"
    r"|\blog(?:2|10)\b|(?<![0-9])/ ?(?:1[0,.]+|1e[0-9]|60)[)\]]?$"
)
"""`rtt x10` and `tps / 1000` do not say whether the numbers were scaled or must be."""
_DATA = re.compile(r"(?i)(?:([kmgt])(i)?|(kilo|mega|giga|tera))?(b|bits?|bytes?)")
_CURRENCY = (
    r"[$€£¥₹₩₽]|usd|eur|euros?|gbp|chf|jpy|cny|rmb|inr|cad|aud|nzd|sgd|hkd|krw|brl|sek|pln"
    r"|nok|dkk|czk|huf|zar|mxn|twd|thb|idr|ils|aed|rub|uah|isk|bgn|ngn|kes|clp|myr|vnd|pkr|egp|qar"
)
_WHOLE = rf"|node|machine|instance|vm|validator|server|host|link|direction|pair|flow|{COUNTED}"
"""What a size or a bandwidth may be given for. `GiB per core` is not the memory of a machine."""
_STATISTICS = {
    **dict.fromkeys(("mean", "average", "avg"), "mean"),
    **dict.fromkeys(("min", "minimum", "best", "lowest"), "min"),
    **dict.fromkeys(("max", "maximum", "peak", "worst", "highest"), "max"),
    **dict.fromkeys(("stddev", "stdev", "std", "sd", "mdev", "jitter", "variance"), "spread"),
    "median": "p50",
}
_VAGUE = ("min", "m", "d", "h", "b", "g", "t", "mm", "mo")
"""Words that are units only in brackets or after `per`: `rtt_min` is a minimum."""
_UNCLEAR = {"m": "min", "KB": "KiB", "kb": "KiB"}
"""Words with several meanings, each with the one that the advice shows."""
UNSURE = "?"
"""Among the meanings of a kind of table, this marks a word that only the user can settle."""
_CENTS = dict.fromkeys(("cent", "cents", "¢"), "0.01 $")
_DURATION_PART = re.compile(r"([0-9]{1,12}(?:\.[0-9]{1,12})?) ?([a-z]+)(?:,? and |,? ?)")
_CLOCK = re.compile(r"(?<![0-9:.])([0-9]+):([0-5][0-9]):([0-5][0-9](?:\.[0-9]+)?)$")


@dataclass(frozen=True, slots=True)
class Notation:
    """What a text says about a number: it is `multiple` times the units `of`, divided by `per`."""

    multiple: Fraction = _ONE
    of: tuple[Term, ...] = ()
    per: tuple[Term, ...] = ()
    currency: str = ""
    statistic: str = ""
    """`mean`, `min`, `max`, `spread`, or a percentile such as `p50`."""
    nouns: tuple[str, ...] = ()
    """The words that are none of these, in lower case."""
    unclear: str = ""
    """A word with several meanings, such as `m`."""
    name: str = ""
    """The nouns and the statistic as they are written, which is what a header calls its column."""

    @property
    def has_unit(self) -> bool:
        """Whether it has a unit or a period, as opposed to only a multiple or nouns."""
        return bool(self.of or self.periods)

    @property
    def periods(self) -> tuple[Term, ...]:
        """The units in `per`, without its nouns and numbers."""
        return tuple(term for term in self.per if term[0] in ("time", "data"))

    @property
    def wording(self) -> str:
        """The multiple, the currency and the periods, as `units` takes them."""
        sizes = {_term(word): word for word in ("hour", "day", "month", "year", "GiB", "TiB")}
        multiple = "" if self.multiple == 1 else f"{float(self.multiple):.15g}"
        words = [multiple, self.currency]
        words += [f"per {sizes.get(term, 'PERIOD')}" for term in self.periods]
        text = " ".join(filter(None, words))
        return text if self.currency or self.periods else f"{text} units"

    def under(self, header: Notation) -> Notation:
        """Return what a cell says, completed by what its header says."""
        is_whole = self.has_unit and header.has_unit
        # `5 ATOM` under `stake (million ATOM)` is 5, but under `stake (millions)` 5 million.
        is_own = is_whole or bool(self.nouns and set(self.nouns) <= set(header.nouns))
        is_own |= self.multiple == header.multiple
        is_twice = self.multiple != 1 != header.multiple and not (is_own or self.currency)
        kinds = {kind for kind, _ in self.per}
        more = () if self.of else tuple(term for term in header.periods if term[0] not in kinds)
        if more and more == header.periods and "" not in kinds:
            # The number in `per 100 GB` stays with its unit.
            more += tuple(term for term in header.per if not term[0])
        multiple = self.multiple if is_own else self.multiple * header.multiple
        of = self.of if self.of or is_whole else header.of
        per = self.per + more if self.per or is_whole else header.per
        currency = self.currency or header.currency
        if currency == "$" and header.currency:
            currency = header.currency  # The header says which dollar is meant.
        unclear = self.unclear
        if not unclear and not self.has_unit:
            unclear = header.unclear
        if not unclear and is_twice:
            unclear = "x"
        return Notation(multiple, of, per, currency, self.statistic, self.nouns, unclear)

    def scale(self, dimension: Dimension) -> Fraction | None:
        """Return the base units of a dimension that the number 1 stands for, or None."""
        forms = {
            DURATION: (["time"], [], 1),
            SIZE: (["data"], [], 1),
            BANDWIDTH: (["data"], ["time"], 8 * 10**9),
            RATE: ([], ["time"], 10**18),
        }
        of, per, base = forms.get(dimension) or (["share"], [], dimension.units["%"] * 100)
        # A latency per request is a latency, but a rate per node is not the rate of all nodes.
        free = {RATE: "", SIZE: _WHOLE, BANDWIDTH: _WHOLE}.get(dimension, "(?!time$|data$).*")
        divisors = [term for term in self.per if not re.fullmatch(free, term[0])]
        if dimension is BANDWIDTH and size_of(self.periods) > _HOUR:
            return None  # `TB/month` is an allowance of traffic, not the speed of a link.
        kinds = [kind for kind, _ in self.of], [kind for kind, _ in divisors]
        if kinds != (of, per) or self.currency or self.unclear:
            return None
        return self.multiple * base * size_of(self.of) / size_of(self.per)

    def remedy(self, otherwise: str) -> str:
        """Return the entry of `units` that settles an unclear word, or else the given one."""
        word = self.unclear
        if word == "m" and self.periods:
            # In `500 mreq/s` it is a thousandth or a million, and no minute.
            return "m: 'FACTOR'"
        return f"{word}: {_UNCLEAR[word]}" if word in _UNCLEAR else otherwise


def size_of(terms: tuple[Term, ...]) -> Fraction:
    """Return the product of the sizes of some units."""
    return prod((size for _, size in terms), start=_ONE)


@lru_cache(maxsize=1 << 13)
def notation(text: str, meanings: Meanings = (), *, is_header: bool = False) -> Notation:
    """Return what a text says. In a header, short words and numbers count only in brackets."""
    text = re.sub("(?<=10)(?=[⁻¹²³⁴-⁹])", "^", text[:300])
    # `RTT/2` names a one-way delay, whose numbers are not to be halved again.
    text = re.sub(r"(?i)(rtt(?: ?\(\w+\))?) ?/ ?2\b", r"\1", text)
    text = unicodedata.normalize("NFKC", text).replace("\u03bc", "u").replace("_", " ")
    text = _CAMEL.sub(" ", text) if is_header else text
    is_rescaled = is_header and _RESCALED.search(text)
    found = Notation(unclear="x" if is_rescaled else "")
    for at, part in enumerate(BRACKETS.split(text)):
        for piece in re.split(r";|,(?![0-9])", part):
            words = list(_tokens(piece, meanings))
            found = _with_words(found, words, is_header, is_header and at % 2 == 0)
    if len(found.of) > 1 and (minutes := ("time", _TIMES["min"])) in found.of:
        of = tuple(term for term in found.of if term != minutes)
        return replace(found, of=of, statistic="min", name=f"{found.name} min")
    return replace(found, of=tuple(dict.fromkeys(found.of)), per=tuple(dict.fromkeys(found.per)))


def title_notation(title: str, meanings: Meanings = ()) -> Notation:
    """Return what a title says of the numbers. `over 60 seconds` is not their unit."""
    spans = r"\([^()]*\)|(?:per |/ ?)\d+|(\b\d[\d.]*[ -]?([^\W\d]+))"
    text = re.sub(spans, lambda m: "" if m[1] and m[2].lower() in _TIMES else m[0], title)
    return notation(text, meanings, is_header=True)


def _tokens(text: str, meanings: Meanings) -> Iterator[tuple[str, bool]]:
    """Yield each word, number and sign, and whether the user's `meanings` put it there."""
    text = separate_words(text)
    for pattern, replacement in _REWRITTEN:
        text = re.sub(pattern, replacement, text)
    known = _CENTS | {word.lower(): meant for word, meant in meanings if word[2:]} | dict(meanings)
    for word in _TOKEN.findall(re.sub(r"\b[x\u00d7] ?(?=[0-9])", "", text)):
        meant = known.get(word, known.get(word.lower()) if len(word) > 2 else None)
        if meant == UNSURE:
            yield word + UNSURE, True
        elif meant:
            yield from ((each, True) for each, _ in _tokens(meant, ()))
        elif word[0].isalnum() or re.fullmatch(f"[/%‰]|{_CURRENCY}", word):
            yield word, False


def _with_words(
    found: Notation, words: list[tuple[str, bool]], is_header: bool, is_name: bool
) -> Notation:
    """Return a notation with some more words. `is_name` tells that they are outside brackets."""
    is_per = follows_per = False
    for at, (word, is_meant) in enumerate(words):
        low = word.lower()
        after = [each for each, _ in words[at + 1 : at + 2]]
        is_sure = is_meant or is_per or not is_name
        term = _term(word, after in (["/"], ["per"]))
        if not is_sure and (low in _VAGUE or (after and low in ("s", "us", "second", "day"))):
            term = None
        # In a header, a number may be a year, but not before a unit in brackets: `(100 ms)`.
        counts = is_meant or is_per or not is_header or bool(is_sure and after and _term(after[0]))
        factor = _factor(word, counts) if is_sure or low not in ("g", "t") else None
        if low in ("/", "per"):
            is_per = True
        elif word.endswith(UNSURE):
            found = replace(found, unclear=word.removesuffix(UNSURE))
        elif word in _UNCLEAR and (is_sure or term) and not is_meant and after != ["/"]:
            found = replace(found, unclear=word)
        elif is_per and (term or (follows_per and not re.fullmatch(_CURRENCY, low))):
            term = term or (("", factor) if factor else (low.removesuffix("s"), _ONE))
            name = found.name if term[0] in ("", "time", "data") else f"{found.name} per {word}"
            found = replace(found, per=(*found.per, term), name=name)
        elif term or factor:
            of = (*found.of, term) if term else found.of
            found = replace(found, of=of, multiple=found.multiple * (factor or 1))
        elif re.fullmatch(_CURRENCY, low):
            found = replace(found, currency=found.currency.strip("$") or word.upper())
        elif statistic := _STATISTICS.get(low) or (re.fullmatch(r"p[0-9][0-9.]*", low) and low):
            found = replace(found, statistic=statistic, name=f"{found.name} {word}")
        elif low != "in":
            found = replace(found, nouns=(*found.nouns, low), name=f"{found.name} {word}")
        follows_per = low in ("/", "per") or (follows_per and factor is not None)
    return found


def _term(word: str, is_rate: bool = False) -> Term | None:
    """Return the unit that a word is. In one letter case, `mb` means bits in a rate, else bytes."""
    low = word.lower()
    if low in _TIMES:
        return "time", _TIMES[low]
    if low in _SHARES:
        return "share", Fraction(1, _SHARES[low])
    if not (data := _DATA.fullmatch(word)):
        return None
    power = " kmgt".index((data[1] or data[3] or " ")[0].lower())
    is_bits = data[4].lower().startswith("bit") or (data[4] == "b" and is_rate)
    return "data", Fraction((1024 if data[2] else 1000) ** power, 8 if is_bits else 1)


def _factor(word: str, is_sure: bool) -> Fraction | None:
    """Return the number that a word stands for. In a name, only 1000 and its like are factors."""
    if not word[0].isdigit():
        return next((Fraction(n) for n, it in _MULTIPLES.items() if re.fullmatch(it, word)), None)
    digits = re.sub(r"[.,]", "", word) if re.fullmatch(r"10{0,2}([.,]000)+", word) else word
    is_number = re.fullmatch(r"[0-9]{1,19}(\.[0-9]{1,19})?(e-?[0-9]+)?", digits)
    is_factor = is_number and (is_sure or re.fullmatch("1(000)+|1e[369]", digits))
    return (Fraction(digits) or None) if is_factor else None


def compound_ns(text: str) -> int | None:
    """Return a duration such as `1h 30m`, `PT15M`, `00:15:00` or `2 days 01:00:00`, or None."""
    text = text.lower()
    if iso := re.fullmatch(r"p([0-9]+[dw])?(?:t([0-9.hms]+))?", text):
        text = (iso[1] or "").replace("w", "wk") + (iso[2] or "")
    text = _CLOCK.sub(r"\1h\2m\3s", text)
    parts = [
        (number, "min" if unit == "m" else unit) for number, unit in _DURATION_PART.findall(text)
    ]
    if _DURATION_PART.sub("", text) or not parts or any(unit not in _TIMES for _, unit in parts):
        return None
    return round(sum(Fraction(number) * _TIMES[unit] for number, unit in parts))


def header_unit(header: str, dimension: Dimension) -> str | None:
    """Return the unit that a header names, as in `RTT (ms)`, if a scenario has that unit too."""
    scale = replace(notation(header, is_header=True), multiple=_ONE).scale(dimension)
    return next((unit for unit, size in dimension.units.items() if size == scale), None)
