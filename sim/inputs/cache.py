"""Read each data file once, however many rules and replicates ask for it."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import fields, is_dataclass
from functools import wraps
from typing import Any, TypeVar

from sim.inputs.errors import TableErrors
from sim.settings.errors import Finding, Path
from sim.settings.input_files import as_input

Source = TypeVar("Source")
Result = TypeVar("Result")
_REMEMBERED = 8


def remembered(read: Callable[[Source], Result]) -> Callable[[Source], Result]:
    """Cache the last results and errors of a reader, by its settings and the content of its files.

    Rules, estimates and every replicate ask for the same table. They must not change the result.
    """
    known: dict[object, Result | TableErrors] = {}

    @wraps(read)
    def read_cached(source: Source) -> Result:
        key = (repr(source), *_contents(source))
        if key not in known:
            if len(known) == _REMEMBERED:
                del known[next(iter(known))]
            try:
                known[key] = read(source)
            except TableErrors as errors:
                known[key] = TableErrors(list(errors.errors))
        found = known[key]
        if isinstance(found, TableErrors):
            raise TableErrors(list(found.errors))
        return found

    return read_cached


def table_findings(path: Path, read: Callable[[Any], object], source: object) -> Iterator[Finding]:
    """Yield the errors of a table, placed at the key `file` of the settings at `path`."""
    try:
        read(source)
    except TableErrors as errors:
        yield from (((*path, "file"), str(error)) for error in errors.errors)


def _contents(source: Any) -> Iterator[bytes | None]:
    if getattr(source, "file", None):
        path = as_input(source.file)
        yield from (path.content, path.extract)
    if is_dataclass(source):
        for item in fields(source):
            yield from _contents(getattr(source, item.name))
