"""The properties of the network itself that can stop a chain: its parts, and its slow paths.

No fault is needed for either. The times here are rough, and only choose what is tested.
"""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np

from sim.analysis.diagnosis.causes import (
    CONGESTION_CONTROL,
    DOWNLINK,
    FLOW_LIMIT,
    GRAPH,
    KEY_SERVICE,
    PATH_LIMITS,
    SEND_BUFFER,
    SLOW_START,
    TUNNELS,
    UPLINK,
    Cause,
)
from sim.analysis.diagnosis.course import RunCourse
from sim.analysis.formatting import DIGITS, time_text
from sim.analysis.results import metric_of
from sim.engine.stations.servers import Servers
from sim.scenario.geography import parts_of
from sim.scenario.notes.data_notes import parts_text
from sim.scenario.sizing import cloud_links
from sim.settings.quantities import BANDWIDTH, SIZE
from sim.world.network.stations import serialisation_ns

_STEPS_PER_VIEW = 4
"""A path is slow if this many crossings outlast the view timer. A view needs two or three."""


def network_suspects(course: RunCourse, block_bytes: int, proposer: int) -> dict[Cause, str]:
    """Return the network limits that may stop blocks of a size, the likeliest first.

    Each comes with a clause that describes it.
    `proposer` sent the first block that was held up, and is -1 if that is unknown.
    """
    found: dict[Cause, str] = {}
    if course.graph is not None and len(parts := parts_of(course.graph)) > 1:
        found[GRAPH] = parts_text(course.graph, parts)
    found |= _slow_signing(course)
    size = SIZE.approximate(block_bytes, DIGITS)
    block = f"the largest block, of {size}," if block_bytes else "a message"
    timer_ns = course.recorded.timer_ns
    for time_ns, cause, way in sorted(_crossings(course, block_bytes, proposer), reverse=True):
        # Slow start adds a few round trips to every large block, which a slower limit hides.
        if _STEPS_PER_VIEW * time_ns > timer_ns and not (found and cause == SLOW_START):
            found.setdefault(cause, f"{block} needed {time_text(time_ns)} {way}")
    return found


def _slow_signing(course: RunCourse) -> dict[Cause, str]:
    """Return the key service if it is slow throughout the run, as behind a used-up quota."""
    measure = metric_of("signature_mean").measure
    mean_ns = measure and measure(course.recorded.table)
    if mean_ns is None or _STEPS_PER_VIEW * mean_ns <= course.recorded.timer_ns:
        return {}
    return {KEY_SERVICE: f"a signature waited {time_text(mean_ns)} on average for the key service"}


def _crossings(
    course: RunCourse, size_bytes: int, proposer: int
) -> Iterator[tuple[int, Cause, str]]:
    """Yield the time that a block takes at each limit of the network, and words for that way."""
    scenario = course.scenario

    def at(bits_per_s: int, cause: Cause, way: str, copies: int = 1) -> tuple[int, Cause, str]:
        time_ns = serialisation_ns(copies * size_bytes, bits_per_s)
        return time_ns, cause, way.format(BANDWIDTH.approximate(bits_per_s, DIGITS))

    yield at(scenario.network.flow_limit_bits_per_s, FLOW_LIMIT, "on a flow of {}")
    servers = Servers(scenario)
    lanes = [servers.bits_per_s("uplink", "consensus", n) for n in range(len(servers.hardware))]
    sending = lanes[proposer] if 0 <= proposer < len(lanes) else max(lanes)
    peers = int(course.edges.sum(axis=1).max()) - 1
    yield at(sending, UPLINK, "to reach all peers over an uplink with {} for consensus", peers)
    yield at(min(lanes), DOWNLINK, "on a downlink with {} for consensus")
    limits = course.tables.flow_bits_per_s
    if limits is not None and limits.any():
        yield at(int(limits[limits > 0].min()), PATH_LIMITS, "on a path of {}")
    for link in cloud_links(scenario, course.regions):
        # A leader's copies pass a link if it carries traffic from the leader's region.
        leaders = {source for source, _ in link.pairs}
        behind = [[to for at, to in link.pairs if at == source] for source in leaders]
        copies = max(sum(map(course.regions.count, targets)) for targets in behind)
        yield at(link.bits_per_s, TUNNELS, "to reach the validators behind a tunnel of {}", copies)
    if course.graph is not None:
        yield _across_graph_ns(course, size_bytes), GRAPH, "to cross the peer graph"
    yield from _behind_windows(course, size_bytes)


def _behind_windows(course: RunCourse, size_bytes: int) -> Iterator[tuple[int, Cause, str]]:
    """Yield the time for which each kind of congestion window holds a block on the longest path."""
    stated = course.scenario.network.connections
    if stated is None:
        return
    trip_ns = int((course.delays_ns + course.delays_ns.T).max())
    if stated.slow_start is not None:
        new = stated.new_connection()
        yield new.send(0, size_bytes, trip_ns, 0), SLOW_START, "on a connection in slow start"
    if window_bytes := stated.congestion_window_bytes(int(course.tables.loss_ppb.max()), trip_ns):
        time_ns = size_bytes // window_bytes * trip_ns
        yield time_ns, CONGESTION_CONTROL, "on a connection whose rate is limited by loss"
    if window_bytes := stated.send_buffer_bytes:
        yield size_bytes // window_bytes * trip_ns, SEND_BUFFER, "through a send buffer"


def _across_graph_ns(course: RunCourse, size_bytes: int) -> int:
    """Return the longest time from one peer to another, by the edges' delays and bandwidths."""
    from scipy.sparse.csgraph import shortest_path

    assert course.graph is not None
    hops_ns = np.zeros(course.edges.shape)
    for sender, receiver, edge in course.graph.edges.data():
        delay_ns = edge.get("delay_ns", course.delays_ns[sender, receiver])
        sending_ns = serialisation_ns(size_bytes, edge["bits_per_s"]) if "bits_per_s" in edge else 0
        hops_ns[sender, receiver] = max(1, delay_ns + sending_ns)
    paths_ns = shortest_path(hops_ns)
    return int(paths_ns[np.isfinite(paths_ns)].max())
