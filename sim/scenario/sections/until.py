"""The `until` section, which adds replicates until a confidence interval is narrow enough."""

from __future__ import annotations

from typing import Annotated

from sim.scenario.sections.checks import METRICS, MetricName, measured_name
from sim.settings.fields import Count, settings, share

LEAST_PILOT = 30
"""The fewest replicates before an interval is judged. With fewer, a variance that is small by luck
would stop the study too early (Law, "Simulation Modeling and Analysis", 5th ed., section 9.4.1)."""


@settings
class Until:
    """Add replicates to each point until the confidence interval of a metric's mean is narrow
    enough.

    The scenario's `replicates`, at least 30, are the pilot sample, which always runs.
    """

    metric: Annotated[str, MetricName(METRICS, "metric")]
    """Metric whose mean over replicates is estimated."""
    relative_width_ppm: Annotated[int, share("0.01 %", "100 %")]
    """Target width of the confidence interval, as a share of the mean. No more replicates are added
    once it is reached."""
    confidence_ppm: Annotated[int, share("50 %", "99.99 %")] = 950_000
    """Confidence level of the interval."""
    max_replicates: Annotated[int, Count(LEAST_PILOT, 10_000)]
    """Maximum number of replicates, even if the interval is still wider."""

    @property
    def summary_name(self) -> str:
        """The metric's name in `sim.record.metrics.summary`."""
        return measured_name(self.metric)
