"""Splits the bytes of a table into rows of text cells, whatever the format.

The format follows from the content, not from the name of the file. `cells` finds the header
among the rows and gives the cells their meaning.
"""

from __future__ import annotations

import bz2
import csv
import gzip
import io
import lzma
import re
import zlib
from collections.abc import Callable, Sequence
from itertools import islice
from typing import Any

from sim.readers.table.grid import Grid, Row, check_size, refuse
from sim.readers.table.json import Recogniser, json_grid
from sim.settings.input_files import MAX_BYTES, printable_columns
from sim.text import LINE_END, decode_text

FIRST_ROWS = 40
"""The number of rows in which the separator and the header are looked for."""

_FENCE = re.compile(r"^(?:```|~~~)[ \w]*$", re.MULTILINE)
_PING = re.compile(r"([0-9.]+)/([0-9.]+)/([0-9.]+)/([0-9.]+)(?: ms)?:(\S+)")
_COMPRESSIONS: dict[bytes, Callable[[io.BytesIO], Any]] = {
    rb"\x1f\x8b": gzip.open,
    rb"BZh[1-9]1AY": bz2.open,
    rb"\xfd7zXZ": lzma.open,
}
_NOT_READ = {
    rb"\xd0\xcf\x11\xe0": "an xls or password-protected workbook",
    rb"(?i:(?:\xef\xbb\xbf)?\s*<(?:!doctype html|html|table\b))": "an HTML page",
    rb"(?:\xef\xbb\xbf)?\s*<(?:\?xml|testResults)": "an XML file",
    rb"# (?:HELP|TYPE) \w+ ": "a single Prometheus scrape",
    rb"(?:#.*\n|---\n|\n)*(?:[\w-]+:\n *)*(?:- [\w-]+: |[\w-]+:\n +[\w-]+: )": "YAML",
    rb"version https://git-lfs": "a Git LFS pointer",
}
"""How the formats begin that people bring, but that are not read."""


def grid_of(
    content: bytes,
    stem: str,
    *,
    known: Callable[[Row], int],
    sheet: str | None = None,
    within: Sequence[str] = (),
    recognise: Recogniser | None = None,
    encoding: str | None = None,
) -> Grid:
    """Return the rows of a file whose name without extensions is `stem`. Raises TextError.

    `known` counts the cells of a row that are names of expected columns. `sheet` names a sheet of a
    workbook or a key of a JSON object, and `within` lists the keys to try otherwise.
    `recognise` finds the rows of the formats of JSON that the caller knows.
    """
    if content.startswith(b"\x1f\x8b"):
        content = decompressed(content, MAX_BYTES)
    if content.startswith(b"PK\x03\x04"):
        from sim.readers.table.workbooks import workbook_grid

        return workbook_grid(content, sheet)
    for begin, kind in _NOT_READ.items():
        if re.match(begin, content[:400]):
            refuse(f"cannot read {kind}; provide the table as CSV, JSON, Parquet or xlsx")
    text = None if content.startswith(b"PAR1") else text_of(content, encoding)
    if text is not None and re.match(r'\s*(?://.*\s*)*(?:\{|\[\s*[\[\]{"0-9])', text):
        return json_grid(text, sheet, within, recognise)
    if sheet is not None:
        refuse("this file has no sheets; remove `sheet`")
    if text is None:
        return _parquet(content)
    separator, table = separator_of(text, known)
    return _ping(text, stem) or _from_console(split_at(table, separator))


def _from_console(grid: Grid) -> Grid:
    """Return an export of CloudWatch's console as rows of `get-metric-data`, or any other as it is.

    The export has a column for each metric, and five rows that describe them.
    """
    if [row[0] for row in grid.rows[:5]] != ["Id", "StatusCode", "Messages", "Full label", "Label"]:
        return grid
    found = Grid(separator=grid.separator)
    found.add(1, ("Id", "Value", "StatusCode", "Label", "Timestamp"))
    for line, row in zip(grid.lines[5:], grid.rows[5:], strict=True):
        columns = list(zip(*grid.rows[:2], *grid.rows[3:5], row, strict=False))[1:]
        for name, status, full, label, value in columns:
            statistic = re.findall(r" (?:Average|Minimum|Maximum|p[0-9.]+)\b", full)
            found.add(line, (name, value, status, label + "".join(statistic), row[0]))
    return found


