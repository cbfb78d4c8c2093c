"""The limit of a run, the resources that were full at each time, and the machine that it needs.

Every command that names a bottleneck quotes this module. It puts the findings of
`sim.engine.judging.limits` into words.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property

import polars as pl

from sim.analysis.diagnosis.causes import DHT_REFRESH
from sim.analysis.formatting import DIGITS, moment_text, number_text, plural, time_text
from sim.engine.judging.limits import ResourceLimits
from sim.engine.judging.machine_use import MachineUse
from sim.engine.judging.utilisation import (
    SATURATED_PPM,
    ClassLoad,
    limited_graph,
    machine_loads,
)
from sim.engine.stations.servers import LEADER, WHOLE, Servers
from sim.protocol.units import PPM, SECOND_NS
from sim.scenario.model import Scenario
from sim.settings.quantities import BANDWIDTH, SHARE, SIZE
from sim.world.cloud.settings import TUNNEL_BITS_PER_S

OF_EDGES = "individual peer links are reported only if overloaded"
_ROOM_PPM = 800_000
"""A link has room for a larger lane if less than this share of it is in use."""
NOTABLE_LINK_BITS_PER_S = TUNNEL_BITS_PER_S // 2
"""From this mean rate on, it matters that the link between clouds is unlimited. Less fits into the
smallest link that one would buy, a single VPN tunnel, even in bursts of twice the mean."""
_CLOUDS = {"aws": "AWS", "az": "Azure", "gcp": "Google Cloud"}


class RunLimits(ResourceLimits):
    """The limits of one replicate in words, and the machine that it needs."""

    @property
    def summary(self) -> str:
        """A clause that says what limits the run; empty if the run does not record that."""
        if (busiest := self.busiest) is None:
            return ""
        if (limit := self.limit) is not None and limit.lane == WHOLE and self.overload:
            return f"the bottleneck is the {limit.located}"  # `overload` has the figure.
        if limit is busiest:
            space = self._full_space if busiest.sustained_ppm < SATURATED_PPM else None
            full = f"the {space.resource} is full, and " if space else ""
            return f"{full}the bottleneck is the {self.described(busiest)}"
        if self._longest_full is None:
            used = f"{busiest.located}, at {busiest.sustained_ppm / 1e4:.1f} %"
            found = f"resource is saturated; the busiest is the {used}"
            if limited_graph(self.account.scenario) is not None:
                return f"{OF_EDGES}, and no other {found}"
            return f"no {found}"
        load, from_ns, to_ns = self._longest_full
        if limit is not None:
            return f"from {moment_text(from_ns)}, the bottleneck is the {self.described(limit)}"
        where = load.located if load.sustained_ppm >= SATURATED_PPM else load.resource
        return (
            f"no resource is saturated throughout, but the {where} is saturated from "
            f"{moment_text(from_ns)} to {time_text(to_ns)}"
        )

    def described(self, load: ClassLoad) -> str:
        """Describe one of the `loads`, with its lane's share if that and not the link limits it."""
        if load.lane == WHOLE and load.peak_ppm > max(PPM, 1.2 * load.sustained_ppm):
            peak = SHARE.approximate(load.peak_ppm, DIGITS)
            return f"{load.description} on average, and up to {peak}"
        remark = lane_remark(load, self.loads, self.account.scenario)
        return load.description + remark + self.maintenance_remark(load)

    def maintenance_remark(self, load: ClassLoad) -> str:
        """Return a clause for directory servers that mostly maintain a DHT, or else nothing."""
        if load.station != "shard":
            return ""
        tables = self.account.tables
        served = tables("stations").filter(pl.col("class") == "shard").select(pl.sum("served"))
        queries = tables("lookups").select(pl.sum("lookups"))
        requests, asked = (rows.collect().item() for rows in (served, queries))
        if requests <= 2 * asked:
            return ""
        return f"; most of their requests maintain the DHT ({DHT_REFRESH})"

    def full_between(self, from_ns: int, to_ns: int) -> list[ClassLoad]:
        """Return the kinds of resource that were saturated in a period, the busiest first.

        The tables count whole seconds. Those inside the period are used, or, if there is none,
        those that it touches.
        """
        first = -(-from_ns // SECOND_NS)
        end = to_ns // SECOND_NS
        if end <= first:
            first = from_ns // SECOND_NS
            end = -(-to_ns // SECOND_NS)
        loads = machine_loads(self.account, first, end) if self.account.ended_ns else []
        return [load for load in loads if load.sustained_ppm >= SATURATED_PPM]

    def series(self, most: int) -> list[tuple[str, list[float]]]:
        """Return the name and the utilisation in each recorded step of the busiest resources.

        A step lasts `account.step_s` seconds, and has the value of the validator that is busiest
        in it.
        """
        loads = machine_loads(self.account, 0) if self.account.ended_ns else []
        loads = [load for load in loads if load.has_series]
        found = []
        for load in sorted(loads, key=lambda load: -load.peak_ppm - load.sustained_ppm)[:most]:
            shares = self.account.series(load.station, load.lane)
            found.append((load.resource, shares if load.lane == WHOLE else _cap_shares(shares)))
        return found

    @cached_property
    def overload(self) -> str:
        """A clause about the `longest_overload`; empty if there is none."""
        if (longest := self.longest_overload) is None:
            return ""
        return with_effect(self.overload_text(longest), is_too_good=self.is_too_good)

    @property
    def unslowed_excess(self) -> float:
        """How many times its capacity the busiest resource did without slowing the run; or 1."""
        load = self.busiest
        if load is None or (load.station, load.node) in self.account.queued:
            return 1.0
        return max(1.0, load.sustained_ppm / PPM)

    @cached_property
    def unlimited(self) -> list[str]:
        """A sentence for each thing that the run relies on, and that the scenario does not limit.

        `needs` has the cores, the disk and the connections of a machine.
        """
        if not self.account.ended_ns:
            return []
        rate = self.account.between_clouds_bits_per_s(self.first)
        if rate < NOTABLE_LINK_BITS_PER_S:
            return []
        return [unlimited_link(self.account.scenario, rate)]

    @cached_property
    def needed(self) -> MachineUse | None:
        """The most that any validator uses of each part of its machine; None if not recorded."""
        uses = self.account.machines(self.first).values() if self.account.ended_ns else ()
        if not any(use.sent_bits_per_s for use in uses):
            return None
        return MachineUse._make(map(max, zip(*uses, strict=True)))

    @property
    def needs(self) -> str:
        """The least that a machine must sustain to be any validator; empty if not recorded."""
        if (use := self.needed) is None:
            return ""
        sent, received = (BANDWIDTH.approximate(round(rate), DIGITS) for rate in use[:2])
        written = SIZE.approximate(round(use.written_bytes_per_s), DIGITS)
        cores = f"{number_text(use.cores, 2)} cores" if use.cores >= 0.1 else "1 core"
        leads = any(load.name == f"uplink, {LEADER}" for load in self.loads)
        work = f"{cores}, {written}/s of disk writes"
        if self.account.scenario.protocol.kind == "program":
            work = "the program's own CPU time and disk (not measured)"
        return (
            f"at least {sent} out{' (more as leader)' if leads else ''}, {received} in, "
            f"{work}, {plural(use.connections, 'connection')}"
        )


def with_effect(overload: str, *, is_too_good: bool) -> str:
    """Add to a clause about an overloaded machine what that means for the results of its run."""
    if is_too_good:
        return f"{overload}; the model ignores this excess, so the results are too optimistic"
    return f"{overload}; it never catches up, so a longer run at this load would be worse"


def _cap_shares(shares: list[float]) -> list[float]:
    """Cap utilisations at 100 %: a service counts fully in the step in which it began."""
    return [min(1.0, share) for share in shares]


def lane_remark(load: ClassLoad, loads: Sequence[ClassLoad], scenario: Scenario) -> str:
    """Return a clause that names a lane's share, if the lane is busy and its link has room."""
    way = load.station.removeprefix("relay_")
    link = next((each for each in loads if (each.station, each.lane) == (way, WHOLE)), None)
    if way not in ("uplink", "downlink") or link is None or load.lane == WHOLE:
        return ""
    servers = Servers(scenario)
    lane, whole = (servers.bits_per_s(load.station, x, load.node) for x in (load.lane, WHOLE))
    if link.sustained_ppm >= _ROOM_PPM or scenario.network.lanes == "shared":
        return ""
    keys = ["`network.consensus_share`"]
    if scenario.agents is not None and load.lane not in ("consensus", LEADER):
        keys.append("`network.dissemination_share`")
    share = SHARE.approximate(lane * PPM // whole, 2)
    return (
        f"; the link has spare capacity, but this traffic is capped at {share} ({', '.join(keys)})"
    )


def unlimited_link(scenario: Scenario, bits_per_s: float, when: str = "") -> str:
    """Return the sentence that says what the unlimited link between the clouds must carry."""
    places = (region.partition(":") for region in scenario.validators.regions())
    *others, last = dict.fromkeys(_CLOUDS.get(name, name) for name, colon, _ in places if colon)
    rate = BANDWIDTH.approximate(round(bits_per_s), DIGITS)
    return (
        f"The link between {', '.join(others)} and {last} is uncapped and "
        f"carries {rate} one way{when}. Set `network.between_clouds: limited` to cap it."
    )
