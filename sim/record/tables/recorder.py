"""The recorder, which buffers the rows of one replicate and writes its tables.

Its memory does not grow with the duration of the run. A full buffer is either merged, in tables
whose rows add up by key, or written as a part file by a thread that also starts sorting the parts.
`close` finishes the sorting and returns the digests. Small tables need no parts, and are written
together.
"""

from __future__ import annotations

import contextlib
import hashlib
import shutil
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from pathlib import Path
from typing import Any, NamedTuple, Protocol

import numpy as np
import polars as pl

from sim.record.folder.store import whole_file, write_frame, write_small_frames
from sim.record.metrics.histogram import bucket_of
from sim.record.tables.closed import ClosedTables
from sim.record.tables.columns import (
    CheckedColumn,
    Chunk,
    RecordError,
    Vocabularies,
    chunk_of,
    frame_of,
    stack,
)
from sim.record.tables.definitions import DETAILS, TABLES, TableDefinition, table_of
from sim.record.tables.digests import (
    SMALL_ROWS,
    TableDigest,
    canonical,
    canonical_rows,
    digest_of_nothing,
    digest_sorted,
)
from sim.record.tables.pieces import PIECE_ROWS, TablePart, TableWriter

SharedParts = dict[str, list[tuple[TablePart, bytes]]]
"""For each table, its part files without their folder, each with its digest."""
Revision = Callable[[pl.DataFrame], pl.DataFrame]
"""Takes all rows of a table, in any order, and returns the rows that replace them."""


def _one(value: Any) -> Any:
    """Return a single value as a column of one row."""
    return np.array([value]) if isinstance(value, np.integer) else [value]


BUFFER_ROWS = 1 << 16
"""Rows that one table may hold in memory."""
BUFFER_BYTES = 32 << 20
"""Bytes that all tables together may hold in memory."""
_FEW_ROWS = 64
"""Up to this many rows are quicker to check and to store one by one than as NumPy columns."""
_MERGED_SHARE = 0.9
"""If merging leaves more than this share of a full buffer, that table is not merged early again."""
_CLOSED_AT_ONCE = 2
"""The number of tables that are sorted and written at a time, to overlap waits for disk and GIL."""
_VALUE_BYTES = {"int": 8, "uint": 8, "enum": 4, "label": 24, "id": 80}
"""The size of a value in a frame. Strings include a 16-byte view that Polars' estimate omits."""
_SERIES_BYTES = 512
"""The fixed size of a column, which dominates in a frame of few rows."""

_ROW_OVERHEAD_BYTES = 64
"""The size of a buffered row's tuple, plus 40 bytes per value (sys.getsizeof, CPython 3.11)."""

PARTS = "parts"


class Window(NamedTuple):
    """An interval of simulated time, including both ends, that is recorded in more detail."""

    from_ns: int
    to_ns: int
    detail: str

    def meets(self, began_ns: int, ended_ns: int) -> bool:
        """Return True if a span of time, ends included, overlaps the window."""
        return ended_ns >= self.from_ns and began_ns <= self.to_ns


class Sink(Protocol):
    """A receiver of rows: the recorder, or a stage that processes rows on their way to it."""

    def keeps(self, table: str) -> bool: ...

    def append(self, table: str, columns: Mapping[str, Any]) -> None: ...

    def append_row(self, table: str, **values: Any) -> None: ...

    def append_rows(
        self, table: str, names: Sequence[str], rows: Sequence[Sequence[Any]]
    ) -> None: ...

    def latency(
        self,
        kind: str,
        source_region: str,
        destination_region: str,
        finished_ns: int,
        latency_ns: int,
    ) -> None: ...

    def revise(self, table: str, revision: Revision) -> None: ...


class NullRecorder:
    """A recorder that keeps nothing, for measurements without the cost of recording."""

    def keeps(self, table: str) -> bool:
        """Return False; KeyError for a table that does not exist."""
        table_of(table)
        return False

    def append(self, *rows: Any, **values: Any) -> None:
        """Discard the rows."""

    append_row = append_rows = latency = revise = append


class _Taken(NamedTuple):
    """The rows taken from a buffer. The thread that writes them builds the frame."""

    table: TableDefinition
    chunks: list[Chunk]
    frames: list[pl.DataFrame]

    def frame(self) -> pl.DataFrame:
        """Return all rows as a frame. Call this only once, because it clears the chunks."""
        more = [stack(self.table, self.chunks)] if self.chunks else []
        self.chunks.clear()
        frames = self.frames + more
        return frames[0] if len(frames) == 1 else pl.concat(frames, rechunk=False)


