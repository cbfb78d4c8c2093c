"""Data files that a scenario names, such as a cost table or access policies.

A file is read once, when the scenario is loaded, and its content travels with the path. Every
worker therefore uses the same content, whatever happens to the file later, and the run can keep a
copy of exactly what it used.
"""

from __future__ import annotations

import errno
import hashlib
import os
import re
from collections.abc import Iterable, Iterator
from datetime import timedelta
from pathlib import Path, PurePosixPath
from typing import Any, TypeVar

from sim.text import LINE_END, TextError, decode_text

Named = TypeVar("Named", bound=str)

MAX_BYTES = 64 << 20
"""The largest data file that a scenario may name."""
NAMING_KEYS = ("id", "name", "title", "value")
"""The keys that may stand for an object in a list, best first."""


class InputPath(str):
    """A path as the scenario writes it, with what it pointed to when the scenario was loaded."""

    origin: Path
    """The absolute path, with links resolved."""
    content: bytes | None = None
    """None for a folder, and for a file that could not be read."""
    extract: bytes | None = None
    """The values that a result read from this table, if it has kept them beside the table."""
    problem: str | None = None
    """Why the file cannot be used."""
    is_copy: bool = False
    """Whether the file is the copy that a stored run keeps."""
    is_stored: bool = False
    """Whether it is in the folder of any result, which a stricter release must still read."""

    @classmethod
    def read(cls, text: str, origin: Path) -> InputPath:
        """Return the path `text` with the content of the file or folder at `origin`."""
        path = cls(text)
        origin = Path(os.path.expanduser(origin))
        path.origin = Path(os.path.realpath(origin))
        try:
            if not os.path.isdir(origin):
                path.content = file_content(origin)
        except OSError as error:
            path.problem = error.strerror or "cannot be read"
        return path


def file_content(file: Path) -> bytes:
    """Return the bytes of a regular file of at most `MAX_BYTES`. Raises OSError."""
    if file.stat().st_size > MAX_BYTES:
        raise OSError(errno.EFBIG, f"larger than {MAX_BYTES >> 20} MiB", str(file))
    if not file.is_file():
        raise OSError(errno.EINVAL, "not a regular file", str(file))
    return file.read_bytes()


def with_original_line_ends(content: bytes, sha256: str | None) -> bytes | None:
    """Return the bytes that have a digest, even if Git has converted their line ends, or None."""
    unix = content.replace(b"\r\n", b"\n")
    variants = (content, unix, unix.replace(b"\n", b"\r\n"))
    return next((each for each in variants if hashlib.sha256(each).hexdigest() == sha256), None)


def has_digest(file: Path, sha256: str | None) -> bool:
    """Return whether a file exists and has a digest, apart from converted line ends."""
    return file.is_file() and with_original_line_ends(file.read_bytes(), sha256) is not None


def printable_columns(frame: Any) -> Any:
    """Return a Polars frame with text in place of the types that Polars cannot print.

    A duration keeps its unit, as in `1500 us`. Bytes that are not text become hexadecimal. The
    fields of a struct become columns called `outer.inner`, and a list becomes a list with commas.
    """
    import polars as pl

    def printable(column: pl.Series) -> Iterator[pl.Series]:
        kind = column.dtype
        name = column.name
        if isinstance(kind, pl.Struct):
            for inner in column.struct.unnest():
                yield from printable(inner.alias(f"{name}.{inner.name}"))
        elif isinstance(kind, pl.Duration):
            yield column.to_physical().cast(pl.String) + f" {kind.time_unit}"
        elif kind.is_nested() or kind in (pl.Binary, pl.Object):
            yield pl.Series(name, list(map(_as_text, column.to_list())), pl.String)
        else:
            yield column

    return pl.DataFrame(list({e.name: e for column in frame for e in printable(column)}.values()))


def _as_text(value: Any) -> str:
    """Return a data frame's cell as text, including structs, durations, bytes and lists."""
    if isinstance(value, dict):
        return _as_text(next((value[key] for key in NAMING_KEYS if key in value), str(value)))
    if isinstance(value, timedelta):
        return f"{value // timedelta(microseconds=1)} us"
    if isinstance(value, bytes):
        return _bytes_as_text(value)
    if isinstance(value, Iterable) and not isinstance(value, str):
        return ", ".join(map(_as_text, value))
    return "" if value is None else str(value)


