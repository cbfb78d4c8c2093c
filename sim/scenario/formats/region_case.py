"""Give the regions that a scenario names the letter case in which they are defined.

Built-in regions get theirs when a file is parsed. Those of a latency table, a graph or
`network.regions` are known only once the section `network` has been read.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from sim.scenario.geography import region_named
from sim.scenario.selections import named_regions
from sim.settings.errors import Key, Path


def with_defined_case(plain: Mapping[str, Any], valid: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return plain YAML values with their regions respelled, given their `valid` sections."""
    if "network" not in valid or "validators" not in valid:
        return plain
    if not (valid["network"].regions or hasattr(valid["network"].delays, "file")):
        return plain
    others = (valid.get(key) for key in ("agents", "faults", "adversaries"))
    for path, name in named_regions(valid["network"], valid["validators"], *others):
        defined = region_named(valid["network"], name) or name
        if defined != name and defined.casefold() == name.casefold():
            plain = _respelled(plain, path, name, defined)
    return plain


def _respelled(value: Any, path: Path, name: str, defined: str) -> Any:
    """Return a copy of a value in which the region or zone at `path` begins with `defined`."""
    if isinstance(value, str):
        return defined + value.removeprefix(name) if value.startswith(name) else value
    step, *rest = path
    if isinstance(step, Key):
        # A map with both spellings is left as it is, and so is refused.
        renamed = {} if defined in value else {name: defined}
        return {renamed.get(key, key): inner for key, inner in value.items()}
    inner = dict(value) if isinstance(value, Mapping) else dict(enumerate(value))
    if step in inner:
        inner[step] = _respelled(inner[step], tuple(rest), name, defined)
    return inner if isinstance(value, Mapping) else list(inner.values())
