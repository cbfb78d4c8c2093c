"""What the README's main job shows, and how long it and other whole runs take."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import polars as pl

import sim
from notebooks.evidence import fingerprints
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.measurement import IMAGES, Measurement
from notebooks.evidence.notebook_outputs import with_few_colours
from sim.experiments.scorecard.experience import experience_of
from sim.protocol.units import SECOND_NS
from sim.scenario.sections.protocols import Protocol
from sim.settings.fields import kinds_of
from sim.settings.user_code.own import is_own
from tests.support.browsers import QUIET

MAIN_JOB = "phase7_under_fire"
BESIDE_JABS = Path(__file__).with_name("measured") / "jabs.csv"
"""Pairs of runs, measured by the method on the speed page."""
_PROTOCOLS = [kind for kind in kinds_of(Protocol) if not is_own(kind) and kind != "program"]
_LAUNCHER = """
import resource, subprocess, sys
code = subprocess.run(sys.argv[1:], stdout=subprocess.DEVNULL).returncode
if code not in (0, 1, 3):  # These are verdicts, which do not matter for the time.
    sys.exit(code)
used = resource.getrusage(resource.RUSAGE_CHILDREN)
print(used.ru_utime + used.ru_stime, used.ru_maxrss)
"""
"""A child inherits its parent's peak memory, so a small process starts the timed command."""


def _consensus_alone(protocol: str, validators: int, seconds: int) -> sim.Scenario:
    timer = "500 ms" if protocol == "streamlet" else "5 s"  # Streamlet's timer sets its pace.
    return sim.load_scenario(
        {
            "duration": f"{seconds} s",
            "protocol": {"kind": protocol},
            "validators": {"count": validators},
            "signatures": {"kind": "ed25519"},  # Autobahn's ML-DSA certificates fill the links.
            "consensus": {"timer_base": timer},
            "clients": {"rate": "1000 /s"},
        }
    )


def _timed_scenarios() -> dict[str, sim.Scenario]:
    shipped = (MAIN_JOB, "million_agents", "million_agents_dht")
    return {name: sim.load_scenario(name) for name in shipped} | {
        kind: _consensus_alone(kind, 100, 3) for kind in _PROTOCOLS
    }


def time_command(folder: Path, cache: Path, *arguments: str, compiled: bool) -> dict[str, Any]:
    """Run `creto-sim` in `folder` as a user would, with its machine code in `cache`."""
    settings = {name: text for name, text in os.environ.items() if name != "CRETO_SIM_COMPILED"}
    settings["NUMBA_CACHE_DIR"] = str(cache)
    if not compiled:
        settings["CRETO_SIM_COMPILED"] = "0"
    began_s = time.monotonic()
    command = [sys.executable, "-c", _LAUNCHER, sys.executable, "-m", "sim", *arguments]
    cpu_s, peak_kib = subprocess.check_output(command, cwd=folder, env=settings).split()
    return {
        "compiled": compiled,
        "wall_s": round(time.monotonic() - began_s, 1),
        "cpu_s": round(float(cpu_s), 1),
        "peak_mib": int(peak_kib) >> 10,
    }


def _timed_run(
    folder: Path, work: str, scenario: sim.Scenario, *, compiled: bool
) -> dict[str, Any]:
    print(f"{work}, {'compiled' if compiled else 'interpreted'}", flush=True)
    file = scenario.set(name="timed").save(folder / "timed.yaml")
    times = time_command(folder, folder / "cache", "run", str(file), "--quiet", compiled=compiled)
    run = sim.open_run(folder / "results/timed/latest")
    assert (run.manifest["platform"]["core"] != "interpreted") == compiled
    blocks = run.frame()["blocks_committed"].item()
    assert blocks > 0
    assert run.verdict != "violated"  # Such a run ends early.
    return {
        "work": work,
        "simulated_s": scenario.duration_ns // SECOND_NS,
        "blocks": blocks,
    } | times


def _speed_rows() -> pl.DataFrame:
    scenarios = _timed_scenarios()
    with TemporaryDirectory() as name:
        folder = Path(name)
        compiling = time_command(folder, folder / "cache", "compile", compiled=True)
        rows = [{"work": "compile"} | compiling]
        rows.append(_timed_run(folder, "first run", scenarios[MAIN_JOB], compiled=True))
        # The main job leaves some of this scenario's kernels uncompiled.
        _timed_run(folder, "warm-up", scenarios["million_agents_dht"], compiled=True)
        for compiled in (True, False):
            rows += [_timed_run(folder, *each, compiled=compiled) for each in scenarios.items()]
    return pl.DataFrame(rows)


def _speed_fingerprint() -> Fingerprint:
    settings = [fingerprints.of_settings(each) for each in _timed_scenarios().values()]
    small = {
        kind: fingerprints.of_run(_consensus_alone(kind, 4, 1)) for kind in ("pbft", "mysticeti")
    }
    return fingerprints.of(settings, runs=small | fingerprints.of_designs(MAIN_JOB))


def _opening_chart(run: sim.Result) -> bytes:
    """Return the chart with which a run's report opens, as a browser draws it."""
    from playwright.sync_api import sync_playwright

    with TemporaryDirectory() as folder, sync_playwright() as playwright:
        report = run.report(Path(folder) / "report.html")
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=QUIET)
        page = browser.new_page(viewport={"width": 1000, "height": 900}, device_scale_factor=1.5)
        page.goto(report.as_uri())
        return page.locator("figure.course").screenshot()


def _main_job_rows() -> pl.DataFrame:
    with TemporaryDirectory() as out:
        run = sim.open_run(sim.run(MAIN_JOB, out, progress=False).path)
        (IMAGES / "main-run.png").write_bytes(with_few_colours(_opening_chart(run)))
        shown = run.frame().select("verdict", "blocks_committed", "longest_commit_gap_s")
        shown = shown.with_columns(**experience_of([run])._asdict())
    return shown.with_columns(run_digest=pl.lit(run.digest[:16]))


def _main_job_fingerprint() -> Fingerprint:
    settings = fingerprints.of_settings(sim.load_scenario(MAIN_JOB))
    return fingerprints.of(settings, runs=fingerprints.of_designs(MAIN_JOB))


MEASUREMENTS = (
    Measurement("main_job", _main_job_rows, _main_job_fingerprint, "about 1 CPU-minute; Chromium"),
    Measurement(
        "speed",
        _speed_rows,
        _speed_fingerprint,
        "about 10 minutes on a quiet Linux machine with a C compiler",
    ),
)
