"""Parse GML, which may stand inside a configuration of Shadow."""

from __future__ import annotations

import html
import re
from collections.abc import Iterator

from sim.readers.graph.records import DRAWN_LABEL, GraphRecords, PlacedText, Record, placed
from sim.readers.table.grid import refuse
from sim.text import TextError, TextProblem

GML_START = re.compile(r'(?m)^[ \t]*(?:\w+ +(?:"[^"\n]*"|[0-9.]+) +){0,3}graph\s*\[')
_TOKEN = re.compile(r'"[^"\n]*"?|#.*|[\[\]\n]|[^\s\[\]"]+')
_DIRECT_PATHS = re.compile(r"(?im)^[^#\n]{0,200}\buse_shortest_path\W? *: *(?:false|no|off)\b")


def parse_gml(text: str, start: int) -> GraphRecords:
    """Return the graph whose list opens before `start`. Raises TextError."""
    graph = GraphRecords()
    opened: list[tuple[str, Record]] = [("graph", {})]
    key: PlacedText | None = None
    for word in _words(text, start):
        if word == "]":
            if key is not None:
                refuse(f"`{key}` has no value", *key.place)
            name, closed = opened.pop()
            if not opened:
                return _completed(graph, closed, text)
            if name == "LabelGraphics" and "text" in closed and "label" not in opened[-1][1]:
                opened[-1][1].setdefault(DRAWN_LABEL, closed["text"])
            elif name == "units" and len(opened) == 1:
                opened[0][1].update({f"{of} unit": unit for of, unit in closed.items()})
        elif key is None:
            if not word.isidentifier():
                refuse(f"expected a key, not `{word:.40}`", *word.place)
            key = word
        else:
            if word == "[":
                opened.append((key, _new_record(graph, key) if len(opened) == 1 else {}))
            else:
                _put(opened[-1][1], key, word)
            key = None
    last_line = text.count("\n") + 1
    raise TextError(TextProblem(last_line, 1, "the file ends before `]` has closed the graph"))


def _words(text: str, start: int) -> Iterator[PlacedText]:
    line = text.count("\n", 0, start) + 1
    line_start = text.rfind("\n", 0, start)
    for found in _TOKEN.finditer(text, start):
        word = found[0]
        if word == "\n":
            line += 1
            line_start = found.start()
        elif word[0] != "#":
            place = line, found.start() - line_start
            if word.count('"') == 1:
                refuse("this quote is not closed", *place)
            yield placed(word, place)


def _new_record(graph: GraphRecords, key: PlacedText) -> Record:
    """Add a node or an edge. Its empty `id` or `source` gives a place to the lack of one."""
    record: Record = {}
    if key == "node":
        record["id"] = placed("", key.place)
        graph.add_node(record)
    elif key == "edge":
        record["source"] = placed("", key.place)
        graph.add_edge(record)
    return record


def _put(record: Record, key: str, word: PlacedText) -> None:
    """Set an attribute. A key that is repeated makes a list."""
    value = html.unescape(word.strip('"'))
    earlier = record.get(key)
    if earlier and earlier != value:
        value = f"{earlier:.200}, {value}"
    record[str(key)] = placed(value, word.place)


def _completed(graph: GraphRecords, own: Record, text: str) -> GraphRecords:
    """Add what the graph's `own` attributes say, and the configuration around it."""
    graph.own = own
    graph.is_directed = own.get("directed", "").lower() in ("1", "true")
    graph.leave_out_groups([node for node in graph.nodes if node.get("isGroup") == "1"])
    graph.has_direct_paths = has_direct_paths(text)
    if re.search(r"(?m)^hosts *:", text):
        graph.remarks.append("the `hosts` of Shadow's configuration are not used")
    return graph


def has_direct_paths(text: str) -> bool:
    """Return whether a configuration of Shadow turns its search for shortest paths off."""
    return "use_shortest_path" in text and _DIRECT_PATHS.search(text) is not None
