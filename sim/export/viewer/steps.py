"""Choose the times at which the viewer shows the validators' states."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray

from sim.analysis.diagnosis.course import RunCourse
from sim.export.viewer.source import ReplicateWindow

MOST_CELLS = 300_000
"""The limit on validators times steps of time, which bounds the size of the page."""
MOST_STEPS = 2_000
_GOLDEN_RATIO = (1 + 5**0.5) / 2


def step_starts(
    source: ReplicateWindow, course: RunCourse, moments_ns: Sequence[int]
) -> NDArray[np.int64]:
    """Return the times at which a state or a weight changes, or a sample if there are too many.

    A sample includes `moments_ns`.
    """

    def inside(*times_ns: int) -> NDArray[np.int64]:
        found = np.unique(np.array(times_ns, np.int64))
        return found[(source.from_ns <= found) & (found < source.to_ns)]

    def sample(times_ns: NDArray[np.int64], most: int) -> NDArray[np.int64]:
        if len(times_ns) <= most:
            return times_ns
        # Even strides could miss a periodic fault, so the golden ratio spreads the sample.
        places = (np.arange(most - 1) * _GOLDEN_RATIO % 1 * len(times_ns)).astype(np.int64)
        return times_ns[[*places, -1]]

    levels = source.table("levels").select("time_ns").collect()["time_ns"]
    events = inside(*levels, *course.changes_ns(), *(at_ns for _, at_ns, _ in course.stops))
    epochs = inside(*source.epochs["started_ns"])
    most = max(20, min(MOST_STEPS, MOST_CELLS // course.size) // 2)
    if max(len(events), len(epochs)) > most:
        source.note(
            "States and weights change too often to show in full, so they are sampled. "
            "Narrow the window with --from and --to to see every change."
        )
    return inside(source.from_ns, *moments_ns, *sample(events, most), *sample(epochs, most))
