"""Splits the bytes of a table into rows of text cells, whatever the format.

The format follows from the content, not from the name of the file. `table_files` finds the header
among the rows and gives the cells their meaning.
"""

from __future__ import annotations

import csv
import gzip
import io
import json
import re
import zipfile
import zlib
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import islice, pairwise
from typing import Any, Literal, NoReturn, TypeAlias

from sim.settings.input_files import MAX_BYTES, printable_columns
from sim.text import LINE_END, TextError, TextProblem, decoded

MAX_ROWS = 1_000_000
MAX_COLUMNS = 2_048
MAX_CELLS = 5_000_000
FIRST_ROWS = 40
"""The number of rows in which the separator and the header are looked for."""

Row: TypeAlias = Sequence[str]

_FENCE = re.compile(r"^(?:```|~~~)[ \w]*$", re.MULTILINE)
_PING = re.compile(r"([0-9.]+)/([0-9.]+)/([0-9.]+)/([0-9.]+)(?: ms)?:(\S+)")
_PLAIN_NUMBER = re.compile(r"-?[0-9]+(?:\.[0-9]+)?")
_SHEET_VIEWS: tuple[Literal["float", "boolean"], ...] = ("float", "boolean")
_SHEET_ERROR = re.compile(
    rb'(\bt="e"[^<>/]{0,200}>\s*'
    rb"(?:<(?:\w+:)?f\b[^<>]*>(?:[^<]*</(?:\w+:)?f>)?\s*)?<(?:\w+:)?v>)[^<]*"
)
"""A cell of the type error, with its formula if it has one. Only the value follows the group."""
_SHEET_SIZE = re.compile(rb'<dimension ref="(?:[A-Z]+[0-9]+:)?([A-Z]+)([0-9]+)"')


@dataclass(slots=True)
class Grid:
    """The rows of a file that are not empty, each with its line, counted from 1.

    In JSON and Parquet the first row is known to be the header, and there are no lines: the rows
    after the header are counted from 1.
    """

    has_lines: bool = True
    separator: str = ""
    rows: list[Row] = field(default_factory=list)
    lines: list[int] = field(default_factory=list)
    widest: int = 0

    def add(self, line: int, row: Row) -> None:
        """Append a row unless it is empty. Raises TextError beyond the limits."""
        if any(map(str.strip, row)):
            self.rows.append(row)
            self.lines.append(line)
            self.widest = max(self.widest, len(row))
            _check_size(len(self.rows) - 1, self.widest)


def grid_of(
    content: bytes,
    stem: str,
    *,
    known: Callable[[Row], int],
    sheet: str | None = None,
    within: Sequence[str] = (),
    encoding: str | None = None,
) -> Grid:
    """Return the rows of a file whose name without extensions is `stem`. Raises TextError.

    `known` counts the cells of a row that are names of expected columns. `sheet` names a sheet of a
    workbook or a key of a JSON object, and `within` lists the keys to try otherwise.
    """
    if content.startswith(b"\x1f\x8b"):
        content = _unpacked(content)
    if content.startswith(b"PK\x03\x04"):
        return _workbook(content, sheet)
    if content.startswith(b"\xd0\xcf\x11\xe0"):
        _refuse("an xls workbook, or one with a password; save it as xlsx or CSV")
    text = None if content.startswith(b"PAR1") else _text(content, encoding)
    if text is not None and re.match(r'\s*(?://.*\s*)*(?:\{|\[\s*[\[\]{"0-9])', text):
        return _json(text, sheet, within)
    if sheet is not None:
        _refuse("this file has no sheets; remove `sheet`")
    if text is None:
        return _parquet(content)
    return _ping(text, stem) or _separated(text, known)


def _refuse(message: str, line: int = 0, column: int = 0) -> NoReturn:
    raise TextError(TextProblem(line, column, message))


def _check_size(rows: int, columns: int) -> None:
    if rows > MAX_ROWS:
        _refuse(f"more than {MAX_ROWS:,} rows")
    if columns > MAX_COLUMNS:
        _refuse(f"more than {MAX_COLUMNS:,} columns")
    if rows * columns > MAX_CELLS:
        _refuse(f"more than {MAX_CELLS:,} cells")


