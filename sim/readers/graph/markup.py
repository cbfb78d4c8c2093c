"""Parse the graphs that are XML: GraphML, GEXF, XGMML and the networks of SNDlib."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import NamedTuple
from xml.parsers import expat

from sim.readers.graph.periods import TIME_KEYS, ElementHistory, Period, periods_of, settle_time
from sim.readers.graph.records import DRAWN_LABEL, GraphRecords, Record, follow_arrows, text_at
from sim.readers.table.grid import refuse

_STRUCTURE = ("id", "source", "target")
_DRAWN = ("NodeLabel", "EdgeLabel", "Label.Text")
"""The elements in which yEd and yEd Live keep the text that they show."""
_SHADOW_1 = {"bandwidthup", "bandwidthdown"}
"""The attributes that every place for hosts has in a graph of Shadow 1."""


class _Element(NamedTuple):
    tag: str
    given: dict[str, str]
    place: tuple[int, int]
    letters: list[str]


def parse_markup(text: str, snapshot: str | None) -> GraphRecords:
    """Return the graph in an XML document, at the time `snapshot` if given. Raises TextError."""
    inline = re.search(r"<topology>\s*<!\[CDATA\[\s*(?:<\?xml[^>]*>)?", text)
    if inline:
        # A configuration of Shadow 1 holds its graph as text.
        text = "\n" * text.count("\n", 0, inline.end()) + text[inline.end() :].partition("]]>")[0]
    reader = _Sndlib() if "<networkStructure" in text else _GraphMl(snapshot)
    return reader.read(text)


class _MarkupReader:
    """Walks through the elements of a document, without keeping those that have ended."""

    def __init__(self) -> None:
        self.graph = GraphRecords()
        self.opened: list[_Element] = []
        self._parser = expat.ParserCreate()

    def read(self, text: str) -> GraphRecords:
        parser = self._parser
        parser.StartElementHandler = self._open
        parser.EndElementHandler = self._close
        parser.CharacterDataHandler = lambda letters: self.opened[-1].letters.append(letters)
        parser.EntityDeclHandler = self._refuse_entity
        try:
            parser.Parse(text, True)
        except expat.ExpatError as error:
            cause = expat.ErrorString(error.code)
            refuse(f"not valid XML: {cause}", error.lineno, error.offset + 1)
        return self.graph

    def start(self, element: _Element) -> None:
        raise NotImplementedError

    def end(self, element: _Element, value: str) -> None:
        raise NotImplementedError

    def _open(self, tag: str, given: dict[str, str]) -> None:
        place = self._parser.CurrentLineNumber, self._parser.CurrentColumnNumber + 1
        element = _Element(tag.rpartition(":")[2], given, place, [])
        self.start(element)
        self.opened.append(element)

    def _close(self, tag: str) -> None:
        element = self.opened.pop()
        self.end(element, text_at("".join(element.letters).strip(), element.place))

    def _refuse_entity(self, *_: object) -> None:
        refuse("XML entities are not supported", self._parser.CurrentLineNumber, 1)


class _GraphMl(_MarkupReader):
    """Reads GraphML, and the formats that differ from it only in how they write attributes."""

    def __init__(self, snapshot: str | None) -> None:
        super().__init__()
        self._snapshot = snapshot
        self._owners = [("graph", ElementHistory(self.graph.own, (0, 0)))]
        """The graph and the nodes and edges that are open, each after its kind."""
        self._histories: dict[str, list[ElementHistory]] = {"node": [], "edge": []}
        self._names: dict[tuple[str, str], str] = {}
        """The name of each declared attribute, by the kind of its owners and its key."""
        self._defaults: dict[str, Record] = {"graph": {}, "node": {}, "edge": {}}
        self._directions: list[bool] = []
        """The default direction of each graph that is open."""
        self._groups: list[Record] = []

    def start(self, element: _Element) -> None:
        tag, given, place, _ = element
        kind, history = self._owners[-1]
        owner = history.record
        if tag == "graph":
            self._start_graph(element)
        elif tag in ("node", "edge"):
            self._start_record(element)
        elif tag == "hyperedge":
            refuse("hyperedges are not supported", *place)
        elif tag in ("key", "attribute"):
            for each in self._kinds(element):
                self._names[each, given.get("id", "")] = _declared_name(given)
        elif tag in ("attvalue", "att") and "value" in given:
            key = given.get("for") or given.get("name") or given.get("id", "")
            self._put(key, text_at(given["value"], place), periods_of(given, place))
        elif tag in ("spell", "slice"):
            history.periods += periods_of(given, place)
        elif tag == "Label" and "Text" in given:
            owner.setdefault(DRAWN_LABEL, text_at(given["Text"], place))
        elif tag == "Arrows" and kind == "edge":
            follow_arrows(owner, given.get("source"), given.get("target"))

    def end(self, element: _Element, value: str) -> None:
        if element.tag in ("node", "edge"):
            self._owners.pop()
        elif element.tag == "graph":
            self._directions.pop()
            if not self._directions:
                self._complete()
        elif element.tag == "data":
            self._put(element.given.get("key", ""), value)
        elif element.tag in _DRAWN and value:
            self._owners[-1][1].record.setdefault(DRAWN_LABEL, value)
        elif element.tag == "default" and self.opened:
            declared = self.opened[-1]
            if name := _declared_name(declared.given):
                for kind in self._kinds(declared):
                    self._defaults[kind][name] = value

    def _kinds(self, declared: _Element) -> list[str]:
        """Return the kinds of owners for which an attribute is declared."""
        around = (each.given.get("class") for each in self.opened if each.tag == "attributes")
        stated = declared.given.get("for") or next(around, None) or "all"
        return [kind for kind in self._defaults if stated in (kind, "all")]

    def _put(self, key: str, value: str, periods: Sequence[Period] = ()) -> None:
        kind, history = self._owners[-1]
        name = self._names.get((kind, key), key)
        if name in _STRUCTURE:
            name = f"data {name}"
        if name and periods:
            history.values.setdefault(name, []).extend((period, value) for period in periods)
        elif name:
            history.record[name] = value

    def _start_graph(self, element: _Element) -> None:
        given = element.given
        stated = given.get("edgedefault") or given.get("defaultedgetype") or given.get("directed")
        is_directed = stated in ("directed", "1", "true")
        if self._directions:
            self._groups.append(self._owners[-1][1].record)
            is_directed = is_directed if stated else self._directions[-1]
        elif self.graph.nodes:
            refuse("a second graph starts here; save each graph in a separate file", *element.place)
        else:
            self.graph.is_directed = is_directed
        self._directions.append(is_directed)

    def _start_record(self, element: _Element) -> None:
        tag, given, place, _ = element
        record: Record = {"id" if tag == "node" else "source": text_at("", place)}
        record |= {key: it for key, it in self._defaults[tag].items() if key not in _STRUCTURE}
        record |= {key: text_at(text, place) for key, text in given.items() if key not in TIME_KEYS}
        history = ElementHistory(record, place, periods_of(given, place))
        self._owners.append((tag, history))
        self._histories[tag].append(history)
        if tag == "node":
            self.graph.add_node(record)
            return
        if self._directions and self._directions[-1] != self.graph.is_directed:
            record.setdefault("directed", str(self._directions[-1]))
        self.graph.add_edge(record)

    def _complete(self) -> None:
        """Settle the time, leave out groups, and apply the rule by which Shadow 1 routes."""
        graph = self.graph
        graph.own = self._defaults["graph"] | graph.own
        settle_time(graph, self._histories["node"], self._histories["edge"], self._snapshot)
        graph.leave_out_groups(self._groups)
        graph.has_direct_paths = graph.own.get("preferdirectpaths", "").lower() in ("true", "1")
        if any(node.keys() >= _SHADOW_1 for node in graph.nodes):
            pairs = {frozenset((edge["source"], edge.get("target"))) for edge in graph.edges}
            linked = sum(len(pair) == 2 for pair in pairs)
            count = len(graph.nodes)
            graph.has_direct_paths |= count > 2 and 2 * linked == count * (count - 1)


def _declared_name(given: dict[str, str]) -> str:
    """Return the name of a declared attribute, or nothing if it holds an editor's drawing."""
    is_drawing = "yfiles.type" in given or "attr.uri" in " ".join(given)
    return "" if is_drawing else given.get("attr.name") or given.get("title") or given.get("id", "")


class _Sndlib(_MarkupReader):
    """Reads the nodes and links of a network of SNDlib. Its demands are not links."""

    def __init__(self) -> None:
        super().__init__()
        self.graph.is_directed = False
        self._axes: dict[str, str] = {}

    def start(self, element: _Element) -> None:
        own: Record = {"id": text_at(element.given.get("id", ""), element.place)}
        if element.tag == "nodes" and element.given.get("coordinatesType") == "geographical":
            self._axes = {"x": "longitude", "y": "latitude"}
        elif element.tag == "node":
            self.graph.add_node(own)
        elif element.tag == "link":
            self.graph.add_edge(own)

    def end(self, element: _Element, value: str) -> None:
        around = [each.tag for each in self.opened[-2:]]
        if around == ["node", "coordinates"]:
            self.graph.nodes[-1][self._axes.get(element.tag, element.tag)] = value
        elif around[-1:] == ["link"] and value:
            self.graph.edges[-1][element.tag] = value
        elif around == ["link", "preInstalledModule"]:
            self.graph.edges[-1][f"installed {element.tag}"] = value
