"""Lanes against arithmetic, exact max-min fairness and queueing theory."""

from __future__ import annotations

import random

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from sim.engine.events.loop import Loop
from sim.engine.links.access import links_of
from sim.engine.links.lanes import Lane
from sim.engine.links.transfers import CallbackTransfer, Sending, Transfer
from sim.scenario.sections.chain import NetworkSettings
from tests.engine.links.flows import Flow, max_min_ns, received_ns

MS = 10**6
MB = 10**6
RATE = 8 * 10**6
"""A megabyte takes a second, and a kilobyte a millisecond."""


def in_ms(times_ns):
    return [round(each / MS, 2) for each in times_ns]


def sent_ns(env, lane, messages):
    """Return when each message, given as (time, size, connection), has left a lane."""
    ends = [None] * len(messages)

    def note(place, has_passed):
        ends[place] = lane.queue.now_ns if has_passed else None

    def send(place):
        lane.submit(CallbackTransfer(*messages[place][1:], note, place), 0)

    for place, message in enumerate(messages):
        lane.queue.at(message[0], send, place)
    env.run()
    return ends


def test_a_message_takes_the_time_of_the_slower_link_and_not_of_both():
    for size in (100, MB):
        for rates in ((RATE, RATE), (RATE, 5 * RATE), (5 * RATE, RATE)):
            assert received_ns([Flow(0, 1, size)], rates, 20 * MS) == [20 * MS + 1_000 * size]


def test_the_copies_of_a_broadcast_finish_together():
    flows = [Flow(0, to, MB) for to in (1, 2, 3)]
    assert received_ns(flows, [RATE] * 4) == [3_000 * MS] * 3


def test_a_small_message_passes_a_large_one_only_on_another_connection():
    flows = [Flow(0, 1, MB), Flow(0, 2, 1_000, 100 * MS), Flow(0, 1, 1_000, 100 * MS)]
    assert in_ms(received_ns(flows, [RATE] * 3)) == [1_001, 102, 1_002]


