"""A measurement, and its data file, which says where its figures came from."""

from __future__ import annotations

import json
import os
import platform
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import polars as pl

from sim.record.folder.store import write_text
from sim.record.machine import platform_facts

ROOT = Path(__file__).parents[2]
DATA = ROOT / "notebooks/data/evidence"
IMAGES = ROOT / "sim/docs/images"
OUTDATED = DATA / "outdated.json"
"""The measurements that await renewal, each with the fingerprint at which it was marked."""
COMMAND = "python -m tests.evidence"
ORIGIN = ("command", "commit", "hardware", "fingerprint")
"""The last columns of every data file."""
_SIMULATOR = ("sim", "scenarios", ":!sim/docs", ":!*.md")


@dataclass(frozen=True, slots=True)
class Measurement:
    """How the file `NAME.csv` is made, and how to notice that it has gone stale."""

    name: str
    rows: Callable[[], pl.DataFrame]
    """Measures. It also draws the pictures that show its rows."""
    fingerprint: Callable[[], str]
    """Takes a few seconds, and changes whenever the rows are likely to. See `fingerprints`."""
    cost: str
    """Roughly what `rows` takes, and what it needs, such as a quiet machine."""

    @property
    def file(self) -> Path:
        return DATA / f"{self.name}.csv"

    @property
    def command(self) -> str:
        return f"{COMMAND} {self.name}"

    def stored(self) -> pl.DataFrame:
        as_text = dict.fromkeys(ORIGIN, pl.String)
        return pl.read_csv(self.file, schema_overrides=as_text, infer_schema_length=None)

    def is_stale(self) -> bool:
        """Return whether the results have changed since they were measured or marked outdated."""
        if not self.file.exists():
            return True
        known = {*self.stored()["fingerprint"], outdated().get(self.name)}
        return self.fingerprint() not in known

    def mark_outdated(self) -> None:
        """Keep the figures for now, and let their pages say that the model has changed since."""
        _store_outdated(outdated() | {self.name: self.fingerprint()})

    def renew(self) -> None:
        """Measure, and replace the data file."""
        origin = {
            "command": self.command,
            "commit": _commit(),
            "hardware": _hardware(),
            "fingerprint": self.fingerprint(),
        }
        rows = self.rows().with_columns(**{name: pl.lit(text) for name, text in origin.items()})
        DATA.mkdir(parents=True, exist_ok=True)
        write_text(self.file, rows.write_csv())
        if self.name in (marks := outdated()):
            _store_outdated({name: each for name, each in marks.items() if name != self.name})


def outdated() -> dict[str, str]:
    return json.loads(OUTDATED.read_text("utf-8")) if OUTDATED.exists() else {}


def _store_outdated(marks: dict[str, str]) -> None:
    if marks:
        write_text(OUTDATED, json.dumps(marks, indent=2, sort_keys=True) + "\n")
    else:
        OUTDATED.unlink()


def _git(*words: str) -> str:
    return subprocess.check_output(["git", *words], cwd=ROOT, text=True).strip()


def _commit() -> str:
    if changed := _git("status", "--porcelain", "--", *_SIMULATOR):
        raise SystemExit(f"A data file names its commit, so commit these changes first:\n{changed}")
    return _git("rev-parse", "--short=8", "HEAD")


def _hardware() -> str:
    facts = platform_facts()
    python = ".".join(platform.python_version_tuple()[:2])
    return (
        f"{facts['processor']}, {os.cpu_count()} logical cores, {facts['system']}, Python {python}"
    )
