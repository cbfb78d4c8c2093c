"""Copies of transaction batches: queues in order of arrival, pulls, crashes, and their bytes."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

import numpy as np
import pytest

from sim.protocol.units import PPM
from sim.world.agents import changes, kinds, tables
from sim.world.agents import parameters as p
from sim.world.agents import settings as s
from sim.world.agents.kinds import NEVER
from sim.world.agents.model import AgentModel
from sim.world.chance import Chance
from tests.world.agents.cases import MS, Case, basic, network
from tests.world.agents.scripts import compare

pytestmark = pytest.mark.integration

SECOND = 1_000 * MS
NODES = 5
EVERYONE = tuple(range(NODES))


def only_transactions(**dissemination):
    arrivals = s.Poisson(kind="poisson", rate_nhz=2 * 10**9)
    traffic = p.Traffic(
        kind=kinds.TRANSACTION, arrivals=arrivals, size_bytes=5_120, signature_bytes=4_627
    )
    return basic(traffic=(traffic,), dissemination=replace(basic().dissemination, **dissemination))


def agent_model_inputs(parameters):
    return AgentModel(parameters, network(2), Chance(1, 0))


def test_congested_queues_equal_the_reference_under_crashes_and_cuts():
    cut = {"sources": (0, 1), "targets": (2, 3, 4)}
    faults = [
        (330, changes.LinkChange(**cut, blocked=True)),
        (470, changes.LinkChange(**cut, extra_loss_ppb=300_000_000)),
        (620, changes.NodeDown(2)),
        (700, changes.NodeUp(2)),
        (810, changes.ServiceRate(node=1, service_ppm=3 * PPM, links_ppm=2 * PPM)),
        (900, changes.NodeDown(0)),
        (1_130, changes.NodeUp(0)),
        (1_301, changes.NodeDown(1)),
    ]
    asks = [(t, t // 100 % NODES) for t in range(100, 1_900, 100)]
    script = tuple((t * MS, what) for t, what in sorted([*faults, *asks], key=lambda row: row[0]))
    variants = (
        only_transactions(downlink_bps=3 * 10**6),
        only_transactions(uplink_bps=3 * 10**6, fanout=2, added_bytes=300, added_ns=2 * MS + 1),
        replace(only_transactions(verify_ns=15 * MS, workers=1, fanout=1), metered=True),
        replace(only_transactions(uplink_bps=4 * 10**6, downlink_bps=4 * 10**6), metered=True),
    )
    seen = Counter()
    for seed, parameters in enumerate(variants):
        compare(Case(parameters, network(2, loss_ppb=10**7), seed, script, 1_950 * MS), seen)
    queues = [f"crash_with_queue_at_copy_{name}" for name in ("uplink", "downlink", "cpu")]
    for what in (*queues, "kept_through_a_crash", "relay_lost", "resent"):
        assert seen[what], what
    assert seen["pulled"] > 20


def held_by_last(source):
    """Return the batches that the last validator is handed in three seconds, and when."""
    found = {}
    for now in range(10 * MS, 3 * SECOND, 10 * MS):
        source.advance(now)
        found |= dict.fromkeys(source.new_refs(NODES - 1, now), now)
    return found


def test_a_gateway_with_a_jammed_uplink_delays_no_batch_of_another():
    parameters = only_transactions(uplink_bps=10**9, downlink_bps=10**9, verify_ns=10_000)
    free, jammed = agent_model_inputs(parameters), agent_model_inputs(parameters)
    slow = tuple(PPM * (2_000 if node == 0 else 1) for node in EVERYONE)
    jammed.apply(changes.LinkRates(uplink_ppm=slow, downlink_ppm=(PPM,) * NODES))
    before, after = held_by_last(free), held_by_last(jammed)
    others = [ref for ref in before if ref.gateway != 0]
    assert len(others) > 30
    assert max(after[ref] - before[ref] for ref in others) <= 10 * MS
    assert sum(ref.gateway == 0 for ref in after) < sum(ref.gateway == 0 for ref in before) / 2


def test_a_cut_stops_copies_that_were_queued_before_it():
    source = agent_model_inputs(only_transactions(uplink_bps=10**6))
    source.advance(SECOND)
    source.drain(final=True)
    source.apply(changes.LinkChange(sources=EVERYONE, targets=EVERYONE, blocked=True))
    source.advance(3 * SECOND)
    copies = source.drain(final=True).copies
    late = copies["second"] == 2
    assert set(copies["outcome"][late].tolist()) == {tables.OFFERED, tables.DROPPED}
    assert kinds.LINK_BLOCKED in copies["reason"][late]


def test_a_lost_copy_is_pulled_over_the_same_queues():
    source = agent_model_inputs(only_transactions())
    source.apply(changes.LinkChange(sources=EVERYONE, targets=(4,), blocked=True))
    source.advance(SECOND)
    refs = tuple(ref for ref in source.new_refs(0, SECOND) if ref.gateway == 0)
    source.pull(4, refs)
    source.advance(SECOND + 500 * MS)
    assert source.held_by_all(refs)[4] == NEVER
    source.apply(changes.LinkChange(sources=EVERYONE, targets=(4,)))
    source.pull(4, refs)
    source.advance(3 * SECOND)
    assert SECOND + 500 * MS < source.held_by_all(refs)[4] < 2 * SECOND
    copies = source.drain(final=True).copies
    pulled = copies["kind"] == tables.COPY_KINDS.index("pulled_batch")
    delivered = copies["bytes"][pulled & (copies["outcome"] == tables.DELIVERED)]
    assert delivered.sum() == sum(ref.size_bytes for ref in refs) > 0


@pytest.mark.parametrize("fanout", [0, 2])
def test_each_batch_is_sent_once_to_every_other_validator_and_keeps_links_busy_that_long(fanout):
    rate = 8 * 10**8  # 10 ns per byte
    source = agent_model_inputs(
        only_transactions(uplink_bps=rate, downlink_bps=rate, fanout=fanout)
    )
    source.advance(2 * SECOND)
    source.apply(changes.Disconnect(share_ppm=PPM, back_ns=60 * SECOND))
    source.advance(3 * SECOND)
    size = sum(ref.size_bytes for ref in source.new_refs(0, 3 * SECOND)) * (NODES - 1)
    rows = source.drain(final=True)
    by_outcome = np.bincount(rows.copies["outcome"], rows.copies["bytes"])
    assert by_outcome.tolist() == [size, size]
    assert source.sent_bytes() == size > 0
    for name in ("uplink", "downlink"):
        mine = rows.copy_stations["class"] == kinds.STATION_CLASSES.index(name)
        assert rows.copy_stations["busy_ns"][mine].sum() == 10 * size
