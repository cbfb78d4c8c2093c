"""The figure of a capacity search: how busy stations get, where it holds and where it stops."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sim.plots.style import COLOURS, FAINT, new_figure, style
from sim.search.capacity.resources import WHOLE, amount_text
from sim.search.capacity.search import Capacity

if TYPE_CHECKING:
    from matplotlib.figure import Figure

_CLASSES = 6
"""Curves that stay apart; the classes nearest to saturation are drawn."""
_AXES = {
    "load": "load (times the scenario's)",
    "agents": "agents",
    "validators": "validators",
    "bandwidth": "bandwidth (Gbit/s)",
}


@style()
def draw(capacity: Capacity) -> Figure:
    """Draw sustained utilisation by class against the amount, with the limit between its bounds."""
    of = capacity.plan.of
    unit = {"load": WHOLE, "bandwidth": 10**9}.get(of, 1)
    trials = sorted((t for t in capacity.trials if not t.setting), key=lambda t: t.amount)
    top = capacity.at_limit or trials[0]
    caption = (
        f"seed {capacity.scenario.seed}, {len(trials)} trials of "
        f"{capacity.plan.duration_ns / 1e9:g} s, n = {capacity.plan.replicates} each"
    )
    figure, (axis,) = new_figure(caption, size=(7.2, 3.6))
    for colour, shown in zip(COLOURS, top.loads[:_CLASSES], strict=False):
        points = [
            (trial.amount / unit, load.sustained_ppm / 1e4)
            for trial in trials
            for load in trial.loads
            if load.name == shown.name
        ]
        label = shown.resource
        if capacity.confirmed and shown == capacity.bottleneck:
            label += f":\nbottleneck, {shown.where}"
        axis.plot(*zip(*points, strict=True), ".-", color=colour, label=label)
    axis.axhline(100, color=FAINT, linewidth=0.8)
    held, failed = capacity.bracket.held, capacity.bracket.failed
    for amount, words, colour in ((held, "holds", COLOURS[2]), (failed, "fails", COLOURS[1])):
        if amount is not None:
            label = f"{words}: {amount_text(of, amount)}"
            axis.axvline(amount / unit, color=colour, linestyle="--", lw=1, label=label)
    axis.set_ylim(bottom=0)
    axis.set(xscale="log", xlabel=_AXES[of], title=f"{capacity.scenario.title}: capacity")
    axis.set_ylabel("sustained utilisation\nat the busiest validator (%)")
    axis.xaxis.set_major_formatter(lambda value, _: f"{value:,.4g}")
    axis.xaxis.set_minor_formatter(lambda value, _: "")
    edges = {trials[0].amount, capacity.own, trials[-1].amount}
    axis.set_xticks(sorted(amount / unit for amount in edges))
    axis.set_xticks([trial.amount / unit for trial in trials], minor=True)
    figure.legend(loc="outside right upper")
    return figure
