"""Find the resource that limits a run, and the machines that were asked for more than they have.

This module reads the account of `machine_use`, and names no limit where the account shows none.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property, partial
from typing import Self

import numpy as np

from sim.engine.judging.machine_use import MachineAccount, MachineOverload
from sim.engine.judging.utilisation import (
    MEMPOOL,
    SATURATED_PPM,
    ClassLoad,
    block_loads,
    cut_loads,
    load_factors,
    machine_loads,
    mempool_loads,
    records_batches,
    resource_name,
)
from sim.engine.stations.servers import WHOLE
from sim.protocol.units import PPM, SECOND_NS
from sim.record.folder.runs import ReplicateResult, Run
from sim.scenario.model import Scenario
from sim.scenario.names import place_text
from sim.settings.quantities import DURATION, SHARE

_SLOWING_PPM = PPM // 2
"""A resource that is this busy takes most of the time between blocks, and so sets their pace."""
_FILLED_BY_LOAD = ("transactions", "payload_bytes")
"""The kinds of space in blocks whose use is proportional to the load."""


class ResourceLimits:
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
    def of(cls, run: Run, scenario: Scenario, result: ReplicateResult) -> Self:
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

    def on_path_of(self, group: str) -> Self:
        """Return the limits among the resources that a group of requests has to pass."""
        own = type(self)(self.account, self.first, self._end)
        own.loads = [load for load in self.loads if load.carries(group)]
        return own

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
        """The smallest load multiplier that fills a resource, with that resource; or None."""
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
        """The longest saturation of any resource, as (its load, start ns, end ns), or None."""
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
    def overloads(self) -> Sequence[MachineOverload]:
        """The times at which a machine was asked for more than it has; none if not recorded."""
        return self.account.overloads if self.account.ended_ns else ()

    @property
    def longest_overload(self) -> MachineOverload | None:
        """The longest of the `overloads`. One that ended before a stated period does not count."""
        inside = (each for each in self.overloads if each.to_ns > (self.first or 0) * SECOND_NS)
        return max(inside, key=lambda each: each.to_ns - each.from_ns, default=None)

    def overload_text(self, overload: MachineOverload) -> str:
        """Return a clause that says when which machine needed how much."""
        place = place_text(self.account.regions[overload.node])
        owner = f"{self.account.names.validator(overload.node)} ({place})"
        if overload.station == "disk":
            owner = "every validator"
        machines = len(dict.fromkeys(each.node for each in self.account.overloads))
        more = f" (one of {machines:,} overloaded machines)" if machines > 1 else ""
        began = DURATION.approximate(overload.from_ns, 3) if overload.from_ns else "the start"
        return (
            f"from {began} to {DURATION.approximate(overload.to_ns, 3)}, {owner} needs "
            f"{SHARE.approximate(overload.used_ppm, 3)} of its "
            f"{resource_name(overload.station, WHOLE)}{more}"
        )

    @property
    def is_too_good(self) -> bool:
        """Whether results are optimistic, as a machine's excess work was done without queueing."""
        return not all(each.is_queued for each in self.overloads)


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