def _unpacked(content: bytes) -> bytes:
    try:
        content = gzip.GzipFile(fileobj=io.BytesIO(content)).read(MAX_BYTES + 1)
    except (OSError, EOFError, zlib.error):
        _refuse("a gzip archive that is damaged or incomplete")
    if len(content) > MAX_BYTES:
        _refuse(f"larger than {MAX_BYTES >> 20} MiB when unpacked")
    return content


def _text(content: bytes, encoding: str | None) -> str:
    """Return the text of a file with Unix line ends. Valid UTF-8 is never read in a code page."""
    try:
        text = decoded(content)
    except TextError as error:
        if "code page" not in error.flaws[0].message:
            raise
        flaw = error.flaws[0]
        if encoding is None:
            advice = ". Or name the code page, as in `encoding: Windows-1252`"
            _refuse(flaw.message + advice, flaw.line, flaw.column)
        try:
            text = content.decode(encoding)
        except UnicodeDecodeError:
            _refuse("neither UTF-8 nor text in the code page that `encoding` names")
    return _FENCE.sub("", LINE_END.sub("\n", text))


def _separated(text: str, known: Callable[[Row], int]) -> Grid:
    """Return the rows of CSV or TSV.

    The csv module splits them, since it copes with ragged title rows and knows each row's line.
    """
    stated = re.match(r'"?sep=(.)"?\n', text)
    if stated:
        separator, text = stated[1], text[stated.end() - 1 :]
    else:
        first = list(islice(filter(str.strip, io.StringIO(text)), FIRST_ROWS))
        separator = max("\t;|,", key=lambda each: _fit(first, each, known))
    grid, line = Grid(separator=separator), 1
    # Blanks after a closing quote would stop the strict reader.
    text = re.sub(rf'(?<=[^"])" +(?={re.escape(separator)}|$)', '"', text, flags=re.MULTILINE)
    reader = csv.reader(io.StringIO(text), delimiter=separator, skipinitialspace=True, strict=True)
    try:
        for row in reader:
            grid.add(line, row)
            line = reader.line_num + 1
    except csv.Error:
        _refuse("a quote in this row is not closed at the end of its cell", line, 1)
    return grid


def _fit(lines: list[str], separator: str, known: Callable[[Row], int]) -> tuple[int, int, int]:
    """Return how well a separator splits lines. Commas count less: numbers and titles have them."""
    try:
        rows = list(csv.reader(lines, delimiter=separator, skipinitialspace=True))
    except csv.Error:
        return -1, 0, 0
    split = [row for row in rows if len(row) > 1]
    names = max(map(known, rows if not split and separator == "\t" else split), default=0)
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
            _refuse("expected `min/avg/max/mdev:target`, as in the first line", line, 1)
    return grid


def _counted(rows: Iterable[Row]) -> Grid:
    """Return the grid of a header and its rows."""
    grid = Grid(has_lines=False)
    for number, row in enumerate(rows):
        grid.add(number, row)
    return grid


def _parquet(content: bytes) -> Grid:
    import polars as pl

    try:
        lazy = pl.scan_parquet(io.BytesIO(content))
        schema = lazy.collect_schema()
        flat = [name for name, kind in schema.items() if not kind.is_nested()]
        _check_size(lazy.select(pl.len()).collect().item(), len(flat))
        frame = lazy.select(pl.nth(schema.names().index(name)) for name in flat).collect()
        frame = printable_columns(frame).with_columns(pl.all().cast(pl.String).fill_null(""))
    except (pl.exceptions.PolarsError, pl.exceptions.PanicException, OSError) as error:
        _refuse(f"a Parquet file that cannot be read: {str(error).partition(chr(10))[0]}")
    return _counted([flat, *frame.iter_rows()])


