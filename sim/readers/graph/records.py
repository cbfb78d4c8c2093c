"""What the parser of each format returns: records of nodes and of edges, and the limits on them."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import TypeAlias

from sim.readers.table.grid import Grid, check_size, refuse

MAX_NODES = 5_000
MAX_EDGES = 200_000
MAX_GRAPH_BYTES = 16 << 20
TOO_LARGE = f"the graph exceeds the limit of {MAX_NODES:,} nodes or {MAX_EDGES:,} edges"
DRAWN_LABEL = "drawn label"
"""The attribute that holds the text which an editor such as yEd shows on a node or an edge."""
OFFSET = "offset in the text"
"""The attribute that tells where a record begins in `GraphRecords.text`, if that is known."""
_NUMPY = re.compile(r"(?i)\b(?:np|numpy)\.\w+\(([^()]*)\)")

Record: TypeAlias = dict[str, str]
"""The attributes of a node or an edge. A node has an `id`, and an edge `source` and `target`."""


@dataclass(slots=True)
class GraphRecords:
    """The nodes and edges of a file, and what it says about all of them."""

    nodes: list[Record] = field(default_factory=list)
    edges: list[Record] = field(default_factory=list)
    is_directed: bool | None = None
    """Whether edges lead one way unless they say otherwise. None if the file does not say."""
    has_one_way_peers: bool = False
    """Whether the format means that even peers send only in the direction of their edge."""
    has_direct_paths: bool = False
    """Whether a message takes the edge between two nodes even if another path is faster."""
    is_dynamic: bool = False
    """Whether the file gives times to some of its nodes, edges or values."""
    own: Record = field(default_factory=dict)
    """The attributes of the graph itself."""
    remarks: list[str] = field(default_factory=list)
    text: str = ""
    """The text from which the records were read, if they have an `OFFSET`."""

    def leave_out_groups(self, groups: list[Record]) -> None:
        """Remove the boxes that an editor draws around nodes, unless an edge ends at them."""
        ends = {edge.get(end) for edge in self.edges for end in ("source", "target")}
        boxes = {group.get("id") for group in groups} - ends
        if boxes:
            self.nodes = [node for node in self.nodes if node.get("id") not in boxes]
            self.remarks.append(f"node groups are ignored ({len(boxes):,} found)")


def check_limits(nodes: int = 0, edges: int = 0) -> None:
    """Raise TextError if a graph is too large. Each parser calls this as soon as it can count."""
    if nodes > MAX_NODES or edges > MAX_EDGES:
        refuse(TOO_LARGE)


def follow_arrows(edge: Record, at_source: str | None, at_target: str | None) -> None:
    """Give an edge the direction of the arrowheads that yEd draws. It calls any graph directed."""
    points_back = at_source not in (None, "none")
    points_ahead = at_target not in (None, "none")
    if points_back == points_ahead:
        edge.setdefault("directed", "false")
    elif points_back:
        edge.update(source=edge.get("target", ""), target=edge["source"])


def without_numpy(text: str) -> str:
    """Return a text with the bare number in place of each such as `np.float64(12.5)`."""
    return _NUMPY.sub(r"\1", text) if ")" in text else text


def place_in(text: str, offset: int) -> tuple[int, int]:
    """Return the line and the column, counted from 1, of an offset in a text."""
    return text.count("\n", 0, offset) + 1, offset - text.rfind("\n", 0, offset)


def grid_of_records(records: list[Record], first: tuple[str, ...], text: str) -> Grid:
    """Return a row for each record of a `text`, and a column for `first` and other attributes."""
    names = dict.fromkeys((*first, *(name for record in records for name in record)))
    header = [name for name in names if name != OFFSET]
    check_size(len(records), len(header))
    rows = [[without_numpy(record.get(name, "")) for name in header] for record in records]
    grid = Grid(has_lines=False, title="", rows=[header, *rows], lines=list(range(len(rows) + 1)))
    if OFFSET in names:
        grid.locate = lambda row: place_in(text, int(records[row - 1][OFFSET]))
    return grid
