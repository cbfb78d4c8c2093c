"""The limit of a run, the resources that were full at each time, and the machine that it needs.

Every command that names a bottleneck quotes this module. It reads the account of
`sim.engine.judging.machine_use`, and names no limit where the account shows none.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property, partial

import numpy as np

from sim.analysis.formatting import DIGITS, moment_text, number_text, plural, time_text
from sim.analysis.utilisation import (
    MEMPOOL,
    SATURATED_PPM,
    ClassLoad,
    block_loads,
    cut_loads,
    limited_graph,
    load_factors,
    machine_loads,
    mempool_loads,
    records_batches,
    resource_name,
)
from sim.engine.judging.machine_use import MachineAccount, MachineOverload, MachineUse
from sim.engine.validators.servers import LEADER, WHOLE, Servers
from sim.protocol.units import PPM, SECOND_NS
from sim.record.folder.runs import ReplicateResult, Run
from sim.scenario.model import Scenario
from sim.scenario.names import place_text
from sim.settings.quantities import BANDWIDTH, SHARE, SIZE
from sim.world.cloud.settings import TUNNEL_BITS_PER_S

OF_EDGES = "individual peer links are reported only if overloaded"
_ROOM_PPM = 800_000
"""A link has room for a larger lane if less than this share of it is in use."""
_SLOWING_PPM = PPM // 2
"""A resource that is this busy takes most of the time between blocks, and so sets their pace."""
_FILLED_BY_LOAD = ("transactions", "payload_bytes")
"""The kinds of space in blocks whose use is proportional to the load."""
NOTABLE_LINK_BITS_PER_S = TUNNEL_BITS_PER_S // 2
"""From this mean rate on, it matters that the link between clouds is unlimited. Less fits into the
smallest link that one would buy, a single VPN tunnel, even in bursts of twice the mean."""
_CLOUDS = {"aws": "AWS", "az": "Azure", "gcp": "Google Cloud"}


class RunLimits:
    """The limits of one replicate, between the second `first` and the second before `end`.

    By default that is the run after its warm-up.
    """

    def __init__(
        self, account: MachineAccount, first: int | None = None, end: int | None = None
    ) -> None:
        self.account = account
        self.first = first
        self._end = end

    @classmethod
    def of(cls, run: Run, scenario: Scenario, result: ReplicateResult) -> RunLimits:
        """Return the limits of a stored replicate. `scenario` is the one of its point."""
        tables = partial(run.table, point=result.point, replicate=result.replicate)
        return cls(MachineAccount(scenario, tables, result.simulated_ns))

    @cached_property
    def loads(self) -> list[ClassLoad]:
        """The load of every kind of resource, space in blocks included, the busiest first."""
        if not self.account.ended_ns:
            return []
        found = machine_loads(self.account, self.first, self._end)
        found += block_loads(self.account, self.first) + mempool_loads(self.account, self.first)
        found += cut_loads(self.account, self.first)
        # Full uplinks fill the downlinks too, but the backlog is at the senders.
        return sorted(found, key=lambda load: (-load.sustained_ppm, load.station != "uplink"))

    @cached_property
    def busiest(self) -> ClassLoad | None:
        """The resource that is nearest to its limit, or None if the run does not record which.

        A run without the stations of transaction batches, which may have been busier than any
        other, names a resource only if it is saturated.
        """
        first = next(iter(self._ranking), None)
        is_saturated = first is not None and first.sustained_ppm >= SATURATED_PPM
        return first if is_saturated or self._records_all_stations else None

    @property
    def first_to_fill(self) -> tuple[float, ClassLoad] | None:
        """The factor on the load that leaves a first resource no room, with that resource."""
        factors = load_factors(list(filter(_shows_headroom, self.loads)), self.account.scenario)
        return min(factors, key=lambda pair: pair[0], default=None)

    @property
    def _ranking(self) -> list[ClassLoad]:
        """The resources that may limit the run, the nearest to its limit first."""
        if self._full_space is None:
            return list(filter(_shows_headroom, self.loads))
        # A slow link fills the blocks too, so their space comes after whatever may slow them.
        return [*filter(_may_slow_blocks, self.loads), self._full_space]

    @property
    def _records_all_stations(self) -> bool:
        """Whether the loads have the machines, and the links for any transactions of agents."""
        has_machines = not all(map(_is_space, self.loads))
        has_batches = self.account.scenario.agents is not None and any(map(_is_space, self.loads))
        return has_machines and (records_batches(self.loads) or not has_batches)

    @property
    def _full_space(self) -> ClassLoad | None:
        """The space in blocks if it is full, or else the mempool, which full blocks fill too."""
        full = (e for e in self.loads if _is_space(e) and e.sustained_ppm > SATURATED_PPM)
        return min(full, key=lambda load: load.lane == MEMPOOL, default=None)

    @cached_property
    def _longest_full(self) -> tuple[ClassLoad, int, int] | None:
        """The resource that was saturated for the most steps in a row, and from when to when."""
        periods = []
        step_s = self.account.step_s
        for load in self.loads:
            if load.peak_ppm >= SATURATED_PPM and load.has_series:
                used = np.array(self.account.series(load.station, load.lane))
                is_full = used * PPM >= SATURATED_PPM
                edges = np.flatnonzero(np.diff(is_full, prepend=False, append=False)) * step_s
                periods += [(load.name, int(a), int(b)) for a, b in edges.reshape(-1, 2)]
        if not periods:
            return None
        name, first, end = max(periods, key=lambda period: period[2] - period[1])
        then = (load for load in machine_loads(self.account, first, end) if load.name == name)
        from_ns = first * SECOND_NS
        to_ns = min(end * SECOND_NS, self.account.ended_ns)
        return next(((load, from_ns, to_ns) for load in then), None)

    @property
    def limit(self) -> ClassLoad | None:
        """The resource that limits the run, or None if none is full.

        If the blocks are full, that is also a resource which takes most of the time between them.
        So is one that fills up only after the warm-up, and stays full for the second half.
        """
        busiest = self.busiest
        if self._full_space or (busiest and busiest.sustained_ppm >= SATURATED_PPM):
            return busiest
        if busiest is None or self._longest_full is None:
            return None
        load, from_ns, to_ns = self._longest_full
        is_lasting = to_ns == self.account.ended_ns >= 2 * from_ns
        return load if is_lasting and load.sustained_ppm >= SATURATED_PPM else None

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
        return load.description + lane_remark(load, self.loads, self.account.scenario)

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

    @property
    def overloads(self) -> Sequence[MachineOverload]:
        """The times at which a machine was asked for more than it has; none if not recorded."""
        return self.account.overloads if self.account.ended_ns else ()

    @cached_property
    def overload(self) -> str:
        """A clause about the first machine that was asked for more than it has; empty if none."""
        if not self.overloads:
            return ""
        return with_effect(self.overload_text(self.overloads[0]), is_too_good=self.is_too_good)

    def overload_text(self, overload: MachineOverload) -> str:
        """Return a clause that says when which machine needed how much."""
        place = place_text(self.account.regions[overload.node])
        owner = f"{self.account.names.validator(overload.node)} ({place})"
        if overload.station == "disk":
            owner = "every validator"
        machines = len(dict.fromkeys(each.node for each in self.account.overloads))
        more = f" (one of {machines:,} overloaded machines)" if machines > 1 else ""
        return (
            f"from {moment_text(overload.from_ns)} to {time_text(overload.to_ns)}, {owner} needs "
            f"{SHARE.approximate(overload.used_ppm, DIGITS)} of its "
            f"{resource_name(overload.station, WHOLE)}{more}"
        )

    @property
    def is_too_good(self) -> bool:
        """Whether some machine did more than it can, because the excess could not wait."""
        return not all(each.is_queued for each in self.overloads)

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


def _is_space(load: ClassLoad) -> bool:
    """Return whether a resource is the space in blocks or in the mempool, and not a machine's."""
    return load.station == "block"


