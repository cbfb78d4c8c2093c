"""Measure what an empty cache of kernels costs the main job.

`python -m tests.benchmarks.first_run` runs the job twice on a new cache. The difference is the wait
for kernels. With `--cores N` it only compiles, as a machine with N cores would, and prints the CPU
time of each process; the longest is the wait on that machine. That needs Linux or macOS.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import threading
import time
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from sim import load_scenario
from sim.engine.probe import Probe

MAIN_JOB = "phase7_under_fire"


def timed_run(out: str) -> float:
    """Run the main job in a new process, print its digest, and return its wall time."""
    began_s = time.monotonic()
    command = [sys.executable, "-m", "sim", "run", MAIN_JOB, "--quiet", "--out", out]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    wall_s = time.monotonic() - began_s
    manifest = json.loads(Path(out, MAIN_JOB, "latest", "manifest.json").read_bytes())
    print(f"{wall_s:.1f} s, digest {manifest['digest'][:16]}", flush=True)
    return wall_s


def compiling_cpu_s(cores: int) -> list[float]:
    """Compile the main job's kernels, and return the CPU time of each process, longest first."""
    from sim.world.kernels import precompile, worker

    spent_s, in_turn = [], threading.Lock()

    class Timed(worker.CompilingProcess):
        def close(self) -> None:
            with in_turn:  # The system adds a child's time when its parent has waited for it.
                before = os.times()
                super().close()
                spent_s.append(sum(os.times()[2:4]) - sum(before[2:4]))

    with patch.multiple(
        precompile, CompilingProcess=Timed, cores=lambda: cores, _MEMORY_PER_PROCESS=1
    ):
        Probe(load_scenario(MAIN_JOB))
    return sorted(spent_s, reverse=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cores", type=int, help="only compile, as if on so many cores")
    parser.add_argument("--cache", help="an empty folder that keeps the kernels afterwards")
    asked = parser.parse_args()
    with TemporaryDirectory() as scratch:
        os.environ["NUMBA_CACHE_DIR"] = asked.cache or f"{scratch}/cache"
        if asked.cores:
            spent_s = compiling_cpu_s(asked.cores)
            assert spent_s, "nothing was compiled in another process"
            print("CPU-s of each process:", *(f"{each_s:.1f}" for each_s in spent_s))
            print(f"longest process: {spent_s[0]:.1f} CPU-s")
        else:
            first_s, second_s = timed_run(scratch), timed_run(scratch)
            print(f"wait for kernels: {first_s - second_s:.1f} s")


if __name__ == "__main__":
    main()
