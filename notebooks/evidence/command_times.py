"""The CPU time and memory of each command, on a small and a large input."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import polars as pl

import sim
from notebooks.evidence import fingerprints
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.measurement import Measurement
from notebooks.evidence.speed import time_command
from notebooks.evidence.targets import RECOMMENDED, SHORT

SIZES = {"small": SHORT | {"validators.count": 10, "agents.count": 1_000}, "large": SHORT}
_RUN = "results/timed/latest"
_READERS = ("show", "report", "view", "cost", "timeline", "metrics", "evidence", "verify")
_SEARCHES = ("targets", "capacity", "resilience", "recovery")
ON_THE_DESIGN = {
    "check": "timed.yaml",
    "run": "timed.yaml",
    **dict.fromkeys(_READERS, _RUN),
    "compare": f"{_RUN} {_RUN}",
    "export": f"timed.yaml --run {_RUN} --out plans",
    "replay": f"{_RUN} --from '1 s' --to '2 s' --out replays",
    **dict.fromkeys(_SEARCHES, "timed.yaml --workers 0"),
    "plan --keep-validators --replicates 1": "timed.yaml --workers 0",
    "worst --quick": "timed.yaml --workers 0 --budget '2 h'",
}
"""The arguments of each command. Most read the result of `run`, so the order matters."""
ON_OTHER_INPUTS = {
    "curve": (
        "published/two_chain --replicates 1 --workers 0",
        "--set validators.count=4",
        "--set validators.count=50",
    ),
    "fuzz": ("--workers 0", "--runs 10", "--runs 100"),
    "shrink": ("--out shrunk.yaml", "flaws/fab", "flaws/goibft_replay"),
}
"""The arguments of each command for both sizes, and then those for the small and the large one."""
_WITH_KERNELS = ("run", "recovery", "fuzz")
"""These run once in advance, so that no timed command has to compile the agents' kernels."""


def _timed(
    folder: Path, cache: Path, size: str, names: Iterable[str] = (*ON_OTHER_INPUTS, *ON_THE_DESIGN)
) -> Iterator[dict[str, Any]]:
    folder.mkdir()
    sim.load_scenario(RECOMMENDED, SIZES[size]).set(name="timed").save(folder / "timed.yaml")
    lines = {name: (both, "") for name, both in ON_THE_DESIGN.items()}
    for name, (both, small, large) in ON_OTHER_INPUTS.items():
        lines[name] = both, small if size == "small" else large
    for name in names:
        both, own = lines[name]
        words = shlex.split(f"{name} {both} {own}")
        times = time_command(folder, cache, *words, compiled=True)
        print(name, size, times, flush=True)
        row = {"name": name, "size": size, "input": own or None}
        yield row | {key: times[key] for key in ("cpu_s", "peak_mib")}


def _rows() -> pl.DataFrame:
    with TemporaryDirectory() as name:
        folder = Path(name)
        cache = folder / "cache"
        time_command(folder, cache, "compile", compiled=True)
        list(_timed(folder / "warm-up", cache, "small", _WITH_KERNELS))
        return pl.DataFrame([row for size in SIZES for row in _timed(folder / size, cache, size)])


def _fingerprint() -> Fingerprint:
    design = fingerprints.of_settings(sim.load_scenario(RECOMMENDED))
    runs = fingerprints.of_designs(RECOMMENDED)
    return fingerprints.of(design, SIZES, ON_THE_DESIGN, ON_OTHER_INPUTS, runs=runs)


MEASUREMENTS = (Measurement("command_times", _rows, _fingerprint, "about 68 CPU-minutes"),)
