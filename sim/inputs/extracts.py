"""Extracts: the values that a result has read from a table, so that it opens without a parser.

An extract holds what each reader took from the file, so it has no excluded row, unused column or
further sheet, whatever the format was. Cutting these out of the file itself could change how the
rest is read, since totals, units and decimal marks are inferred from all cells. An extract takes
the place of its table in `own/inputs/`. A table that is used in full stays there, and its extract
is in `own/extracts/`.

An extract is JSON, and is gzipped if it is large. It has the name of its table:

    {"format": "creto-sim-extract/1", "source": SHA-256 of the table,
     "readings": [{"reader": ..., "keys": ..., "data": ...}]}
"""

from __future__ import annotations

import gzip
import hashlib
import io
import json
import zlib
from collections.abc import Callable, Sequence, Set
from dataclasses import dataclass, fields
from functools import cached_property
from typing import Any, Generic, NamedTuple, TypeVar

from sim.inputs.errors import TableErrors, error_at
from sim.inputs.source import TableFile
from sim.settings.fields import members_of, to_plain, yaml_key
from sim.settings.input_files import MAX_BYTES, InputPath, as_input

Data = TypeVar("Data")

EXTRACTS = "extracts"
"""The folder in `own/` for the extracts of the tables that a result keeps whole."""
_START = b'{"format":"creto-sim-extract/1","source":"'
_DIGEST_DIGITS = 64
_LARGEST_PLAIN_BYTES = 64 << 10
_MOST_UNPACKED_BYTES = 8 * MAX_BYTES
_TABLE_KEYS = tuple(item.name for item in fields(TableFile) if item.name != "file")


class Reading(NamedTuple):
    """What one reader has taken from a file, under the `keys` with which it was read."""

    file: str
    keys: str
    is_whole: bool
    """Whether the file holds nothing else."""
    data: Callable[[Set[Any]], Any]
    """Returns the JSON values, given the `items` of all readings with these keys."""
    items: Set[Any] = frozenset()
    """The labels or rows that are needed, if that depends on the rest of the scenario."""


@dataclass(frozen=True)
class ExtractForm(Generic[Data]):
    """How one reader's data is stored. `keys` are its settings, beyond those of any table.

    Methods take these from `keyed`, or else from the source itself.
    """

    reader: str
    kind: type[Data]
    keys: tuple[str, ...] = ()

    def stored(self, source: TableFile, keyed: object = None) -> Data | None:
        """Return the data in a file's extract, or None if it must be parsed. Raises TableErrors."""
        path = as_input(source.file)
        content = path.extract or path.content
        if content is None or not is_extract(content):
            return None
        wanted = json.loads(self._keys(source, keyed))
        try:
            for each in json.loads(_unpacked(content, _MOST_UNPACKED_BYTES))["readings"]:
                if {key: each[key] for key in wanted} == wanted:
                    data: Data = self._adapter.validate_python(each["data"])
                    return data
            if path.extract:
                return None
            problem = (
                "this copy holds only the data that its run used, so it cannot be read with other "
                "keys; set `file` to the original"
            )
        except (ValueError, LookupError, TypeError):
            problem = "this extract of a table is corrupt"
        raise TableErrors([error_at(source, 0, 0, problem)])

    def reading(
        self,
        source: TableFile,
        data: Callable[[Set[Any]], Data],
        *,
        is_whole: bool,
        items: Set[Any] = frozenset(),
        keyed: object = None,
    ) -> Reading:
        """Return a reading of a source. `data` is called only if an extract is made."""

        def plain(needed: Set[Any]) -> Any:
            return self._adapter.dump_python(data(needed))

        if as_input(source.file).extract and self.stored(source, keyed) is not None:
            is_whole = True  # Only then has a result kept both the table and its extract.
        return Reading(source.file, self._keys(source, keyed), is_whole, plain, items)

    @cached_property
    def _adapter(self) -> Any:
        from pydantic import TypeAdapter

        return TypeAdapter(self.kind)

    def _keys(self, source: TableFile, keyed: object) -> str:
        owners: list[tuple[Any, Any]] = [(source, _TABLE_KEYS), (keyed or source, self.keys)]
        stated = {
            yaml_key(name): to_plain(value, members_of(owner.__class__)[yaml_key(name)])
            for owner, names in owners
            for name in names
            if (value := getattr(owner, name, None)) is not None
        }
        return json.dumps({"reader": self.reader, "keys": stated}, sort_keys=True, default=str)


def is_extract(content: bytes) -> bool:
    return _unpacked(content, len(_START)).startswith(_START)


def source_digest(content: bytes) -> str:
    """Return the SHA-256 of a file, or for an extract, that of the file which it was taken from."""
    if not is_extract(content):
        return hashlib.sha256(content).hexdigest()
    end = len(_START) + _DIGEST_DIGITS
    return _unpacked(content, end)[len(_START) : end].decode(errors="replace")


def _unpacked(content: bytes, most_bytes: int) -> bytes:
    if not content.startswith(b"\x1f\x8b"):
        return content
    try:
        return gzip.GzipFile(fileobj=io.BytesIO(content)).read(most_bytes)
    except (OSError, EOFError, zlib.error):
        return b""


def extract_account(source: TableFile) -> tuple[str, ...]:
    """Return what takes the place of the account of a table, which names what was excluded."""
    return (f"{source.short_name}: a stored extract of the rows and columns that were used",)


def kept_file(readings: Sequence[Reading]) -> InputPath:
    """Return a file as a result keeps it, given all its readings: as it is, or as an extract."""
    path = as_input(readings[0].file)
    if all(each.is_whole for each in readings):
        return path
    kept = InputPath(path)
    kept.origin = path.origin
    kept.content = extract_of(readings)
    return kept


def extract_of(readings: Sequence[Reading]) -> bytes:
    """Return the extract of a file, given all its readings."""
    alike: dict[str, list[Reading]] = {}
    for reading in readings:
        alike.setdefault(reading.keys, []).append(reading)
    entries = [
        json.loads(keys) | {"data": group[0].data(set().union(*(each.items for each in group)))}
        for keys, group in alike.items()
    ]
    text = json.dumps(entries, separators=(",", ":"), ensure_ascii=False)
    source = source_digest(as_input(readings[0].file).content or b"")
    content = _START + f'{source}","readings":{text}}}\n'.encode()
    is_large = len(content) > _LARGEST_PLAIN_BYTES
    return gzip.compress(content, compresslevel=6, mtime=0) if is_large else content
