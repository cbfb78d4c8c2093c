"""Parse the native text format of SNDlib's networks."""

from __future__ import annotations

import io
import re

from sim.readers.graph.records import MAX_EDGES, MAX_NODES, TOO_LARGE, GraphRecords, Record
from sim.readers.table.grid import refuse

SNDLIB_START = re.compile(r"(?m)^\?SNDlib native|^NODES \($")
_NODE = r"(?P<id>\S+)(?: \( (?P<longitude>\S+) (?P<latitude>\S+) \))?"
_LINK = r"(?P<id>\S+) \( (?P<source>\S+) (?P<target>\S+) \).*"


def parse_sndlib(text: str) -> GraphRecords:
    """Return the sections `NODES` and `LINKS`. Raises TextError."""
    nodes = _section(text, "NODES", _NODE, MAX_NODES)
    return GraphRecords(nodes, _section(text, "LINKS", _LINK, MAX_EDGES), is_directed=False)


def _section(text: str, name: str, form: str, most: int) -> list[Record]:
    """Return the named groups of the pattern `form` in each of at most `most` lines."""
    records: list[Record] = []
    opening = re.search(rf"(?m)^[ \t]*{name}[ \t]*\([ \t]*(?:#.*)?\n", text)
    start = opening.end() if opening else len(text)
    for number, written in enumerate(io.StringIO(text[start:]), text.count("\n", 0, start) + 1):
        line = " ".join(re.sub(r"[()]", r" \g<0> ", written.partition("#")[0]).split())
        if line == ")":
            break
        if found := re.fullmatch(form, line):
            records.append(found.groupdict(""))
        elif line:
            refuse(f"expected `id ( ... )` with two values in `{name}`", number, 1)
        if len(records) > most:
            refuse(TOO_LARGE)
    else:
        refuse(f"the section `{name}` is missing or has no closing `)`")
    return records
