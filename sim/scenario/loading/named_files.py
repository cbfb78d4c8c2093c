"""Find the values of a scenario that name a data file, a run or a class."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from sim.scenario.loading.own import may_hold_class
from sim.settings.document import YamlNode
from sim.settings.errors import Path as Place
from sim.settings.user_code.own import is_own
from sim.world.crypto.costs import known_costs

_FLOWS = (
    *("messages", "transactions", "registrations", "renewals"),
    *("lookups by_id", "lookups by_capability"),
)
INPUT_KEYS = (
    ("crypto", "costs"),
    ("compliance", "access", "policies"),
    ("compliance", "access", "schema_file"),
    ("start_from",),
    *(("agents", "workload", *flow.split(), "arrivals", "file") for flow in _FLOWS),
    ("clients", "arrivals", "file"),
    ("faults", "file"),
    ("network", "delays", "file"),
    ("network", "delays", "tail", "file"),
    ("network", "delays", "places", "file"),
    ("consensus", "dissemination", "graph", "file"),
    ("protocol", "files"),
    ("validators", "file"),
    ("validators", "machine_types", "file"),
)
"""The keys whose value is the path of a data file or of a run. A run keeps a copy of each.
The positions in a list are left out."""


def leaves(node: YamlNode, path: Place = ()) -> Iterator[tuple[Place, YamlNode]]:
    if isinstance(node.content, dict | list):
        inner = node.content.items() if isinstance(node.content, dict) else enumerate(node.content)
        for step, item in inner:
            yield from leaves(item, (*path, step))
    else:
        yield path, node


def key_set_at(path: Place) -> tuple[str, ...]:
    """Return the key that the value at `path` sets; in a sweep, the key that it varies."""
    steps = path[2:] if path[0] == "sweep" else path
    return tuple(
        name
        for step in steps
        if isinstance(step, str)
        for name in step.split(".")
        if not name.isdecimal()
    )


def is_class(key: tuple[str, ...], text: str) -> bool:
    # Under another key than `kind`, a text such as `az:uksouth` is a region.
    is_named = ".py:" in text or key[-1:] == ("kind",)
    return is_named and is_own(text) and may_hold_class(".".join(key))


def is_input(key: tuple[str, ...], text: str) -> bool:
    return key in INPUT_KEYS and not (key == ("crypto", "costs") and text in known_costs())


def input_values(plain: Mapping[str, Any]) -> Iterator[tuple[Any, str | int]]:
    """Yield each map or list of plain YAML values that names a data file or a run, with the key."""
    for *sections, key in INPUT_KEYS:
        parts: list[Any] = [plain]
        for section in sections:
            inner = [part.get(section) or {} for part in parts]
            parts = [
                item for each in inner for item in (each if isinstance(each, list) else [each])
            ]
        for part in parts:
            if isinstance(part.get(key), list):
                yield from ((part[key], index) for index in range(len(part[key])))
            elif key in part and is_input((*sections, key), part[key]):
                yield part, key
