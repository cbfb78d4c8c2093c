"""What programs and scenarios are written against: commands, Python names, scenario keys.

A part is stored as facts, like a run. Until the next release, facts may be added but not lost.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from sim.scenario.schema import schema
from tests.release.commands import commands
from tests.release.facts import ROOT, STORED, Facts, read
from tests.release.keys import keys_of
from tests.release.names import described, imported

STORED_INTERFACE = STORED.with_name("interface")


def _names(stored: Iterable[str]) -> Facts:
    """Describe what the manual imports, and the stored names, which it may no longer show."""
    released = (fact for fact in stored if "(" not in fact and " -> " not in fact)
    return described({*released, *imported(ROOT)})


def promised(part: str, found: Facts) -> Facts:
    """Return the stored facts of a part, except that what was required may now have a default."""
    stored = read(STORED_INTERFACE / f"{part}.json")
    for name, value in stored.items():
        before, is_required, _ = value.partition("required")
        now = str(found.get(name))
        if is_required and now.startswith((f"{before}optional", f"{before}default")):
            stored[name] = found[name]
    return stored


INTERFACE: dict[str, Callable[[Iterable[str]], Facts]] = {
    "commands": lambda _: commands(),
    "keys": lambda _: keys_of(schema()),
    "names": _names,
}
