"""One relay per region for transaction batches, and links and workers that differ by validator."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

import pytest

from sim.protocol.units import PPM
from sim.world.agents import changes, kinds, tables
from sim.world.agents import parameters as p
from sim.world.agents import settings as s
from sim.world.agents.kinds import GRID_NS
from sim.world.agents.model import AgentModel
from sim.world.chance import Chance
from tests.world.agents.cases import MS, SECOND, Case, basic, network
from tests.world.agents.scripts import compare

pytestmark = pytest.mark.integration

REGIONS = (0, 0, 1, 1, 1, 1, 2, 2, 2)
ZONES = (0, 1, 2, 3, 3, 3, 6, 7, 7)
FAR = (2, 3, 4, 5)
SIZE = 5_120 + 64
WIRE_NS = 10 * SIZE
"""The time that a batch of one transaction spends on a link of 800 Mbit/s."""
CHECK_NS = MS // 2


def world(relays, rate_nhz=10**9, **changed):
    """Return nine validators in three regions. Only validator 0 is a gateway, unless changed."""
    arrivals = s.Poisson(kind="poisson", rate_nhz=rate_nhz)
    traffic = p.Traffic(kind=kinds.TRANSACTION, arrivals=arrivals, size_bytes=5_120)
    spread = p.Dissemination(
        batch=s.Batch(count=1),
        uplink_bps=8 * 10**8,
        downlink_bps=8 * 10**8,
        verify_ns=CHECK_NS,
        workers=1,
        relays=relays,
    )
    values = {"placement": (4, 2, 2), "gateways": (0,), "shards": (0,), "dissemination": spread}
    return basic(node_region=REGIONS, traffic=(traffic,), **(values | changed))


def spreading(parameters, **changed):
    return replace(parameters, dissemination=replace(parameters.dissemination, **changed))


def settled(parameters, *faults):
    """Send batches for two seconds and let them arrive.

    Return when each validator holds each batch, counted from its close, and the copies sent by
    (kind, source region, target region).
    """
    model = AgentModel(parameters, network(3, spread_ms=0), Chance(1, 0))
    for fault in faults:
        model.apply(fault)
    model.advance(2 * SECOND)
    model.apply(changes.Disconnect(share_ppm=PPM, back_ns=60 * SECOND))
    model.advance(4 * SECOND)
    held = [model.held_by_all((ref,)).tolist() for ref in model.new_refs(0, 4 * SECOND)]
    sent = Counter()
    for _, kind, source, target, outcome, _, count, size in zip(
        *model.drain(final=True).copies.values(), strict=True
    ):
        assert size == count * SIZE
        if outcome == tables.OFFERED:
            sent[tables.COPY_KINDS[kind], source, target] += count
    assert model.sent_bytes() == sent.total() * SIZE
    return held, sent


def test_one_copy_enters_each_region_and_takes_one_more_hop():
    held, sent = settled(world(s.TransactionRelays()))
    n = len(held)
    assert n > 10
    by_hand = {(0, 0): n, (0, 1): n, (0, 2): n, (1, 1): 3 * n, (2, 2): 2 * n}
    assert sent == {("transaction_batch", *pair): count for pair, count in by_hand.items()}
    # The gateway holds a batch after three copies have left and it has checked the signature.
    closed_ns = held[0][0] - 3 * WIRE_NS - CHECK_NS
    relay, *others = sorted(held[0][node] - closed_ns - CHECK_NS for node in FAR)
    assert relay == 20 * MS + 3 * WIRE_NS
    assert others == [relay + MS + 3 * WIRE_NS] * 3
    assert len({min(FAR, key=times.__getitem__) for times in held}) > 2


def test_a_validator_that_sends_in_turn_serves_the_relays_first():
    held, _ = settled(spreading(world(s.TransactionRelays()), is_in_turn=True))
    closed_ns = held[0][0] - 3 * WIRE_NS - CHECK_NS
    relay, *others = sorted(held[0][node] - closed_ns - CHECK_NS for node in FAR)
    assert relay in [20 * MS + turn * WIRE_NS for turn in (1, 2)]
    assert others == [relay + MS + turn * WIRE_NS for turn in (1, 2, 3)]


def slow(sources, targets, delay_ns=600 * SECOND):
    return changes.LinkChange(sources=sources, targets=targets, extra_delay_ns=delay_ns)


def relayed_by(node, held):
    """Return the positions of the batches that reach `node` first in its region."""
    return [i for i, times in enumerate(held) if min(FAR, key=times.__getitem__) == node]


FAILURES = {
    "down": changes.NodeDown(2),
    "withholds": changes.Attack(0, True),
    "drops": changes.LinkChange(sources=(2,), targets=FAR, blocked=True),
    "sends late": slow((2,), FAR),
    "receives late": slow((0,), (2,)),
    "just too late": slow((2,), FAR, 330 * MS),
    "serves only one": slow((2,), (3, 4)),
    "throttled": changes.ServiceRate(node=2, links_ppm=10_000 * PPM),
}


@pytest.mark.parametrize("failure", FAILURES)
def test_a_relay_that_fails_costs_one_timeout_and_is_then_avoided(failure):
    attack = {"attacks": (p.Withholding(nodes=(2,)),)}
    relays = s.TransactionRelays(timeout_ns=200 * MS)
    before, _ = settled(world(relays))
    chosen = relayed_by(2, before)
    after, sent = settled(world(relays, **attack), FAILURES[failure])
    # The wait ends at the first step boundary after a round trip, the timeout and three copies.
    left_ns = before[chosen[0]][0] - CHECK_NS
    due_ns = ((left_ns + 240 * MS + 3 * WIRE_NS) // GRID_NS + 1) * GRID_NS
    assert min(after[chosen[0]][3:5]) == due_ns + 1 + WIRE_NS + 20 * MS + CHECK_NS
    early = [i for i in chosen if before[i][0] < due_ns]
    assert len(early) < len(chosen)
    assert 1 <= sent["resent_batch", 0, 1] <= len(early)
    for i, (times, usual) in enumerate(zip(after, before, strict=True)):
        late_ns = max(times[3:]) - max(usual[3:])
        assert late_ns < (240 * MS + GRID_NS + 2 * MS if i in early else 2 * MS)


def test_a_relay_within_the_timeout_is_kept():
    relays = s.TransactionRelays(timeout_ns=200 * MS)
    before, usual = settled(world(relays))
    after, sent = settled(world(relays), slow((2,), FAR, 199 * MS))
    assert sent == usual
    assert {late[3] - times[3] for late, times in zip(after, before, strict=True)} == {0, 199 * MS}


def test_a_relay_that_leaves_out_one_is_not_avoided_but_the_one_is_served():
    before, _ = settled(world(s.TransactionRelays()))
    after, sent = settled(world(s.TransactionRelays()), slow((2,), (3,)))
    assert sent["resent_batch", 0, 1] == len(relayed_by(2, before))
    assert max(max(times) for times in after) < 3 * SECOND


@pytest.mark.parametrize("attempts", [1, 2])
def test_the_gateway_sends_directly_after_the_last_attempt(attempts):
    held, sent = settled(world(s.TransactionRelays(attempts=attempts)), slow(FAR, FAR))
    # Each of the three others gets one copy from the gateway, as a new relay or directly.
    assert sent["resent_batch", 0, 1] == 3 * len(held)
    assert sent["resent_batch", 1, 1] == 2 * (attempts - 1) * len(held)
    assert max(max(times) for times in held) < 3 * SECOND


@pytest.mark.parametrize(
    "fault",
    [
        slow((0,), FAR, SECOND),
        changes.CopyWaits(((0, SECOND, 0), (0, 0, 0), (0, 0, 0))),
        changes.LinkChange(sources=(0,), targets=FAR, blocked=True),
    ],
)
def test_nothing_is_resent_to_a_region_that_the_gateway_itself_cannot_reach_in_time(fault):
    _, sent = settled(world(s.TransactionRelays()), fault)
    assert [flow for flow in sent if flow[0] == "resent_batch"] == []


def test_nothing_is_resent_to_validators_that_are_busy_with_earlier_batches():
    held, sent = settled(spreading(world(s.TransactionRelays()), verify_ns=200 * MS))
    assert max(map(max, held)) > 3 * SECOND
    assert [flow for flow in sent if flow[0] == "resent_batch"] == []


def test_one_copy_enters_each_zone_and_takes_one_more_hop():
    held, sent = settled(spreading(world(s.TransactionRelays()), zones=ZONES))
    assert sent == settled(world(s.TransactionRelays()))[1]
    firsts = [times for times in held if min(FAR, key=times.__getitem__) == 2]
    assert firsts
    for times in firsts:
        # Validator 2 is alone in its zone, and sends one copy to the three of the other zone.
        relay, *others = sorted(times[node] - times[2] for node in FAR[1:])
        assert relay == MS + WIRE_NS
        assert others == [relay + MS + 2 * WIRE_NS] * 2


def test_the_gateway_replaces_a_zones_dead_relay_and_then_avoids_it():
    zoned = spreading(world(s.TransactionRelays()), zones=(0, 1, 2, 3, 4, 4, 6, 7, 7))
    held, sent = settled(zoned, changes.NodeDown(4))
    # Only the batches that were sent before the first timeout can have used the dead relay.
    assert 1 <= sent["resent_batch", 0, 1] <= len(held) // 8
    assert max(times[5] for times in held) < 3 * SECOND


def test_each_validator_has_its_own_bandwidth_and_workers():
    even = spreading(world(None), batch=s.Batch(count=4, age_ns=10 * SECOND))
    uneven = spreading(
        even, downlink_bps=(8 * 10**8, 8 * 10**7, *[8 * 10**8] * 7), workers=(1, 1, 4, *[1] * 6)
    )
    times = []
    for parameters in (even, uneven):
        model = AgentModel(parameters, network(3, spread_ms=0), Chance(1, 0))
        model.advance(2 * SECOND)
        times.append(model.held_by_all(model.new_refs(0, 2 * SECOND)[:1]))
    # The slow downlink takes 100 ns for a byte, and the uplink 10 ns for each of eight copies.
    slower_ns = (100 - 8 * 10) * (4 * 5_120 + 64)
    assert (times[1] - times[0]).tolist() == [0, slower_ns, -3 * CHECK_NS, *[0] * 6]


def test_a_flow_limit_paces_the_copies_for_each_validator():
    """A copy takes 100 ns a byte on its flow, which is longer than all eight on the uplink."""
    held, _ = settled(world(None, flow_bits_per_s=8 * 10**7, most_bits_per_s=8 * 10**8))
    closed_ns = held[0][0] - 8 * WIRE_NS - CHECK_NS
    assert {held[0][node] - closed_ns - CHECK_NS for node in FAR} == {20 * MS + 10 * WIRE_NS}


@pytest.mark.parametrize(("windows", "late_trips"), [(1, 0), (4, 3)])
def test_a_copy_waits_a_round_trip_for_each_window_after_the_first(windows, late_trips):
    window_bytes = SIZE // windows
    free, _ = settled(world(None))
    held, _ = settled(world(None, window_bytes=((window_bytes,) * 3,) * 3))
    late_ns = max(0, late_trips * 40 * MS - 8 * WIRE_NS)
    assert [held[0][node] - free[0][node] for node in FAR] == [late_ns] * len(FAR)


@pytest.mark.parametrize(
    "limits",
    [{"flow_bits_per_s": 10**6, "most_bits_per_s": 10**9}, {"window_bytes": ((3_000,) * 3,) * 3}],
)
def test_kernels_and_reference_agree_on_flows_that_are_behind(limits):
    messages = replace(basic().traffic[0], arrivals=s.Poisson(kind="poisson", rate_nhz=10**10))
    parameters = world(s.TransactionRelays(), 10**10, gateways=(0, 2, 6), shards=(0, 2))
    parameters = replace(parameters, traffic=(*parameters.traffic, messages), **limits)
    slower = changes.LinkChange(sources=(6,), targets=(0, 2), extra_delay_ns=30 * MS)
    if "window_bytes" in limits:
        slower = replace(slower, window_bytes=((2_000,) * 3,) * 3)
    faults = [(300, slower), (700, changes.NodeDown(2)), (900, changes.NodeUp(2))]
    script = script_of(faults, len(REGIONS))
    compare(Case(parameters, network(3), 1, script, 1_500 * MS), Counter())


def test_rates_for_too_few_validators_are_refused():
    with pytest.raises(ValueError, match="got values for 2 nodes, need 9"):
        AgentModel(spreading(world(None), workers=(1, 2)), network(3), Chance(1, 0))


def script_of(faults, nodes):
    asks = [(t, t // 100 % nodes) for t in range(100, 1_500, 100)]
    return tuple((t * MS, what) for t, what in sorted([*faults, *asks], key=lambda row: row[0]))


@pytest.mark.replay
@pytest.mark.parametrize(
    ("seed", "changed"),
    [
        (0, {"downlink_bps": 10**6}),
        (1, {"uplink_bps": 2 * 10**6, "workers": (1, 2, 3) * 3, "batch": s.Batch(count=3)}),
        (2, {"downlink_bps": (10**6, 10**9, 10**7) * 3, "relays": None, "fanout": 2}),
        (0, {"downlink_bps": 10**6, "zones": ZONES}),
        (2, {"uplink_bps": 2 * 10**6, "is_in_turn": True}),
        (1, {"uplink_bps": 2 * 10**6, "zones": (0, 1, 2, 3, 2, 3, 6, 6, 8)}),
    ],
)
def test_relays_equal_the_reference_under_crashes_cuts_and_withholding(seed, changed):
    cut = {"sources": (0, 1), "targets": FAR}
    faults = [
        (50, slow((4, 8), (2, 3, 5, 6, 7), 450 * MS)),
        (150, changes.Attack(0, True)),
        (330, changes.LinkChange(**cut, blocked=True)),
        (470, changes.NodeDown(1)),
        (550, changes.NodeUp(1)),
        (560, changes.LinkChange(**cut, extra_loss_ppb=300_000_000)),
        (620, changes.NodeDown(3)),
        (700, changes.NodeDown(0)),
        (830, changes.NodeUp(0)),
        (905, changes.NodeDown(7)),
        (1_000, changes.NodeUp(3)),
        (1_130, changes.Attack(0, False)),
        (1_201, changes.NodeDown(4)),
    ]
    relays = s.TransactionRelays(timeout_ns=30 * MS, attempts=2, avoid_for_ns=250 * MS)
    attacks = (p.Withholding(nodes=(2, 6)),)
    parameters = world(relays, 4 * 10**9, gateways=(0, 1, 2, 8), attacks=attacks, metered=seed > 0)
    seen = Counter()
    lossy = network(3, spread_ms=4 * seed, loss_ppb=10**7)
    script = script_of(faults, len(REGIONS))
    compare(Case(spreading(parameters, **changed), lossy, seed, script, 1_550 * MS), seen)
    expected = ["withheld", "relay_lost", "pulled"]
    if "relays" not in changed:
        expected += ["relay_replaced", "relays_given_up"]
    if seed == 0:
        expected += [
            "unreachable_at_timeout",
            "backlog_at_timeout",
            "crash_with_queue_at_copy_downlink",
        ]
    assert [what for what in expected if not seen[what]] == []


def test_message_links_that_differ_by_validator_equal_the_reference():
    link = p.Link(bits_per_s=(10**6, 10**8, 3 * 10**5, 10**7, 10**6))
    onward = p.Link(bits_per_s=(10**5, 10**6, 10**7, 10**5, 10**6))
    station = s.Station(servers=1, service_ns=MS)
    relay = p.RelayParameters(station=station, uplink=onward, downlink=link)
    seen = Counter()
    compare(Case(basic(uplink=link, downlink=link, relay=relay), network(2), 0, (), SECOND), seen)
    assert seen["relayed"] > 5
