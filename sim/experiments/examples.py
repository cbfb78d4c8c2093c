"""Find the notebooks that ship with the package, and the stored results that they read."""

from __future__ import annotations

from pathlib import Path

_PACKAGE = Path(__file__).parents[1]
NOTEBOOKS = (
    _PACKAGE / "notebooks" if (_PACKAGE / "notebooks").is_dir() else _PACKAGE.parent / "notebooks"
)
"""The folder of the notebooks: inside the package in a wheel, and beside it in a checkout."""


def example(name: str) -> Path:
    """Return the path of a stored result that the shipped notebooks read.

    Args:
        name: A run such as "first_run", the search "capacity" or "daily_plan", or a Parquet file
            such as "phase.parquet". The runs keep only the tables that the notebooks need.

    Raises:
        ValueError: There is no such example. The message lists the names.
    """
    known = {path.name: path for path in sorted((NOTEBOOKS / "data").iterdir())}
    if name not in known:
        raise ValueError(f"there is no example {name!r}; choose one of {', '.join(known)}")
    return known[name]
