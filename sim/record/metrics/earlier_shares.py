"""Restore the error of the shares served in time that earlier releases stored.

Those counted every request as late whose latency was in the bucket that holds the deadline.
"""

from __future__ import annotations

from dataclasses import replace
from functools import lru_cache, partial
from pathlib import Path

from sim.protocol.units import PPM
from sim.record.folder.runs import RunError, StoredResult, open_run
from sim.record.metrics.measures import SharedMetricData, in_time
from sim.scenario.loading.load import load_scenario
from sim.settings.errors import ScenarioErrors
from sim.settings.quantities import Between, estimated, range_of
from sim.world.agents.kinds import GROUPS

_SHARES = {
    "served_in_time_ppm": in_time(*GROUPS),
    **{f"{group}_served_in_time_ppm": in_time(group) for group in GROUPS},
}
_REPLICATES_KEPT = 10_000
"""One command reads the results of a study several times."""


def with_share_ranges(path: Path, stored: StoredResult) -> StoredResult:
    """Return a result of the run in `path`, with the range of each share that lacks it."""
    result = stored.result
    shares = {name: result.metrics.get(name) for name in _SHARES}
    doubtful = {name: ppm for name, ppm in shares.items() if ppm is not None and ppm < PPM}
    if stored.has_ranges or not doubtful:
        return stored
    halted_since_ns = result.metrics.get("halted_since_ns")
    most_ppm = _most_in_time_ppm(path, result.point, result.replicate, halted_since_ns)
    widened = {name: _up_to(ppm, most_ppm.get(name, PPM)) for name, ppm in doubtful.items()}
    return replace(stored, result=replace(result, metrics={**result.metrics, **widened}))


def _up_to(share_ppm: int, most_ppm: int) -> int:
    """Return a stored share with a range that reaches at least `most_ppm`."""
    if isinstance(share_ppm, Between):
        return Between(share_ppm, max(share_ppm.most, most_ppm))
    return estimated(share_ppm, share_ppm, max(share_ppm, most_ppm))


@lru_cache(_REPLICATES_KEPT)
def _most_in_time_ppm(
    path: Path, point: int, replicate: int, halted_since_ns: int | None
) -> dict[str, int]:
    """Return the most that each share can be; nothing if the run does not tell any more."""
    try:
        tables = partial(open_run(path).table, point=point, replicate=replicate)
        shared = SharedMetricData(tables, halted_since_ns, _deadlines_ns(path)[point])
        shares = {name: figure.derive(shared) for name, figure in _SHARES.items()}
    except (RunError, ScenarioErrors, OSError):
        return {}
    return {name: int(range_of(ppm)[1]) for name, ppm in shares.items() if ppm is not None}


@lru_cache(maxsize=1)
def _deadlines_ns(path: Path) -> list[int]:
    return [each.scenario.deadline_ns for each in load_scenario(path / "scenario.yaml").points()]