def _workbook(content: bytes, sheet: str | None) -> Grid:
    import fastexcel

    try:
        _check_workbook(content)
        book = fastexcel.read_excel(_with_known_errors(content))
        if sheet is not None and sheet not in book.sheet_names:
            _refuse(f"there is no sheet `{sheet}`; sheets: {', '.join(book.sheet_names)}")
        sheets = [
            book.load_sheet(name, header_row=None, skip_rows=0, dtypes="string")
            for name in ([sheet] if sheet else book.sheet_names)
        ]
        filled = [each for each in sheets if each.height and (sheet or each.visible == "visible")]
        # A sheet of remarks beside the data has only one column.
        filled = [each for each in filled if each.width > 1] or filled
        if len(filled) > 1:
            names = ", ".join(each.name for each in filled)
            _refuse(f"several sheets have data ({names}); choose one with `sheet`")
        if not filled:
            return Grid()
        numbers, flags = (
            book.load_sheet(filled[0].name, header_row=None, skip_rows=0, dtypes=kind)
            for kind in _SHEET_VIEWS
        )
        views = [each.to_polars().iter_rows() for each in (filled[0], numbers, flags)]
    except (fastexcel.FastExcelError, zipfile.BadZipFile, zlib.error, RuntimeError):
        _refuse("a ZIP archive that is not an xlsx workbook, or a damaged workbook")
    grid = Grid(separator="\t")
    for line, cells in enumerate(zip(*views, strict=True), 1):
        grid.add(line, list(map(_sheet_cell, *cells)))
    return grid


def _check_workbook(content: bytes) -> None:
    """Refuse a workbook beyond the limits before it is unpacked."""
    with zipfile.ZipFile(io.BytesIO(content)) as archive:
        # XML takes about four times the bytes of CSV for the same cells.
        if sum(each.file_size for each in archive.infolist()) > 4 * MAX_BYTES:
            _refuse(f"larger than {4 * MAX_BYTES >> 20} MiB when unpacked")
        for name in archive.namelist():
            with archive.open(name) as part:
                if "worksheets/" in name and (size := _SHEET_SIZE.search(part.read(4096))):
                    letters = enumerate(reversed(size[1]))
                    _check_size(int(size[2]) - 1, sum((c - 64) * 26**i for i, c in letters))


def _with_known_errors(content: bytes) -> bytes:
    """Return a workbook whose errors are all `#N/A`. The library fails on newer ones: `#SPILL!`."""
    with zipfile.ZipFile(io.BytesIO(content)) as archive:
        parts = {name: archive.read(name) for name in archive.namelist()}
    with zipfile.ZipFile(rewritten := io.BytesIO(), "w") as archive:
        for name, part in parts.items():
            has_errors = "worksheets/" in name and b't="e"' in part
            archive.writestr(name, _SHEET_ERROR.sub(rb"\1#N/A", part) if has_errors else part)
    return rewritten.getvalue()


def _sheet_cell(text: str | None, value: float | None, flag: bool | None) -> str:
    """Return the text of a cell, given its three views. A cell of text has no `flag`.

    The library's text of a number has only nine decimals. A number never gets exactly three, which
    could be taken for thousands.
    """
    if not text or value is None or flag is None or not _PLAIN_NUMBER.fullmatch(text):
        return text or ""
    text = text if float(text) == value else f"{value:.15g}"
    return text + ("0" if text[-4:-3] == "." else "")


def _json(text: str, sheet: str | None, within: Sequence[str]) -> Grid:
    """Return the table in JSON, or in JSON Lines. Numbers keep their digits."""
    decoder = json.JSONDecoder(
        parse_float=str, parse_int=str, parse_constant=str, object_pairs_hook=_object
    )
    blanks, values, at = re.compile(r"\s*(?://.*\s*)*"), [], 0
    try:
        while (skipped := blanks.match(text, at)) and skipped.end() < len(text):
            value, at = decoder.raw_decode(text, skipped.end())
            values.append(value)
        value = values[0] if len(values) == 1 else values
        for key in [sheet] if sheet else within:
            if (found := _under(value, key)) is not None:
                return _counted(_json_rows(found))
        if sheet:
            _refuse(f"`sheet` names the key `{sheet}`, which has no list or object here")
        return _counted(_json_rows(value))
    except json.JSONDecodeError as error:
        has_comma = re.search(r",\s*[\]}]$", text[max(0, error.pos - 200) : error.pos + 1])
        # From Python 3.13 on, the error points at the comma and names it.
        is_trailing = has_comma or "trailing comma" in error.msg
        cause = "a comma after the last item" if is_trailing else error.msg.removesuffix(" at")
        _refuse(f"not valid JSON: {cause}", error.lineno, error.colno)
    except RecursionError:
        _refuse("JSON that is nested too deeply to be a table")


