"""Interrupt full-size runs twice with SIGINT, resume them, and compare their digests.

This needs compiled validators (`creto-sim compile`).
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

import sim
from sim.study.units import STAGING


def _ten_minutes(interval_s: int, **dissemination: Any) -> dict[str, Any]:
    """Return a scenario of 150 validators whose blocks are rare enough to run it interpreted."""
    timing = {"min_block_interval": f"{interval_s} s", "timer_base": f"{2 * interval_s} s"}
    return {
        "duration": "10 min",
        "validators": {"count": 150},
        "consensus": {**timing, "dissemination": dissemination},
        "clients": {"rate": "2 /s"},
    }


SCENARIOS: dict[str, dict[str, Any]] = {
    "phase7_under_fire": {"extends": "phase7_under_fire"},
    "star": _ten_minutes(5, kind="star"),
    "gossip": _ten_minutes(5, kind="gossip", fanout=8),
    "coded": _ten_minutes(10, kind="coded"),
}


def _reached_ns(out: Path) -> int:
    """Return the simulated time that the running replicate below `out` has last reported."""
    for file in out.glob(f"case/latest/{STAGING}/*/0-0.json"):
        with suppress(OSError):
            return int(json.loads(file.read_bytes())["simulated_ns"])
    return 0


def _command(arguments: list[str], compiled: str, out: Path, stop_ns: int | None) -> str:
    """Run a command, send it SIGINT at the simulated time `stop_ns`, and return its messages."""
    command = [sys.executable, "-m", "sim", *arguments, "--workers", "0", "--no-causes"]
    environment = os.environ | {"CRETO_SIM_COMPILED": compiled}
    log = out.with_suffix(".log")
    with (
        log.open("wb") as file,
        subprocess.Popen(command, env=environment, stdout=file, stderr=file) as process,
    ):
        if stop_ns is not None:
            while process.poll() is None and _reached_ns(out) < stop_ns:
                time.sleep(0.05)
            process.send_signal(signal.SIGINT)
    said = log.read_text(encoding="utf-8")
    assert (process.returncode == 130) == (stop_ns is not None), said
    return said


def check(name: str, folder: Path) -> None:
    """Assert that a scenario has one digest, whether it is interrupted and compiled or not."""
    file = folder / "case.yaml"
    file.write_text(json.dumps(SCENARIOS[name]), encoding="utf-8")
    duration_ns = sim.load_scenario(file).duration_ns
    whole = folder / "whole"
    _command(["run", str(file), "--out", str(whole)], "1", whole, None)
    digest = sim.open_run(whole / "case" / "latest").digest
    print(digest[:16], end=" ")
    for compiled in "10":
        out = folder / f"compiled-{compiled}"
        run = out / "case" / "latest"
        _command(["run", str(file), "--out", str(out)], compiled, out, duration_ns // 4)
        for stop_ns in (duration_ns * 3 // 5, None):
            said = _command(["resume", str(run)], compiled, out, stop_ns)
            _, resumed, rest = said.partition("resuming from checkpoint 0-0 ")
            assert resumed, said
            print(rest.splitlines()[0], end=", ", flush=True)
        assert sim.open_run(run).digest == digest
