"""What programs and scenarios are written against: commands, Python names, scenario keys.

A part is stored as facts, like a run: facts may be added, never changed or lost.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from sim.scenario.schema import schema
from tests.release.commands import commands
from tests.release.facts import ROOT, STORED, Facts, read
from tests.release.keys import keys_of
from tests.release.names import described, imported

STORED_INTERFACE = STORED.with_name("interface")
CORRECTED = {
    "creto-sim targets --scenario": "default none",
    "creto-sim targets --topology": "default none",
}
"""The defaults that gave a wrong result: a design without its DHT, and another one's recovery."""
_WIDENED = (
    ("minimum 1,", "minimum 0,"),
    ("maximum 2,", "maximum 9,"),
    ("maximum 16,", "maximum 64,"),
    ("minItems 2, maxItems 2, ", ""),
)


def _names(stored: Iterable[str]) -> Facts:
    """Describe what is imported today, and what was when the facts were stored."""
    earlier = (fact for fact in stored if "(" not in fact and " -> " not in fact)
    return described({*earlier, *imported(ROOT)})


def promised(part: str, found: Facts) -> Facts:
    """Return the stored facts of a part, except for changes that break nothing.

    What was required may now have a default, and a minimum of 1 may have fallen to 0. There
    may be ten quorum levels instead of three, and so thresholds of any length, and 64 replicas
    instead of 16.
    """
    stored = read(STORED_INTERFACE / f"{part}.json")
    for name, value in stored.items():
        before, is_required, _ = value.partition("required")
        now = str(found.get(name))
        has_default = is_required and now.startswith((f"{before}optional", f"{before}default"))
        if has_default or now in (value.replace(*each) for each in _WIDENED):
            stored[name] = found[name]
    return {name: CORRECTED.get(name, value) for name, value in stored.items()}


INTERFACE: dict[str, Callable[[Iterable[str]], Facts]] = {
    "commands": lambda _: commands(),
    "keys": lambda _: keys_of(schema()),
    "names": _names,
}
