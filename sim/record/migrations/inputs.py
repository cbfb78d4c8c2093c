"""Rewrite the copies of input files that earlier releases stored, so that they mean what they did.

Those releases read some files that are now refused as ambiguous, or that are read differently.
Such a copy is rewritten in memory, after its digest has been checked.
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import Any
from xml.etree.ElementTree import Element, ParseError, fromstring, tostring

from sim.readers.graph.edge_lines import split_lines
from sim.readers.graph.edge_lists import BY_POSITION
from sim.readers.graph.files import read_tables
from sim.readers.graph.periods import TIME_KEYS
from sim.readers.table import numbers
from sim.readers.table.errors import TableErrors
from sim.readers.table.extracts import is_extract
from sim.readers.table.formats import decompressed, text_of
from sim.record.migrations.scenarios import earlier_format_in, plain_values
from sim.record.migrations.workbooks import current_workbook
from sim.settings.document import YamlNode
from sim.settings.input_files import MAX_BYTES, InputPath
from sim.text import TextError
from sim.world.network.graph_settings import GraphFile, Underlay
from sim.world.network.graph_values import roles_of

_WORKBOOK = b"PK\x03\x04"


def migrate_input(copy: InputPath, key: Sequence[str], section: YamlNode, folder: Path) -> None:
    """Migrate the file at a `key` of a `section`, if an earlier release stored it in `folder`.

    A copy that cannot be rewritten is left to its reader, which says what is wrong with it.
    """
    if not (copy.is_stored and copy.content and earlier_format_in(folder)):
        return
    if is_extract(copy.content) or not isinstance(keys := plain_values(section), dict):
        return
    is_graph = "graph" in (*key, keys.get("kind"))
    with suppress(TextError, ParseError):
        content = decompressed(copy.content, MAX_BYTES)
        if content.startswith(_WORKBOOK):
            copy.content = current_workbook(content)
            return
        if (keys.get("encoding") or content.startswith(b"<?xml")) and _is_plain_utf8(content):
            # UTF-8 had precedence over a stated encoding, as a byte-order mark still has.
            copy.content = content = codecs.BOM_UTF8 + content
        if is_graph and not keys.get("snapshot") and _is_refused(copy, keys):
            text = text_of(content, keys.get("encoding"))
            is_markup = text.lstrip().startswith("<")
            stated = keys.get("columns") or {}
            text = _current_markup(text) if is_markup else _with_named_ends(text, stated)
            copy.content = codecs.BOM_UTF8 + text.encode()


def _is_plain_utf8(content: bytes) -> bool:
    """Return whether bytes are UTF-8 beyond ASCII, without a byte-order mark."""
    is_valid = content.decode(errors="replace").encode() == content
    return is_valid and not content.isascii() and not content.startswith(codecs.BOM_UTF8)


def _is_refused(copy: InputPath, keys: dict[str, Any]) -> bool:
    """Return whether today's reader finds no tables in a graph file with the keys beside it."""
    stated = {key: keys.get(key) for key in ("columns", "encoding", "sheet")}
    is_underlay = keys.get("kind") == "graph"
    source = (
        Underlay(kind="graph", file=copy, **stated)
        if is_underlay
        else GraphFile(file=copy, **stated)
    )
    try:
        read_tables(source, *roles_of(source), None)
    except TableErrors:
        return True
    return False


def _current_markup(text: str) -> str:
    """Return XGMML as GraphML, and GEXF without its times.

    A dynamic graph was accepted without `snapshot` if nothing that the run used changed.
    """
    root = fromstring(text)
    for element in root.iter():
        element.tag = element.tag.rpartition("}")[2]
        stated = {key.rpartition("}")[2]: value for key, value in element.items()}
        element.attrib = {key: value for key, value in stated.items() if key not in TIME_KEYS}
        if element.tag == "att" and "value" in stated:
            element.tag, element.text = "data", stated["value"]
            element.set("key", stated.get("name", ""))
        elif element.tag == "graph" and stated.get("directed") in ("1", "true"):
            element.set("edgedefault", "directed")
    if root.tag == "graph":
        graph, root = root, Element("graphml")
        root.append(graph)
    return tostring(root, encoding="unicode")


def _with_named_ends(text: str, stated: Mapping[str, str]) -> str:
    """Return an edge list with a header that names the ends which were guessed.

    Two neighbouring headers of the same name were the ends, and otherwise the first two columns.
    The text changes, and not the `stated` columns, because the files of a sweep share those.
    """
    grid = split_lines(text, lambda _: 0).grid
    rows = [[cell.strip() for cell in row] for row in grid.rows]
    if len(rows) < 2 or len(rows[0]) < 2:
        return text
    lines = text.split("\n")
    top = grid.lines[0] - 1
    has_numbered_nodes = all(numbers.is_number(cell) for row in rows[1:] for cell in row[:2])
    if any(map(numbers.is_word, rows[0][0 if has_numbered_nodes else 2 :])):
        ends = next((pair for pair in pairwise(rows[0]) if pair[0] == pair[1]), rows[0][:2])
        for role, name in zip(("from", "to"), ends, strict=True):
            if role not in stated:
                lines[top] = re.sub(rf"(?<!\w){re.escape(name)}(?!\w)", role, lines[top], count=1)
    else:
        header = [f"column {at + 1}" for at in range(max(map(len, rows)))]
        for at, role in enumerate(BY_POSITION[: len(header)]):
            if role not in stated and header[at] not in stated.values():
                header[at] = role
        lines.insert(top, grid.separator.join(f'"{name}"' for name in header))
    return "\n".join(lines)