class _Buffer:
    """Rows of one table on their way to disk."""

    def __init__(self, table: TableDefinition, window: Window | None, writer: TableWriter) -> None:
        self.table = table
        self.writer = writer
        self.window = window
        """Only rows in this window are kept. With None, all rows are kept."""
        self.span = (0, 0)
        if window is not None:
            self.span = (table.names.index(table.span[0]), table.names.index(table.span[1]))
        self._names = table.names
        self._types = [int if c.dtype in ("int", "uint") else str for c in table.columns]
        self._ids = [place for place, c in enumerate(table.columns) if c.dtype == "id"]
        self._enums = [
            (place, frozenset(c.values)) for place, c in enumerate(table.columns) if c.values
        ]
        self.rows: list[Sequence[Any]] = []
        self.chunks: list[Chunk] = []
        self.frames: list[pl.DataFrame] = []
        self.held_rows = 0
        """The number of rows in `chunks` and `frames`."""
        self.row_bytes = _ROW_OVERHEAD_BYTES + 40 * len(table.columns)
        self._held_row_bytes = sum(_VALUE_BYTES[column.dtype] for column in table.columns)
        self.bytes = 0
        self.merges = table.additive
        """Whether it is worth merging rows of one key before the table is closed."""

    def row(self, values: Mapping[str, Any], vocabularies: Vocabularies) -> Sequence[Any]:
        """Return the checked values of a row in stored order, or raise RecordError."""
        if len(values) == len(self._names):
            try:
                row = [values[name] for name in self._names]
            except KeyError:
                row = []
            if row and self.fits(row):
                return row
        # `frame_of` also accepts codes and NumPy integers, and words all error messages.
        return frame_of(self.table, {n: _one(v) for n, v in values.items()}, vocabularies).row(0)

    def fits(self, row: list[Any]) -> bool:
        """Return True if a row can be stored as it is, once its ids have been turned into text."""
        if len(row) != len(self._types):
            return False
        for place in self._ids:
            value = row[place]
            if type(value) is bytes:
                row[place] = value = value.hex()
            if type(value) is not str or len(value) != 64:
                return False
        if list(map(type, row)) != self._types:
            return False
        return not self._enums or all(row[place] in words for place, words in self._enums)

    def _frame(self) -> pl.DataFrame:
        """Return a frame of the single rows; RecordError for an integer that does not fit."""
        columns = dict(zip(self._names, map(list, zip(*self.rows, strict=True)), strict=True))
        try:
            return pl.DataFrame(
                [pl.Series(c.name, columns[c.name], c.storage) for c in self.table.columns]
            )
        except (OverflowError, TypeError, pl.exceptions.PolarsError):
            return frame_of(self.table, columns, {})

    def height(self) -> int:
        return len(self.rows) + self.held_rows

    def is_small(self) -> bool:
        """Return True if the table has few rows, all of which are still in memory."""
        return not self.writer.parts and self.height() <= SMALL_ROWS

    def size(self) -> int:
        """Return the number of values in the table so far, in memory and in parts."""
        return (self.height() + sum(part.height for part in self.writer.parts)) * len(self._names)

    def add(self, chunk: Chunk) -> None:
        """Hold those rows of a chunk that the table keeps."""
        if self.window is not None:
            began_ns, ended_ns = (chunk[place].values for place in self.span)
            inside = (ended_ns >= self.window.from_ns) & (began_ns <= self.window.to_ns)
            chunk = [CheckedColumn(values[inside], words) for values, words in chunk]
        if height := len(chunk[0].values):
            self.chunks.append(chunk)
            self._count_held_rows(height)

    def hold(self, frame: pl.DataFrame) -> None:
        self.frames.append(frame)
        self._count_held_rows(frame.height)

    def _count_held_rows(self, height: int) -> None:
        self.held_rows += height
        self.bytes += height * self._held_row_bytes + len(self._names) * _SERIES_BYTES

    def take(self) -> _Taken | None:
        """Empty the buffer; return its rows, if it has any."""
        if self.rows:
            self.frames.append(self._frame())
        taken = _Taken(self.table, self.chunks, self.frames) if self.height() else None
        self.frames = []
        self.chunks = []
        self.rows = []
        self.held_rows = self.bytes = 0
        return taken

    def whole(self) -> pl.DataFrame:
        """Return the rows, of which there must be some, in canonical form.

        They stay in the buffer, so that they can still be flushed if writing the table fails.
        """
        if is_sorted := not self.held_rows:
            self.rows = canonical_rows(self.table, self.rows)
        taken = self.take()
        assert taken is not None
        self.hold(frame := taken.frame() if is_sorted else canonical(self.table, taken.frame()))
        return frame

    def finish(self, path: Path) -> TableDigest:
        """Write the table from its parts and from the rows still here; return its digest."""
        if (taken := self.take()) is not None:
            self.writer.add(TablePart.of(self.table, taken.frame()))
        return self.writer.finish(path)


