"""Renew the facts that the release tests compare with: `python -m tests.release.renew [NAME...]`.

Renew a scenario's facts only if its results change on purpose, and say in the commit which and why:
a corrected model, a new column, a changed shipped scenario. A faster engine or a refactoring must
give equal digests. Without names, only scenarios that have no facts yet get theirs.

The names `commands`, `keys` and `names` stand for the interface (`interface.py`). Renewing these
replaces the stored facts with today's. Do it for a release, or after a removal that the changelog
explains.
"""

from __future__ import annotations

import sys
import tempfile
from pathlib import Path

from sim.compiled.finder import core
from tests.release.facts import STORED, facts_of, write
from tests.release.interface import INTERFACE, STORED_INTERFACE
from tests.release.worlds import WORLDS


def renew(names: list[str]) -> None:
    """Run worlds, look at interfaces, and store their facts."""
    for name in names or [name for name in WORLDS if not (STORED / f"{name}.json").exists()]:
        if name in INTERFACE:
            if core().startswith("compiled"):
                raise SystemExit("Compiled classes list more members. Set CRETO_SIM_COMPILED=0.")
            write(STORED_INTERFACE / f"{name}.json", INTERFACE[name](()))
            continue
        with tempfile.TemporaryDirectory() as out:
            found, missing = facts_of(WORLDS[name], Path(out))
        if missing:
            raise SystemExit(f"{name}: did not happen: {missing}")
        write(STORED / f"{name}.json", found)
        print(f"{name}: {len(found)} facts")


if __name__ == "__main__":
    renew(sys.argv[1:])
