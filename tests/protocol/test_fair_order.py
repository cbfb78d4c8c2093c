"""The ranks of peers, and the bound on the wait for a resource that they share."""

from __future__ import annotations

import random

import pytest

from sim.protocol.peer_defences import FairOrder, PeerRanks
from sim.protocol.stake_manager import Unbonding, genesis_stake
from sim.protocol.types import EpochParameters, WeightTable
from sim.protocol.units import PPM

MIN_STAKE = 100
STAKELESS_PPM = 10_000
SLICE_NS = 1_000_000
TIMER_NS = 2_000_000_000
CREDIT_NS = TIMER_NS // 4


def epoch_with(weights):
    table = WeightTable(weights, sum(weights))
    return EpochParameters(1, b"", 0, table, level=0, quorum=1, join=1, beacon=b"")


def ranked(stakes, funds=(), stakeless_ppm=STAKELESS_PPM):
    """Return the ranks of members with some stakes, and of further peers with some free funds."""
    weights = (*stakes, *[0] * len(funds))
    epoch = epoch_with(weights)
    stake = genesis_stake(weights, (*[0] * len(stakes), *funds))
    return PeerRanks(epoch, stake, MIN_STAKE, stakeless_ppm)


def serve_slice(order, ranks):
    """Serve one slice. A piece of work is a list of its peer and of the time that it needs."""
    work = order.first()
    slice_ns = min(SLICE_NS, work[1])
    work[1] -= slice_ns
    order.charge(ranks, slice_ns, not work[1])
    return work[0], slice_ns


def waited_ns(order, ranks, peer, work_ns, meanwhile=lambda: None):
    work = [peer, work_ns]
    order.add(ranks, peer, work)
    total_ns = 0
    while work[1]:
        meanwhile()
        total_ns += serve_slice(order, ranks)[1]
    return total_ns


def test_half_of_a_share_follows_stake():
    ranks = ranked([100, 100, 200, 400], [0], stakeless_ppm=200_000)
    assert ranks.members_ppm == {0: 150_000, 1: 150_000, 2: 200_000, 3: 300_000}


def test_a_candidate_owns_the_minimum_stake_in_any_form():
    epoch = epoch_with((1, 0, 0, 0, 0, 0))
    stake = genesis_stake((100, 100, 0, 40, 0, 0), (0, 0, 100, 30, 99, 0))
    stake = stake._replace(unbonding=(Unbonding(3, 30, 9),))
    ranks = PeerRanks(epoch, stake, MIN_STAKE, STAKELESS_PPM)
    assert ranks.receivers([5, 4, 3, 2, 1, 0]) == ([0], [3, 2, 1])
    assert len({ranks.queue_of(peer) for peer in range(6)}) == 5


@pytest.mark.parametrize("seed", range(20))
def test_the_smallest_member_waits_within_the_bound_whatever_the_others_send(seed):
    rng = random.Random(seed)
    stakes = [1, *[rng.choice((100, 10**6, 10**9)) for _ in range(rng.randint(3, 12))]]
    ranks = ranked(stakes, [rng.choice((0, MIN_STAKE)) for _ in range(30)])
    share_ppm = ranks.members_ppm[0]
    assert share_ppm >= (PPM - STAKELESS_PPM) // (2 * len(stakes))
    order = FairOrder(TIMER_NS)

    def flood():
        peer = rng.randrange(1, len(stakes) + 30)
        order.add(ranks, peer, [peer, rng.choice((1, SLICE_NS // 3, 50 * SLICE_NS))])

    for _ in range(rng.randint(1, 500)):
        flood()
        serve_slice(order, ranks)
    # Its first work finds it with all its credit, and later work perhaps with none.
    debt_ns = 0
    for _ in range(8):
        work_ns = rng.choice((SLICE_NS // 20, 4 * SLICE_NS, 20 * SLICE_NS))
        bound_ns = work_ns * PPM // share_ppm + debt_ns + len(stakes) * SLICE_NS
        assert waited_ns(order, ranks, 0, work_ns, flood) <= bound_ns
        debt_ns = CREDIT_NS + SLICE_NS * PPM // share_ppm


def test_any_number_of_strangers_take_one_turn_among_the_candidates():
    ranks = ranked([100] * 4, [MIN_STAKE] * 2 + [0] * 600)
    order = FairOrder(TIMER_NS)
    for peer in range(5, 606):
        order.add(ranks, peer, [peer, 100 * SLICE_NS])
    assert waited_ns(order, ranks, 4, 10 * SLICE_NS) == 30 * SLICE_NS


def test_members_that_are_always_busy_leave_the_others_their_share():
    ranks = ranked([100] * 4, [MIN_STAKE])
    order = FairOrder(TIMER_NS)
    for peer in range(5):
        order.add(ranks, peer, [peer, 10**12])
    served = [serve_slice(order, ranks)[0] for _ in range(2_000)]
    assert served.count(4) == 20


def test_a_peer_keeps_its_work_in_order_when_it_loses_its_seat():
    order = FairOrder(TIMER_NS)
    for label in "abc":
        order.add(ranked([100] * 5), 4, [label, SLICE_NS])
    later = ranked([100] * 4, [MIN_STAKE])
    assert [serve_slice(order, later)[0] for _ in range(3)] == ["a", "b", "c"]
    assert order.is_empty()
