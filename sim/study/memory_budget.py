"""Decide how many replicates fit into the free memory of this machine at once."""

from __future__ import annotations

from collections.abc import Sequence

from sim.cgroups import within_free_memory
from sim.scenario.model import Scenario
from sim.scenario.notes.estimate import least_memory_bytes

OVER_LEAST = 5.0
"""The assumed ratio of a run's memory to its lower bound, until a run has been measured.
`scenarios/million_agents.yaml` takes 946 MiB, of which the process and the agents' columns are 210.
"""


def available_memory_bytes() -> int:
    """Return the free memory of this machine, or of its container or batch job if that is less."""
    import psutil  # type: ignore[import-untyped]

    return within_free_memory(psutil.virtual_memory().available)


class MemoryBudget:
    """The number of replicates that fit into memory, first estimated and later measured.

    The budget learns the ratio of the memory that a replicate took to the lower bound for its
    scenario, so that the small points of a sweep predict the large ones.
    """

    def __init__(self, scenarios: Sequence[Scenario], available_bytes: int) -> None:
        self.least_bytes = max(least_memory_bytes(scenario) for scenario in scenarios)
        self.available_bytes = available_bytes
        self._ratio = 0.0

    def saw(self, scenario: Scenario, peak_bytes: int) -> None:
        """Record the memory that a replicate's process took."""
        self._ratio = max(self._ratio, peak_bytes / least_memory_bytes(scenario))

    def units(self) -> int:
        """Return how many replicates fit now; at least one, which may then fail by itself."""
        each = self.least_bytes * (self._ratio or OVER_LEAST)
        return max(1, int(self.available_bytes / each))

    def most(self) -> int:
        """Return how many replicates could ever fit."""
        return max(1, self.available_bytes // self.least_bytes)
