"""The progress displays that commands use; they are defined in `sim.study.progress`."""

from sim.study.progress import (
    Pace,
    StudyStatus,
    live_line,
    run_progress,
    study_progress,
    time_left,
    with_elapsed,
)

__all__ = [
    "Pace",
    "StudyStatus",
    "live_line",
    "run_progress",
    "study_progress",
    "time_left",
    "with_elapsed",
]
