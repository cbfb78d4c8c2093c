"""Finds the table in a JSON file, and in the answers of Prometheus and CloudWatch."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice, pairwise
from typing import Any, NamedTuple, TypeAlias

from sim.readers.table.grid import MAX_ROWS, Grid, Row, check_size, refuse
from sim.readers.table.json_lists import (
    PLUS,
    Objects,
    lists_like,
    outermost,
    rows_under,
    select_sheet,
    under,
)
from sim.readers.table.pages import Page, earlier_page, missing_page
from sim.settings.input_files import NAMING_KEYS
from sim.settings.quantities import plural

_TOO_DEEP = "the JSON is nested too deeply to be a table"


class Recognised(NamedTuple):
    """The key of a known format, the rows of a file that has it, and their later changes."""

    format: str
    rows: Objects
    changes: Sequence[str] = ()


Recogniser: TypeAlias = Callable[[Any], Recognised | None]


def json_grid(
    text: str, sheet: str | None, within: Sequence[str], recognise: Recogniser | None = None
) -> Grid:
    """Return the table in JSON, or in JSON Lines. Numbers keep their digits."""
    value = json_value(text)
    try:
        chosen = select_sheet(value, sheet) if sheet else value
        if known := recognise and recognise(chosen):
            grid = Grid.counted(_json_rows(known.rows))
            grid.format = known.format
            grid.changes = known.changes
        elif key := next((key for key in within if not sheet and under(value, key)), None):
            rows = under(value, key)
            grid = Grid.counted(_json_rows(rows))
            grid.remarks += [
                f"`{other}` ({plural(size, 'item')}) is ignored without `sheet: {key} + {other}`"
                for other, size in lists_like(value, rows).items()
            ]
        else:
            grid = Grid.counted(_json_rows(chosen))
        grid.is_gathered = bool(sheet and not outermost(value, sheet))
        outer = value
        if isinstance(value, list) and (sheet or grid.format):
            paths = sheet.split(PLUS) if sheet else within
            pages = [Page(rows_under(item, paths), _single_values(item)) for item in value]
            if any(page.rows for page in pages):
                grid.missing_page = missing_page(pages)
                # The last page shows whether more follow.
                outer = value[-1]
        grid.around = _single_values(outer)
        if outer is value:
            grid.missing_page = earlier_page(grid.around, len(grid.rows) - 1)
        grid.other_lists = {path: len(it) for path, it in _around(outer) if _is_other(it, grid)}
        return grid
    except RecursionError:
        refuse(_TOO_DEEP)


def json_value(text: str) -> Any:
    """Return the value of JSON, or the list of JSON Lines. Numbers stay text. Raises TextError."""
    decoder = json.JSONDecoder(
        parse_float=str, parse_int=str, parse_constant=str, object_pairs_hook=_object
    )
    blanks = re.compile(r"\s*(?://.*\s*)*")
    values = []
    at = 0
    try:
        while (skipped := blanks.match(text, at)) and skipped.end() < len(text):
            value, at = decoder.raw_decode(text, skipped.end())
            values.append(value)
        return values[0] if len(values) == 1 else values
    except json.JSONDecodeError as error:
        has_comma = re.search(r",\s*[\]}]$", text[max(0, error.pos - 200) : error.pos + 1])
        # From Python 3.13 on, the error points at the comma and names it.
        is_trailing = has_comma or "trailing comma" in error.msg
        cause = "a comma after the last item" if is_trailing else error.msg.removesuffix(" at")
        refuse(f"not valid JSON: {cause}", error.lineno, error.colno)
    except RecursionError:
        refuse(_TOO_DEEP)


def _around(value: Any, prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the lists and single values in nested objects, with their dotted paths."""
    for key, item in value.items() if isinstance(value, dict) else ():
        if isinstance(item, dict):
            yield from _around(item, f"{prefix}{key}.")
        else:
            yield prefix + key, item


def _single_values(value: Any) -> dict[str, str]:
    """Return the values that are in no list, by their dotted paths."""
    return {path: json_cell(item) for path, item in _around(value) if not isinstance(item, list)}


def _is_other(value: Any, grid: Grid) -> bool:
    """Return whether a value is a list of objects, and not the one with which a table begins."""
    if not (isinstance(value, list) and value and isinstance(value[0], dict) and grid.rows[1:]):
        return False
    first = dict(zip(grid.rows[0], grid.rows[1], strict=False))
    return not flat_cells(value[0]).items() <= first.items()


def _object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) < len(pairs):
        keys = sorted(key for key, _ in pairs)
        twice = next(key for key, other in pairwise(keys) if key == other)
        refuse(f"duplicate key `{twice}` in one object")
    return found


