"""The streams from regions to their standbys: where they go, and whether they can keep up.

Every region replicates the whole chain and its own `clouds.recovery.records` in one stream. These
are estimates from the scenario's load, since a run of seconds shows neither a backup nor a peak.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from sim.protocol.units import PPM
from sim.scenario.geography import network_tables
from sim.scenario.hardware import hardware_of
from sim.scenario.model import Scenario
from sim.scenario.names import place_text
from sim.scenario.sizing import expected_growth
from sim.settings.quantities import BANDWIDTH
from sim.world.network.regions import provider_of


class StandbyStream(NamedTuple):
    """What a region writes at its peak, and what its stream carries under the tightest `limit`."""

    region: str
    written_bits_per_s: float
    bits_per_s: int
    limit: str

    @property
    def used(self) -> float:
        """The share of the stream that is in use. Above 1, the standby keeps falling behind."""
        return self.written_bits_per_s / self.bits_per_s

    def __str__(self) -> str:
        written = BANDWIDTH.approximate(round(self.written_bits_per_s), 3)
        return (
            f"{place_text(self.region)} writes an estimated {written} at peak, but replication to "
            f"its standby is limited to {BANDWIDTH.approximate(self.bits_per_s, 3)} ({self.limit})"
        )


def standby_sites(scenario: Scenario) -> dict[str, str]:
    """Return the site of each region that has a standby: the named one, or else the likeliest."""
    if scenario.clouds is None or (recovery := scenario.clouds.recovery).standby == "none":
        return {}
    regions = tuple(dict.fromkeys(scenario.validators.regions()))
    return recovery.sites or {region: _likely_site(scenario, region, regions) for region in regions}


def standby_streams(scenario: Scenario) -> list[StandbyStream]:
    """Return the stream of each region that has a standby, the busiest first.

    A load that changes with time counts at its peak, and a passing spike does not count.
    """
    if scenario.clouds is None or not (sites := standby_sites(scenario)):
        return []
    written = 8 * expected_growth(replace(scenario, faults=()), at_peak=True).bytes_per_s
    written += max((each.rate_bits_per_s for each in scenario.clouds.recovery.records), default=0)
    streams = [
        StandbyStream(region, written, *min(_limits(scenario, region, site)))
        for region, site in sites.items()
    ]
    return sorted(streams, key=lambda stream: -stream.used)


def slow_streams(scenario: Scenario) -> list[StandbyStream]:
    """Return the streams that carry less than their regions write, the slowest first."""
    return [stream for stream in standby_streams(scenario) if stream.used > 1]


def _likely_site(scenario: Scenario, region: str, regions: Sequence[str]) -> str:
    """Return the nearest other region, of another provider if any, or "" if there is no other."""
    others = [each for each in regions if each != region]
    sites = [each for each in others if provider_of(each) != provider_of(region)] or others
    if not sites:
        return ""
    delays_ns = network_tables(scenario.network, (region, *sites)).median_ns[0, 1:]
    return sites[int(delays_ns.argmin())]


def _limits(scenario: Scenario, region: str, site: str) -> list[tuple[int, str]]:
    """Return each limit on a stream's rate, with the setting behind it."""
    assert scenario.clouds is not None
    network = scenario.network
    sender = hardware_of(network, scenario.validators)[scenario.validators.regions().index(region)]
    share_ppm = PPM if network.lanes == "shared" else network.consensus_share_ppm
    limits = [
        (scenario.clouds.recovery.stream_bits_per_s, "`clouds.recovery.stream`"),
        (sender.bandwidth_bits_per_s * share_ppm // PPM, "the sender's uplink for consensus"),
        (network.flow_limit_bits_per_s, "`network.flow_limit`"),
    ]
    if site and (tcp := network.connections) is not None:
        tables = network_tables(network, (region, site))
        limits.append((tcp.bits_per_s(tables, 0, 1), "`network.connections`"))
    if site and scenario.clouds.tunnels and provider_of(region) != provider_of(site):
        limits.append((scenario.clouds.tunnels.bandwidth_bits_per_s, "`clouds.tunnels`"))
    return limits
