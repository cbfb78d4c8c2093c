"""Format plain YAML values as a compact scenario file, with one line per section if it fits."""

from __future__ import annotations

import io
from collections.abc import Mapping, Sequence
from typing import Any

WIDTH = 100


def scenario_text(plain: Mapping[str, Any], comments: Sequence[str] = ()) -> str:
    """Return YAML text that loads as `plain`, preceded by one line for each comment.

    A section that does not fit on one line is wrapped if it is a map, and gets one line per item if
    it is a list. `lockstep` gets a line for each key and rule, so that a script is easy to edit.
    """
    lines = [f"# {comment}" for comment in comments]
    for key, value in plain.items():
        lines += _section(key, value)
    return "\n".join(lines) + "\n"


def _section(key: str, value: Any) -> list[str]:
    """Return the YAML lines of one key: a single flow-style line if it fits, or else several."""
    line = f"{key}: {flow(value)}"
    if len(line) <= WIDTH or not isinstance(value, Mapping | list) or not value:
        return [line]
    if isinstance(value, list):
        return [f"{key}:", *(f"  - {flow(item)}" for item in value)]
    if key == "lockstep":
        return [f"{key}:", *(f"  {row}" for name in value for row in _section(name, value[name]))]
    return _wrap_map(f"{key}: {{", [f"{name}: {flow(item)}" for name, item in value.items()])


def _wrap_map(opening: str, items: list[str]) -> list[str]:
    """Return a flow map over as few lines as its items fit on."""
    lines = list[str]()
    line = opening
    for rank, item in enumerate(items):
        part = item + ("}" if rank == len(items) - 1 else ",")
        if line not in (opening, "  ") and len(line) + 1 + len(part) > WIDTH:
            lines.append(line)
            line = "  "
        line += part if line in (opening, "  ") else f" {part}"
    return [*lines, line]


def flow(value: Any) -> str:
    """Format a value as YAML in flow style, on one line."""
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{key}: {flow(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list | tuple):
        return "[" + ", ".join(flow(item) for item in value) + "]"
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "true" if value else "false"
    return _quote_text(value) if isinstance(value, str) else str(value)


def _quote_text(text: str) -> str:
    """Quote a text if YAML would read it as something else, or if a comma would split it."""
    from sim.settings.document import reads_as_text

    plain = reads_as_text(text) and text[:1].isalnum() and not any(c in text for c in ",{}[]#")
    if plain and ": " not in text and text == text.strip():
        return text
    from ruamel.yaml import YAML

    stream = io.StringIO()
    yaml = YAML()
    yaml.width = 1 << 16
    yaml.default_flow_style = True
    yaml.dump([str(text)], stream)
    return stream.getvalue().strip()[1:-1]
