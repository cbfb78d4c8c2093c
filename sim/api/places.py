"""Tables of the regions that scenarios can name, and of the round-trip times between them."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import numpy as np
import polars as pl

from sim.scenario.geography import is_stray, paths_between, region_at, region_named, region_names
from sim.scenario.loading.load import scenario_of
from sim.scenario.model import Scenario
from sim.scenario.sections.chain import NetworkSettings
from sim.scenario.sections.protocols import Regional
from sim.settings.spellings import folded, hint
from sim.world.network.graphs import Underlay
from sim.world.network.latencies import LatencyTable
from sim.world.network.latency_tables import read_latencies
from sim.world.network.paths import FIRST_EDITION, KINDS, LATEST_EDITION
from sim.world.network.regions import point_of


def regions(
    *names: str,
    scenario: Scenario | str | os.PathLike[str] | Mapping[str, Any] | None = None,
    edition: int | None = None,
) -> pl.DataFrame:
    """Return the regions, or the round-trip times (RTTs) between them, with their sources.

    Without `names`, each row is a region, with its RTTs counted by source: `measured`, `proxy`,
    `fitted` and so on. One name gives a row for every other region, and several names give a row
    per ordered pair.

    The built-in regions and latencies are used unless `scenario` is given. `edition` selects the
    built-in latencies of 2024 or 2025 (the default). Raises ValueError for an unknown name.

    >>> regions("af-south-1", "sa-east-1")["rtt_p50_ms"].round().to_list()
    [338.0, 338.0]
    """
    network, listed = _network(scenario, edition)
    asked = list(dict.fromkeys(_resolve_region(network, name, listed) for name in names))
    if not asked:
        return _places_frame(network, listed)
    shown = asked if len(asked) > 1 else list(dict.fromkeys([*asked, *listed]))
    paths = paths_between(network, shown)
    p50_ns, p99_ns = paths.p50_ns, paths.p99_ns
    if _has_one_way_delays(network):
        # Each entry is twice the delay of one direction, and a round trip takes both directions.
        p50_ns, p99_ns = (p50_ns + p50_ns.T) / 2, (p99_ns + p99_ns.T) / 2
    column = pl.Series(shown)
    sources, ends = np.nonzero(~np.eye(len(shown), dtype=np.bool_)[: len(asked)])
    return pl.DataFrame(
        {
            "from": column.gather(sources),
            "to": column.gather(ends),
            "rtt_p50_ms": p50_ns[sources, ends] / 1e6,
            "rtt_p99_ms": p99_ns[sources, ends] / 1e6,
            "kind": pl.Series(KINDS).gather(paths.kind[sources, ends]),
        }
    ).fill_nan(None)


def _has_one_way_delays(network: NetworkSettings) -> bool:
    """Return whether round trips must be added up, since no table gives them as measured."""
    if isinstance(network.delays, LatencyTable):
        return read_latencies(network.delays).measures == "one_way"
    return isinstance(network.delays, Underlay)


def _network(scenario: Any, edition: int | None) -> tuple[NetworkSettings, Sequence[str]]:
    """Return the network that is asked about, and its regions."""
    if edition not in (None, FIRST_EDITION, LATEST_EDITION):
        raise ValueError(f"unknown edition {edition}; use {FIRST_EDITION} or {LATEST_EDITION}")
    network = NetworkSettings(delays=Regional(edition=LATEST_EDITION))
    listed = list(region_names(NetworkSettings()))
    if scenario is not None:
        loaded = scenario_of(scenario)
        of_agents = loaded.agents.placement.regions if loaded.agents else ()
        network = loaded.network
        listed = [*loaded.validators.regions(), *of_agents]
    if edition is not None:
        network = replace(network, delays=Regional(edition=edition))
    if not isinstance(network.delays, Regional | LatencyTable | Underlay):
        raise ValueError(f"delays of the kind `{network.delays.kind}` do not depend on regions")
    return network, list(dict.fromkeys(listed))


def _resolve_region(network: NetworkSettings, text: str, listed: Sequence[str]) -> str:
    """Return the region that a text names. A city stands for a listed point in that city."""
    name = region_named(network, text)
    if name not in listed:
        in_city = (each for each in listed if folded(each.rpartition("@")[0]) == folded(text))
        name = next(filter(point_of, in_city), name)
    if name is None or is_stray(network, name):
        near = hint(text, region_names(network), "`creto-sim regions` lists the regions")
        raise ValueError(f"unknown region `{text}`; {near}")
    return name


def _places_frame(network: NetworkSettings, names: Sequence[str]) -> pl.DataFrame:
    """Return a row per region: city, coordinates, and how many of its paths are of each kind."""
    places = [region_at(network, name) for name in names]
    kinds = paths_between(network, names).kind
    others = kinds[~np.eye(len(names), dtype=np.bool_)].reshape(len(names), len(names) - 1)
    return pl.DataFrame(
        {
            "region": names,
            "city": [p.city if p and p.city != p.name else None for p in places],
            "latitude": [p and p.latitude_udeg / 1e6 for p in places],
            "longitude": [p and p.longitude_udeg / 1e6 for p in places],
            **{KINDS[kind]: (others == kind).sum(axis=1) for kind in np.unique(others)},
        },
        schema_overrides={"city": pl.String, "latitude": pl.Float64, "longitude": pl.Float64},
    )
