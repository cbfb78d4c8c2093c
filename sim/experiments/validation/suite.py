"""Run all comparisons with theory and published results, and draw them by topic."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

import polars as pl

from sim.experiments.examples import example
from sim.experiments.validation import components, plots, systems

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

_TOPICS: dict[str, tuple[Callable[..., Figure], tuple[Callable[[], pl.DataFrame], ...]]] = {
    "queues": (plots.draw_waits, (components.stations, systems.gateways)),
    "delays": (plots.draw_delays, (components.delays,)),
    "races": (plots.draw_races, (components.races,)),
    "protocols": (plots.draw_steps, (systems.steps, systems.clique)),
    "attacks": (plots.draw_growth, (lambda: pl.read_parquet(example("growth.parquet")),)),
    "shortfalls": (plots.draw_shortfalls, (components.shortfalls,)),
    "registry": (plots.draw_registry, (components.registry,)),
}
"""For each topic, its figure and the measurements that the figure takes."""


def _check_topic(topic: str) -> str:
    """Return the topic unchanged, or raise ValueError if it is unknown."""
    if topic not in _TOPICS:
        raise ValueError(f"unknown topic {topic!r}; choose one of {', '.join(_TOPICS)}")
    return topic


def measure_validation(topics: Iterable[str] = tuple(_TOPICS)) -> pl.DataFrame:
    """Compare the simulator with closed-form and published results, in about half a minute.

    Args:
        topics: Any of "queues", "delays", "races", "protocols", "attacks", "shortfalls" and
            "registry". The "attacks" rows take minutes, so they are read from a shipped file.

    Returns:
        One row per comparison, with the `expected` value, the value `found` and its standard
        `error`. `validation_table` summarises them.
    """
    return pl.concat(
        measure().with_columns(topic=pl.lit(topic), series=pl.lit(number))
        for topic in [_check_topic(each) for each in topics]
        for number, measure in enumerate(_TOPICS[topic][1])
    )


def plot_validation(
    data: pl.DataFrame, topic: str | None = None, *, ax: Axes | None = None
) -> Figure:
    """Plot one topic from `measure_validation`, or the deviations of all comparisons.

    Args:
        data: The result of `measure_validation`.
        topic: The topic to plot. By default, all deviations are plotted in standard errors.
        ax: The axes to draw on. Not allowed with `topic`, because topics have several panels.
    """
    if topic is None:
        return plots.draw_all(data, ax=ax)
    rows = data.filter(topic=_check_topic(topic))
    if ax is not None or rows.is_empty():
        problem = "it has several panels and does not accept `ax`" if ax else "it was not measured"
        raise ValueError(f"cannot plot topic {topic!r}: {problem}")
    return _TOPICS[topic][0](*rows.partition_by("series"))
