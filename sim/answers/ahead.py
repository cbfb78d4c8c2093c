"""Begin the studies that a search expects to need, on the workers that it would leave idle.

The search itself stays sequential, and sees only the studies that it asks for. Its answer therefore
does not depend on the number of workers. A study that is begun ahead lies in a folder of its own
until the search asks for it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path

from sim.record.folder.naming import folder_name, point_latest
from sim.record.folder.runs import Run, open_run
from sim.scenario.model import Scenario
from sim.study.schedule import StudyProgress
from sim.study.side_by_side import QueuedStudy, StudyQueue

AHEAD = "ahead"
"""The subfolder of a search that holds the studies for which it has not asked yet."""


def move_study(run: Run, own: Path) -> Run:
    """Move a study that was begun ahead to the folder `own`, and return it there."""
    own.mkdir(parents=True, exist_ok=True)
    point_latest(path := run.path.rename(own / run.path.name))
    return open_run(path)


class StudiesAhead:
    """The studies of one search on a queue. `stored` finds a scenario's study in a folder."""

    def __init__(
        self, queue: StudyQueue, search: Path, stored: Callable[[Path, Scenario], Run | None]
    ) -> None:
        self.queue = queue
        self._out = search / AHEAD
        self._stored = stored
        self._studies: dict[str, QueuedStudy] = {}

    def expect(self, scenarios: Sequence[Scenario]) -> None:
        """Work on the studies of these scenarios, in this order, and on no others."""
        self.queue.want([self._queued_study(scenario) for scenario in scenarios])

    def take(
        self,
        scenario: Scenario,
        own: Path,
        begun: Run | None,
        progress: Callable[[StudyProgress], None],
        is_late: Callable[[], bool],
    ) -> Run | None:
        """Wait for a study and return it in the folder `own`, where it may have been `begun`.

        It is unfinished, or None, if the search `is_late` before it ends.
        """
        study = self._queued_study(scenario)
        if begun is not None:
            study = QueuedStudy(scenario, own.parent, begun)
        self.queue.finish(study, progress, is_late)
        if study.run is not None and study.run.path.parent != own:
            study.run = move_study(study.run, own)
        return study.run

    def _queued_study(self, scenario: Scenario) -> QueuedStudy:
        """Return the cached queue entry for a scenario, reusing its stored run if there is one."""
        digest = scenario.digest
        if digest not in self._studies:
            run = self._stored(self._out / folder_name(scenario.name), scenario)
            is_complete = run is not None and run.state == "complete"
            self._studies[digest] = QueuedStudy(scenario, self._out, run, is_complete)
        return self._studies[digest]
