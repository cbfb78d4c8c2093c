"""Read the cells of a shipped notebook, and run them in this process."""

from __future__ import annotations

import json
from typing import Any
from unittest.mock import patch

import matplotlib.pyplot as plt
import polars as pl

from sim.docs.starters import notebook_files

FILES = notebook_files()


def cells(name: str, kind: str) -> list[dict[str, Any]]:
    every = json.loads(FILES[name].read_text(encoding="utf-8"))["cells"]
    return [cell for cell in every if cell["cell_type"] == kind]


def sources(name: str, kind: str = "code") -> list[str]:
    return ["".join(cell["source"]) for cell in cells(name, kind)]


def _draw_and_close() -> None:
    plt.gcf().draw_without_rendering()
    plt.close("all")


def run_cells(name: str, own: object = None, until_tag: str | None = None) -> dict[str, Any]:
    """Run a notebook, and return its variables. `own` replaces the example in its parameters."""
    code = sources(name)
    if own is not None:
        before, _, last_line = code[0].rpartition("\n")
        code[0] = f"{before}\n{last_line.partition(' = ')[0]} = own"
    variables: dict[str, Any] = {"own": own}
    plt.switch_backend("agg")
    with plt.rc_context(), pl.Config(), patch.object(plt, "show", _draw_and_close):
        for cell, text in zip(cells(name, "code"), code, strict=True):
            if until_tag in cell["metadata"].get("tags", ()):
                break
            exec(compile(text, f"{name}, {cell['id']}", "exec"), variables)
    return variables
