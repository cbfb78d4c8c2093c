"""Parse the graphs that are JSON or YAML: lists of nodes and links, and topologies of Leios."""

from __future__ import annotations

import re
from typing import Any

from sim.readers.graph.records import MAX_GRAPH_BYTES, MAX_NODES, GraphRecords, Record, check_limits
from sim.readers.table.grid import refuse
from sim.readers.table.json import json_cell, json_value
from sim.settings.document import RefusedValue, read_document
from sim.settings.errors import ScenarioError
from sim.text import TextError, TextProblem

HAS_NODES = re.compile(r"""(?m)(?:^[ \t]*|[{,] *)["']?nodes["']? *:""")
_BLOCK = re.compile(r"""(?m)^ *["']?nodes["']? *:(?: *(?:#.*)?\n)+( *+)(?:(-\s)|[^\s\[{#])""")
_FLOW_MARK = re.compile(r""""[^"]*"|'[^']*'|[\[\]{},]""")
_WRAPPERS = ("data", "attributes", "metadata")
"""The keys under which Cytoscape, Graphology and the JSON Graph Format keep attributes."""
_GRAPH_TYPES = ("directed", "undirected", "mixed")


def parse_document(text: str) -> GraphRecords:
    """Return the graph of a document that has the key `nodes`. Raises TextError."""
    root = _document(text)
    for key in ("graph", "elements"):
        if isinstance(root, dict) and "nodes" not in root and isinstance(root.get(key), dict):
            root = root | root[key]
    nodes = root.get("nodes") if isinstance(root, dict) else None
    check_limits(len(nodes) if isinstance(nodes, list | dict) else 0)
    if nodes is not None and ("links" in root or "edges" in root):
        return _node_link(root)
    if not isinstance(nodes, dict):
        refuse("expected `nodes` with `edges` or `links`, or the node map of a Leios topology")
    return _leios(nodes)


def _document(text: str) -> Any:
    """Return the lists, maps and texts of a document. JSON is parsed much faster than YAML."""
    if re.match(r'\s*\{\s*"', text):
        return json_value(text)
    check_limits(_yaml_nodes(text), max(text.count("latency-ms"), text.count("source:")))
    errors: list[ScenarioError] = []
    root = read_document(text, "", errors, scale=MAX_GRAPH_BYTES >> 20)
    if root is None or errors:
        raise TextError(*(TextProblem(each.line, each.column, each.message) for each in errors))
    return root.plain()


def _yaml_nodes(text: str) -> int:
    """Count the entries under `nodes` without parsing them, and stop just beyond the limit."""
    if block := _BLOCK.search(text):
        indent, entry = block[1], r"-\s" if block[2] else r"[^\s#]"
        rest = re.split(rf"\n(?!{indent}(?: |{entry})| *[#\n])", text[block.start(1) :], maxsplit=1)
        return len(re.findall(rf"(?m)^{indent}{entry}", rest[0]))
    count = depth = 0
    flow = re.search(r"""\bnodes["']? *:\s*(?=[\[{])""", text)
    for mark in _FLOW_MARK.finditer(text, flow.end()) if flow else ():
        depth += (mark[0] in "[{") - (mark[0] in "]}")
        count += mark[0] == "," and depth == 1
        if not depth or count > MAX_NODES:
            break
    return count


def _text(value: Any) -> str:
    """Return a value as a cell. A list is the tuple that names a node in NetworkX."""
    if isinstance(value, list):
        return f"({', '.join('...' if isinstance(it, list) else _text(it) for it in value)})"
    is_empty = value is None or isinstance(value, dict | RefusedValue)
    return "" if is_empty else json_cell(str(value))


def _map(value: Any, what: str) -> dict[str, Any]:
    """Return a value that must be a map or null. `what` names it in the error."""
    if value is not None and not isinstance(value, dict):
        refuse(f"expected a map for {what}")
    return value or {}


def _record(value: Any, what: str) -> Record:
    """Return the attributes of a node or an edge, including those in a wrapper."""
    own = _map(value, what)
    for key in _WRAPPERS:
        if isinstance(own.get(key), dict):
            own = own[key] | {name: item for name, item in own.items() if name != key}
    return {_text(name): _text(item) for name, item in own.items()}


def _node_link(root: dict[str, Any]) -> GraphRecords:
    """Read lists of nodes and of edges, as NetworkX, D3, Cytoscape and Gephi write them."""
    graph = GraphRecords(own=_own_attributes(root))
    if root.get("directed") is not None:
        graph.is_directed = _text(root["directed"]).lower() in ("true", "1")
    elif isinstance(options := root.get("options"), dict) and options.get("type") in _GRAPH_TYPES:
        # In a mixed graph of Gephi, the edges that lead both ways are marked `undirected`.
        graph.is_directed = options["type"] != "undirected"
    nodes = root["nodes"]
    edges = root.get("links") or root.get("edges") or []
    if isinstance(nodes, dict):
        nodes = [_map(node, f"`{name}`") | {"id": name} for name, node in nodes.items()]
    if not (isinstance(nodes, list) and isinstance(edges, list)):
        refuse("expected a list of nodes and a list of edges")
    check_limits(edges=len(edges))
    for node in nodes:
        graph.nodes.append({"id": node} if isinstance(node, str) else _record(node, "each node"))
    for edge in edges:
        record = _record(edge, "each edge")
        if "source" not in record and record.keys() >= {"from", "to"}:
            record["source"] = record.pop("from")
            record["target"] = record.pop("to")
        graph.edges.append(record)
    _settle_ids(graph)
    return graph


def _own_attributes(root: dict[str, Any]) -> Record:
    """Return the attributes of the graph itself. `units: {latency: us}` gives `latency unit`."""
    own = {key: it for key, it in root.items() if key not in ("nodes", "edges", "links")}
    for key in ("graph", *_WRAPPERS):
        inner = own.pop(key, None)
        # NetworkX writes some attributes as a list of pairs.
        if isinstance(inner, list) and all(isinstance(it, list) and len(it) == 2 for it in inner):
            inner = {_text(name): value for name, value in inner}
        if isinstance(inner, dict):
            own |= {name: it for name, it in inner.items() if not isinstance(it, list)}
    if isinstance(own.get("units"), dict):
        own |= {f"{of} unit": unit for of, unit in own["units"].items()}
    return {_text(name): _text(it) for name, it in own.items() if not isinstance(it, list)}


def _settle_ids(graph: GraphRecords) -> None:
    """Give the nodes the ids by which the edges name them, which may be positions in the list."""
    ends = {edge.get(end, "") for edge in graph.edges for end in ("source", "target")}
    positions = [str(at) for at in range(len(graph.nodes))]
    for key in ("id", "key", "name"):
        if any(node.get(key) in ends for node in graph.nodes):
            for node in graph.nodes:
                node["id"] = node.pop(key, "")
            return
    if ends <= set(positions):
        for position, node in zip(positions, graph.nodes, strict=True):
            node.setdefault("name", node.get("id", ""))
            node["id"] = position


def _leios(nodes: dict[str, Any]) -> GraphRecords:
    """Read a map of nodes, each with the map of the `producers` from which alone it receives."""
    graph = GraphRecords(is_directed=True, has_one_way_peers=True)
    for name, node in nodes.items():
        own = dict(_map(node, f"the node `{name}`"))
        producers = _map(own.pop("producers", None), f"the producers of `{name}`")
        graph.nodes.append(_record(own, name) | {"id": _text(name)})
        for producer, link in producers.items():
            ends = {"source": _text(producer), "target": _text(name)}
            graph.edges.append(_record(link, f"the producer `{producer}`") | ends)
    return graph
