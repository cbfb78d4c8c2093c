"""Distinguish the columns that group validators from those that hold a chain's bookkeeping.

Validators that share a hoster or a client can fail together. Those that share a height, a time, a
rate or an address cannot, or at least the column does not say so.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

FIGURES = "figures"
"""Heights, times, rates, amounts and other numbers."""
ADDRESSES = "addresses"
"""Addresses and keys, on a chain or in the internet."""
STATUS = "status"
DESCRIPTIONS = "descriptions"
KINDS = (FIGURES, ADDRESSES, STATUS, DESCRIPTIONS)

_SHARED = re.compile(
    r"host(?:er|ing)?|provider|cloud|isp|asn?|autonomous|operator|owner|org(?:ani[sz]ation)?"
    r"|company|entity|team|group|pool|cluster|client|software|version|release|build|os|hardware"
    r"|region|zone|az|country|continent|city|location|site|facility|dc|datacent(?:er|re)"
    r"|cent(?:er|re)|rack|room|server|machine|subnet"
)
"""A word for something that validators depend on. Its values may be numbers, as those of `asn`."""
_MEASURE = re.compile(
    r"(?:num|total|last|latest).*"
    r"|.*(?:credit|vote|slot|height|block|chunk|epoch|(?<!ac)count|counter|nonce|produced|proposed"
    r"|missed|skipped|time|timestamp|date|since|commission|rate|fee|price|reward|balance|amount"
    r"|stake|share|token|power|weight|delegation|delegator|score|rank|priority|ping|latency|size)"
    r"s?(?:bps|pct|percent|ms)?"
)
"""The name of a column that counts or measures something, without its separators."""
_LAST_WORDS = {
    ADDRESSES: re.compile(r"addr(?:ess)?|pubkey|hash|url|uri|website|email|contact|ip|identity"),
    STATUS: re.compile(r"status|jailed|tombstoned|delinquent"),
    DESCRIPTIONS: re.compile(r"description|details|comments?|notes?|logo|avatar|icon|image"),
}
"""The last word of the name of a column that holds text of each kind."""

_WORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+")
_FIGURE = re.compile(
    r"[-+$\[(]*[0-9][-+0-9.,:;/ eTZ%\[\]()]*(?:UTC|GMT|[mun]?s|min|h|d)?"
    r"|(?:\w{3},? )?(?:\d\d? \w{3,9}|\w{3,9} \d\d?,) \d{4}.*"
)
"""A number, a list of numbers, a duration or a time."""
_ADDRESS = re.compile(r"0x[0-9a-fA-F]{16,}|(?=.*[0-9])[0-9A-Za-z+/=]{32,}|\w+://\S+|\S+@\S+\.\w+")


def bookkeeping_in(label: str, values: Sequence[str]) -> str | None:
    """Return the kind of bookkeeping that a label holds, given its different values, or None."""
    words = [word.lower() for word in _WORD.findall(label)] or [""]
    for kind, last_word in _LAST_WORDS.items():
        if last_word.fullmatch(words[-1]):
            return kind
    is_shared = any(map(_SHARED.fullmatch, words))
    if _are_mostly(_FIGURE, values):
        # The name decides between `rack` and `rack_count`. Unknown numbers make no groups.
        is_measure = _MEASURE.fullmatch("".join(words)) and "version" not in words
        return None if is_shared and not is_measure else FIGURES
    return ADDRESSES if _are_mostly(_ADDRESS, values) and not is_shared else None


def _are_mostly(pattern: re.Pattern[str], values: Sequence[str]) -> bool:
    """Return whether half of the values or more match. The others may be such as `never`."""
    return 2 * sum(pattern.fullmatch(value) is not None for value in values) >= len(values)
