"""Failover of agents: the kernels agree with the reference model, and both with arithmetic."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st

from sim.world.agents import changes, draws, kinds, tables
from sim.world.agents import settings as s
from sim.world.agents.model import AgentModel
from sim.world.agents.population import Neighbours, draw_population
from sim.world.chance import Chance
from tests.world.agents.attacks import pick
from tests.world.agents.cases import MS, SECOND, Case, basic, cases, failing_over, network
from tests.world.agents.scripts import compare, rows, run_script

pytestmark = pytest.mark.integration

PROMPT = s.Failover(detection_ns=300 * MS, jitter_ns=0, timeout_ns=200 * MS)
LOSS = ((200 * MS, changes.NodeDown(0)), (200 * MS, changes.NodeDown(1)))


def lose_region(failover: s.Failover | None, *more: Any, **changed: Any) -> tables.DrainedTables:
    """Lose the first of three regions, with its 12 agents, at 0.2 s. Regions are 20 ms apart."""
    values = {
        "placement": (12, 4, 4),
        "node_region": (0, 0, 1, 1, 2, 2),
        "gateways": tuple(range(6)),
        "shards": (2,),
        "traffic": (),
        "access": (s.AccessClass(delay_ns=5 * MS, spread_ns=0),),
        "failover": failover,
    }
    case = Case(basic(**values | changed), network(3, spread_ms=0), 1, (*LOSS, *more), 3 * SECOND)
    agents = AgentModel(case.parameters, case.network, Chance(case.seed, 0))
    run_script(agents, case)
    return agents.drain(final=True)


def cut_off(drained: tables.DrainedTables) -> list[tuple[int, int]]:
    """Return (time in ms, agents cut off) for the first region."""
    found = sorted(rows(drained)["availability"])
    return [(time_ns // MS, count) for time_ns, region, _, count in found if region == 0]


def counted(drained: tables.DrainedTables, outcome: int) -> int:
    traffic = drained.traffic
    return int(traffic["messages"][traffic["outcome"] == outcome].sum())


def arrivals(drained: tables.DrainedTables) -> Counter[int]:
    """Return the number of agents that failed over to each region."""
    found: Counter[int] = Counter()
    for _, node, event, count, _ in rows(drained)["registry"]:
        found[node // 2] += count * (event == tables.FAILED_OVER)
    return +found


@pytest.mark.parametrize("case", failing_over())
def test_the_loss_of_two_regions_agrees_with_the_reference(case: Case) -> None:
    seen: Counter[str] = Counter()
    compare(case, seen)
    assert seen["failed_over"] >= 5


@st.composite
def outages(draw: st.DrawFn) -> Case:
    """Draw any case, and add failover and the loss of both gateways of some agents."""
    case = draw(cases())
    rules = s.Failover(
        detection_ns=pick(draw, 100, 170) * MS,
        jitter_ns=pick(draw, 130, 0) * MS,
        timeout_ns=pick(draw, 100, 140) * MS,
        backoff_micro=pick(draw, 1_700_001, 1_000_000),
        max_ns=pick(draw, 120, 5_000) * MS,
        order=pick(draw, "nearest", "random"),
        failback_ns=pick(draw, None, 150 * MS),
    )
    base, at_ns = case.parameters, pick(draw, 100, 237) * MS
    # Nodes take the regions in turn, and these two are the gateways of the first agents.
    nodes, regions = len(base.node_region), len(base.placement)
    lost = (0, regions if regions < nodes else 1)
    directory = replace(base.directory, re_home=pick(draw, True, False))
    base = replace(base, gateways=tuple(range(nodes)), directory=directory)
    script = sorted([*((at_ns, changes.NodeDown(g)) for g in lost), *case.script], key=_time)
    base = replace(base, failover=rules, failover_regions=pick(draw, None, None, (1,)))
    return replace(case, parameters=base, script=tuple(script))


def _time(entry: tuple[int, Any]) -> int:
    return entry[0]


@pytest.mark.slow
def test_random_outages_agree_with_the_reference() -> None:
    seen: Counter[str] = Counter()

    @settings(
        max_examples=25,
        derandomize=True,
        deadline=None,
        database=None,
        phases=[Phase.generate],
        suppress_health_check=list(HealthCheck),
    )
    @given(outages())
    def check(case: Case) -> None:
        compare(case, seen)

    check()
    wanted = ("failed_over", "limited", "quorum", "dht_found", "lost_write")
    assert not [what for what in wanted if not seen[what]]


def test_without_failover_agents_wait_for_their_gateways() -> None:
    assert cut_off(lose_region(None)) == [(200, 12)]
    assert cut_off(lose_region(None, (2 * SECOND, changes.NodeUp(1)))) == [(200, 12), (2_000, 0)]


def test_the_time_of_a_failover_is_the_sum_of_its_parts() -> None:
    # The loss is seen at 0.3 s. The agents try their own region at 0.6 s and the next at 0.8 s.
    drained = lose_region(PROMPT)
    assert cut_off(drained) == [(200, 12), (900, 0)]
    assert arrivals(drained) == {1: 12}
    sent = drained.samples
    tries = Counter(zip(sent["created_ns"].tolist(), sent["reason"].tolist(), strict=True))
    assert tries == {(600 * MS, kinds.DELIVERED): 12}
    assert counted(drained, tables.OFFERED) == counted(drained, tables.RETRIED) == 12
    assert counted(drained, tables.DROPPED) == 0
    # The quickest crosses the access link and the detour twice, and is served at three queues.
    took_ns = (sent["finished_ns"] - sent["created_ns"])[sent["reason"] == kinds.DELIVERED]
    assert took_ns.min() == 200 * MS + 2 * (5 + 20) * MS + MS + MS // 4 + MS // 2


def one_region(*script: Any, **changed: Any) -> Case:
    """Return 600 idle agents on six gateways in three zones, with some faults."""
    values = {
        "placement": (600,),
        "node_region": (0,) * 6,
        "node_zone": (0, 1, 2) * 2,
        "gateways": tuple(range(6)),
        "shards": (5,),
        "traffic": (),
        "failover": PROMPT,
    }
    return Case(basic(**values | changed), network(1), 1, script, SECOND)


def test_the_secondaries_of_a_gateway_are_spread_evenly_over_the_other_zones() -> None:
    case = one_region()
    agents = draw_population(case.parameters, case.network, draws.keys_of(Chance(1, 0)))
    assert Counter(agents.secondary[agents.home == 0].tolist()) == dict.fromkeys((1, 2, 4, 5), 25)


def test_agents_leave_one_dead_gateway_at_their_first_registration_for_all_others() -> None:
    case = one_region((200 * MS, changes.NodeDown(0)))
    agents = AgentModel(case.parameters, case.network, Chance(case.seed, 0))
    run_script(agents, case)
    drained = agents.drain(final=True)
    moved = Counter[int]()
    for _, node, event, count, _ in rows(drained)["registry"]:
        moved[node] += count * (event == tables.FAILED_OVER)
    assert moved.total() == counted(drained, tables.OFFERED) == 100
    assert not counted(drained, tables.RETRIED)
    # Each count is binomial, with a mean of 20 and a standard deviation of 4.
    assert [moved[node] for node in range(1, 6)] == [pytest.approx(20, abs=16)] * 5


def test_agents_that_move_to_one_gateway_get_different_secondaries() -> None:
    case = one_region()
    near = Neighbours(case.parameters, case.network.median_ns.tolist())
    down = [node == 2 for node in range(6)]
    drawn = Counter(near.after(0, 1, 0, down, ident) for ident in range(400))
    assert drawn == dict.fromkeys((3, 5), pytest.approx(200, abs=40))


def test_the_wait_doubles_up_to_its_limit_while_no_gateway_answers() -> None:
    others = [(200 * MS, changes.NodeDown(node)) for node in range(2, 6)]
    drained = lose_region(replace(PROMPT, max_ns=700 * MS), *others)
    # All 20 agents register at 0.6 s, and again at 0.8, 1.2, 1.9 and 2.6 s.
    assert counted(drained, tables.OFFERED) == 20
    retries = Counter[int]()
    for second, _, _, _, outcome, _, messages, _ in rows(drained)["traffic"]:
        retries[second] += messages * (outcome == tables.RETRIED)
    assert retries == {0: 20, 1: 40, 2: 20}


def test_agents_move_only_to_the_regions_that_are_allowed() -> None:
    assert arrivals(lose_region(PROMPT, failover_regions=(2,))) == {2: 12}
    assert set(arrivals(lose_region(replace(PROMPT, order="random")))) == {1, 2}


def test_agents_stay_if_their_gateways_return_before_they_notice() -> None:
    drained = lose_region(PROMPT, *((450 * MS, changes.NodeUp(node)) for node in (0, 1)))
    assert cut_off(drained) == [(200, 12), (400, 0)]
    assert not len(drained.samples["message"])


def test_a_gateway_keeps_the_record_whose_only_host_is_down() -> None:
    # The host is known to be down at 1.2 s, so the third registration, sent then, succeeds.
    assert cut_off(lose_region(PROMPT, shards=(0,))) == [(200, 12), (1_300, 0)]


@pytest.mark.parametrize("allowed", [None, (1,)])
@pytest.mark.parametrize("replicas", [2, 3])
def test_a_failover_gets_past_a_host_that_is_cut_off(replicas: int, allowed: Any) -> None:
    # With as many hosts as regions to try, each region must still come to ask each host.
    lost, others = (0, 1), (2, 3, 4, 5)
    script = tuple(
        (200 * MS, changes.LinkChange(sources=sources, targets=targets, blocked=True))
        for sources, targets in ((lost, others), (others, lost))
    )
    parameters = basic(
        placement=(24, 4, 4),
        node_region=(0, 0, 1, 1, 2, 2),
        gateways=tuple(range(6)),
        shards=tuple(range(6)),
        traffic=(),
        directory=replace(basic().directory, replicas=replicas, writes="one"),
        failover=replace(PROMPT, backoff_micro=1_000_000),
        failover_regions=allowed,
    )
    case = Case(parameters, network(3, spread_ms=0), 1, script, 2 * SECOND)
    compare(case, Counter())
    agents = AgentModel(case.parameters, case.network, Chance(case.seed, 0))
    run_script(agents, case)
    assert cut_off(agents.drain(final=True))[-1][1] == 0


@pytest.mark.parametrize("failover", [None, PROMPT])
def test_the_waits_of_agents_that_go_offline_agree_with_the_reference(failover: Any) -> None:
    gone = changes.Disconnect(share_ppm=500_000, back_ns=1_200 * MS)
    parameters = basic(node_region=(0, 0, 1, 1, 1), traffic=(), failover=failover)
    script = (*LOSS, (400 * MS, gone), (1_500 * MS, changes.NodeUp(0)))
    compare(Case(parameters, network(2), 1, script, 2 * SECOND), Counter())


def test_failover_changes_nothing_without_a_fault() -> None:
    found = []
    for failover in (None, PROMPT):
        model = AgentModel(basic(failover=failover), network(2), Chance(1, 0))
        model.advance(SECOND)
        found.append(rows(model.drain(final=True)))
    assert found[0] == found[1]
    assert found[0]["traffic"]
    assert not found[0]["availability"]


def test_forgotten_agents_are_unknown_even_without_leases() -> None:
    gone = changes.Disconnect(share_ppm=500_000, back_ns=600 * MS, register_bytes=7_552)
    seen: Counter[str] = Counter()
    compare(Case(basic(), network(2), 1, ((200 * MS, gone),), SECOND), seen)
    assert seen["unknown_target"]


@pytest.mark.parametrize(
    ("sites", "added_ms"),
    [(("a", "b", "c"), 2 * 20), (("a", "a/1", "c"), 0)],
    ids=["another region", "a zone of their own region"],
)
def test_agents_without_a_gateway_pay_for_the_distance_from_the_start(
    sites: tuple[str, ...], added_ms: int
) -> None:
    """A message crosses the access links of its sender and its receiver. Sites are 20 ms apart."""

    def quickest_ns(placement: tuple[int, ...]) -> int:
        parameters = basic(
            placement=placement,
            sites=sites,
            node_region=(1, 1),
            gateways=(0, 1),
            shards=(0,),
            access=(s.AccessClass(delay_ns=5 * MS, spread_ns=0),),
        )
        case = Case(parameters, network(3, spread_ms=0), 1, (), SECOND)
        compare(case, Counter())
        agents = AgentModel(case.parameters, case.network, Chance(case.seed, 0))
        run_script(agents, case)
        sent = agents.drain(final=True).samples
        took_ns = sent["finished_ns"] - sent["created_ns"]
        return int(took_ns[sent["reason"] == kinds.DELIVERED].min())

    added_ns = quickest_ns((12, 0, 0)) - quickest_ns((0, 12, 0))
    assert added_ns == pytest.approx(added_ms * MS, abs=MS)