def _shows_headroom(load: ClassLoad) -> bool:
    """Return whether a resource that is not full tells how much more load would fit.

    Batches close by age, so their number fills blocks at any load and says little.
    """
    return not _is_space(load) or load.lane in _FILLED_BY_LOAD


def _may_slow_blocks(load: ClassLoad) -> bool:
    """Return whether a resource is busy enough to be why the blocks are full.

    Only users' work waits at a whole part of a machine, so that counts only if it is overloaded.
    """
    least_ppm = PPM if load.lane == WHOLE else _SLOWING_PPM
    return not _is_space(load) and load.sustained_ppm >= least_ppm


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
    is_divided = scenario.agents is not None and load.lane not in ("consensus", LEADER)
    can_borrow = scenario.network.lanes == "shared"
    if link.sustained_ppm >= _ROOM_PPM or (can_borrow and not is_divided):
        return ""
    keys = [] if can_borrow else ["`network.consensus_share`"]
    keys += ["`network.dissemination_share`"] if is_divided else []
    share = SHARE.approximate(lane * PPM // whole, 2)
    return (
        f"; the link has spare capacity, but this traffic is capped at {share} ({', '.join(keys)})"
    )


def unlimited_link(scenario: Scenario, bits_per_s: float, when: str = "") -> str:
    """Return the sentence that says what the unlimited link between the clouds must carry."""
    places = (region.partition(":") for region in scenario.validators.regions())
    *others, last = dict.fromkeys(_CLOUDS.get(name, name) for name, colon, _ in places if colon)
    rate = BANDWIDTH.approximate(round(bits_per_s), DIGITS)
    # Only the main protocol can have tunnels.
    advice = ". Set `clouds.tunnels` to cap it" if scenario.protocol.kind == "creto" else ""
    return (
        f"The link between {', '.join(others)} and {last} is uncapped and "
        f"carries {rate} one way{when}{advice}."
    )
