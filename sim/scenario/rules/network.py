"""Checks of the regions in use: each pair has a delay, and the agent model can count them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import numpy as np

from sim.scenario.geography import paths_between, region_at, region_named
from sim.scenario.rules.faults import homes
from sim.scenario.rules.rulebook import Finding, inside, needs
from sim.scenario.sections.chain import NetworkSettings, Validators
from sim.settings.quantities import plural
from sim.settings.table_files import table_findings
from sim.world.agents.settings import Diurnal
from sim.world.network.latency_tables import LatencyTable, read_latencies, read_places
from sim.world.network.paths import KINDS

_DELAYS = ("network", "delays")


def _table_errors(network: NetworkSettings) -> Iterator[Finding]:
    if isinstance(delays := network.delays, LatencyTable):
        yield from table_findings(_DELAYS, read_latencies, delays)
        if delays.places is not None:
            yield from table_findings((*_DELAYS, "places"), read_places, delays.places)


needs("network")(_table_errors)


@needs("network", "validators", maybe=("agents",))
def _pairs_have_delays(
    network: NetworkSettings, validators: Validators, agents: Any
) -> Iterator[Finding]:
    if not isinstance(network.delays, LatencyTable) or any(_table_errors(network)):
        return
    names = list(dict.fromkeys([*homes(validators), *(agents.placement.regions if agents else ())]))
    if not names or any(region_named(network, name) != name for name in names):
        return
    kinds = paths_between(network, names).kind
    gaps = kinds == KINDS.index("unknown")
    advice = "add it to the table, or give both places coordinates in `places` or `network.regions`"
    if network.delays.missing == "refuse":
        gaps = (kinds > KINDS.index("mirrored")) & ~np.eye(len(names), dtype=np.bool_)
        advice = "add it to the table, or remove `missing: refuse`"
    pairs = np.argwhere(np.triu(gaps | gaps.T))
    if len(pairs):
        a, b = (names[at] for at in pairs[0])
        more = f" (and {plural(len(pairs) - 1, 'more pair')})" if len(pairs) > 1 else ""
        yield (*_DELAYS, "file"), f"there is no delay between `{a}` and `{b}`{more}; {advice}"
    for path, arrivals in inside(("agents",), agents):
        if isinstance(arrivals, Diurnal) and arrivals.clock:
            for name in agents.placement.regions:
                if region_at(network, name) is None:
                    yield (*path, "clock"), f"`{name}` has no coordinates, and so no local time"
