"""One replicate of a stored run, with the series that figures and reports need."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

import numpy as np
import polars as pl

from sim.analysis.formatting import thousands
from sim.analysis.stats.intervals import F64
from sim.protocol.units import SECOND_NS
from sim.scenario.model import Scenario
from sim.settings.quantities import DURATION

if TYPE_CHECKING:
    from matplotlib.axes import Axes

    from sim.record.runs import Run

_MOST_STEPS = 900
_TIME_UNITS = ((4 * 3_600, "h", 3_600), (_MOST_STEPS, "min", 60), (0, "s", 1))
"""For runs of more than so many seconds: the unit of time, and its length in seconds."""


@dataclass(frozen=True, slots=True, eq=False)
class RunData:
    """One replicate of a run: its tables and its scenario, as figures need them."""

    run: Run
    scenario: Scenario
    point: int = 0
    replicate: int = 0

    def table(self, name: str) -> pl.LazyFrame:
        """Return a table's rows; RunError where the run's detail does not keep it."""
        return self.run.table(name, point=self.point, replicate=self.replicate)

    def has(self, name: str) -> bool:
        """Return True if a table is kept and has rows."""
        return name in self.run.tables() and bool(self.table(name).head(1).collect().height)

    @property
    def seconds(self) -> int:
        """Whole seconds of simulated time."""
        return -(-self.scenario.duration_ns // SECOND_NS)

    @property
    def caption(self) -> str:
        """What every figure of the replicate states."""
        return f"{self.scenario.name}: seed {self.scenario.seed}, replicate {self.replicate}"

    @property
    def edges(self) -> F64:
        """The seconds between which curves show means: each, or whole minutes in a long run."""
        step = self.scenario.record.step_s
        if self.seconds > _MOST_STEPS * step:
            step *= -(-60 // step)
        return np.append(np.arange(0.0, self.seconds, step), self.seconds)

    @property
    def step_name(self) -> str:
        """What a row of sums covers, in a text: the busiest "second", or "5 min"."""
        step_s = min(self.scenario.record.step_s, self.seconds)
        return "second" if step_s == 1 else DURATION.format(step_s * SECOND_NS)

    def by_second(self, rows: pl.DataFrame, column: str) -> F64:
        """Return a column's mean a second between the `edges`, 0 where there are no rows."""
        edges = self.edges
        totals = np.zeros(len(edges) - 1)
        np.add.at(totals, rows["second"].to_numpy() // int(edges[1]), rows[column].to_numpy())
        return totals / np.diff(edges)

    def time_axis(self, axis: Axes, note: str = "") -> None:
        """Label an axis that is drawn in seconds: in minutes or hours, if the run is long."""
        from matplotlib.ticker import MaxNLocator

        _, unit, size = next(each for each in _TIME_UNITS if self.seconds > each[0])
        if size > 1:
            ticks = MaxNLocator(8, steps=[1, 2, 3, 5, 10]).tick_values(0, self.seconds / size)
            axis.set_xticks([tick * size for tick in ticks], map(thousands, ticks))
        axis.set(xlim=(0, self.seconds), xlabel=f"simulated time ({unit}){note}")