def _json_rows(value: Any) -> Iterable[Row]:
    """Return the header and the rows of the table that a JSON value holds."""
    if isinstance(value, list):
        if all(isinstance(item, list) for item in value):
            return ([json_cell(cell) for cell in item] for item in value)
        if not all(isinstance(item, dict) for item in value):
            refuse("expected a list of objects, or a list of lists that begins with the header")
        if all("Timestamps" in item and "Values" in item for item in value):
            return _records(_data_points(value))
        return _records(_samples(value) if all(map(_is_series, value)) else map(flat_cells, value))
    inner = {key: item for key, item in value.items() if isinstance(item, list | dict) and item}
    for key in ("data", "result", "MetricDataResults", "Datapoints"):
        if key in inner:
            return _json_rows(inner[key])
    if not inner:
        return [("name", "value"), *((key, json_cell(item)) for key, item in value.items())]
    is_wrapper = len(value) == 1 and _holds_objects(value)
    if not is_wrapper and all(isinstance(item, dict) for item in value.values()):
        ends = [(a, b, item) for a, row in value.items() for b, item in row.items()]
        if all(isinstance(item, dict) for _, _, item in ends):
            return _records({"from": a, "to": b, **flat_cells(item)} for a, b, item in ends)
        return _records({"": key, **flat_cells(item)} for key, item in value.items())
    lists = [item for item in value.values() if isinstance(item, list) and item]
    if len(lists) == len(value) and not any(isinstance(item[0], list | dict) for item in lists):
        if len({len(item) for item in lists}) > 1:
            refuse("the lists in this object differ in length, so they cannot be columns")
        return [list(value), *([json_cell(c) for c in row] for row in zip(*lists, strict=True))]
    if len(inner) > 1:
        sizes = ", ".join(f"`{key}` ({plural(len(inner[key]), 'item')})" for key in inner)
        advice = "choose one with `sheet`, or concatenate lists with `sheet: KEY + KEY`"
        refuse(f"several keys could contain the table: {sizes}; {advice}")
    return _json_rows(*inner.values())


def _holds_objects(value: Any) -> bool:
    """Return whether a value is a list of objects, or has one under its keys at any depth."""
    if isinstance(value, dict):
        return any(map(_holds_objects, value.values()))
    return isinstance(value, list) and any(isinstance(item, dict) for item in value)


def _is_series(item: dict[str, Any]) -> bool:
    has_samples = "values" in item or isinstance(item.get("value"), list)
    return has_samples and isinstance(item.get("metric"), dict)


def _samples(series: list[dict[str, Any]]) -> Iterable[dict[str, str]]:
    """Yield a record for each sample of the result of a Prometheus instant or range query."""
    for number, each in enumerate(series, 1):
        labels = {**flat_cells(each["metric"]), "series": f"series {number}"}
        samples = each.get("values", [each.get("value")])
        for sample in samples if isinstance(samples, list) else [None]:
            if not isinstance(sample, list) or len(sample) != 2:
                refuse("expected `values` of the form [[time, value], ...], or one such `value`")
            yield {**labels, "time": json_cell(sample[0]), "value": json_cell(sample[1])}


def _data_points(results: list[dict[str, Any]]) -> Iterable[dict[str, str]]:
    """Yield a record for each data point of an answer of CloudWatch's `get-metric-data`."""
    for each in results:
        times = each["Timestamps"]
        values = each["Values"]
        if not (isinstance(times, list) and isinstance(values, list) and len(times) == len(values)):
            refuse("expected `Timestamps` and `Values` to be lists of the same length")
        labels = {key: json_cell(each.get(key)) for key in ("Id", "Label", "StatusCode")}
        for time, value in zip(times, values, strict=True):
            yield {**labels, "time": json_cell(time), "value": json_cell(value)}


def _records(records: Iterable[dict[str, str]]) -> Iterable[Row]:
    listed = list(islice(records, MAX_ROWS + 1))
    header = list(dict.fromkeys(key for record in listed for key in record))
    check_size(len(listed), len(header))
    yield header
    yield from ([record.get(key, "") for key in header] for record in listed)


def flat_cells(record: dict[str, Any], prefix: str = "") -> dict[str, str]:
    """Return the cells of an object. Those of a nested object are called `outer.inner`.

    A list of objects gives such a cell for each of their keys, and one that lists their names.
    """
    cells = {}
    for key, item in record.items():
        if isinstance(item, dict):
            cells.update(flat_cells(item, f"{prefix}{key}."))
        elif isinstance(item, list) and item and all(isinstance(each, dict) for each in item):
            inner: dict[str, list[str]] = {}
            for name, cell in (pair for each in item for pair in flat_cells(each).items()):
                inner.setdefault(name, []).append(cell)
            names = next((inner[name] for name in NAMING_KEYS if name in inner), item)
            cells[prefix + key] = json_cell(names)
            cells |= {f"{prefix}{key}.{name}": ", ".join(each) for name, each in inner.items()}
        else:
            cells[prefix + key] = json_cell(item)
    return cells


def json_cell(value: Any) -> str:
    """Return a value as the text of a cell."""
    if isinstance(value, list):
        return ", ".join(map(json_cell, value))
    if value is None:
        return ""
    text = value if isinstance(value, str) else json.dumps(value)
    return text if text.isascii() else text.encode("utf-8", "replace").decode()
