"""Remake the stored results that the notebooks read.

`python -m notebooks.evidence` calls these functions, and detects when their results are stale.
`python -m notebooks.evidence.notebook_data [NAME]...` remakes single notebooks and results.
"""

from __future__ import annotations

import shutil
import sys
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from io import BytesIO
from pathlib import Path
from typing import Any

import polars as pl

from notebooks.evidence.notebook_outputs import execute, with_few_colours
from sim.api.results import Result, open_run
from sim.api.running import run_study
from sim.api.scenarios import Scenario, load_scenario
from sim.docs.starters import notebook_files
from sim.experiments.examples import DATA
from sim.plots.protocol_slowdowns import slowdowns
from sim.record.folder.store import write_frame, write_json, write_text
from sim.scenario.loading.library import shipped
from sim.search.worst.slowdowns.protocols import SHIPPED, worst_slowdowns

SLOWDOWNS = DATA / "worst_slowdowns.parquet"
SLOWDOWN_SEARCH: dict[str, Any] = {"validators": 5, "rules": 36, "seeds": 2}
"""The size and the budget of the stored search, which are below the defaults."""
_SLOWDOWNS_PICTURE = Path(__file__).parents[2] / "sim/docs/images/slowdowns.png"


@dataclass(frozen=True, slots=True)
class StoredExample:
    """A stored run or study of a shipped scenario."""

    scenario: str
    left_out: tuple[str, ...] = ()
    """Large tables that no reader of this example needs. The others ship in the wheel."""
    duration: str | None = None
    """Replaces the scenario's duration."""

    def load(self) -> Scenario:
        """Return the scenario as it is run for this example."""
        overrides = {"duration": self.duration} if self.duration else {}
        return load_scenario(shipped() / f"{self.scenario}.yaml", overrides)


RUNS = {
    "main_run": StoredExample("million_agents_under_fire"),
    "hidden_attackers": StoredExample("hidden_attackers"),
    "phase7": StoredExample("phase7"),
    # The halt must visibly outlast the stalls that precede it.
    "halt_repairs": StoredExample(
        "halt_repairs", ("stations", "machines", "traffic", "certificates", "audit"), "130 s"
    ),
    "retry_remedies": StoredExample("retry_remedies"),
}


def keep_run(name: str) -> Result:
    """Run the scenario of a stored example, replace the example, and return it."""
    example = RUNS[name]
    left_out = shutil.ignore_patterns(*(f"{table}.parquet" for table in example.left_out))
    with tempfile.TemporaryDirectory() as out:
        run = run_study(example.load(), out, workers=0)
        shutil.rmtree(DATA / name, ignore_errors=True)
        shutil.copytree(run.path, DATA / name, ignore=left_out)
    kept = [name for name in run.tables() if name not in example.left_out]
    write_json(DATA / name / "manifest.json", {**run.manifest, "tables": kept})
    return open_run(DATA / name)


def keep_slowdowns(protocols: Sequence[str] = SHIPPED) -> pl.DataFrame:
    """Search rules on some protocols, replace their rows in the frame, and draw all rows."""
    with tempfile.TemporaryDirectory() as out:
        frame = worst_slowdowns(protocols, out=out, workers=0, **SLOWDOWN_SEARCH).drop("cpu_s")
    if set(protocols) != set(SHIPPED):
        kept = pl.read_parquet(SLOWDOWNS).filter(~pl.col("protocol").is_in(protocols))
        order = pl.col("protocol").cast(pl.Enum(SHIPPED))
        frame = pl.concat([kept, frame]).sort(order, maintain_order=True)
    write_frame(SLOWDOWNS, frame)
    picture = BytesIO()
    slowdowns(frame).savefig(picture, format="png", dpi=110, bbox_inches="tight")
    _SLOWDOWNS_PICTURE.write_bytes(with_few_colours(picture.getvalue()))
    return frame


def keep_outputs(*notebooks: Path) -> None:
    """Run some notebooks, and store them with their outputs."""
    for notebook in notebooks:
        write_text(notebook, execute(notebook))


def main(names: Sequence[str]) -> None:
    """Remake the named results, or all. The name `outputs` runs the notebooks and stores them.

    A name such as `05_forks` stands for one notebook, and `slowdowns:pbft` for one protocol.
    """
    notebooks = notebook_files().values()
    wholes: dict[str, Callable[[], object]] = {
        **{name: partial(keep_run, name) for name in RUNS},
        "slowdowns": keep_slowdowns,
        "outputs": partial(keep_outputs, *notebooks),
    }
    makers: dict[str, Callable[[], object]] = {
        **wholes,
        **{f"slowdowns:{protocol}": partial(keep_slowdowns, [protocol]) for protocol in SHIPPED},
        **{notebook.stem: partial(keep_outputs, notebook) for notebook in notebooks},
    }
    if unknown := [name for name in names if name not in makers]:
        raise SystemExit(f"{', '.join(unknown)}: choose from {', '.join(wholes)}")
    for name in names or wholes:
        makers[name]()
        print(f"regenerated {name}")


if __name__ == "__main__":
    main(sys.argv[1:])
