"""One replicate of a stored run, with its tables, its scenario and the time steps of its plots."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

import numpy as np
import polars as pl

from sim.analysis.formatting import thousands
from sim.analysis.frames import check_place
from sim.analysis.results import stored_scenario
from sim.analysis.stats.intervals import F64
from sim.protocol.units import SECOND_NS
from sim.record.folder.runs import Run
from sim.scenario.model import Scenario
from sim.settings.quantities import DURATION

if TYPE_CHECKING:
    from matplotlib.axes import Axes

_MOST_STEPS = 900
"""A curve over time with more steps than this shows means over whole minutes."""
_TIME_UNITS = ((4 * 3_600, "h", 3_600), (_MOST_STEPS, "min", 60), (0, "s", 1))
"""For runs of more than so many seconds: the unit of time, and its length in seconds."""


@dataclass(frozen=True, slots=True, eq=False)
class RunData:
    """One replicate of a run. `scenario` is the scenario of its point."""

    run: Run
    scenario: Scenario
    point: int = 0
    replicate: int = 0

    @classmethod
    def of(cls, run: Run | RunData, point: int = 0, replicate: int = 0) -> RunData:
        """Return a replicate of a run; raises RunError if the run does not have it.

        The scenario of an interrupted replicate ends where the replicate did, so that the time
        which was not simulated does not appear as an outage. A `RunData` is returned unchanged.
        """
        if isinstance(run, RunData):
            return run
        check_place(run, point, replicate)
        scenario = stored_scenario(run).points()[point].scenario
        stored = run.stored_result(point, replicate)
        if stored is not None and 0 < stored.result.simulated_ns < scenario.duration_ns:
            scenario = replace(scenario, duration_ns=stored.result.simulated_ns)
        return cls(run, scenario, point, replicate)

    def table(self, name: str) -> pl.LazyFrame:
        """Return the rows of a table. Raises RunError if the run did not record it."""
        return self.run.table(name, point=self.point, replicate=self.replicate)

    def has(self, name: str) -> bool:
        """Return True if a table was recorded and has rows."""
        return name in self.run.tables() and bool(self.table(name).head(1).collect().height)

    @property
    def seconds(self) -> int:
        """The simulated time in seconds, rounded up."""
        return -(-self.scenario.duration_ns // SECOND_NS)

    @property
    def caption(self) -> str:
        """The scenario, seed, point and replicate, which every figure states."""
        point = f", point {self.point}" if len(self.run.settings) > 1 else ""
        return f"{self.scenario.name}: seed {self.scenario.seed}{point}, replicate {self.replicate}"

    @property
    def step_s(self) -> int:
        """The seconds that one step of a curve covers: a recorded step, or whole minutes."""
        step = self.scenario.record.step_s
        return step * -(-60 // step) if self.seconds > _MOST_STEPS * step else step

    @property
    def edges(self) -> F64:
        """The times in seconds between which curves show means. The last step may be shorter."""
        starts = np.arange(0.0, self.seconds, self.step_s)
        return np.append(starts, self.scenario.duration_ns / SECOND_NS)

    @property
    def step_name(self) -> str:
        """The time that a recorded row covers, for a sentence: `second`, or `5 min`."""
        step_s = min(self.scenario.record.step_s, self.seconds)
        return "second" if step_s == 1 else DURATION.format(step_s * SECOND_NS)

    def by_second(self, rows: pl.DataFrame, column: str) -> F64:
        """Return the mean of a column per second between the `edges`; 0 where there are no rows."""
        edges = self.edges
        totals = np.zeros(len(edges) - 1)
        np.add.at(totals, rows["second"].to_numpy() // self.step_s, rows[column].to_numpy())
        return totals / np.diff(edges)

    def time_axis(self, axis: Axes, note: str = "") -> None:
        """Label an x axis whose values are seconds. A long run is labelled in minutes or hours."""
        from matplotlib.ticker import MaxNLocator

        _, unit, size = next(each for each in _TIME_UNITS if self.seconds > each[0])
        if size > 1:
            ticks = MaxNLocator(8, steps=[1, 2, 3, 5, 10]).tick_values(0, self.seconds / size)
            axis.set_xticks([tick * size for tick in ticks], map(thousands, ticks))
        clock = "real" if self.run.is_collected else "simulated"
        axis.set(xlim=(0, self.edges[-1]), xlabel=f"{clock} time ({unit}){note}")
