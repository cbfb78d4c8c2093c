"""Take the nodes and edges from the element tree of GraphML, GEXF or a network of SNDlib.

NetworkX's readers would reject mixed directions, drop yEd's arrows and GEXF's timestamps, and
turn a misspelt end of an edge into a new node.
"""

from __future__ import annotations

import re
from dataclasses import replace
from xml.etree.ElementTree import Element, ParseError, fromstring

from sim.readers.graph.periods import TIME_KEYS, keep_snapshot
from sim.readers.graph.records import (
    DRAWN_LABEL,
    OFFSET,
    GraphRecords,
    Record,
    check_limits,
    follow_arrows,
)
from sim.readers.table.grid import refuse

_STRUCTURE = ("id", "source", "target")
_DRAWN = ("NodeLabel", "EdgeLabel", "Label.Text", "Label")
"""The elements in which yEd and yEd Live keep the text that they show."""
_START = re.compile(r"(?s)<!--.*?-->|<!\[CDATA\[.*?]]>|<(?:[\w.-]+:)?(node|edge)[\s/>]")
"""The start of a node or an edge, unless it is quoted. The element tree has no positions."""
_SHADOW_1 = {"bandwidthup", "bandwidthdown"}
"""The attributes that every place for hosts has in a graph of Shadow 1."""


def parse_markup(text: str, snapshot: str | None) -> GraphRecords:
    """Return the graph in an XML document, at the time `snapshot` if given. Raises TextError."""
    # A configuration of Shadow 1 holds its graph as text.
    inline = re.search(r"(?s)<topology>\s*<!\[CDATA\[\s*(.*?)]]>", text)
    if "<!ENTITY" in text:
        refuse("XML entities are not supported")
    starts = iter(_starts(text, inline.start(1) if inline else 0))
    try:
        root = fromstring(inline[1] if inline else text)
    except ParseError as error:
        line, column = error.position
        refuse(f"not valid XML: {error.msg.partition(':')[0]}", line, column + 1)
    for element in root.iter():
        element.tag = element.tag.rpartition("}")[2]
        if element.tag in ("node", "edge"):
            element.set(OFFSET, str(next(starts, 0)))
    if root.find("networkStructure") is not None:
        return replace(_sndlib(root), text=text)
    if len(root.findall("graph")) != 1 or root.find(".//hyperedge") is not None:
        refuse("expected GraphML or GEXF with exactly one graph, and without hyperedges")
    remarks = keep_snapshot(root, snapshot)
    graph = _graph(root, root.findall("graph")[0])
    graph.text = text
    graph.is_dynamic = bool(remarks)
    graph.remarks += remarks
    return graph


def _starts(text: str, first: int) -> list[int]:
    """Return where each node and edge begins from an offset on. Refuse too many of them."""
    starts = []
    nodes = 0
    for found in (it for it in _START.finditer(text, first) if it[1]):
        starts.append(found.start())
        nodes += found[1] == "node"
        check_limits(nodes, len(starts) - nodes)
    return starts


def _graph(root: Element, outermost: Element) -> GraphRecords:
    """Return the nodes and edges of a graph and of the graphs inside its nodes."""
    keys = {kind: _declared(root, kind) for kind in ("graph", "node", "edge")}
    graph = GraphRecords(own=_values(outermost, keys["graph"]))
    graph.is_directed = bool(_is_directed(outermost))
    nodes = {node: _record(node, keys["node"]) for node in outermost.iter("node")}
    graph.nodes = list(nodes.values())
    for part in outermost.iter("graph"):
        for edge in (*part.iterfind("edge"), *part.iterfind(".//edges/edge")):
            graph.edges.append(record := {"source": ""} | _record(edge, keys["edge"]))
            if _is_directed(part) not in (None, graph.is_directed):
                record.setdefault("directed", str(not graph.is_directed))
            for arrows in edge.iter("Arrows"):
                follow_arrows(record, arrows.get("source"), arrows.get("target"))
    graph.leave_out_groups([nodes[node] for node in nodes if node.find("graph") is not None])
    graph.has_direct_paths = graph.own.get("preferdirectpaths", "").lower() in ("true", "1")
    if any(node.keys() >= _SHADOW_1 for node in graph.nodes):
        # Shadow 1 takes no detours in a complete graph.
        pairs = {frozenset((edge["source"], edge.get("target"))) for edge in graph.edges}
        linked = sum(len(pair) == 2 for pair in pairs)
        count = len(graph.nodes)
        graph.has_direct_paths |= count > 2 and 2 * linked == count * (count - 1)
    return graph


def _is_directed(graph: Element) -> bool | None:
    """Return whether a graph's edges are one-way by default, or None if it does not say."""
    stated = graph.get("edgedefault") or graph.get("defaultedgetype")
    return stated == "directed" if stated else None


def _declared(root: Element, kind: str) -> dict[str, tuple[str, str | None]]:
    """Return the name and default of each attribute of a kind of element, by its key.

    The name is empty if the attribute holds an editor's drawing.
    """
    of_graphml = [key for key in root.iterfind("key") if key.get("for", "all") in (kind, "all")]
    found = {}
    for key in (*of_graphml, *root.iterfind(f"graph/attributes[@class='{kind}']/attribute")):
        is_drawing = "yfiles.type" in key.attrib or "attr.uri" in " ".join(key.attrib)
        name = "" if is_drawing else key.get("attr.name") or key.get("title") or key.get("id", "")
        found[key.get("id", "")] = name, key.findtext("default")
    return found


def _values(element: Element, keys: dict[str, tuple[str, str | None]]) -> Record:
    """Return an element's values of the attributes that `keys` declares, or their defaults."""
    values = {key: default for key, (_, default) in keys.items() if default is not None}
    values |= {data.get("key", ""): data.text or "" for data in element.findall("data")}
    for value in (it for each in element.findall("attvalues") for it in each):
        values[value.get("for") or value.get("id", "")] = value.get("value", "")
    named = {keys[key][0] if key in keys else key: it.strip() for key, it in values.items()}
    return {f"data {it}" if it in _STRUCTURE else it: named[it] for it in named if it}


def _record(element: Element, keys: dict[str, tuple[str, str | None]]) -> Record:
    """Return the XML attributes of a node or an edge, its values, and the text drawn on it."""
    record = {key: text for key, text in element.items() if key not in TIME_KEYS}
    drawn = (it for data in element.findall("data") for it in data.iter() if it.tag in _DRAWN)
    labels = (each.get("Text") or (each.text or "").strip() for each in drawn)
    if label := next(filter(None, labels), None):
        record[DRAWN_LABEL] = label
    return record | _values(element, keys)


def _sndlib(root: Element) -> GraphRecords:
    """Return the nodes and links of a network of SNDlib. Its demands are not links."""
    graph = GraphRecords(is_directed=False)
    is_geographical = root.find("*/nodes[@coordinatesType='geographical']") is not None
    axes = {"x": "longitude", "y": "latitude"} if is_geographical else {}
    for node in root.iterfind("networkStructure/nodes/node"):
        point = {axes.get(it.tag, it.tag): it.text or "" for it in node.iterfind("coordinates/*")}
        graph.nodes.append(node.attrib | point)
    for link in root.iterfind("networkStructure/links/link"):
        graph.edges.append(link.attrib | {it.tag: it.text or "" for it in link if not len(it)})
    return graph
