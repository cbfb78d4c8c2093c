"""Parse the native text format of SNDlib's networks."""

from __future__ import annotations

import re

from sim.readers.graph.records import GraphRecords, Record
from sim.readers.table.grid import refuse

SNDLIB_START = re.compile(r"(?m)^\?SNDlib native|^NODES \($")
_NODE = r"(?P<id>\S+)(?: \( (?P<longitude>\S+) (?P<latitude>\S+) \))?"
_LINK = r"(?P<id>\S+) \( (?P<source>\S+) (?P<target>\S+) \).*"


def parse_sndlib(text: str) -> GraphRecords:
    """Return the sections `NODES` and `LINKS`. Raises TextError."""
    spaced = (re.sub(r"[()]", r" \g<0> ", line.partition("#")[0]) for line in text.split("\n"))
    lines = [" ".join(line.split()) for line in spaced]
    nodes = _section(lines, "NODES", _NODE)
    return GraphRecords(nodes, _section(lines, "LINKS", _LINK), is_directed=False)


def _section(lines: list[str], name: str, form: str) -> list[Record]:
    """Return the named groups of the pattern `form` in each line of a section."""
    try:
        first = lines.index(f"{name} (") + 1
        end = lines.index(")", first)
    except ValueError:
        refuse(f"the section `{name}` is missing or has no closing `)`")
    records = []
    for number, line in enumerate(lines[first:end], first + 1):
        if found := re.fullmatch(form, line):
            records.append(found.groupdict(""))
        elif line:
            refuse(f"expected `id ( ... )` with two values in `{name}`", number, 1)
    return records
