"""creto-sim: Byzantine-fault-tolerant agent networks at a million agents, simulated.

Python API: `load_scenario(path)`, `run(scenario, ...)`, `open_run(path)`; `run_study` and
`resume_study` for sweeps and replicates on many workers. Nothing heavy is imported before one of
them is used.

>>> import sim
>>> outcome = sim.run(sim.load_scenario("scenarios/seven_nodes.yaml", ["duration=2s"]))
>>> sim.open_run(outcome.path).verdict  # its validators crash later
'not tested'
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from sim.compiled.finder import install as _install_compiled
from sim.moved import install as _install_moved

if TYPE_CHECKING:
    from sim.engine.run import run
    from sim.record.runs import open_run
    from sim.scenario.load import load_scenario
    from sim.study.runner import resume_study, run_study

__all__ = ["__version__", "load_scenario", "open_run", "resume_study", "run", "run_study"]
__version__ = "0.1.0"

_install_compiled()
_install_moved()

_HOMES = {
    "load_scenario": "sim.scenario.load",
    "open_run": "sim.record.runs",
    "resume_study": "sim.study.runner",
    "run": "sim.engine.run",
    "run_study": "sim.study.runner",
}


def __getattr__(name: str) -> Any:
    if name in _HOMES:
        from importlib import import_module

        return getattr(import_module(_HOMES[name]), name)
    raise AttributeError(f"module 'sim' has no attribute {name!r}")
