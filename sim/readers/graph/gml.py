"""Parse GML, which may stand inside a configuration of Shadow."""

from __future__ import annotations

import html
import re
from collections.abc import Iterator
from html.entities import html5

from sim.readers.graph.records import (
    DRAWN_LABEL,
    GraphRecords,
    PlacedText,
    Record,
    follow_arrows,
    text_at,
)
from sim.readers.table.grid import refuse
from sim.text import TextError, TextProblem

GML_START = re.compile(r'(?m)^[ \t]*(?:\w+ +(?:"[^"\n]*"|[0-9.]+) +){0,3}graph\s*\[')
_TOKEN = re.compile(r'"[^"]*"?|#.*|[\[\]\n]|[^\s\[\]"]+')
_KEY = re.compile(r"[^\W\d].*")
"""Gephi keeps signs in a key, as in `latency(ms)`."""
_ENTITY = re.compile(r"&(#[0-9]{1,7};|#[xX][0-9a-fA-F]{1,6};|\w{1,32};)")
_BARE_ID = re.compile(r'(?m)^( *(?:id|source|target) )([^"\n]*)$')
_DIRECT_PATHS = re.compile(r"(?im)^[^#\n]{0,200}\buse_shortest_path\W? *: *(?:false|no|off)\b")


def parse_gml(text: str, start: int) -> GraphRecords:
    """Return the graph whose list opens before `start`. Raises TextError."""
    if re.match(r'\s*Creator "Gephi"', text[start:]):
        # Gephi writes an id without quotes, even if it has blanks.
        text = text[:start] + _BARE_ID.sub(r'\1"\2"', text[start:])
    graph = GraphRecords()
    drawn: list[tuple[Record, Record]] = []
    opened: list[tuple[str, Record]] = [("graph", {})]
    key: PlacedText | None = None
    for token in _tokens(text, start):
        if token == "]":
            if key is not None:
                refuse(f"`{key}` has no value", *key.place)
            name, closed = opened.pop()
            if not opened:
                _follow_drawing(drawn, text[:start])
                return _complete_graph(graph, closed, text)
            if name == "LabelGraphics" and "text" in closed and "label" not in opened[-1][1]:
                opened[-1][1].setdefault(DRAWN_LABEL, closed["text"])
            elif name == "graphics" and [each for each, _ in opened] == ["graph", "edge"]:
                drawn.append((opened[1][1], closed))
            elif name == "units" and len(opened) == 1:
                opened[0][1].update({f"{of} unit": unit for of, unit in closed.items()})
        elif key is None:
            if not _KEY.fullmatch(token):
                refuse(f"expected a key, not `{token:.40}`", *token.place)
            key = token
        else:
            if token == "[":
                opened.append((key, _new_record(graph, key) if len(opened) == 1 else {}))
            else:
                _put(opened[-1][1], key, token)
            key = None
    last_line = text.count("\n") + 1
    raise TextError(
        TextProblem(last_line, 1, "unexpected end of file: the graph lacks a closing `]`")
    )


def _tokens(text: str, start: int) -> Iterator[PlacedText]:
    line = text.count("\n", 0, start) + 1
    line_start = text.rfind("\n", 0, start)
    for found in _TOKEN.finditer(text, start):
        token = found[0]
        if token[0] not in "#\n":
            place = line, found.start() - line_start
            # If a text runs into a word on a later line, its end is the start of the next text.
            runs_on = "\n" in token and text[found.end() : found.end() + 1].strip() not in "]"
            if token.count('"') == 1 or runs_on:
                refuse("unterminated quote", *place)
            yield text_at(token, place)
        if "\n" in token:
            line += token.count("\n")
            line_start = found.start() + token.rindex("\n")


def _follow_drawing(drawn: list[tuple[Record, Record]], head: str) -> None:
    """Give edges the directions of their `graphics`, if yEd has drawn them."""
    has_arrows = any("sourceArrow" in drawing or "targetArrow" in drawing for _, drawing in drawn)
    if has_arrows or '"yFiles"' in head:
        for edge, drawing in drawn:
            follow_arrows(edge, drawing.get("sourceArrow"), drawing.get("targetArrow"))


def _new_record(graph: GraphRecords, key: PlacedText) -> Record:
    """Add a node or an edge. Its empty `id` or `source` gives a place to the lack of one."""
    record: Record = {}
    if key == "node":
        record["id"] = text_at("", key.place)
        graph.add_node(record)
    elif key == "edge":
        record["source"] = text_at("", key.place)
        graph.add_edge(record)
    return record


def _put(record: Record, key: str, token: PlacedText) -> None:
    """Set an attribute. A key that is repeated makes a list."""
    value = _ENTITY.sub(_character, token.strip('"'))
    earlier = record.get(key)
    if earlier and earlier != value:
        value = f"{earlier:.200}, {value}"
    record[str(key)] = text_at(value, token.place)


def _character(entity: re.Match[str]) -> str:
    """Return what an entity stands for. Unlike HTML, GML has none without a semicolon."""
    return html.unescape(entity[0]) if entity[1][0] == "#" else html5.get(entity[1], entity[0])


def _complete_graph(graph: GraphRecords, own: Record, text: str) -> GraphRecords:
    """Add what the graph's `own` attributes say, and the configuration around it."""
    graph.own = own
    graph.is_directed = own.get("directed", "").lower() in ("1", "true")
    graph.leave_out_groups([node for node in graph.nodes if node.get("isGroup") == "1"])
    graph.has_direct_paths = has_direct_paths(text)
    if re.search(r"(?m)^hosts *:", text):
        graph.remarks.append("`hosts` in the Shadow configuration is ignored")
    return graph


def has_direct_paths(text: str) -> bool:
    """Return whether a configuration of Shadow turns its search for shortest paths off."""
    return "use_shortest_path" in text and _DIRECT_PATHS.search(text) is not None