def _bytes_as_text(content: bytes) -> str:
    """Decode bytes that are printable UTF-8, and return any others as `0x` and hex digits."""
    text = content.decode(errors="replace")
    is_text = text.encode() == content and "".join(text.split()).isprintable()
    return text if is_text else f"0x{content.hex()}"


def frame_input(frame: Any) -> InputPath | None:
    """Return a Polars or pandas data frame as a CSV file named for its content; None for the rest.

    The index of a pandas frame becomes the first column, unless it only numbers the rows.
    """
    if hasattr(frame, "collect_schema"):
        text = printable_columns(frame.lazy().collect()).write_csv()
    elif hasattr(frame, "to_csv"):
        is_numbered = frame.index.names == [None] and frame.index.dtype.kind in "iu"
        cells = frame.astype(object).map(_as_text, na_action="ignore")
        text = cells.to_csv(index=not is_numbered, lineterminator="\n")
    else:
        return None
    return _generated_input("frame-{}.csv", text.encode())


def graph_input(graph: Any) -> InputPath | None:
    """Return a NetworkX graph as a GraphML file named for its content; None for anything else."""
    if not hasattr(graph, "is_multigraph"):
        return None
    import networkx as nx

    def texts(attributes: dict[Any, Any]) -> dict[str, str]:
        return {str(key): _as_text(it) for key, it in attributes.items() if it is not None}

    plain: Any = nx.MultiDiGraph() if graph.is_directed() else nx.MultiGraph()
    # Only what describes the values is kept, so that a title does not rename the file.
    own = {
        key: it
        for key, it in graph.graph.items()
        if re.search("(?i)unit|laten|delay|measure", str(key))
    }
    if isinstance(own.get("units"), dict):
        own |= {f"{of} unit": unit for of, unit in own.pop("units").items()}
    plain.graph.update(texts(own))
    plain.add_nodes_from((node, texts(it)) for node, it in graph.nodes.data())
    plain.add_edges_from((a, b, texts(it)) for a, b, it in graph.edges.data())
    return _generated_input("graph-{}.graphml", "\n".join(nx.generate_graphml(plain)).encode())


def _generated_input(name: str, content: bytes) -> InputPath:
    """Return in-memory content as an input file; a short digest fills the `{}` in `name`."""
    path = InputPath(name.format(hashlib.sha256(content).hexdigest()[:12]))
    path.origin = Path(path).absolute()
    if len(content) > MAX_BYTES:
        path.problem = f"larger than {MAX_BYTES >> 20} MiB"
    else:
        path.content = content
    return path


def copy_name(text: str) -> str:
    """Return the name under which a run keeps the input that its scenario calls `text`.

    The name has a digest of the whole path, so that `a/costs.json` and `b/costs.json` stay apart.
    """
    digest = hashlib.sha256(text.encode("utf-8", "surrogateescape")).hexdigest()[:8]
    last = PurePosixPath(text.replace("\\", "/")).name.strip(".")
    return f"inputs/{digest}-{last}".rstrip("-")


def rename_input(found: Named, text: str) -> Named:
    """Return an input, or a user's class, under another name and with the same files."""
    other = type(found)(text)
    vars(other).update(vars(found))
    return other


def as_input(path: str) -> InputPath:
    """Return an input as it is, or read a plain path from the working folder."""
    return path if isinstance(path, InputPath) else InputPath.read(path, Path(path))


def input_text(path: str) -> str:
    """Return the text of an input, with Unix line ends. Raises ValueError with the cause."""
    found = as_input(path)
    if found.content is None:
        raise ValueError(f"`{path}`: {found.problem or 'a folder, not a file'}")
    try:
        return LINE_END.sub("\n", decode_text(found.content))
    except TextError as error:
        flaw = error.flaws[0]
        raise ValueError(f"{path}:{flaw.line}:{flaw.column}: {flaw.message}") from None