def _link(file: Path, folder: Path) -> bytes:
    """Hard-link a file into another folder, or copy it if that fails. Return its digest."""
    twin = folder / file.name
    twin.unlink(missing_ok=True)
    try:
        twin.hardlink_to(file)
    except OSError:
        with whole_file(twin) as temporary:
            shutil.copyfile(file, temporary)
    return hashlib.sha256(twin.read_bytes()).digest()


class Recorder:
    """Records the tables of one replicate in `directory`.

    `vocabularies` translate integer codes into strings: each of `region`, `kind` and `reason` lists
    its strings in the order of their codes. Tables that only the detail of `window` includes keep
    the rows that overlap the window. Use the recorder as a context manager, or call `close`.
    """

    def __init__(
        self,
        directory: Path,
        *,
        detail: str = "blocks",
        window: Window | None = None,
        vocabularies: Vocabularies | None = None,
        buffer_rows: int = BUFFER_ROWS,
        buffer_bytes: int = BUFFER_BYTES,
        piece_rows: int = PIECE_ROWS,
    ) -> None:
        for each in (detail,) if window is None else (detail, window.detail):
            if each not in DETAILS:
                raise ValueError(f"detail must be one of {list(DETAILS)}, not {each!r}")
        self.directory = directory
        self.detail = detail
        self._vocabularies = dict(vocabularies or {})
        self._buffer_rows = buffer_rows
        self._buffer_bytes = buffer_bytes
        self._parts = directory / PARTS
        self._held_bytes = 0
        self._closed = False
        self.tables = ClosedTables({}, {})
        """Reads the tables once the recorder is closed; the small ones stay in memory for that."""
        self._buffers = {
            name: _Buffer(
                table,
                None if table.kept_at(detail) else window,
                TableWriter(table, self._parts / f".{name}", piece_rows),
            )
            for name, table in TABLES.items()
            if name != "runs" and table.kept_at(detail, window and window.detail)
        }
        self._shared: SharedParts = {}
        self._writer = ThreadPoolExecutor(1, "parts")
        self._writing: list[tuple[Future[None], int]] = []
        """The parts that are being written, oldest first, with the memory that each holds."""
        self._make_folder()

    def _make_folder(self) -> None:
        self._parts.mkdir(parents=True, exist_ok=False)

    def keeps(self, table: str) -> bool:
        """Return True if any rows of a table are kept; KeyError for a table that does not exist."""
        table_of(table)
        return table in self._buffers

    def append(self, table: str, columns: Mapping[str, Any]) -> None:
        """Add columns of equal length. A scalar int or str stands for a whole column.

        Rows that neither the detail nor the window includes are dropped. Values are checked and
        copied. Raises KeyError for an unknown table, and RecordError for invalid rows.
        """
        buffer = self._buffers.get(table)
        if buffer is None:
            self._check_writable(table)
            return
        held = buffer.bytes
        buffer.add(chunk_of(buffer.table, columns, self._vocabularies))
        self._held_bytes += buffer.bytes - held
        if buffer.height() >= self._buffer_rows or self._held_bytes >= self._buffer_bytes:
            self._make_room(buffer)

    def append_row(self, table: str, **values: Any) -> None:
        """Add one row, with the checks of `append`."""
        buffer = self._buffers.get(table)
        if buffer is None:
            self._check_writable(table)
            return
        row = buffer.row(values, self._vocabularies)
        self._add_rows(buffer, [row])

    def _add_rows(self, buffer: _Buffer, rows: Sequence[Sequence[Any]]) -> None:
        """Buffer the rows that the recording window admits, and make room if a limit is reached."""
        if buffer.window is not None:
            first, last = buffer.span
            rows = [row for row in rows if buffer.window.meets(row[first], row[last])]
        buffer.rows += rows
        self._held_bytes += buffer.row_bytes * len(rows)
        buffer.bytes += buffer.row_bytes * len(rows)
        if buffer.height() >= self._buffer_rows or self._held_bytes >= self._buffer_bytes:
            self._make_room(buffer)

    def append_rows(self, table: str, names: Sequence[str], rows: Sequence[Sequence[Any]]) -> None:
        """Add rows whose values are in the order of `names`, with the checks of `append`.

        Raises ValueError if a row's length differs from that of `names`.
        """
        if not rows:
            return
        buffer = self._buffers.get(table)
        if buffer is not None and len(rows) <= _FEW_ROWS and names == buffer.table.names:
            copies = list(map(list, rows))
            if all(map(buffer.fits, copies)):
                self._add_rows(buffer, copies)
                return
        self.append(table, dict(zip(names, zip(*rows, strict=True), strict=True)))

    def latency(
        self,
        kind: str,
        source_region: str,
        destination_region: str,
        finished_ns: int,
        latency_ns: int,
    ) -> None:
        """Count one latency in its bucket."""
        self.append_row(
            "latency",
            second=(finished_ns - 1) // 1_000_000_000,
            kind=kind,
            source_region=source_region,
            destination_region=destination_region,
            bucket=bucket_of(latency_ns),
            count=1,
        )

    def revise(self, table: str, revision: Revision) -> None:
        """Replace all rows of a table, which must fit into memory. Call this only as the run ends.

        The files of earlier parts stay as they are, since checkpoints may share them.
        """
        buffer = self._buffers.get(table)
        if buffer is None:
            self._check_writable(table)
            return
        self._wait_for_parts()
        frames = [part.rows().collect() for part in buffer.writer.take_back()]
        self._held_bytes -= buffer.bytes
        if (taken := buffer.take()) is not None:
            frames.append(taken.frame())
        if frames:
            buffer.hold(revision(pl.concat(frames)))
            self._held_bytes += buffer.bytes

    def _check_writable(self, table: str) -> None:
        """Raise RecordError if the recorder is closed, or if the table is `runs`."""
        if self._closed:
            raise RecordError("the recorder is closed")
        if table_of(table).name == "runs":
            raise RecordError("the table 'runs' is written by the run directory")

    def _make_room(self, fullest: _Buffer) -> None:
        """Merge or write one full buffer, or write all buffers if together they are too large."""
        self._wait_for_parts(but_bytes=self._buffer_bytes * 3 // 2)
        if self._held_bytes >= self._buffer_bytes:
            for buffer in self._buffers.values():
                self._begin_part(buffer, merge_only=False)
        else:
            self._begin_part(fullest, merge_only=fullest.merges)

    def _begin_part(self, buffer: _Buffer, *, merge_only: bool) -> None:
        """Hand a buffer's rows to the background writer.

        With `merge_only`, merge them first, and keep them if they then fill at most half a buffer.
        """
        size = buffer.bytes
        self._held_bytes -= size
        taken = buffer.take()
        merges = buffer.merges
        if taken is None:
            return
        if merge_only:
            rows = taken.frame()
            frame = canonical(buffer.table, rows.lazy())
            buffer.merges = frame.height < rows.height * _MERGED_SHARE
            if frame.height <= self._buffer_rows // 2:
                buffer.hold(frame)
                self._held_bytes += buffer.bytes
                return
            taken = _Taken(buffer.table, [], [frame])
            merges = False
        self._writing.append((self._writer.submit(self._write_part, buffer, taken, merges), size))

    def _write_part(self, buffer: _Buffer, taken: _Taken, merges: bool) -> None:
        """Store rows as a part file, merged first if `merges`, and write any final sorted range."""
        frame = taken.frame()
        if merges:
            frame = canonical(buffer.table, frame.lazy())
        buffer.writer.add(TablePart.of(buffer.table, frame))
        self._store_parts(buffer)
        buffer.writer.write_ahead()

    def _store_parts(self, buffer: _Buffer) -> None:
        """Move a table's parts from memory to files. If the disk is full, no row is lost."""
        parts = buffer.writer.parts
        for number, part in enumerate(parts):
            if not isinstance(part.source, Path):
                path = self._parts / f"{buffer.table.name}-{number:06d}.parquet"
                write_frame(path, part.source, "lz4")
                parts[number] = part._replace(source=path)

    def _wait_for_parts(self, but_bytes: int = 0) -> None:
        """Wait until the pending parts hold at most `but_bytes`, and raise the first write error.

        Sorting a piece takes as long as filling a few buffers, so the run leaves some parts pending
        rather than wait for each.
        """
        left = sum(size for _, size in self._writing)
        ended = []
        while self._writing and (left > but_bytes or self._writing[0][0].done()):
            wait([self._writing[0][0]])
            part, size = self._writing.pop(0)
            ended.append(part)
            left -= size
        for part in ended:
            part.result()

    def flush(self) -> None:
        """Write all buffers to part files, where readers find the rows."""
        for buffer in self._buffers.values():
            self._begin_part(buffer, merge_only=False)
        self._wait_for_parts()
        for buffer in self._buffers.values():
            self._store_parts(buffer)

    def share_parts(self, folder: Path) -> SharedParts:
        """Write all buffers, link the part files into a second folder, and return their list."""
        self.flush()
        for name, buffer in self._buffers.items():
            shared = self._shared.setdefault(name, [])
            for part in buffer.writer.parts[len(shared) :]:
                assert isinstance(part.source, Path)
                digest = _link(part.source, folder)
                shared.append((part._replace(source=Path(part.source.name)), digest))
        return self._shared

    def adopt_parts(self, folder: Path, parts: SharedParts) -> None:
        """Start from the parts that another recorder shared. Raises RecordError if damaged."""
        for name, shared in parts.items():
            for part, digest in shared:
                file = str(part.source)
                if _link(folder / file, self._parts) != digest:
                    raise RecordError(f"{file} is damaged")
                self._buffers[name].writer.add(part._replace(source=self._parts / file))
        self._shared = parts

    def close(self) -> dict[str, TableDigest]:
        """Write every table in canonical order, remove the parts, and return the digests.

        A table without rows has a digest but no file. An optional table without rows has neither,
        so a disabled feature does not affect the run's digest. A second call raises RecordError.
        """
        if self._closed:
            raise RecordError("the recorder is closed")
        self._wait_for_parts()
        written = self._write_tables([each for each in self._buffers.values() if each.size()])
        digests = {
            name: written.get(name) or digest_of_nothing(name)
            for name, buffer in self._buffers.items()
            if name in written or not buffer.table.optional
        }
        self._writer.shutdown()
        self._closed = True
        self._buffers = {}
        return digests

    def _write_tables(self, buffers: list[_Buffer]) -> dict[str, TableDigest]:
        """Write the tables that have rows, and remove the parts."""
        small = [buffer for buffer in buffers if buffer.is_small()]
        # Start with the largest tables, so that the threads finish together.
        large = sorted((b for b in buffers if b not in small), key=_Buffer.size, reverse=True)
        files = {b.table.name: self.directory / f"{b.table.name}.parquet" for b in large}
        with ThreadPoolExecutor(_CLOSED_AT_ONCE, "recorder") as threads:
            finished = threads.map(_Buffer.finish, large, files.values())
            frames = {buffer.table.name: buffer.whole() for buffer in small}
            write_small_frames(self.directory, frames)
            written = dict(zip(files, finished, strict=True))
        self.tables = ClosedTables(frames, files)
        shutil.rmtree(self._parts)
        return written | {name: digest_sorted(TABLES[name], rows) for name, rows in frames.items()}

    def add_derived(self, frames: Mapping[str, pl.DataFrame]) -> dict[str, TableDigest]:
        """Add tables in canonical form that follow from the closed ones; return their digests."""
        filled = {name: frame for name, frame in frames.items() if frame.height}
        self._write_derived(filled)
        self.tables = ClosedTables({**self.tables.frames, **filled}, self.tables.files)
        return {name: digest_sorted(TABLES[name], frame) for name, frame in frames.items()}

    def _write_derived(self, frames: Mapping[str, pl.DataFrame]) -> None:
        write_small_frames(self.directory, frames)

    def __enter__(self) -> Recorder:
        return self

    def __exit__(self, kind: object, error: object, trace: object) -> None:
        """Close; after an error only flush, and let that error be raised."""
        if self._closed:
            return
        if error is None:
            self.close()
        else:
            with contextlib.suppress(Exception):
                self.flush()
            self._writer.shutdown()


class MemoryRecorder(Recorder):
    """A recorder that writes no file: all rows stay in memory, and `tables` reads them."""

    def __init__(self, *, detail: str, window: Window | None, vocabularies: Vocabularies) -> None:
        super().__init__(Path(), detail=detail, window=window, vocabularies=vocabularies)

    def _make_folder(self) -> None:
        """Create no folder."""

    def _write_derived(self, frames: Mapping[str, pl.DataFrame]) -> None:
        """Write no file."""

    def _begin_part(self, buffer: _Buffer, *, merge_only: bool) -> None:
        """Leave the rows in their buffer."""

    def _make_room(self, fullest: _Buffer) -> None:
        """Do nothing: this recorder keeps all rows in its buffers until the end."""

    def _write_tables(self, buffers: list[_Buffer]) -> dict[str, TableDigest]:
        """Keep the sorted tables in memory as `tables`, and return their digests by name."""
        frames = {buffer.table.name: buffer.whole() for buffer in buffers}
        self.tables = ClosedTables(frames, {})
        return {name: digest_sorted(TABLES[name], rows) for name, rows in frames.items()}