def decompressed(content: bytes, most: int) -> bytes:
    """Return the at most `most` bytes of a file, without gzip, bzip2 or xz. Raises TextError."""
    try:
        for begin, opened in _COMPRESSIONS.items():
            if re.match(begin, content):
                content = opened(io.BytesIO(content)).read(most + 1)
    except (OSError, EOFError, zlib.error, lzma.LZMAError):
        refuse("the compressed file is corrupt or truncated")
    if len(content) > most:
        refuse(f"larger than {most >> 20} MiB when decompressed")
    return content


def text_of(content: bytes, encoding: str | None) -> str:
    """Return the text of a table with Unix line ends and without code fences. Raises TextError."""
    advice = ", or set its encoding, as in `encoding: Windows-1252`"
    text = LINE_END.sub("\n", decode_text(content, encoding, advice))
    return _FENCE.sub("", text) if "```" in text or "~~~" in text else text


def separator_of(text: str, known: Callable[[Row], int]) -> tuple[str, str]:
    """Return the separator of CSV or TSV, and the text without Excel's line `sep=;`.

    `csv.Sniffer` finds no separator if a table has titles, so the expected headers decide.
    """
    if stated := re.match(r'"?sep=(.)"?(?=\n)', text):
        return stated[1], text[stated.end() :]
    first = list(islice(filter(str.strip, io.StringIO(text)), FIRST_ROWS))
    return max("\t;|,", key=lambda each: _fit(first, each, known)), text


def split_at(text: str, separator: str) -> Grid:
    """Return the rows of a text whose separator is known. Raises TextError.

    The csv module splits them, since it copes with ragged title rows and knows each row's line.
    """
    grid = Grid(separator=separator)
    line = 1
    # Blanks after a closing quote would stop the strict reader.
    text = re.sub(rf'(?<=[^"])" +(?={re.escape(separator)}|$)', '"', text, flags=re.MULTILINE)
    reader = csv.reader(io.StringIO(text), delimiter=separator, skipinitialspace=True, strict=True)
    try:
        for row in reader:
            grid.add(line, row)
            line = reader.line_num + 1
    except csv.Error:
        refuse("a quoted cell in this row is not closed properly", line, 1)
    return grid


def _fit(lines: list[str], separator: str, known: Callable[[Row], int]) -> tuple[int, int, int]:
    """Return how well a separator splits lines. Commas count less: numbers and titles have them."""
    try:
        rows = list(csv.reader(lines, delimiter=separator, skipinitialspace=True))
    except csv.Error:
        return -1, 0, 0
    split = [row for row in rows if len(row) > 1]
    whole = [row for row in rows if not "".join(row).startswith("# ")]
    names = max(map(known, whole if not split and separator == "\t" else split), default=0)
    return names, len(split) * (4 if separator == "," else 5), separator != ","


def _ping(text: str, stem: str) -> Grid | None:
    """Return the summaries of `ping`, `min/avg/max/mdev:target`. The file name is the source."""
    if not _PING.match(text.lstrip()):
        return None
    grid = Grid(separator=",")
    grid.add(1, ("from", "to", "rtt (ms)", "mdev (ms)"))
    for line, written in enumerate(text.split("\n"), 1):
        if found := _PING.fullmatch(written.strip()):
            grid.add(line, (re.sub(r"^ping[-_]", "", stem), found[5], found[2], found[4]))
        elif written.strip():
            refuse("expected `min/avg/max/mdev:target`, as in the first line", line, 1)
    return grid


def _parquet(content: bytes) -> Grid:
    """Return the rows of a Parquet file, whose size shows only when it is unpacked."""
    import polars as pl

    try:
        lazy = pl.scan_parquet(io.BytesIO(content))
        check_size(lazy.select(pl.len()).collect().item(), len(lazy.collect_schema()))
        # The first rows of a file that is far too large give it away at a fraction of the cost.
        for count in (16, 4_096, None):
            frame = lazy.slice(0, count).collect()
            texts = frame.select(pl.col(pl.String, pl.Categorical, pl.Enum).cast(pl.String))
            size = sum(int(each.str.len_bytes().cast(pl.Int64).sum()) for each in texts)
            if size + frame.drop(texts.columns).estimated_size() > MAX_BYTES:
                refuse(f"larger than {MAX_BYTES >> 20} MiB when decompressed")
        frame = printable_columns(frame).with_columns(pl.all().cast(pl.String).fill_null(""))
    except (pl.exceptions.PolarsError, pl.exceptions.PanicException, OSError) as error:
        refuse(f"cannot read this Parquet file: {str(error).partition(chr(10))[0]}")
    return Grid.counted([frame.columns, *frame.iter_rows()])
