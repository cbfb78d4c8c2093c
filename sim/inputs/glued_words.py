"""Separates the words of a name that a program has run together, such as `rttms`.

igraph keeps only the letters and digits of a key in GML, and Gephi drops its blanks.
"""

from __future__ import annotations

import re
from functools import lru_cache

_DISTINCT = "latency|delay|rtt|roundtrip|oneway|bandwidth|capacity|distance|length|jitter"
_SHORT = "ping|rtd|owd|loss|bw|dist"
"""These also end other words, such as `shipping`."""
_SUBJECT = re.compile(f"(?i){_DISTINCT}|{_SHORT}")
_KNOWN = re.compile(
    f"(?i){_DISTINCT}|{_SHORT}"
    r"|avg|average|mean|median|min|max|p[0-9]{1,3}|half|host|link|packet|up|down|rate|in"
    r"|time|^rt|(?<=latency)rt|(?<=delay)rt"
    r"|(?:milli|micro|nano|[mun])?sec(?:ond)?s?|[munµ]s|millis|micros|nanos"
    r"|pct|percent|ppm|ppb|fraction|(?:[kmgt]i?)?(?:bps|bit(?:s|ps)?)|km|miles|mi|m"
)
"""A final `s` is not among them, since `delays` may be a plural or `delay_s`."""
_RUN = re.compile(r"(?<![^\W_])[^\W_]{4,60}(?![^\W_])")


def separate_words(text: str) -> str:
    """Return a text with blanks around what is measured, its statistic and its unit."""
    return _RUN.sub(lambda run: _separated_run(run[0]), text) if _SUBJECT.search(text) else text


@lru_cache(maxsize=1 << 10)
def _separated_run(run: str) -> str:
    """Split a run of letters and digits that ends in known words, of which one is a subject."""
    for start in range(len(run)):
        words = _known_words(run, start) or []
        if not any(map(_SUBJECT.fullmatch, words)):
            continue
        if start == 0 or len(words) > 1 or re.fullmatch(_DISTINCT, words[0].lower()):
            return " ".join(filter(None, (run[:start], *words)))
    return run


@lru_cache(maxsize=1 << 10)
def _known_words(run: str, start: int) -> list[str] | None:
    """Return the known words that make up the rest of a run, or None if there are others."""
    if start == len(run):
        return []
    for end in range(len(run), start, -1):
        if _KNOWN.fullmatch(run, start, end) and (rest := _known_words(run, end)) is not None:
            return [run[start:end], *rest]
    return None
