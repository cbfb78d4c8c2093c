"""Queries that find their host through a DHT: what stays inside a region, what time they take."""

from __future__ import annotations

import pickle
from concurrent.futures import Future
from dataclasses import replace
from typing import Any

import numpy as np
import pytest

from sim.world.agents import changes, dht_directory, kinds
from sim.world.agents import parameters as p
from sim.world.agents import settings as s
from sim.world.agents.model import AgentModel
from sim.world.agents.tables import ROUTE_FOUND
from sim.world.chance import Chance
from sim.world.routing.nodes import with_behaviours
from sim.world.routing.parameters import (
    DROP,
    HIERARCHICAL,
    ITERATIVE,
    KADEMLIA,
    RECURSIVE,
    RoutingParameters,
)
from tests.world.agents.cases import MS, SECOND, basic, network
from tests.world.agents.scripts import rows

pytestmark = pytest.mark.integration

REGIONS = 3
NODES = 6


def model(
    *, locality_ppm: int = 0, sessions: s.WeibullSessions | None = None, **dht: int
) -> AgentModel:
    """Three regions of two gateways; 300 agents send messages."""
    nodes = dht.pop("nodes", p.DHT_AGENTS)
    routing = RoutingParameters(**({"k": 8, "deadline_ns": 5 * SECOND} | dht))  # type: ignore[arg-type]
    message = replace(
        basic().traffic[kinds.MESSAGE],
        destinations=s.Uniform(locality_ppm=locality_ppm),
    )
    parameters = basic(
        placement=(100,) * REGIONS,
        node_region=tuple(node % REGIONS for node in range(NODES)),
        gateways=tuple(range(NODES)),
        traffic=(message,),
        directory=replace(
            basic().directory,
            cache_slots=0,
            timeout_ns=5 * SECOND,
        ),
        shards=tuple(range(NODES)),
        dht=p.Dht(routing=routing, nodes=nodes, per_region=5),
        sessions=sessions,
    )
    return AgentModel(parameters, network(REGIONS), Chance(3, 0))


def lookups(source: AgentModel) -> dict[str, int]:
    table = source.drain(final=True).lookups
    found = table["outcome"] == ROUTE_FOUND
    sums = {name: int(column.sum()) for name, column in table.items()}
    return sums | {"found": int(table["lookups"][found].sum())}


@pytest.mark.parametrize("nodes", [p.DHT_GATEWAYS, p.DHT_ROUTERS, p.DHT_AGENTS])
def test_an_agent_of_the_own_region_is_found_without_leaving_it(nodes: int) -> None:
    source = model(locality_ppm=1_000_000, kind=HIERARCHICAL, nodes=nodes)
    source.advance(3 * SECOND)
    sums = lookups(source)
    assert sums["found"] == sums["lookups"] > 700
    # One sender in 10,000 is the last of its region and draws itself, so it gets the next agent.
    assert sums["crossings"] <= 3
    assert sums["messages"] > 0


def test_most_lookups_in_a_flat_dht_cross_regions() -> None:
    source = model(locality_ppm=1_000_000, kind=KADEMLIA, proximity=0)
    source.advance(3 * SECOND)
    sums = lookups(source)
    assert sums["found"] == sums["lookups"] > 700
    # Two contacts in three are elsewhere, and a lookup takes two or three hops.
    assert sums["crossings"] > sums["lookups"]


@pytest.mark.parametrize("style", [RECURSIVE, ITERATIVE])
def test_contacts_that_are_gone_cost_their_timeout(style: int) -> None:
    sessions = s.WeibullSessions(
        kind="weibull",
        on_shape_micro=1_000_000,
        on_scale_ns=2 * SECOND,
        off_shape_micro=1_000_000,
        off_scale_ns=2 * SECOND,
    )
    churned = model(kind=KADEMLIA, style=style, sessions=sessions, rpc_timeout_ns=400 * MS)
    calm = model(kind=KADEMLIA, style=style, rpc_timeout_ns=400 * MS)
    for source in (churned, calm):
        source.advance(4 * SECOND)
    assert calm.routing_ppm() == (0, 0)
    short, stale = churned.routing_ppm() or (0, 0)
    assert short > 100_000
    assert stale > 100_000
    assert lookups(calm)["timeouts"] == 0
    sums = lookups(churned)
    assert sums["timeouts"] > sums["lookups"] // 4


def test_a_gateway_that_crashes_leaves_the_dht_and_comes_back() -> None:
    source = model(kind=KADEMLIA, nodes=p.DHT_GATEWAYS)
    source.advance(250 * MS)
    source.apply(changes.NodeDown(0))
    source.advance(320 * MS)
    assert source._dht is not None
    rows = source._dht.dht_arrays.node
    down = np.flatnonzero(rows["up"] == 0)
    assert rows["host"][down].tolist() == [0]
    assert rows["since_ns"][down].tolist() == [300 * MS]
    source.apply(changes.NodeUp(0))
    source.advance(1_000 * MS)
    assert rows["up"].all()


def test_a_model_with_a_dht_is_solved_ahead_in_a_thread() -> None:
    ahead, plain = (model(kind=HIERARCHICAL) for _ in range(2))
    ahead.solve_ahead(2 * SECOND)
    assert ahead.is_ahead
    for source in (ahead, plain):
        source.advance(2 * SECOND)
    assert ahead.routing_ppm() == plain.routing_ppm()
    assert rows(ahead.drain(final=True)) == rows(plain.drain(final=True))


class EagerThread:
    """Stands in for the second thread, and takes every chunk before the first thread takes one."""

    def __init__(self, *_: object) -> None:
        pass

    def submit(self, work: Any, *arguments: Any) -> Future[None]:
        done: Future[None] = Future()
        done.set_result(work(*arguments))
        return done


@pytest.mark.parametrize("eager", [False, True])
@pytest.mark.parametrize(("style", "paths"), [(RECURSIVE, 1), (RECURSIVE, 2), (ITERATIVE, 2)])
def test_lookups_that_two_threads_share_end_as_on_one(
    style: int, paths: int, eager: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The second thread sees later partitions and attackers, and survives a checkpoint."""

    threads: list[int] = []
    run = dht_directory.Router._run
    monkeypatch.setattr(
        dht_directory.Router, "_run", lambda *asked: threads.append(run(*asked)) or threads[-1]
    )

    def history() -> tuple[Any, ...]:
        source = model(kind=HIERARCHICAL, style=style, disjoint_paths=paths, k=3)
        source.advance(SECOND)
        source.apply(changes.LinkChange(sources=(0, 1), targets=(2, 3), blocked=True))
        source.advance(2 * SECOND)
        assert source._dht is not None
        source._dht.dht_arrays = with_behaviours(
            source._dht.dht_arrays, DROP * (np.arange(300) % 7 == 0)
        )
        source.advance(3 * SECOND)
        source = pickle.loads(pickle.dumps(source))
        source.advance(4 * SECOND)
        assert source._dht is not None
        return 2 in threads, rows(source.drain(final=True)), source._dht.dht_arrays.tally.tolist()

    shared, *on_one = history()
    assert not shared
    monkeypatch.setattr("sim.world.routing.nodes.CACHED_NODES", 0)
    monkeypatch.setattr(dht_directory, "_CHUNK", 4)
    if eager:
        monkeypatch.setattr(dht_directory, "ThreadPoolExecutor", EagerThread)
    assert history() == (True, *on_one)
