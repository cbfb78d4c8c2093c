"""The results that the notebooks read, and their stored outputs."""

from __future__ import annotations

from collections.abc import Iterable

import polars as pl

import sim
from notebooks.evidence import fingerprints, notebook_data, notebook_studies
from notebooks.evidence.fingerprints import Fingerprint
from notebooks.evidence.measurement import Measurement
from notebooks.evidence.notebook_digests import stale_parts
from notebooks.evidence.notebook_studies import small_runs
from sim.search.worst.slowdowns.protocols import SHIPPED
from tests.notebooks.cells import FILES

_SIMULATED_IN_CELLS = ("threats/fork_undone", "phase7", "findings/mute_then_silent_phase7")


def _settings(names: Iterable[str]) -> list[str]:
    return [fingerprints.of_settings(sim.load_scenario(name)) for name in names]


def _stored_runs() -> pl.DataFrame:
    runs = {name: notebook_data.keep_run(name) for name in notebook_data.RUNS}
    return pl.DataFrame(
        {"example": name, "verdict": str(run.verdict), "run_digest": run.digest[:16]}
        for name, run in runs.items()
    )


def _stored_runs_fingerprint() -> Fingerprint:
    settings = [
        fingerprints.of_settings(notebook_data.RUNS[name].load()) for name in notebook_data.RUNS
    ]
    return fingerprints.of(settings, runs=fingerprints.of_designs("phase7"))


def _slowdowns() -> pl.DataFrame:
    frame = notebook_data.keep_slowdowns()
    return frame.group_by("protocol", maintain_order=True).agg(pl.max("slowdown").round(2))


def _slowdowns_fingerprint() -> Fingerprint:
    return fingerprints.of(notebook_data.SLOWDOWN_SEARCH, runs=small_runs(SHIPPED))


def _outputs() -> pl.DataFrame:
    notebook_data.keep_outputs(*FILES.values())
    return pl.DataFrame({"notebook": list(FILES)})


def _outputs_fingerprint() -> Fingerprint:
    return fingerprints.of(_settings(_SIMULATED_IN_CELLS), runs=fingerprints.of_designs("phase7"))


class StoredOutputs(Measurement):
    """The notebooks' outputs, which also go stale with their code and the data that they read."""

    def changes(self) -> list[str]:
        stale = [reason for file in FILES.values() for reason in stale_parts(file)]
        return stale or super().changes()


MEASUREMENTS = (
    *notebook_studies.MEASUREMENTS,
    Measurement("notebook_runs", _stored_runs, _stored_runs_fingerprint, "about 5 CPU-minutes"),
    Measurement("slowdowns", _slowdowns, _slowdowns_fingerprint, "about 20 CPU-minutes"),
    StoredOutputs("notebooks", _outputs, _outputs_fingerprint, "about 3 minutes, after all others"),
)
