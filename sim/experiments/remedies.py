"""Try each of the usual remedies for a retry storm on one scenario."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.engine.probe import Probe
from sim.plots.style import FAINT, SERIES, literal, new_figure, style
from sim.record.metrics.per_second import service_per_second
from sim.scenario.loading.load import from_values, scenario_of
from sim.scenario.model import Scenario
from sim.settings.fields import to_plain

if TYPE_CHECKING:
    from matplotlib.figure import Figure

REMEDIES: Mapping[str, Mapping[str, Any]] = {
    "no remedy": {},
    "steeper backoff": {"agents.retries.backoff": 4},
    "jitter": {"agents.retries.jitter": "20 s"},
    "retry budget": {"agents.retries.budget": {"ratio": "10 %", "burst": 1}},
    "deadline propagation": {"agents.retries.deadline_propagation": True},
    "short queues": {"agents.ingress.queue": 2_000},
}
_COLUMNS = 3


def measure_remedies(
    scenario: Scenario | str | Path = "retry_storm",
    remedies: Mapping[str, Mapping[str, Any]] | None = None,
) -> pl.DataFrame:
    """Run a scenario once per retry-storm mitigation, and return per-second request counts.

    Args:
        scenario: A scenario with agents and no sweep, as an object, a path or a name.
        remedies: Maps each mitigation's name to the settings it changes, such as
            `{"one retry": {"agents.retries.limit": 1}}`. The default compares no mitigation,
            steeper backoff, jitter, a retry budget, deadline propagation and short queues.

    Returns:
        One row per `remedy` and `second`, counting the honest requests `offered`, `served` within
        `request_deadline`, `retried`, `lost`, and still `waiting` at the end of that second.

    Raises:
        ValueError: The scenario has no agents or has a sweep, or a mitigation is invalid.
    """
    loaded = scenario_of(scenario)
    if loaded.agents is None or loaded.sweep is not None:
        raise ValueError("expected a scenario with agents and no sweep")
    loaded = replace(loaded, record=replace(loaded.record, window=None, step_ns=None))
    variants = {
        name: from_values(to_plain(loaded), keys) for name, keys in (remedies or REMEDIES).items()
    }
    frames = []
    for name, variant in variants.items():
        seconds = service_per_second(Probe(variant).run().tables, variant.deadline_ns)
        frames.append(seconds.select(pl.lit(name).alias("remedy"), pl.all()))
    return pl.concat(frames)


@style()
def plot_remedies(data: pl.DataFrame) -> Figure:
    """Plot new requests, retries and requests served within the deadline, for each mitigation.

    Args:
        data: The result of `measure_remedies`.
    """
    parts = data.partition_by("remedy")
    columns = min(len(parts), _COLUMNS)
    rows = -(-len(parts) // columns)
    size = (0.6 + 2.6 * columns, 0.8 + 1.9 * rows)
    figure, axes = new_figure("one run each", rows, columns, size, sharex=True, sharey=True)
    lines = (
        ("offered", "new requests", FAINT),
        ("retried", "retries", SERIES[1]),
        ("served", "served within deadline", SERIES[0]),
    )
    for axis, part in zip(axes, parts, strict=False):
        for column, label, colour in lines:
            axis.plot(part["second"] + 0.5, part[column] / 1000, color=colour, label=label)
        axis.set_title(literal(part["remedy"][0].replace("no remedy", "no mitigation")))
    for axis in axes[::columns]:
        axis.set_ylabel("thousands per second")
    for axis in axes[-columns:]:
        axis.set_xlabel("simulated time (s)")
    figure.legend(*axes[0].get_legend_handles_labels(), loc="outside upper center", ncols=3)
    return figure
