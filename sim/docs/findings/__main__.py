"""`python -m sim.docs.findings [PART]...` measures the data of the notebook `12_findings`.

The parts `prices`, `costs` and `reverts` are measured, in 25 CPU-minutes or more. The part `page`
runs the notebook on the stored data. Without a part, all are made. A part such as `prices:Repaired`
or `prices:assumptions` measures one design or table on the small network, and keeps the other rows.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence

import polars as pl

from sim.docs.findings.measure import (
    SMALL_TABLES,
    FindingsGrid,
    costs,
    prices,
    reverts,
    with_new_prices,
)
from sim.docs.notebook_data import FOLDER, execute
from sim.experiments.examples import NOTEBOOKS
from sim.record.folder.store import write_frame, write_text

DATA = FOLDER / "findings"
_MEASURED = {"prices": prices, "costs": costs, "reverts": reverts}


def main(parts: Sequence[str]) -> None:
    """Make the named parts, or all."""
    names = [*SMALL_TABLES, *FindingsGrid.shipped().designs()]
    of_prices = {f"prices:{name}": name for name in names}
    known = [*_MEASURED, "page", *of_prices]
    if unknown := [part for part in parts if part not in known]:
        raise SystemExit(f"{', '.join(unknown)}: choose from {', '.join(known)}")
    chosen = parts or [*_MEASURED, "page"]
    for part, measure in _MEASURED.items():
        if part in chosen:
            write_frame(DATA / f"{part}.parquet", measure(FindingsGrid.shipped(), print))
    for part, name in of_prices.items():
        if part in chosen:
            file = DATA / "prices.parquet"
            stored = pl.read_parquet(file)
            write_frame(file, with_new_prices(stored, FindingsGrid.shipped(), name, print))
    if "page" in chosen:
        notebook = NOTEBOOKS / "12_findings.ipynb"
        write_text(notebook, execute(notebook))
        print(f"wrote {notebook.name}")


if __name__ == "__main__":
    main(sys.argv[1:])
