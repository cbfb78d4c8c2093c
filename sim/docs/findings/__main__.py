"""`python -m sim.docs.findings [PART]...` measures the findings, and writes what shows them.

The parts are `prices`, `costs` and `reverts`, which are measured, and `page`, which writes the page
and runs the notebook from the stored data. Without a part, all are made.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence

from sim.docs.findings.measure import FindingsGrid, costs, prices, reverts
from sim.docs.findings.page import DATA, PAGE, page_text
from sim.docs.notebook_data import execute
from sim.experiments.examples import NOTEBOOKS
from sim.record.folder.store import write_frame, write_text

_MEASURED = {"prices": prices, "costs": costs, "reverts": reverts}


def main(parts: Sequence[str]) -> None:
    """Make the named parts, or all."""
    known = [*_MEASURED, "page"]
    if unknown := [part for part in parts if part not in known]:
        raise SystemExit(f"{', '.join(unknown)}: choose from {', '.join(known)}")
    for part, measure in _MEASURED.items():
        if part in (parts or known):
            write_frame(DATA / f"{part}.parquet", measure(FindingsGrid.shipped(), print))
    if "page" in (parts or known):
        write_text(PAGE, page_text(DATA))
        notebook = NOTEBOOKS / "12_findings.ipynb"
        write_text(notebook, execute(notebook))
        print(f"wrote {PAGE.name} and {notebook.name}")


if __name__ == "__main__":
    main(sys.argv[1:])
