"""What the agent model counts on each node's link, against arithmetic and its other tables."""

from __future__ import annotations

import pickle
from dataclasses import replace
from typing import Any

import numpy as np
import pytest

from sim.world.agents import changes, kinds, tables
from sim.world.agents import parameters as p
from sim.world.agents import settings as s
from sim.world.agents.model import AgentModel
from sim.world.agents.tables import DrainedTables
from sim.world.chance import Chance
from sim.world.routing.parameters import ITERATIVE, KADEMLIA, RECURSIVE, RoutingParameters
from tests.world.agents.cases import MS, SECOND, Case, basic, network
from tests.world.agents.scripts import rows, run_script

pytestmark = pytest.mark.integration

LANE_BPS = 400_000


def drained(until_ns: int, *script: tuple[int, Any], **changed: Any) -> DrainedTables:
    case = Case(basic(**changed), network(2), 1, script, until_ns)
    model = AgentModel(case.parameters, case.network, Chance(case.seed, 0))
    run_script(model, case)
    return model.drain(final=True)


def by_node(rows: dict[str, Any], column: str, second: int) -> list[int]:
    chosen = rows["second"] == second
    return np.bincount(rows["node"][chosen], rows[column][chosen], 5).astype(int).tolist()


def only(kind: int, rate: int, size: int) -> tuple[p.Traffic, ...]:
    arrivals = s.Poisson(kind="poisson", rate_nhz=rate * 10**9)
    return (p.Traffic(kind=kind, arrivals=arrivals, size_bytes=size),)


@pytest.mark.parametrize("slowdown", [1, 4])
def test_a_queued_lane_sends_its_rate_and_no_more(slowdown: int) -> None:
    """The 12 agents of gateway 0 offer it 96 kB per second, and its lane carries 50 kB."""
    throttle = changes.ServiceRate(node=0, links_ppm=slowdown * 10**6)
    slow = replace(
        basic().dissemination, uplink_bps=LANE_BPS, batch=s.Batch(count=1, size_bytes=10**6)
    )
    traffic = only(kinds.TRANSACTION, 2, 1_000)
    found = drained(3 * SECOND, (MS, throttle), traffic=traffic, dissemination=slow)
    one_batch = 3 * (1_000 + slow.header_bytes)  # Its copies count together.
    sent = by_node(found.copy_links, "sent_bytes", 2)[0]
    assert sent == pytest.approx(LANE_BPS / 8 / slowdown, abs=one_batch)


def test_the_nodes_bytes_add_up_to_the_traffic_between_regions() -> None:
    found = drained(2 * SECOND, directory=replace(basic().directory, query_bytes=100))
    records_bytes = found.records["records"].sum() * basic().directory.record_bytes
    records_bytes += found.records["answers"].sum() * basic().directory.answer_bytes
    between = found.batches["bytes"].sum() + found.lookups["bytes"].sum() + records_bytes
    assert found.machines["sent_bytes"].sum() == between > 0
    assert 0.95 * between < found.machines["received_bytes"].sum() <= between
    for column, outcome in (("sent_bytes", tables.OFFERED), ("received_bytes", tables.DELIVERED)):
        copies = found.copies["bytes"][found.copies["outcome"] == outcome]
        assert found.copy_links[column].sum() == copies.sum() > 0


@pytest.mark.parametrize("style", [ITERATIVE, RECURSIVE])
@pytest.mark.parametrize("nodes", [p.DHT_GATEWAYS, p.DHT_AGENTS])
def test_a_dht_loads_the_links_of_the_gateways_of_its_nodes(nodes: int, style: int) -> None:
    dht = p.Dht(routing=RoutingParameters(kind=KADEMLIA, style=style), nodes=nodes)
    found = drained(SECOND, traffic=only(kinds.LOOKUP_ID, 5, 100), dht=dht)
    routed_bytes = found.lookups["bytes"].sum()
    answered_bytes = found.records["answers"].sum() * basic().directory.answer_bytes
    assert min(routed_bytes, answered_bytes) > 0
    for column in ("sent_bytes", "received_bytes"):
        *gateways, other = by_node(found.machines, column, 0)
        assert sum(gateways) == answered_bytes + routed_bytes
        assert other == 0


def test_refused_spam_loads_the_link_of_the_spammers_gateway_alone() -> None:
    flood = p.Flood(
        who=p.RowSelection(numbers=(0,)), kind=kinds.MESSAGE, rate_nhz=100 * 10**9, size_bytes=1_000
    )
    found = drained(
        SECOND,
        (MS, changes.Attack(0, True)),
        traffic=only(kinds.MESSAGE, 0, 1),
        attacks=(flood,),
        admission=s.Admission(rate_nhz=10 * 10**9, burst=1),
        retries=s.Retries(limit=0),
    )
    offered, delivered = (
        found.attack_traffic["bytes"][found.attack_traffic["outcome"] == outcome].sum()
        for outcome in (tables.OFFERED, tables.DELIVERED)
    )
    first, *others = by_node(found.machines, "from_users_bytes", 0)
    # A request or two are still on an access link at the end.
    assert offered - 2_000 <= first <= offered
    assert others == [0, 0, 0, 0]
    assert 0 < delivered <= found.machines["to_users_bytes"].sum() <= 10_000 < first / 5


def test_a_checkpoint_keeps_the_counts_of_machines_and_of_attackers() -> None:
    flood = p.Flood(
        who=p.RowSelection(random=3), kind=kinds.TRANSACTION, rate_nhz=10**10, size_bytes=5_120
    )
    model = AgentModel(basic(attacks=(flood,)), network(2), Chance(1, 0))
    model.apply(changes.Attack(0, True))
    model.advance(750 * MS)
    found = []
    for each in (pickle.loads(pickle.dumps(model)), model):
        each.advance(1_200 * MS)
        each.commit(each.new_refs(0, 1_200 * MS), 1_200 * MS)
        found.append(rows(each.drain(final=True)))
    assert found[0] == found[1]
    assert found[0]["machines"]
    assert found[0]["attack_latency"]


def test_agents_count_at_the_first_of_their_gateways_that_is_up() -> None:
    """Gateways 0 and 1 share 24 agents, and gateways 2 and 3 share 16."""
    crashes = (1_500 * MS, changes.NodeDown(0)), (2_500 * MS, changes.NodeDown(1))
    found = drained(3_200 * MS, *crashes, traffic=())
    assert [by_node(found.machines, "agents", second) for second in range(4)] == [
        [12, 12, 8, 8, 0],
        [0, 24, 8, 8, 0],
        [0, 0, 8, 8, 0],
        [0, 0, 8, 8, 0],
    ]


def test_agents_count_at_the_gateways_to_which_they_failed_over() -> None:
    crashes = (MS, changes.NodeDown(0)), (MS, changes.NodeDown(1))
    prompt = s.Failover(detection_ns=300 * MS, jitter_ns=0, timeout_ns=200 * MS)
    found = drained(SECOND, *crashes, traffic=(), shards=(2,), failover=prompt)
    connected = by_node(found.machines, "agents", 0)
    assert connected[2] + connected[3] == sum(connected) == 40


def test_offline_agents_are_not_connected() -> None:
    away = changes.Disconnect(share_ppm=10**6, region=0, back_ns=5 * SECOND)
    found = drained(500 * MS, (500 * MS, away), traffic=())
    assert by_node(found.machines, "agents", 0) == [0, 0, 8, 8, 0]
