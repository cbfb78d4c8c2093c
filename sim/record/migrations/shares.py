"""Restore the ranges of the shares served in time that releases up to 0.5 stored.

Those counted every request as late whose latency was in the bucket that holds the deadline.
"""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from sim.protocol.units import PPM
from sim.record.folder.errors import RunError
from sim.record.metrics.measures import SharedMetricData, in_time
from sim.record.migrations.runs import current_result
from sim.record.migrations.scenarios import stored_deadline_ns
from sim.settings.quantities import range_of
from sim.world.agents.kinds import GROUPS

if TYPE_CHECKING:
    from sim.record.folder.runs import Run

_SHARES = {
    "served_in_time_ppm": in_time(*GROUPS),
    **{f"{group}_served_in_time_ppm": in_time(group) for group in GROUPS},
}
_MOST_PPM: dict[tuple[Path, int, int], dict[str, int]] = {}
"""By run, point and replicate, because one command reads the results of a study several times."""


def with_share_ranges(run: Run, stored: dict[str, Any]) -> dict[str, Any]:
    """Return `current_result` of a replicate, with the range of each share that lacks it."""
    result = current_result(run.manifest, stored)
    metrics = result["metrics"]
    doubtful = [name for name in _SHARES if metrics.get(name) not in (None, PPM)]
    if "ranges" in stored or not doubtful:
        return result
    if (place := (run.path, result["point"], result["replicate"])) not in _MOST_PPM:
        _MOST_PPM[place] = _most_in_time_ppm(run, *place[1:], metrics["halted_since_ns"])
    for name in doubtful:
        most = _MOST_PPM[place].get(name, PPM)
        if name in result.get("at_most", ()):
            result["at_most"][name] = max(result["at_most"][name], most)
        elif most > metrics[name]:
            result["ranges"][name] = metrics[name], most
    return result


def _most_in_time_ppm(
    run: Run, point: int, replicate: int, halted_since_ns: int | None
) -> dict[str, int]:
    """Return the most that each share can be, or nothing if one of its tables is unreadable."""
    tables = partial(run.table, point=point, replicate=replicate)
    try:
        deadline_ns = stored_deadline_ns(run.path, dict(run.settings[point]))
        shared = SharedMetricData(tables, halted_since_ns, deadline_ns)
        shares = {name: figure.derive(shared) for name, figure in _SHARES.items()}
    except RunError:
        return {}  # The range then reaches 100 %, which is true whatever the tables held.
    return {name: int(range_of(ppm)[1]) for name, ppm in shares.items() if ppm is not None}