def _object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) < len(pairs):
        keys = sorted(key for key, _ in pairs)
        twice = next(key for key, other in pairwise(keys) if key == other)
        _refuse(f"the key `{twice}` stands twice in one object")
    return found


def _under(value: Any, key: str) -> Any:
    """Return the outermost list or object under `key` that is not empty, or None."""
    level = [value]
    while level := [each for each in level if isinstance(each, dict)]:
        for each in level:
            if isinstance(each.get(key), list | dict) and each[key]:
                return each[key]
        level = [inner for each in level for inner in each.values()]
    return None


def _json_rows(value: Any) -> Iterable[Row]:
    """Return the header and the rows of the table that a JSON value holds."""
    if isinstance(value, list):
        if all(isinstance(item, list) for item in value):
            return ([_json_cell(cell) for cell in item] for item in value)
        if not all(isinstance(item, dict) for item in value):
            _refuse("expected a list of objects, or a list of lists that begins with the header")
        is_series = all(isinstance(item.get("metric"), dict) and "values" in item for item in value)
        return _records(_samples(value) if is_series else map(_flat, value))
    inner = {key: item for key, item in value.items() if isinstance(item, list | dict) and item}
    for key in ("data", "result"):
        if key in inner:
            return _json_rows(inner[key])
    if not inner:
        return [("name", "value"), *((key, _json_cell(item)) for key, item in value.items())]
    if all(isinstance(item, dict) for item in value.values()):
        ends = [(a, b, item) for a, row in value.items() for b, item in row.items()]
        if all(isinstance(item, dict) for _, _, item in ends):
            return _records({"from": a, "to": b, **_flat(item)} for a, b, item in ends)
        return _records({"": key, **_flat(item)} for key, item in value.items())
    lists = [item for item in value.values() if isinstance(item, list) and item]
    if len(lists) == len(value) and not any(isinstance(item[0], list | dict) for item in lists):
        if len({len(item) for item in lists}) > 1:
            _refuse("the lists of this object differ in length, so they are not columns")
        return [list(value), *([_json_cell(c) for c in row] for row in zip(*lists, strict=True))]
    if len(inner) > 1:
        _refuse(f"several keys may hold the table ({', '.join(inner)}); choose one with `sheet`")
    return _json_rows(*inner.values())


def _samples(series: list[dict[str, Any]]) -> Iterable[dict[str, str]]:
    """Yield a record for each sample of the result of a Prometheus range query."""
    for number, each in enumerate(series, 1):
        labels = {**_flat(each["metric"]), "series": f"series {number}"}
        for sample in each["values"] if isinstance(each["values"], list) else [None]:
            if not isinstance(sample, list) or len(sample) != 2:
                _refuse("expected `values` of the form [[time, value], ...]")
            yield {**labels, "time": _json_cell(sample[0]), "value": _json_cell(sample[1])}


def _records(records: Iterable[dict[str, str]]) -> Iterable[Row]:
    listed = list(islice(records, MAX_ROWS + 1))
    header = list(dict.fromkeys(key for record in listed for key in record))
    _check_size(len(listed), len(header))
    yield header
    yield from ([record.get(key, "") for key in header] for record in listed)


def _flat(record: dict[str, Any], prefix: str = "") -> dict[str, str]:
    """Return the cells of an object. Those of a nested object are called `outer.inner`."""
    cells = {}
    for key, item in record.items():
        if isinstance(item, dict):
            cells.update(_flat(item, f"{prefix}{key}."))
        else:
            cells[prefix + key] = _json_cell(item)
    return cells


def _json_cell(value: Any) -> str:
    if isinstance(value, list):
        return ", ".join(map(_json_cell, value))
    text = value if isinstance(value, str) else "" if value is None else json.dumps(value)
    return text if text.isascii() else text.encode("utf-8", "replace").decode()
