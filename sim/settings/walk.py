"""Walk through nested settings."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import fields
from typing import Any

from sim.settings.errors import Path
from sim.settings.fields import is_settings, yaml_key


def inside(path: Path, value: Any) -> Iterator[tuple[Path, Any]]:
    """Yield a value and every setting in it, with their paths."""
    yield path, value
    if isinstance(value, tuple):
        for index, item in enumerate(value):
            yield from inside((*path, index), item)
    elif is_settings(type(value)):
        for field in fields(value):
            yield from inside((*path, yaml_key(field.name)), getattr(value, field.name))