def test_a_slow_receiver_leaves_its_share_of_the_uplink_to_the_others():
    """It takes a tenth, so the other two get 45 % each."""
    flows = [Flow(0, to, MB) for to in (1, 2, 3)]
    ends = received_ns(flows, [RATE, RATE, RATE, RATE // 10])
    assert in_ms(ends) == [2_222.22, 2_222.22, 10_000]


def test_a_slow_sender_leaves_its_share_of_the_downlink_to_the_others():
    ends = received_ns([Flow(1, 0, MB), Flow(2, 0, MB)], [RATE, RATE, RATE // 10])
    assert in_ms(ends) == [1_111.11, 10_000]


@pytest.mark.parametrize("size", [1_000, MB])
def test_all_to_all_takes_one_pass_of_each_link(size):
    flows = [Flow(a, b, size) for a in range(6) for b in range(6) if a != b]
    assert set(received_ns(flows, [RATE] * 6, MS)) == {MS + 5_000 * size}


def test_a_vote_that_arrives_meanwhile_does_not_restart_the_reception_of_others():
    votes = [Flow(a, b, 10_000) for a in range(6) for b in range(6) if a != b]
    ends = received_ns([*votes, Flow(6, 0, 100, 40 * MS)], [RATE] * 7)
    assert max(ends) == 50 * MS + 100_000


def test_a_flood_delays_an_honest_message_by_its_share_and_not_by_its_backlog():
    flood = [Flow(a, 0, 10_000, step * 10 * MS) for a in (1, 2, 3) for step in range(200)]
    ends = received_ns([Flow(4, 0, 1_000, 1_500 * MS), *flood], [RATE] * 5)
    assert max(ends) == pytest.approx(6_001 * MS, abs=1_000)
    assert ends[0] - 1_500 * MS <= 5 * MS


@pytest.mark.parametrize("node", [0, 1])
def test_a_message_follows_the_start_and_the_end_of_a_throttle_at_either_end(node):
    """A tenth passes before the throttle, a tenth during its second, and the rest after it."""
    changes = [(100 * MS, node, RATE // 10), (1_100 * MS, node, RATE)]
    assert received_ns([Flow(0, 1, MB)], [RATE, RATE], 0, changes) == [1_900 * MS]


def _random_flows(rng, nodes, count):
    return [
        Flow(*rng.sample(range(nodes), 2), rng.randint(20_000, MB), rng.randrange(2_000 * MS))
        for _ in range(count)
    ]


@pytest.mark.parametrize("busy", ["sender", "to"])
def test_with_one_busy_link_the_ends_are_exactly_max_min_fair(busy):
    rng = random.Random(1)
    for _ in range(20):
        rates = [rng.choice([1, 2, 5, 10]) * RATE for _ in range(6)]
        flows = [
            flow._replace(**{busy: 0})
            for flow in _random_flows(rng, 6, 12)
            if 0 not in (flow.sender, flow.to)
        ]
        assert received_ns(flows, rates) == pytest.approx(max_min_ns(flows, rates), rel=1e-6)


@pytest.mark.integration
def test_with_many_busy_links_the_ends_are_close_to_max_min_fairness():
    """A link does not see that other traffic at the far end slows one of its connections."""
    rng = random.Random(2)
    errors = []
    for _ in range(30):
        rates = [rng.choice([1, 1, 2, 5]) * RATE for _ in range(6)]
        flows = _random_flows(rng, 6, 15)
        for flow, got, exact in zip(
            flows, received_ns(flows, rates), max_min_ns(flows, rates), strict=True
        ):
            errors.append(abs(got - exact) / (exact - flow.start_ns))
    assert np.mean(errors) < 0.03
    assert np.quantile(errors, 0.95) < 0.2


@settings(max_examples=100, deadline=None, derandomize=True)
@given(
    st.lists(
        st.tuples(st.integers(0, 2), st.integers(0, 40_000), st.integers(0, 50 * MS)),
        min_size=1,
        max_size=12,
    )
)
def test_messages_of_any_size_keep_the_order_of_their_connection(messages):
    flows = sorted((Flow(a, 3, size, ns) for a, size, ns in messages), key=lambda f: f.start_ns)
    ends = received_ns(flows, [3 * RATE, RATE, RATE // 2, RATE], MS)
    for sender in range(3):
        own = [end for flow, end in zip(flows, ends, strict=True) if flow.sender == sender]
        assert own == sorted(own)
    assert max(ends) >= MS + 1_000 * sum(flow.size_bytes for flow in flows) - 1_000


@pytest.mark.integration
@pytest.mark.parametrize(("is_shared", "expected"), [(True, 2.0), (False, 1.5)])
def test_the_mean_time_is_that_of_processor_sharing_or_of_m_d_1(is_shared, expected):
    """At half load, sharing gives 1 / (1 - 0.5) service times, and one connection 1 + 0.5."""
    rng = np.random.default_rng(3)
    starts = np.cumsum(rng.exponential(2 * MS, 20_000)).astype(int).tolist()
    messages = [(ns, 1_000, place * is_shared) for place, ns in enumerate(starts)]
    env = Loop()
    lane = Lane(env.queue, RATE)
    taken_ns = np.subtract(sent_ns(env, lane, messages), starts)
    assert taken_ns.mean() / MS == pytest.approx(expected, rel=0.05)
    assert lane.wait_ns == pytest.approx(taken_ns.sum() - len(starts) * MS, rel=1e-5)
    assert lane.busy_until(lane.queue.now_ns) == pytest.approx(len(starts) * MS, rel=1e-5)


def test_a_sender_that_serves_its_peers_in_turn_sends_one_copy_at_a_time():
    env = Loop()
    lane = Lane(env.queue, RATE)
    lane.is_in_turn = True
    assert in_ms(sent_ns(env, lane, [(0, 10_000, to) for to in (5, 6, 7)])) == [10, 20, 30]


def test_a_flow_limit_slows_its_connection_and_no_other():
    env = Loop()
    lane = Lane(env.queue, RATE)
    lane.flow_limits = [RATE // 10, RATE]
    assert in_ms(sent_ns(env, lane, [(0, 1_000, 0), (0, 1_000, 0), (0, 9_000, 1)])) == [10, 20, 10]


def test_several_connections_to_a_slow_peer_divide_its_bandwidth():
    """Together they take an eighth, so the fast peer gets the rest."""
    env = Loop()
    lane = Lane(env.queue, RATE)
    slow = Lane(env.queue, RATE // 8)
    for connection in range(1, 9):
        lane.submit(Sending(MB, connection, (lane, slow), lambda *_: None), 0)
    assert in_ms(sent_ns(env, lane, [(0, MB, 0)])) == [1_142.86]


def test_a_crash_abandons_what_has_not_left_and_keeps_the_bytes_that_have():
    env = Loop()
    lane = Lane(env.queue, RATE)
    lane.queue.at(2_500_000, lane.clear, "sender_down")
    messages = [*[(0, 1_000, 0)] * 5, (3 * MS, 1_000, 0)]
    assert sent_ns(env, lane, messages) == [MS, 2 * MS, None, None, None, 4 * MS]
    assert (lane.sent_bytes, lane.passed_bytes(4 * MS)) == (3_000, 3_500)
    assert lane.busy_until(4 * MS) == 3_500_000


def test_reading_a_lane_changes_no_end():
    rng = random.Random(4)
    messages = [(rng.randrange(99 * MS), rng.randrange(7_000), rng.randrange(7)) for _ in range(40)]
    other = Loop()
    unread = Lane(other.queue, RATE + 1)
    env = Loop()
    lane = Lane(env.queue, RATE + 1)
    passed = []
    for at_ns in range(0, 200 * MS, 777_777):
        lane.queue.at(at_ns, lambda ns: passed.append(lane.passed_bytes(ns)), at_ns)
    assert sent_ns(env, lane, messages) == sent_ns(other, unread, messages)
    assert set(np.diff(passed)) <= set(range(780))
    assert passed[-1] == sum(message[1] for message in messages)


def test_a_message_counts_from_when_it_is_signed():
    lane = Lane(Loop().queue, RATE)
    lane.submit(Transfer(1_000, [1, 2, 3]), 5 * MS)
    assert lane.backlog_ns(5 * MS) == 3 * MS
    assert [lane.passed_bytes(ms * MS) for ms in (4, 8, 9)] == [0, 3_000, 3_000]


def test_isolated_lanes_keep_their_shares_and_shared_ones_borrow():
    rates = {}
    for lanes in ("isolated", "shared"):
        network = NetworkSettings(consensus_share_ppm=400_000, lanes=lanes)
        link = links_of(Loop().queue, 1_000, network)[0]
        rates[lanes] = [(link.consensus.bits_per_s, link.agents.bits_per_s)]
        link.lend(100, 600)
        rates[lanes].append((link.consensus.bits_per_s, link.agents.bits_per_s))
        link.set_rate(500)
        rates[lanes].append((link.consensus.bits_per_s, link.agents.bits_per_s))
    assert rates["isolated"] == [(400, 600), (400, 600), (200, 300)]
    assert rates["shared"] == [(400, 600), (400, 900), (200, 400)]


def test_a_lane_without_bandwidth_is_refused():
    with pytest.raises(ValueError, match="rate 0"):
        Lane(Loop().queue, 0)
