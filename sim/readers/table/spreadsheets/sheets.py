"""What every format of workbook is read into: sheets of cells, from the parts of a ZIP archive."""

from __future__ import annotations

import io
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple
from urllib.parse import unquote
from xml.etree.ElementTree import Element, fromstring
from zipfile import ZipFile

from sim.readers.table.grid import MAX_COLUMNS, refuse
from sim.settings.input_files import MAX_BYTES


@dataclass(slots=True)
class Sheet:
    """The filled cells by row and column, and the first and last cell of each merged range."""

    rows: dict[int, dict[int, str]] = field(default_factory=dict)
    merged: list[tuple[int, int, int, int]] = field(default_factory=list)
    hidden: int = 0
    size: int = 0

    def put(self, row: int, column: int, text: str) -> None:
        """Fill a cell. Raises TextError beyond the limits."""
        if column > MAX_COLUMNS:
            refuse(f"more than {MAX_COLUMNS:,} columns; delete this stray cell", row, column)
        self.rows.setdefault(row, {})[column] = text
        self.size += len(text) + 1
        if self.size > MAX_BYTES:
            refuse(f"larger than {MAX_BYTES >> 20} MiB when decompressed")


class Tab(NamedTuple):
    """A sheet that has not been read yet."""

    name: str
    is_visible: bool
    read: Callable[[], Sheet]


class Package:
    """The parts of an archive. Their names ignore letter case (ECMA-376 part 2, "Part names")."""

    def __init__(self, content: bytes) -> None:
        self._archive = ZipFile(io.BytesIO(content))
        # XML takes about four times the bytes of CSV for the same cells.
        if sum(each.file_size for each in self._archive.infolist()) > 4 * MAX_BYTES:
            refuse(f"larger than {4 * MAX_BYTES >> 20} MiB when decompressed")
        self.names = self._archive.namelist()
        self._spellings = {_plain(name): name for name in self.names}

    def __contains__(self, name: str) -> bool:
        return _plain(name) in self._spellings

    def read(self, name: str) -> bytes:
        """Return the content of a part. Raises TextError if it is missing."""
        if name not in self:
            refuse(f"the workbook is corrupt: `{name}` is missing")
        return self._archive.read(self._spellings[_plain(name)])

    def optional(self, name: str) -> Element:
        """Return the XML of a part, or an empty element if it is missing."""
        return fromstring(self.read(name)) if name in self else Element("missing")


def _plain(name: str) -> str:
    """Return one spelling of a part's name. Some programs on Windows write backslashes."""
    return unquote(name).replace("\\", "/").lstrip("/").lower()


def name_of(element: Element) -> str:
    """Return the tag of an element without its namespace."""
    return element.tag.rpartition("}")[2]


def attributes(element: Element) -> dict[str, str]:
    """Return the attributes of an element without their namespaces."""
    return {key.rpartition("}")[2]: text for key, text in element.items()}
