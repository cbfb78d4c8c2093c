"""The CPU time of each command, on the recommended design and on a small copy of it."""

from __future__ import annotations

import shlex
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from resource import RUSAGE_CHILDREN, getrusage
from tempfile import TemporaryDirectory
from typing import Any

import polars as pl

import sim
from notebooks.evidence import fingerprints
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.measurement import Measurement
from notebooks.evidence.targets import RECOMMENDED, SHORT

SIZES = {"small": SHORT | {"validators.count": 10, "agents.count": 1_000}, "large": SHORT}
BUDGET_S = 180
_RUN = "results/timed/latest"
_SEARCH = f"timed.yaml --workers 0 --budget '{BUDGET_S} s'"
COMMANDS = {
    "check": "check timed.yaml",
    "run": "run timed.yaml",
    **{name: f"{name} {_RUN}" for name in ("show", "report", "view", "cost", "timeline")},
    **{name: f"{name} {_RUN}" for name in ("metrics", "evidence", "verify")},
    "compare": f"compare {_RUN} {_RUN}",
    "export": f"export timed.yaml --run {_RUN} --out plans",
    "replay": f"replay {_RUN} --from '1 s' --to '2 s' --out replays",
    **{
        name: f"{name} {_SEARCH}"
        for name in ("capacity", "plan", "resilience", "recovery", "targets", "worst --quick")
    },
}
_ANSWERED = (0, 1, 3)
"""The exit codes of a verdict, as opposed to an error."""


def _children_cpu_s() -> float:
    used = getrusage(RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def _timed(size: str) -> Iterator[dict[str, Any]]:
    """Run the commands in order, since most of them read the result of `run`."""
    scenario = sim.load_scenario(RECOMMENDED, SIZES[size]).set(name="timed")
    with TemporaryDirectory() as folder:
        sim.run(scenario.set(duration="2 s"), Path(folder, "warm-up"), progress=False)
        scenario.save(Path(folder, "timed.yaml"))
        for name, line in COMMANDS.items():
            began_s = time.monotonic()
            before_s = _children_cpu_s()
            command = [sys.executable, "-m", "sim", *shlex.split(line)]
            done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
            if done.returncode not in _ANSWERED:
                raise SystemExit(f"creto-sim {line}: {done.stderr}")
            row = {"name": name, "size": size, "cpu_s": round(_children_cpu_s() - before_s, 1)}
            print(row, flush=True)
            yield row | {"is_cut_short": time.monotonic() - began_s > BUDGET_S}


def _rows() -> pl.DataFrame:
    return pl.DataFrame([row for size in SIZES for row in _timed(size)])


def _fingerprint() -> Fingerprint:
    design = fingerprints.of_settings(sim.load_scenario(RECOMMENDED))
    return fingerprints.of(design, SIZES, COMMANDS, runs=fingerprints.of_designs(RECOMMENDED))


MEASUREMENTS = (Measurement("command_times", _rows, _fingerprint, "about 25 CPU-minutes"),)
