"""Figures of the agents' registry in a run: what it was asked, what went wrong, who was busiest."""

from __future__ import annotations

from typing import TYPE_CHECKING

import numpy as np

from sim.analysis.directory import hot_hosts
from sim.analysis.formatting import thousands
from sim.analysis.replicate import RunData
from sim.plots.style import COLOURS, new_figure, style

if TYPE_CHECKING:
    from matplotlib.figure import Figure

EVENTS = {
    "read": "reads",
    "write": "writes",
    "limited": "registrations over a limit",
    "stale": "stale answers",
    "no_quorum": "no quorum",
    "lost_write": "lost writes",
}
"""The events that are drawn: requests served, then failures."""
_TICKS = (0, 10, 1_000, 100_000, 10_000_000, 1_000_000_000)


@style()
def registry(data: RunData) -> Figure | None:
    """Draw reads, writes and refusals of the registry a second, and its load by host.

    None where nobody asked it.
    """
    if not data.has("registry"):
        return None
    rows = data.table("registry").collect()
    hosts = hot_hosts(data.run, data.point, data.replicate, len(rows))
    if not hosts:
        return None
    figure, (top, bottom) = new_figure(data.caption, 2)
    for (event, words), colour in zip(EVENTS.items(), COLOURS, strict=False):
        counts = data.by_second(rows.filter(event=event), "count")
        if counts.any():
            top.stairs(counts, data.edges, baseline=None, color=colour, lw=1.3, label=words)
    top.set_yscale("symlog", linthresh=1)
    highest = top.get_ylim()[1] * 1_000
    top.set(ylim=(0, highest), yticks=[tick for tick in _TICKS if tick <= highest])
    top.yaxis.set_major_formatter(thousands)
    top.minorticks_off()
    data.time_axis(top)
    top.set_ylabel("a second")
    top.set_title("The registry, and its load by host")
    top.legend(loc="upper right", ncols=2, fontsize=6.5)
    share = np.array([host.share_ppm for host in hosts]) / 1e4
    bottom.bar(np.arange(1, share.size + 1), share, width=1.0, color=COLOURS[0], linewidth=0)
    bottom.axhline(100 / share.size, color=COLOURS[6], linewidth=0.8, linestyle="--")
    bottom.annotate(
        f"validator {hosts[0].node}: {share[0]:.2f} %; dashed: equal", (1, 1), (-4, -4),
        xycoords="axes fraction", textcoords="offset points", ha="right", va="top", fontsize=6.5,
    )  # fmt: skip
    bottom.set(ylim=(0, share[0] * 1.35), xlabel="host, by load", ylabel="operations (%)")
    bottom.locator_params(axis="x", integer=True)
    return figure
