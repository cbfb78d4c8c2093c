"""Import a package's public names when they are first used."""

from __future__ import annotations

import ast
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import Any


@cache
def _homes(file: str) -> dict[str, str]:
    """Return the module of each name that a file imports under `if TYPE_CHECKING`."""
    tree = ast.parse(Path(file).read_text(encoding="utf-8"))
    block = next(node for node in tree.body if isinstance(node, ast.If))
    imports = (node for node in block.body if isinstance(node, ast.ImportFrom))
    return {alias.name: str(node.module) for node in imports for alias in node.names}


def attribute(package: str, file: str, name: str) -> Any:
    """Return a name that the package's `file` imports for type checkers. Raises AttributeError."""
    if name.startswith("_") or (home := _homes(file).get(name)) is None:
        raise AttributeError(f"module {package!r} has no attribute {name!r}")
    if home != package and hasattr(module := import_module(home), name):
        return getattr(module, name)
    return import_module(f"{home}.{name}")
