"""Rewrite the copies of input files that earlier releases stored, so that they mean what they did.

Those releases read some files that are now refused as ambiguous, or that are read differently.
Such a copy is rewritten in memory, after its digest has been checked.
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import Any
from xml.etree.ElementTree import Element, ParseError, fromstring, tostring

from sim.readers.graph.edge_lines import split_lines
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
from sim.settings.values import tree_of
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
            text = _current_markup(text) if is_markup else _with_stated_ends(text, section)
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


def _with_stated_ends(text: str, section: YamlNode) -> str:
    """Write the ends that were guessed for an edge list into `columns`, and return its text.

    Two neighbouring headers of the same name were the ends, and get numbers.
    """
    assert isinstance(section.content, dict)
    rows = [[cell.strip() for cell in row] for row in split_lines(text, lambda _: 0).grid.rows]
    stated = plain_values(section).get("columns") or {}
    if len(rows) < 2 or len(rows[0]) < 2:
        return text
    ends: Sequence[str] = ("column 1", "column 2")
    has_numbered_nodes = all(numbers.is_number(cell) for row in rows[1:] for cell in row[:2])
    if any(map(numbers.is_word, rows[0][0 if has_numbered_nodes else 2 :])):
        ends = rows[0][:2]
        if twins := [name for name, after in pairwise(rows[0]) if name == after]:
            ends = f"{twins[0]}1", f"{twins[0]}2"
            name = re.escape(twins[0])
            text = re.sub(rf"({name})(\W+{name})", r"\g<1>1\g<2>2", text, count=1)
    columns = dict(zip(("from", "to"), ends, strict=True)) | stated
    section.content["columns"] = tree_of(columns, section.place, [])
    return text
