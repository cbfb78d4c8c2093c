"""List the shipped notebooks, and copy one for a user to start from."""

from __future__ import annotations

import json
from pathlib import Path

from sim.experiments.examples import NOTEBOOKS


def _files() -> dict[str, Path]:
    return {path.stem.partition("_")[2]: path for path in sorted(NOTEBOOKS.glob("[0-9]*.ipynb"))}


def notebooks() -> dict[str, str]:
    """Return the name of each shipped notebook, with the question that it answers."""
    return {
        name: json.loads(path.read_bytes())["cells"][0]["source"][0].removeprefix("# ").strip()
        for name, path in _files().items()
    }


def notebook_text(name: str = "first_run") -> str:
    """Return a shipped notebook, which runs in any folder, as the text of an `.ipynb` file.

    Args:
        name: For example "attacks". Its number ("5") or its file name works too.

    Raises:
        ValueError: There is no such notebook. The message lists the names.
    """
    asked = name.lower().removesuffix(".ipynb").replace("-", "_")
    for short, path in _files().items():
        if asked in (short, path.stem) or asked.zfill(2) == path.stem[:2]:
            return path.read_text(encoding="utf-8")
    raise ValueError(f"there is no notebook {name!r}; choose one of {', '.join(_files())}")
