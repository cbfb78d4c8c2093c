"""The option `--table`, which gives the keys of a table that is named on the command line."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Annotated, Any

import typer

from sim.cli.exit_codes import UsageError

TableKeys = Annotated[
    list[str] | None,
    typer.Option(
        "--table",
        metavar="KEY=VALUE",
        help="How to parse an ambiguous input table, such as --table decimal=comma. Other keys "
        "include columns.ROLE, units.ROLE, where.COLUMN, sheet and encoding. May be repeated.",
    ),
]
_MAP = r"`(columns|units|where): \{('.*?'|[^`:]+): ([^`]*)\}`"
_KEY = r"`(decimal|encoding|sheet|totals|partial): ([^`]+)`"


def pairs(option: str, texts: Sequence[str] | None) -> dict[str, str]:
    """Return the names and values of a repeated option. Raises UsageError."""
    found = {}
    for text in texts or ():
        key, _, value = (part.strip() for part in text.partition("="))
        if not key or not value:
            raise UsageError(f"{option} {text}: write it as NAME=VALUE")
        if key in found:
            raise UsageError(f"{option} names `{key}` twice; separate its values with commas")
        found[key] = value
    return found


def alternatives(text: str) -> list[str]:
    """Return the values of a condition. A comma may separate them, or be part of one."""
    return list(dict.fromkeys([text, *text.split(",")]))


def table_keys(path: str | Path | None, settings: Sequence[str] | None) -> dict[str, Any] | None:
    """Return the keys of a table as a scenario would state them, or None without a file."""
    if path is None and settings:
        raise UsageError("--table requires --prices")
    keys: dict[str, Any] = {"file": path}
    for key, value in pairs("--table", settings).items():
        outer, _, inner = key.partition(".")
        if inner:
            keys.setdefault(outer, {})[inner] = alternatives(value) if outer == "where" else value
        else:
            keys[key] = {"true": True, "false": False}.get(value, value)
    return None if path is None else keys


@contextmanager
def advice_as_options() -> Iterator[None]:
    """Rewrite the advice in the errors of a table, which is written for YAML, for `--table`."""
    from sim.inputs.errors import TableErrors

    def option(found: re.Match[str]) -> str:
        *keys, value = (part.strip("'") for part in found.groups())
        return f"`--table {shlex.quote('.'.join(keys) + '=' + value)}`"

    try:
        yield
    except TableErrors as errors:
        texts = [re.sub(_KEY, option, re.sub(_MAP, option, e.message)) for e in errors.errors]
        found = zip(errors.errors, texts, strict=True)
        raise TableErrors([replace(error, message=text) for error, text in found]) from None
