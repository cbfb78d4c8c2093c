"""Parse GML, also if it stands inside a configuration of Shadow.

NetworkX rejects non-ASCII text and Gephi's key `latency(ms)`, and misreads igraph's `1e-05`.
"""

from __future__ import annotations

import re
from collections import Counter
from dataclasses import dataclass, field
from html import unescape
from html.entities import html5

from sim.readers.graph.records import (
    DRAWN_LABEL,
    OFFSET,
    GraphRecords,
    Record,
    check_limits,
    follow_arrows,
    place_in,
)
from sim.readers.table.grid import refuse

GML_START = re.compile(r'(?m)^([ \t]*)(?:\w+ +(?:"[^"\n]*"|[0-9.]+) +){0,3}graph\s*\[')
_PART = re.compile(r"""#.*|(\])|([^\s\[\]"]++)\s*("[^"]*"|\[|[^\s\[\]"]+)|(\S)""")
"""A comment, a closing bracket, a key with its value, or a stray character."""
_ENTITY = re.compile(r"&(#?\w{1,32};)")
_BARE_ID = re.compile(r'(?m)^( *(?:id|source|target) )([^"\n]*)$')
_DIRECT_PATHS = re.compile(r"(?im)^[^#\n]{0,200}\buse_shortest_path\W? *: *(?:false|no|off)\b")


@dataclass(slots=True)
class _Brackets:
    """The values between two brackets, and the further brackets there with their keys."""

    values: Record = field(default_factory=dict)
    inner: list[tuple[str, _Brackets]] = field(default_factory=list)

    def values_in(self, key: str) -> Record:
        """Return the values in the first brackets after a key, if there are any."""
        return next((each.values for name, each in self.inner if name == key), {})


def parse_gml(text: str, opening: re.Match[str]) -> GraphRecords:
    """Return the graph that begins at a match of `GML_START`. Raises TextError."""
    if re.match(r'\s*Creator "Gephi"', text[opening.end() :]):
        # Gephi writes an id without quotes, even if it has blanks.
        text = _BARE_ID.sub(r'\1"\2"', text)
    root = _brackets(text, opening.end())
    graph = GraphRecords(own=root.values, has_direct_paths=has_direct_paths(text), text=text)
    graph.own |= {f"{of} unit": unit for of, unit in root.values_in("units").items()}
    graph.is_directed = graph.own.get("directed", "").lower() in ("1", "true")
    is_drawn = '"yFiles"' in text[: opening.end()] or re.search("(?:source|target)Arrow ", text)
    for key, part in root.inner:
        if "label" not in part.values and (label := part.values_in("LabelGraphics").get("text")):
            part.values[DRAWN_LABEL] = label
        if key == "node":
            graph.nodes.append(part.values)
        elif key == "edge":
            graph.edges.append(edge := {"source": ""} | part.values)
            if is_drawn and (arrows := part.values_in("graphics")):
                follow_arrows(edge, arrows.get("sourceArrow"), arrows.get("targetArrow"))
    graph.leave_out_groups([node for node in graph.nodes if node.get("isGroup") == "1"])
    if re.search(r"(?m)^hosts *:", text):
        graph.remarks.append("`hosts` in the Shadow configuration is ignored")
    return graph


def _brackets(text: str, start: int) -> _Brackets:
    """Return what the brackets hold that open before `start`. A repeated key lists its values."""
    stack = [root := _Brackets()]
    counts = Counter[str]()
    for part in _PART.finditer(text, start):
        closing, key, value, stray = part.groups()
        if stray:
            refuse("not valid GML: expected a key with a value", *place_in(text, part.start()))
        if closing:
            stack.pop()
            if not stack:
                if more := GML_START.search(text, part.end()):
                    refuse("a second graph starts here", *place_in(text, more.start()))
                break
        elif value == "[":
            counts[key] += len(stack) == 1
            check_limits(counts["node"], counts["edge"])
            opened = _Brackets({OFFSET: str(part.start())} if key in ("node", "edge") else {})
            stack[-1].inner.append((key, opened))
            stack.append(opened)
        elif key:
            value = _ENTITY.sub(_character, value.strip('"')) if value[0] == '"' else value
            if (earlier := stack[-1].values.setdefault(key, value)) != value:
                stack[-1].values[key] = f"{earlier}, {value}"
    if stack:
        refuse("not valid GML: the graph lacks a closing `]`", *place_in(text, start - 1))
    return root


def _character(entity: re.Match[str]) -> str:
    """Return what an entity stands for. `unescape` alone would find `&reg` in `&regional;`."""
    return unescape(entity[0]) if entity[1][0] == "#" else html5.get(entity[1], entity[0])


def has_direct_paths(text: str) -> bool:
    """Return whether a configuration of Shadow turns its search for shortest paths off."""
    return "use_shortest_path" in text and _DIRECT_PATHS.search(text) is not None
