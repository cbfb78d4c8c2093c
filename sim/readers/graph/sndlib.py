"""Parse the native text format of SNDlib's networks."""

from __future__ import annotations

import re

from sim.readers.graph.records import GraphRecords, Record, text_at
from sim.readers.table.grid import refuse

SNDLIB_START = re.compile(r"(?m)^\?SNDlib native|^NODES \($")
_NAME = r"[^\s()]+"
_LINES = {
    "NODES": (
        re.compile(rf"\s*({_NAME})(?:\s*\(\s*({_NAME})\s+({_NAME})\s*\))?\s*"),
        ("id", "longitude", "latitude"),
    ),
    "LINKS": (
        re.compile(rf"\s*({_NAME})\s*\(\s*({_NAME})\s+({_NAME})\s*\)\s*({_NAME})?.*"),
        ("id", "source", "target", "installed capacity"),
    ),
}
"""For each section that is read, the form of its lines and the names of their values."""


def parse_sndlib(text: str) -> GraphRecords:
    """Return the sections `NODES` and `LINKS`. Raises TextError."""
    graph = GraphRecords(is_directed=False)
    section = ""
    for number, written in enumerate(text.split("\n"), 1):
        line = written.partition("#")[0].rstrip()
        if opening := re.fullmatch(r"\s*([A-Z_]+)\s*\(", line):
            section = opening[1]
        elif line.strip() == ")":
            section = ""
        elif line and section in _LINES:
            add = graph.add_node if section == "NODES" else graph.add_edge
            add(_record(line, number, section))
    if section in _LINES:
        refuse(f"unexpected end of file: `{section}` has no closing `)`", text.count("\n") + 1, 1)
    return graph


def _record(line: str, number: int, section: str) -> Record:
    form, names = _LINES[section]
    found = form.fullmatch(line)
    if found is None:
        refuse(f"expected `{names[0]} ( {names[1]} {names[2]} )` in `{section}`", number, 1)
    return {
        name: text_at(found[at], (number, found.start(at) + 1))
        for at, name in enumerate(names, 1)
        if found[at]
    }
