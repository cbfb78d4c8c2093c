"""The small data that the notebooks read, and how it is made: `python -m sim.docs.notebook_data`.

Owns: which runs and studies there are, and what is kept of each so that all together stay small.
Must not know: what notebooks show. A run keeps its manifest, whose digest the tests find again by
running its scenario; what takes minutes to find again (capacity) is compared by its scenario.
"""

from __future__ import annotations

import shutil
import sys
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from importlib import import_module
from pathlib import Path

import polars as pl

from sim.analysis.replicate import RunData
from sim.experiments import dht
from sim.experiments import partition_recovery as healing
from sim.experiments import protocols as baselines
from sim.experiments.phase_diagram import frame, phase_diagram
from sim.experiments.validation.systems import growths
from sim.plots.attacks import paces
from sim.record.runs import Run, open_run
from sim.record.store import write_frame, write_text
from sim.scenario.checks import Safety
from sim.scenario.load import load_scenario
from sim.scenario.model import Scenario
from sim.search.capacity.search import CapacityRequest as CapacityPlan
from sim.search.capacity.search import measure_capacity
from sim.study.runner import WorkerPool, run_study

ROOT = Path(__file__).parents[2]
FOLDER = ROOT / "notebooks" / "data"
ONE = WorkerPool(count=1)
HERE = WorkerPool(count=0)
SEED = 1
PHASE_VALIDATORS = 10
CAPACITY = "capacity"
_ALWAYS = ("result.json",)
_WHOLE = ("manifest.json", "scenario.yaml", "runs.parquet", "summary.json", "DONE")


@dataclass(frozen=True, slots=True)
class StoredExample:
    """A run or study. `scenario`: from the repository's root; `tables`: what is kept of it."""

    scenario: str
    tables: tuple[str, ...] = ()

    def load(self) -> Scenario:
        return load_scenario(ROOT / self.scenario)


def _threat(name: str, *tables: str) -> StoredExample:
    return StoredExample(f"scenarios/threats/{name}.yaml", tables)


ATTACKS = (
    "double_voting", "equivocation", "withheld_votes", "timeout_spam", "slow_leaders", "lazy_votes",
    "invalid_signature_flood",
)  # fmt: skip
RUNS: dict[str, StoredExample] = {
    "first_run": StoredExample(
        "scenarios/smoke.yaml",
        ("blocks", "epochs", "traffic", "latency", "stations", "validators", "levels"),
    ),
    "split": _threat("split_above_each_limit", "blocks", "forks", "evidence", "faults"),
    "sybil_additive": _threat("sybil_additive", "validators", "faults"),
    "sybil_stake_multiplied": _threat("sybil_stake_multiplied", "validators", "faults"),
    "double_voting": _threat(
        "double_voting", "epochs", "levels", "validators", "blocks", "faults", "evidence", "alerts"
    ),
    **{name: _threat(name) for name in ATTACKS[1:]},
    "registry_storm": StoredExample("scenarios/registry_storm.yaml", ("registry", "latency")),
}


def phase() -> pl.DataFrame:
    """Simulate the phase diagram of ten validators, both outcomes, three runs a cell."""
    cells = [
        cell
        for outcome in ("safety_violated", "halted")
        for cell in phase_diagram(outcome, PHASE_VALIDATORS, runs=3, seed=SEED)
    ]
    return frame(cells)


def depth() -> pl.DataFrame:
    """Measure lookups' depth in id spaces of 2^10 to 2^13."""
    return dht.depth(dht.StudySize(nodes=1 << 13, lookups=5_000, replicates=3, seed=SEED))


def hierarchy() -> pl.DataFrame:
    """Measure flat against hierarchical tables of 10,000 nodes."""
    return dht.hierarchy(dht.StudySize(nodes=10_000, lookups=5_000, replicates=4, seed=SEED))


def protocols() -> pl.DataFrame:
    """Measure messages, bytes and latency a block of all protocols, 4 to 64 validators."""
    plan = baselines.ProtocolComparison(sizes=(4, 8, 16, 32, 64), seed=SEED)
    return pl.DataFrame(list(baselines.compare(plan)))


def cuts() -> pl.DataFrame:
    """Measure how long cuts of 1 s to 1,000 s are felt, at two paces of repeated timeouts."""
    return healing.waits(SEED)


