"""Solve for the TCP window that gives a measured throughput.

A connection carries one window per round trip. That limits each validator by its distance from a
quorum, whereas the costs of a transaction limit all validators alike.
"""

from __future__ import annotations

from dataclasses import replace

from sim.answers.errors import Unworkable
from sim.protocol.units import SECOND_NS
from sim.scenario.geography import mean_round_trip_ns
from sim.scenario.loading.load import from_values
from sim.scenario.model import Scenario
from sim.search.curve.runs import CurveRuns
from sim.search.curve.testbeds import Testbed
from sim.settings.fields import to_plain
from sim.world.network.tcp import SEGMENT_BYTES

WINDOW = "window"
"""The name under which `clients.batches.tcp.max_window` is fitted."""
_ATTEMPTS = 5
_CLOSE = 0.03


def with_window(scenario: Scenario, size_bytes: int) -> Scenario:
    """Return a scenario whose connections have this largest window."""
    return from_values(to_plain(scenario), {"clients.batches.tcp.max_window": f"{size_bytes} B"})


def limit_window(testbed: Testbed, size_bytes: int | None) -> Testbed:
    """Return a testbed with this largest window, or unchanged if there is none."""
    if size_bytes is None:
        return testbed
    return replace(testbed, scenario=with_window(testbed.scenario, size_bytes))


def fitted_window(testbed: Testbed, runs: CurveRuns, replicates: int) -> int:
    """Return the window in bytes that gives the highest measured throughput. Raises Unworkable.

    The knee would be a poor guide: distant validators reach the limit first, so it is not sharp.
    """
    scenario = testbed.scenario
    clients = testbed.scenario.clients
    if clients is None or clients.batches is None or clients.batches.tcp is None:
        raise Unworkable("`window` applies only to TCP batches: set `clients.batches.tcp`")
    if testbed.knee is None:
        raise Unworkable("`window` matters only past the knee, which the measurements do not reach")
    peak = max(testbed.series.points, key=lambda point: point.committed)
    bytes_per_s = peak.committed * clients.size_bytes / scenario.validators.count
    homes = scenario.validators.placement.each(scenario.validators.count)
    size = bytes_per_s * mean_round_trip_ns(scenario.network, homes) / SECOND_NS
    errors: dict[int, float] = {}
    for _ in range(_ATTEMPTS):
        rounded = max(SEGMENT_BYTES, round(float(f"{size:.3g}")))
        limited = replace(limit_window(testbed, rounded), rows=(peak,))
        runs.complete([trace := limited.trace({}, replicates, to_knee=False)])
        ratio = max(trace.points[0].committed, 1) / peak.committed
        errors[rounded] = abs(ratio - 1)
        if errors[rounded] <= _CLOSE:
            break
        size /= min(max(ratio, 0.25), 4)
    return min(errors, key=errors.__getitem__)
