"""List the shipped notebooks, and copy one for a user to start from."""

from __future__ import annotations

from pathlib import Path

from sim.experiments.examples import NOTEBOOKS

_SUCCESSORS = {
    "first_run": "main_run",
    "healing": "main_run",
    "attacks": "find_the_attackers",
    "capacity": "targets",
    "quorum": "price_of_a_halt",
    "weights": "price_of_a_halt",
    "findings": "price_of_a_halt",
    "routing": "finding_agents",
    "sensitivity": "protocols",
    "slowdowns": "protocols",
}
"""The names of earlier releases' notebooks, each with the notebook that has its subject."""


def notebook_files() -> dict[str, Path]:
    """Return the file of each shipped notebook, by its name without the number."""
    return {path.stem.partition("_")[2]: path for path in sorted(NOTEBOOKS.glob("[0-9]*.ipynb"))}


def notebook_text(name: str) -> str:
    """Return the text of the shipped notebook on a subject, or else that of the first one."""
    files = notebook_files()
    subject = name.lower().replace("-", "_").lstrip("0123456789_")
    file = files.get(_SUCCESSORS.get(subject, subject), files["main_run"])
    return file.read_text(encoding="utf-8")
