"""The known flaws of `scenarios/flaws`. A search gets only a flaw's protocol, never its script."""

import csv
from typing import NamedTuple

from sim.scenario.loading.library import shipped

FOLDER = shipped() / "flaws"


class Flaw(NamedTuple):
    """One known flaw. `held_out` says that the search was built without knowing it."""

    name: str
    effect: str
    origin: str
    held_out: bool

    def kind(self, *, mended: bool = False) -> str:
        """Return the protocol with the flaw, or its fixed version, as `file.py:Class`."""
        return f"{FOLDER / self.name}.py:{'Mended' if mended else 'Flawed'}"


def known_flaws() -> list[Flaw]:
    with (FOLDER / "flaws.csv").open(encoding="utf-8", newline="") as file:
        rows = list(csv.DictReader(file))
    return [Flaw(r["name"], r["effect"], r["origin"], r["held_out"] == "yes") for r in rows]