def attack_paces() -> pl.DataFrame:
    """Measure the chain's pace during each attack, and at that time in the same run without it."""
    rows = []
    for name in ATTACKS:
        attacked = RUNS[name].load()
        both = attacked, replace(attacked, adversaries=(), expect=(Safety(safety="held"),))
        with tempfile.TemporaryDirectory() as out:
            runs = [RunData(open_run(run_study(s, out, workers=HERE).path), s) for s in both]
            rows.append({"attack": name, **paces(*runs)})
    return pl.DataFrame(rows)


def sensitivity() -> pl.DataFrame:
    """Run the Sobol design of `sensitivity.yaml`; return a row a point: settings, two metrics."""
    with tempfile.TemporaryDirectory() as out:
        run = open_run(run_study(FOLDER / "sensitivity.yaml", out, workers=ONE).path)
        metrics = pl.DataFrame([entry["metrics"] for entry in run.summary["replicates"]])
    settings = pl.DataFrame([dict(point) for point in run.settings])
    return settings.hstack(metrics.select("block_latency_p50_ns", "blocks_committed"))


FRAMES: dict[str, Callable[[], pl.DataFrame]] = {
    "phase": phase,
    "dht_depth": depth,
    "dht_hierarchy": hierarchy,
    "baselines": protocols,
    "growth": growths,
    "healing": cuts,
    "attack_paces": attack_paces,
    "sensitivity": sensitivity,
}


def simulate(name: str, out: Path, workers: WorkerPool = ONE) -> Run:
    """Run a reference again, below `out`."""
    return open_run(run_study(RUNS[name].load(), out, workers=workers).path)


def keep(run: Run, name: str, folder: Path) -> None:
    """Put what is kept of a run into `folder`/`name`, in place of what was there."""
    target = folder / name
    shutil.rmtree(target, ignore_errors=True)
    target.mkdir(parents=True)
    for file in _WHOLE:
        shutil.copy(run.path / file, target / file)
    wanted = [*_ALWAYS, *(f"{table}.parquet" for table in RUNS[name].tables)]
    for place in run.replicates():
        source = run.folder(*place)
        inside = target / source.relative_to(run.path)
        inside.mkdir(parents=True)
        for file in wanted:
            if (source / file).is_file():
                shutil.copy(source / file, inside / file)


def find_capacity(folder: Path, workers: WorkerPool = ONE) -> None:
    """Search the capacity of `million_agents` and keep its tables: about five minutes of CPU."""
    scenario = load_scenario(ROOT / "scenarios" / "million_agents.yaml")
    plan = CapacityPlan(
        of="load", replicates=1, duration_ns=scenario.duration_ns, precision_ppm=150_000
    )
    with tempfile.TemporaryDirectory() as out:
        found = measure_capacity(scenario, plan, out, workers=workers)
        keep_capacity(found.path, folder)


def keep_capacity(source: Path, folder: Path) -> None:
    """Copy a search without its trials."""
    target = folder / CAPACITY
    shutil.rmtree(target, ignore_errors=True)
    target.mkdir(parents=True)
    for file in sorted(source.iterdir()):
        if file.suffix in (".json", ".yaml", ".parquet") or file.name == "DONE":
            shutil.copy(file, target / file.name)


def execute(notebook: Path) -> str:
    """Run a notebook in a Jupyter kernel; return it with outputs, without times and versions."""
    nbclient, nbformat = import_module("nbclient"), import_module("nbformat")
    book = nbformat.read(notebook, as_version=4)
    nbclient.execute(book, str(notebook.parent), record_timing=False, coalesce_streams=True)
    book.metadata.language_info = {"name": "python"}
    return f"{nbformat.writes(book)}\n"


def main(names: Sequence[str]) -> None:
    """Make the references that are named, or all of them. `outputs`: those of the notebooks."""
    known = [*RUNS, *FRAMES, CAPACITY, "outputs"]
    unknown = [name for name in names if name not in known]
    if unknown:
        raise SystemExit(f"{', '.join(unknown)}: know {', '.join(known)}")
    for name in names or known:
        if name in RUNS:
            with tempfile.TemporaryDirectory() as out:
                keep(simulate(name, Path(out)), name, FOLDER)
        elif name in FRAMES:
            write_frame(FOLDER / f"{name}.parquet", FRAMES[name]())
        elif name == CAPACITY:
            find_capacity(FOLDER)
        else:
            for notebook in sorted(FOLDER.parent.glob("*.ipynb")):
                write_text(notebook, execute(notebook))
        print(f"made {name}")


if __name__ == "__main__":
    main(sys.argv[1:])
