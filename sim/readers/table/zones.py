"""Reads the time zones that a table names, and tells apart the two passes of a repeated hour."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from functools import lru_cache
from itertools import pairwise
from zoneinfo import ZoneInfo

_ZONES = {
    "Europe/Berlin": "CET CEST",
    "America/New_York": "EST EDT ET",
    "America/Chicago": "CDT CT",
    "America/Denver": "MST MDT MT",
    "America/Los_Angeles": "PST PDT PT",
    "Europe/Lisbon": "WET WEST",
    "Europe/Helsinki": "EET EEST",
    "Australia/Sydney": "AEST AEDT",
    "Pacific/Auckland": "NZST NZDT",
    "Asia/Tokyo": "JST",
    "Asia/Seoul": "KST",
}
"""A zone for each abbreviation with one usual meaning. BST, CST and IST have several."""
_ABBREVIATED = {short: name for name, shorts in _ZONES.items() for short in shorts.split()}
_OFFSET = re.compile(r"(?:UTC|GMT|Z)?(?: ?([-+])(0?[0-9]|1[0-4])(?::?([0-5][0-9]))?)?", re.I)
_IN_HEADING = re.compile(
    r"(?i:\b(?:UTC|GMT)(?: ?[-+][0-9:.]+)?(?![a-z]))|(?<![\w:])[-+][0-9]{2}:?[0-9]{2}\b"
    r"|\b(?:Africa|America|Asia|Atlantic|Australia|Europe|Indian|Pacific|US|Etc)/[\w/+-]+"
    rf"|(?i:\b(?:{'|'.join(_ABBREVIATED)}|[bci]st|sgt|hkt|msk|mes?z|local)\b)"
    r"|(?i:\b(?:pacific|eastern) time)"
    r"|(?<=[(\[ ])(?!GET|PUT|RTT|TEST|LAST|POST|HOST|LIST|COST)[A-Z]{1,3}[SD]?T(?=[)\]])"
)


def zone_in(heading: str) -> str:
    """Return the name of a time zone in a header or a title, as in `start (CET)`, or nothing."""
    found = _IN_HEADING.search(heading if "/" in heading else heading.replace("_", " "))
    return found[0] if found else ""


@lru_cache(maxsize=256)
def zone_named(name: str) -> tzinfo | None:
    """Return the zone with a name such as `Europe/Berlin`, `UTC+1` or `CET`, or None."""
    if name and (offset := _OFFSET.fullmatch(name)):
        shift = timedelta(hours=int(offset[2] or 0), minutes=int(offset[3] or 0))
        return timezone(-shift if offset[1] == "-" else shift)
    try:
        return ZoneInfo(_ABBREVIATED.get(name.upper(), name))
    except (KeyError, ValueError, OSError):
        return None


def localise(moment: datetime, name: str) -> list[datetime]:
    """Return what a local time may mean in a named zone, which is nothing if that is in doubt.

    `CET` in July is in doubt, since people write it both for UTC+1 and for the local summer time.
    """
    zone = zone_named(name)
    found = passes(moment, zone) if zone else []
    if len(name) > 2 and name.upper() in _ABBREVIATED:
        return [each for each in found if each.tzname() == name.upper()]
    return found


def passes(moment: datetime, zone: tzinfo) -> list[datetime]:
    """Return each time at which the clocks of a zone show a local time: once, twice or never."""
    if isinstance(zone, timezone):
        return [moment.replace(tzinfo=zone)]
    first = moment.replace(tzinfo=zone)
    second = moment.replace(tzinfo=zone, fold=1)
    shift = (first.utcoffset() or timedelta()) - (second.utcoffset() or timedelta())
    if not shift:
        return [first]
    # Clocks that go back show a time twice, and clocks that go forward skip it.
    return [first, second] if shift > timedelta() else []


def zone_that_repeats(times_ns: Sequence[int]) -> str | None:
    """Return a zone whose clocks show all these local times twice, if there is a usual one."""
    for name in _ZONES:
        moments = (datetime.fromtimestamp(each // 10**9, UTC) for each in times_ns)
        if times_ns and all(len(passes(each, ZoneInfo(name))) == 2 for each in moments):
            return name
    return None


def second_pass(times_ns: Sequence[int]) -> int | None:
    """Return where the times of a repeated hour start again, or None if their order hides it.

    If they only pass once, that is their number.
    """
    least_ns = (max(times_ns) - min(times_ns)) / 2
    steps = [at for at, (a, b) in enumerate(pairwise(times_ns), 1) if a - b > least_ns]
    if not steps and len(set(times_ns)) == len(times_ns):
        return len(times_ns)
    if not least_ns and len(times_ns) % 2 == 0:
        return len(times_ns) // 2
    return steps[0] if len(steps) == 1 else None
