"""Draw the load of the agent registry in one replicate."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from sim.analysis.formatting import thousands
from sim.analysis.replicate import RunData
from sim.analysis.series import REGISTRY_EVENTS, registry_load
from sim.plots.style import COLOURS, SERIES, legend_beside, literal, new_figure, shorten_name, style
from sim.scenario.names import Names

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure


@style()
def registry(data: RunData, ax: Axes | None = None) -> Figure | None:
    """Plot the agent registry's reads, writes and failures per second, and its load by host."""
    rows = registry_load(data)
    if rows.is_empty():
        return None
    figure, (top, bottom) = new_figure(data.caption, 2, size=(4.7, 3.3), ax=ax)
    for (event, words), colour in zip(REGISTRY_EVENTS.items(), SERIES, strict=False):
        if len(rates := rows.filter(event=event)["per_s"]):
            top.stairs(rates, data.edges, baseline=None, color=colour, lw=1.3, label=words)
    highest = max(rows["per_s"].drop_nulls())
    top.set_yscale("symlog", linthresh=1)
    powers = range(len(str(int(highest * 4))))
    top.set(ylim=(0, highest * 4), yticks=[0, *(10**power for power in powers)])
    top.yaxis.set_major_formatter(thousands)
    top.minorticks_off()
    data.time_axis(top)
    top.set(ylabel="per second", title="Agent registry load")
    legend_beside(top)
    hosts = rows.drop_nulls("host")
    share = hosts["share_percent"].to_numpy()
    host = hosts["host"][0]
    who = shorten_name(Names(data.scenario).own(host)) or f"validator {host}"
    label = literal(f"busiest: {who},\n{share[0]:.2f} %")
    edges = np.arange(share.size + 1) + 0.5
    bottom.stairs(share, edges, fill=True, color=COLOURS[6], lw=0, label=label)
    bottom.axhline(100 / share.size, color=COLOURS[0], lw=0.8, linestyle="--", label="even split")
    bottom.set(xlabel="host, ranked by load", ylabel="operations (%)")
    bottom.locator_params(axis="x", integer=True)
    legend_beside(bottom)
    return figure
