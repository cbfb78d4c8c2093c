"""Set up the replication and recovery of regions from a scenario's `clouds` section."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from sim.engine.events.event_queue import EventQueue
from sim.engine.faults.injector import FaultInjector
from sim.engine.links.access import downlink_of, links_of
from sim.engine.network import ResolvedNetwork
from sim.engine.recording.chain_rows import ChainRows
from sim.engine.standby.failover import Standby
from sim.engine.standby.replication import HighWaterMarks, Pair, Replication, piece_bytes
from sim.engine.transport.transport import Transport
from sim.record.tables.recorder import Sink
from sim.scenario.model import Scenario
from sim.world.cloud.replication import ReplicatedRecord, Stream


def pairs_of(scenario: Scenario, sites: Sequence[str], queue: EventQueue) -> list[Pair]:
    """Return each region that has a standby site. `sites` gives each validator's region."""
    if scenario.clouds is None:
        return []
    recovery = scenario.clouds.recovery
    network = scenario.network
    size = piece_bytes(recovery.stream_bits_per_s)
    downlinks = {
        site: downlink_of(links_of(queue, network.bandwidth_bits_per_s, network)[1].consensus)
        for site in recovery.sites.values()
    }
    found = []
    # A pair's number seeds its draws, so it must not depend on the order of the keys in a file.
    regions = [region for region in dict.fromkeys(sites) if region in recovery.sites]
    for number, region in enumerate(regions):
        site = recovery.sites[region]
        members = tuple(node for node, home in enumerate(sites) if home == region)
        first = ReplicatedRecord(0, 1, HighWaterMarks(0, (None,) * len(members)))
        found.append(
            Pair(
                region=region,
                site=site,
                members=members,
                host=list(sites).index(site),
                number=number,
                stream=Stream(size, first),
                downlink=downlinks[site],
            )
        )
    return found


def open_standby(
    resolved: ResolvedNetwork,
    injector: FaultInjector,
    transport: Transport,
    observer: ChainRows,
    healed: Callable[[int], None],
    sink: Sink,
) -> Standby | None:
    """Start the replication and recovery of a run; return None if no region has a standby site."""
    scenario = resolved.scenario
    pairs = pairs_of(scenario, resolved.regions, resolved.env.queue)
    if not pairs or scenario.clouds is None:
        return None
    clouds = scenario.clouds
    replication = Replication(resolved, pairs, transport, clouds, sink)
    standby = Standby(resolved, replication, clouds, injector, transport, observer, healed, sink)
    injector.on_fault.append(standby.on_fault)
    observer.first_commits.append(standby.on_commit)
    replication.start()
    standby.start()
    return standby
