"""creto-sim simulates Byzantine-fault-tolerant networks of validators and a million agents.

Build a scenario with `load_scenario`, run it with `run` or `sweep`, and read the `Result`:

>>> import sim
>>> net = sim.load_scenario({"duration": "2 s", "validators": {"count": 4}})
>>> run = sim.run(net)
>>> run.verdict
'met'
>>> figure = run.plot("latency")

Each name is imported when it is first used, so `import sim` is quick.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any

from sim.compiled.finder import install as _install_compiled
from sim.moved import install as _install_moved

if TYPE_CHECKING:
    from sim import experiments, plots
    from sim.analysis.compare import Comparison
    from sim.api import stats
    from sim.api.cost import Bill, cost
    from sim.api.curves import Curves, Fit, curve, fit
    from sim.api.folders import open as open
    from sim.api.folders import report, resume
    from sim.api.places import regions
    from sim.api.planning import Plan, open_plan, plan
    from sim.api.processes import Network
    from sim.api.resilience import Resilience, resilience
    from sim.api.results import (
        Result,
        compare,
        diagnosis,
        frame,
        means,
        open_run,
        plot,
        plot_data,
        save_plots,
        timeline,
        view,
    )
    from sim.api.running import Interrupted, resume_study, run, run_study, sweep
    from sim.api.scenarios import Scenario, load_scenario
    from sim.docs.lookup import explain
    from sim.record.folder.runs import RunError
    from sim.search.answer import Answer
    from sim.search.capacity.search import Capacity, capacity, open_capacity
    from sim.search.explore.flaws import flaws
    from sim.search.explore.portfolio import Explored, explore
    from sim.search.stored import StoredAnswer
    from sim.search.worst.prices.table import price_attacks
    from sim.search.worst.search import Worst, worst
    from sim.settings.errors import ScenarioErrors
    from sim.settings.quantities import Share
    from sim.study.runner import WorkerPool

# `open` is left out, so that `from sim import *` does not hide the built-in function.
__all__ = [
    "Answer",
    "Bill",
    "Capacity",
    "Comparison",
    "Curves",
    "Explored",
    "Fit",
    "Interrupted",
    "Network",
    "Plan",
    "Resilience",
    "Result",
    "RunError",
    "Scenario",
    "ScenarioErrors",
    "Share",
    "StoredAnswer",
    "WorkerPool",
    "Worst",
    "__version__",
    "capacity",
    "compare",
    "cost",
    "curve",
    "diagnosis",
    "experiments",
    "explain",
    "explore",
    "fit",
    "flaws",
    "frame",
    "load_scenario",
    "means",
    "open_capacity",
    "open_plan",
    "open_run",
    "plan",
    "plot",
    "plot_data",
    "plots",
    "price_attacks",
    "regions",
    "report",
    "resilience",
    "resume",
    "resume_study",
    "run",
    "run_study",
    "save_plots",
    "stats",
    "sweep",
    "timeline",
    "view",
    "worst",
]
__version__ = "0.1.0"

_install_compiled()
_install_moved()

_MODULES = {"experiments": "sim.experiments", "plots": "sim.plots", "stats": "sim.api.stats"}
_HOMES = {
    "sim.analysis.compare": ("Comparison",),
    "sim.api.checks": ("replay", "verify"),
    "sim.api.cost": ("Bill", "cost"),
    "sim.api.experiments": (
        *("baselines", "dht", "phase", "published", "recovery", "run_live", "targets"),
    ),
    "sim.api.folders": ("open", "report", "resume"),
    "sim.search.stored": ("StoredAnswer",),
    "sim.search.answer": ("Answer",),
    "sim.search.fuzz.campaign": ("fuzz",),
    "sim.search.fuzz.shrink": ("shrink",),
    "sim.api.curves": ("Curves", "Fit", "curve", "fit"),
    "sim.api.places": ("regions",),
    "sim.api.planning": ("Plan", "open_plan", "plan"),
    "sim.api.processes": ("Network",),
    "sim.api.resilience": ("Resilience", "resilience"),
    "sim.api.results": (
        *("Result", "compare", "diagnosis", "frame", "means", "open_run"),
        *("plot", "plot_data", "save_plots", "timeline", "view"),
    ),
    "sim.api.running": ("Interrupted", "resume_study", "run", "run_study", "sweep"),
    "sim.api.scenarios": ("Scenario", "load_scenario"),
    "sim.docs.lookup": ("explain",),
    "sim.record.folder.runs": ("RunError",),
    "sim.search.capacity.search": ("Capacity", "capacity", "open_capacity"),
    "sim.search.explore.portfolio": ("Explored", "explore"),
    "sim.search.explore.flaws": ("flaws",),
    "sim.search.worst.prices.table": ("price_attacks",),
    "sim.search.worst.search": ("Worst", "worst"),
    "sim.settings.errors": ("ScenarioErrors",),
    "sim.settings.quantities": ("Share",),
    "sim.study.runner": ("WorkerPool",),
}


def __getattr__(name: str) -> Any:
    if name in _MODULES:
        return import_module(_MODULES[name])
    for home, names in _HOMES.items():
        if name in names:
            return getattr(import_module(home), name)
    raise AttributeError(f"module 'sim' has no attribute {name!r}")


def __dir__() -> list[str]:
    return [*__all__, "open"]
