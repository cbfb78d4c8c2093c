"""Read GML with NetworkX, also if it stands inside a configuration of Shadow."""

from __future__ import annotations

import re
from typing import Any

from sim.readers.graph.records import DRAWN_LABEL, GraphRecords, Record, follow_arrows
from sim.readers.table.grid import refuse

GML_START = re.compile(r'(?m)^([ \t]*)(?:\w+ +(?:"[^"\n]*"|[0-9.]+) +){0,3}graph\s*\[')
_PAIR = re.compile(r'#.*|(?<![^\s\[\]"])([^\s\[\]"]++)\s*("[^"]*"|\[|[^\s\[\]"]+)')
"""A comment, or a key with its value."""
_STRUCTURE = ("node", "edge", "id", "source", "target")
_BARE_ID = re.compile(r'(?m)^( *(?:id|source|target) )([^"\n]*)$')
_DIRECT_PATHS = re.compile(r"(?im)^[^#\n]{0,200}\buse_shortest_path\W? *: *(?:false|no|off)\b")


def parse_gml(text: str, opening: re.Match[str]) -> GraphRecords:
    """Return the graph that begins at a match of `GML_START`. Raises TextError."""
    import networkx as nx

    head = text[: opening.end()]
    body = text[opening.end() :]
    if "inline:" in head:
        body = re.split(rf"\n(?!{opening[1]}|\s*?\n)", body)[0]
    if re.match(r'\s*Creator "Gephi"', body):
        # Gephi writes an id without quotes, even if it has blanks.
        body = _BARE_ID.sub(r'\1"\2"', body)
    # In a directed multigraph, NetworkX keeps every edge, and its ends in their written order.
    start = "\n" * head.count("\n") + "graph [ directed 1 multigraph 1 "
    try:
        parsed: Any = nx.parse_gml(start + _PAIR.sub(_strict_pair, body), label="id")
    except (nx.NetworkXError, AttributeError, TypeError, RecursionError) as error:
        refuse(f"not valid GML: {error!s:.200}")
    graph = GraphRecords(own=_record(parsed.graph), has_direct_paths=has_direct_paths(text))
    graph.own |= {f"{of} unit": unit for of, unit in _record(_inner(parsed.graph, "units")).items()}
    graph.is_directed = graph.own.get("directed", "").lower() in ("1", "true")
    graph.nodes = [{"id": id_} | _record(own) for id_, own in parsed.nodes.items()]
    is_drawn = '"yFiles"' in head or re.search(r"\b(?:source|target)Arrow\b", body)
    for source, target, _, own in sorted(parsed.edges(keys=True, data=True), key=lambda it: it[2]):
        graph.edges.append({"source": source, "target": target} | _record(own))
        if is_drawn and (arrows := _record(_inner(own, "graphics"))):
            follow_arrows(graph.edges[-1], arrows.get("sourceArrow"), arrows.get("targetArrow"))
    graph.leave_out_groups([node for node in graph.nodes if node.get("isGroup") == "1"])
    if re.search(r"(?m)^hosts *:", text):
        graph.remarks.append("`hosts` in the Shadow configuration is ignored")
    return graph


def _strict_pair(pair: re.Match[str]) -> str:
    """Return a key and its value as NetworkX reads them unchanged: in ASCII, with a quoted value.

    It rejects Gephi's key `latency(ms)`, and takes igraph's number `1e-05` for 1 and a key `e`.
    """
    key, value = pair.groups()
    if key is None:
        return ""
    if value != "[":
        text = " ".join(value.strip('"').split()).encode("ascii", "xmlcharrefreplace").decode()
        value = f'"{text}"'
    elif key == "edge":
        value = f"[ key {pair.start()}"  # The keys of a multigraph give the edges' order.
    return f"{key if key in _STRUCTURE else _encoded(key)} {value}"


def _encoded(key: str) -> str:
    """Return a key in letters and digits alone."""
    return f"x{key.encode().hex()}"


def _inner(own: dict[str, Any], key: str) -> dict[str, Any]:
    """Return the attributes in the brackets after a key, if there are any."""
    inner = own.get(_encoded(key))
    return inner if isinstance(inner, dict) else {}


def _record(own: dict[str, Any]) -> Record:
    """Return parsed attributes under their written keys. A repeated key lists its values."""
    record = {}
    for key, value in own.items():
        values = dict.fromkeys(map(str, value if isinstance(value, list) else [value]))
        if not isinstance(value, dict):
            record[key if key in _STRUCTURE else bytes.fromhex(key[1:]).decode()] = ", ".join(
                values
            )
    if "label" not in record and (label := _inner(own, "LabelGraphics").get(_encoded("text"))):
        record[DRAWN_LABEL] = str(label)
    return record


def has_direct_paths(text: str) -> bool:
    """Return whether a configuration of Shadow turns its search for shortest paths off."""
    return "use_shortest_path" in text and _DIRECT_PATHS.search(text) is not None
