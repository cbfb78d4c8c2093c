"""Plots of runs and studies in a common style, such as `sim.plots.latency(run)`.

Each function returns a Matplotlib figure. `Result.plot` draws the same plots by name, as well as
plots of a study's metrics, and `Result.plot_data` returns their data.
"""

from __future__ import annotations

from inspect import cleandoc
from typing import TYPE_CHECKING, Protocol

from sim.plots.attacks import attackers_weight, block_tree, owned_share
from sim.plots.catalogue import RUN_PLOTS, plot_of
from sim.plots.notebook import log_axis, shade, use_notebook_style
from sim.plots.prices import attack_prices
from sim.plots.protocol_slowdowns import slowdowns
from sim.plots.study import draw_indices
from sim.record.folder.runs import Run

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

__all__ = [
    "agent_registry",
    "attack_prices",
    "attackers_weight",
    "block_tree",
    "consensus",
    "draw_indices",
    "events",
    "latency",
    "log_axis",
    "owned_share",
    "region_medians",
    "region_tails",
    "shade",
    "slowdowns",
    "stations",
    "throughput",
    "traffic",
    "use_notebook_style",
    "weights",
]

_ARGUMENTS = """

Args:
    run: The result of a run or a study.
    ax: Matplotlib axes to draw into. By default a new figure is created.
    point: The point of a sweep.
    replicate: The replicate of that point.

Raises:
    RunError: If the run has nothing to draw. The plot needs {needs}.
"""


class _PlotFunction(Protocol):
    def __call__(
        self, run: Run, ax: Axes | None = None, *, point: int = 0, replicate: int = 0
    ) -> Figure: ...


def _function(name: str) -> _PlotFunction:
    """Return the public function for one of `RUN_PLOTS`."""

    def plot(run: Run, ax: Axes | None = None, *, point: int = 0, replicate: int = 0) -> Figure:
        return plot_of(run, name, point, replicate).figure(ax)

    kind = RUN_PLOTS[name]
    plot.__name__ = plot.__qualname__ = name
    plot.__doc__ = cleandoc(kind.draw.__doc__ or "") + _ARGUMENTS.format(needs=kind.needs)
    return plot


agent_registry = _function("agent_registry")
consensus = _function("consensus")
events = _function("events")
latency = _function("latency")
region_medians = _function("region_medians")
region_tails = _function("region_tails")
stations = _function("stations")
throughput = _function("throughput")
traffic = _function("traffic")
weights = _function("weights")


def __dir__() -> list[str]:
    return __all__
