"""Find the nodes of a graph in its tables, and give each a unique name."""

from __future__ import annotations

import re
import unicodedata
from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple, TypeAlias

import numpy as np

from sim.inputs.errors import some
from sim.readers.graph.files import GraphTables
from sim.readers.graph.records import MAX_NODES, TOO_LARGE
from sim.readers.table.files import CellTable
from sim.world.network.graph_settings import GraphFile, Underlay
from sim.world.network.latencies import place_name

Ends: TypeAlias = Sequence[tuple[int, int] | None]
"""The rows of the source and the target of each edge, or None if one of them is not known."""

_FLOAT_ID = re.compile(r"[0-9]\.[0-9]{6,18}e\+0[0-9]")
"""How `numpy.savetxt` writes the number of a node."""
_DECORATION = re.compile(r"\x1b\[[0-9;]*m|</?[a-z]+ ?/?>|&nbsp;|[*`]+|(?<![0-9]) | (?![0-9])|\.$")
"""Colour codes, markup, blanks and a final point, which do not make a name another."""


class NamedNodes(NamedTuple):
    """The id and the name in each row of nodes, the rows in their natural order, and the edges."""

    ids: list[str]
    names: list[str]
    order: list[int]
    ends: Ends


def named_nodes(tables: GraphTables, source: GraphFile, remarks: list[str]) -> NamedNodes:
    """Return the nodes' ids and names. Errors go to the tables, and other findings to `remarks`."""
    written, ends = _ids_and_ends(tables, source)
    ids = _as_names(written, source)
    for name, count in Counter(dict(zip(written, ids, strict=True)).values()).items():
        if count > 1:
            tables.edges.complain_of_file(f"several nodes refer to the location `{name}`")
    return NamedNodes(ids, *_names(tables, ids, source, remarks), ends)


def _ids_and_ends(tables: GraphTables, source: GraphFile) -> tuple[list[str], Ends]:
    """Return the ids of the nodes, and for each edge the positions of its ends among them."""
    edges = tables.edges
    columns = [edges.texts(end) for end in tables.ends]
    if (nodes := tables.nodes) is None:
        ids = list(dict.fromkeys(text for column in columns for text in column if text))
        if len(ids) > MAX_NODES:
            edges.fail(TOO_LARGE)
        columns = _in_one_spelling(tables, columns, source)
        ids = list(dict.fromkeys(text for column in columns for text in column if text))
    else:
        if source.spellings:
            edges.complain_of_file("`spellings` applies only to an edge list")
        ids = [text or "" for text in nodes.texts(nodes.take("id", "id"))]
    rows: dict[str | None, int] = {}
    for row, id_ in enumerate(ids):
        if nodes is not None and not id_:
            nodes.complain(row, "id", "this node has no `id`")
        elif rows.setdefault(id_, row) != row and nodes is not None:
            nodes.complain(row, "id", f"an earlier node has the id `{id_}`")
    for end, column in zip(tables.ends, columns, strict=True):
        edges.complain_all(end, np.array([it not in rows for it in column]), "is not a node")
    if all(map(_FLOAT_ID.fullmatch, ids)):
        ids = [f"{float(each):.15g}" for each in ids]
    pairs = zip(*columns, strict=True)
    return ids, [(rows[a], rows[b]) if a in rows and b in rows else None for a, b in pairs]


def _in_one_spelling(
    tables: GraphTables, columns: list[list[str | None]], source: GraphFile
) -> list[list[str | None]]:
    """Merge, keep or report variant spellings of names in an edge list without a node list."""
    if source.spellings == "keep":
        return columns
    counts = Counter(text for column in columns for text in column if text)
    usual: dict[str, str] = {}
    meant = {text: usual.setdefault(_normalise(text), text) for text, _ in counts.most_common()}
    for end, column in zip(tables.ends, columns, strict=True):
        for row, text in enumerate(column):
            if text and meant[text] != text and source.spellings is None:
                advice = "add `spellings: merge` if so, or `spellings: keep` if not"
                tables.edges.complain(
                    row, end, f"`{text:.60}` may be the same as `{meant[text]:.60}`; {advice}"
                )
    return [[text and meant[text] for text in column] for column in columns]


def _normalise(name: str) -> str:
    """Return a name without markup, blanks or case. Single letters such as `A` keep their case."""
    bare = _DECORATION.sub("", unicodedata.normalize("NFKC", name))
    bare = re.sub(r"^([0-9]+)\.0$", r"\1", bare)
    return bare.casefold() if len(bare) > 1 else bare or name


def _as_names(texts: Sequence[str], source: GraphFile) -> list[str]:
    """Return ids or labels as the names of nodes, which in an underlying network are regions."""
    if not isinstance(source, Underlay):
        return list(texts)
    return [f"node-{text}" if text.isdecimal() else place_name(text) for text in texts]


def _names(
    tables: GraphTables, ids: list[str], source: GraphFile, remarks: list[str]
) -> tuple[list[str], list[int]]:
    """Return the name of each node, and the rows of the nodes in their natural order.

    A node goes by its label, unless it has none or shares it. If labels repeat, ids give the order.
    """
    labels = _as_names(_labels(tables.nodes, len(ids)), source)
    wanted = [label or id_ for label, id_ in zip(labels, ids, strict=True)]
    names = wanted
    # The id that replaces a label may in turn be another node's label.
    while True:
        counts = Counter(names)
        apart = [id_ if counts[it] > 1 else it for it, id_ in zip(names, ids, strict=True)]
        if apart == names:
            break
        names = apart
    renamed = [f"`{it}` is `{new}`" for it, new in zip(wanted, names, strict=True) if it != new]
    if renamed:
        remarks.append(f"nodes that share a label are named by id: {some(renamed)}")
    keys = [_natural_sort_key(each) for each in (ids if renamed else names)]
    return names, sorted(range(len(names)), key=keys.__getitem__)


def _labels(nodes: CellTable | None, count: int) -> list[str]:
    """Return the first label that each node has, or an empty text."""
    labels = [""] * count
    if nodes is None:
        return labels
    for column in nodes.find_all("name"):
        more = [label or it or "" for label, it in zip(labels, nodes.texts(column), strict=True)]
        if more != labels:
            nodes.describe(nodes.take("name", column), "")
        labels = more
    return labels


def _natural_sort_key(name: str) -> list[str]:
    """Return a key that sorts `node-9` before `node-10`."""
    parts = [part.zfill(30) if part.isdecimal() else part for part in re.split("([0-9]+)", name)]
    return [*parts, "", name]
