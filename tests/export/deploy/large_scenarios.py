"""Scenarios whose files are as large as a test needs."""

from __future__ import annotations

import gzip
import random
from pathlib import Path

from sim.scenario.loading.load import load_scenario
from sim.scenario.model import Scenario


def with_table(folder: Path, size: int, *, is_packed: bool) -> Scenario:
    """Return a scenario with a table of about `size` bytes: repetitive text, or gzip of noise."""
    draws = random.Random(1)
    # Gzip leaves 1,150 bytes of a row with 2,000 random hexadecimal digits.
    count = size // (1150 if is_packed else 1007)
    notes = [draws.randbytes(1000).hex() if is_packed else "x" * 1000 for _ in range(count)]
    rows = "".join(f"{second},5,{note}\n" for second, note in enumerate(notes))
    content = f"time (s),rate,note\n{rows}".encode()
    file = folder / "load.csv"
    file.write_bytes(gzip.compress(content) if is_packed else content)
    keys = "unit: /s, repeat: true, where: {note: not none}"  # All is used.
    arrivals = f"{{kind: table, file: {file}, {keys}}}"
    return load_scenario("live", ["name=large", f"clients={{arrivals: {arrivals}}}"])
