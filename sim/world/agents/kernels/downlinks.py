"""Pass batches of messages through a downlink, which they enter while they still leave an uplink.

The downlink is a station with one server, at which a batch arrives with its last bit. If the server
is idle then, it may have begun with the batch's first bit. On idle links a batch therefore takes
the time of the slower link, and not the sum of both.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from sim.protocol.units import PPM
from sim.world.agents.kernels.stations import arrive, start_job, start_waiting
from sim.world.agents.state import codes
from sim.world.kernels.events import SLOT, TIME_SHIFT, order_keys, prefetch_next
from sim.world.kernels.shared import inlined, noinline

NS_BITS = 8_000_000_000
"""Nanoseconds in a second times bits in a byte."""


@inlined
def wire_ns(bps: int, size: int) -> int:
    """Return the transmission time of `size` bytes on an unthrottled link."""
    return (size * NS_BITS + bps - 1) // bps


@inlined
def lead_ns(model: Any, leg: int, batch_row: Any, downlink: Any) -> int:
    """Return how long the faster of a batch's two links needs for it, at their present rates."""
    uplinks = model.relay_uplink if leg else model.uplink
    up_ppm = uplinks.state[batch_row.gateway].factor_ppm
    up_bps = model.link_bps[codes.UP + 2 * leg, batch_row.gateway]
    down_ns = np.int64(batch_row.work_ns)
    is_even = up_bps == model.link_bps[codes.DOWN + 2 * leg, batch_row.host]
    up_ns = down_ns if is_even else wire_ns(up_bps, np.int64(batch_row.size_bytes))
    return int(min(up_ns * up_ppm, down_ns * downlink.factor_ppm) // PPM)


@noinline
def receive(model: Any, leg: int, node: int, jobs: Any, completions: Any) -> int:
    """Simulate a downlink over one interval, as `stations.serve` does for other stations."""
    downlinks = model.relay_downlink if leg else model.downlink
    station = downlinks.state[node]
    free = downlinks.free_ns[node]
    row = model.batches.row
    down = model.down[node]
    order_keys(jobs, 0, len(jobs), row)
    n = 0
    for i in range(len(jobs)):
        prefetch_next(row, jobs, i)
        slot = jobs[i] & SLOT
        t = completions.t0 + (jobs[i] >> TIME_SHIFT)
        if station.waiting > 0 and not down:
            n = start_waiting(station, free, row, t, completions, n)
        if down or station.waiting > 0 or free[0] > t:
            n = arrive(station, free, row, jobs[i], down, completions, n)
            continue
        job = row[slot]
        job.arrival_ns = start_ns = max(free[0], t - lead_ns(model, leg, job, station))
        n = start_job(station, free, job, slot, start_ns, completions, n)
        job.arrival_ns = t
    if station.waiting > 0:
        n = start_waiting(station, free, row, completions.t1, completions, n)
    return n
