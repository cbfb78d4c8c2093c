"""Atomic writes of text, JSON and frames.

A file is written under a temporary name, synced and renamed, so it is complete or not there.
"""

from __future__ import annotations

import errno
import io
import json
import os
import sys
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from sim.shortages import disk_error

if TYPE_CHECKING:
    import polars as pl

_SYNCED_AT_ONCE = 4
"""The threads that sync small files. Each takes about 0.3 ms of CPU time to start."""


def sync_folder(folder: Path) -> None:
    """Make the renames in a folder durable, where the system and the file system support that."""
    if sys.platform == "win32":
        return
    handle = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(handle)
    except OSError as error:
        if error.errno not in (errno.EINVAL, errno.ENOSYS, errno.ENOTSUP):
            raise
    finally:
        os.close(handle)


def _temporary_path(path: Path) -> Path:
    return path.with_name(f".{path.name}.tmp")


def _synced(path: Path) -> Path:
    """Sync the temporary file of `path`, and return that file."""
    with (temporary := _temporary_path(path)).open("rb+") as handle:
        os.fsync(handle.fileno())
    return temporary


@contextmanager
def whole_file(path: Path) -> Iterator[Path]:
    """Yield a temporary file to write; it takes the place of `path` if that succeeds."""
    temporary = _temporary_path(path)
    try:
        yield temporary
        os.replace(_synced(path), path)
        sync_folder(path.parent)
    except Exception as error:
        temporary.unlink(missing_ok=True)
        if found := disk_error(error, str(path)):
            raise found from error
        raise


def write_bytes(path: Path, content: bytes) -> None:
    """Write a file atomically, replacing any file of that name. A device or a pipe is kept."""
    if path.is_char_device() or path.is_fifo():
        path.write_bytes(content)
        return
    with whole_file(path) as temporary:
        temporary.write_bytes(content)


def write_text(path: Path, text: str) -> None:
    """Write a text file as `write_bytes` does."""
    write_bytes(path, text.encode())


def write_together(contents: Mapping[Path, bytes]) -> None:
    """Write some files and make their folders. After an error, nothing of them is left."""
    with ExitStack() as undo:
        for path, content in contents.items():
            for folder in reversed([each for each in path.parents if not each.exists()]):
                folder.mkdir(exist_ok=True)
                undo.callback(_remove_if_empty, folder)
            undo.callback(_temporary_path(path).unlink, missing_ok=True)
            try:
                _temporary_path(path).write_bytes(content)
                _synced(path)
            except OSError as error:
                raise OSError(error.errno, error.strerror, str(path)) from None
        for path in contents:
            os.replace(_temporary_path(path), path)
        undo.pop_all()


def _remove_if_empty(folder: Path) -> None:
    with suppress(OSError):
        folder.rmdir()


def write_json(path: Path, value: Any) -> None:
    """Write JSON with sorted keys atomically."""
    write_text(path, json.dumps(value, indent=2, sort_keys=True, ensure_ascii=False) + "\n")


def write_frame(path: Path, frame: pl.DataFrame, codec: Literal["zstd", "lz4"] = "zstd") -> None:
    """Write a Parquet file atomically. lz4 is the quicker codec, for temporary files."""
    with whole_file(path) as temporary:
        frame.write_parquet(temporary, compression=codec, statistics=True)


def write_small_frames(folder: Path, frames: Mapping[str, pl.DataFrame]) -> None:
    """Write each frame atomically to the file `NAME.parquet` in a folder.

    One query encodes all of them, which takes half as long as one query each. They are synced at
    the same time, so that they share flushes of the disk. If one cannot be written, those before
    it are kept.
    """
    import polars as pl

    contents = {folder / f"{name}.parquet": io.BytesIO() for name in frames}
    pairs = zip(frames.values(), contents.values(), strict=True)
    sinks = [frame.lazy().sink_parquet(content, lazy=True) for frame, content in pairs]
    pl.collect_all(sinks, engine="streaming")
    written: list[Path] = []
    begun: list[Path] = []
    try:
        for path, content in contents.items():
            begun.append(path)
            _temporary_path(path).write_bytes(content.getbuffer())
            written.append(path)
    finally:
        try:
            with ThreadPoolExecutor(_SYNCED_AT_ONCE, "sync") as threads:
                for path, temporary in zip(written, threads.map(_synced, written), strict=True):
                    os.replace(temporary, path)
                    begun.remove(path)
            sync_folder(folder)
        finally:
            for path in begun:
                _temporary_path(path).unlink(missing_ok=True)
