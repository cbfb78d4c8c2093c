"""Batches that are certified by the votes for blocks, among validators that are 20 ms apart."""

from __future__ import annotations

import numpy as np
import pytest

from sim.engine.availability.in_votes import UncommittedBatches, Watermarks
from sim.engine.probe import Probe
from sim.protocol.types import QC, PayloadRef
from sim.settings.errors import ScenarioErrors
from sim.world.agents.kinds import NEVER
from tests.engine.availability.test_batch_certificates import attack, late_batches, offered, world
from tests.engine.worlds import MS, SECOND, WEST, ran, scenario

IN_VOTES = {"in_votes": True}
REF = PayloadRef(0, 0, 9, 5_000)
BLOCK = b"block"


def voted(count=4, **more):
    return world("agents", IN_VOTES, validators={"count": count, "placement": [WEST]}, **more)


def holders(weights, held_ms, signers):
    """Return the weights that a QC shows to hold a batch, if all vote after 50 ms."""
    batches = UncommittedBatches([REF], np.array([0]), np.array([10]), np.array([held_ms]) * MS)
    watermarks = Watermarks(4)
    for voter in range(4):
        watermarks.sign(voter, BLOCK, batches, 50 * MS)
        watermarks.sign(voter, BLOCK, batches, SECOND)  # A repeated vote signs nothing new.
    certified = watermarks.certified_by(QC(0, 1, BLOCK, signers), np.array(weights), batches)
    return certified[REF].tolist() if certified else None


@pytest.mark.parametrize(
    ("weights", "held_ms", "signers", "expected"),
    [
        ([1, 1, 1, 1], [0, 50, 60, 60], 0b0111, [1, 1, 0, 0]),
        ([1, 1, 1, 1], [0, 51, 60, 60], 0b0111, None),
        ([1, 1, 1, 1], [0, 60, 60, 0], 0b0111, None),  # The second holder's vote is not in the QC.
        ([1, 1, 2, 2], [0, 0, 60, 60], 0b1111, None),  # Exactly a third may all be faulty.
        ([3, 1, 1, 1], [0, 60, 60, 60], 0b0111, [3, 0, 0, 0]),
    ],
)
def test_more_than_a_third_of_the_weight_must_hold_a_batch_when_it_votes(
    weights, held_ms, signers, expected
):
    assert holders(weights, held_ms, signers) == expected


@pytest.mark.integration
def test_only_votes_and_proposals_grow(tmp_path):
    def mean_bytes(run, kind):
        return offered(run, kind, "bytes") / offered(run, kind)

    idle = {"workload": {"messages": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}}}
    both = (world("agents", None, duration="500 ms"), voted(duration="500 ms"))
    plain, run = (ran(tmp_path, **each | {"agents": each["agents"] | idle}) for each in both)
    # A watermark is a number and a hash. A proposal has two for each gateway, and three signers.
    assert mean_bytes(run, "vote") - mean_bytes(plain, "vote") == 4 * 40
    assert mean_bytes(run, "proposal") - mean_bytes(plain, "proposal") == pytest.approx(4 * 83)


@pytest.mark.integration
def test_the_first_block_of_an_epoch_has_batches_too(tmp_path):
    sections = voted(consensus={"epoch_blocks": 6, "timer_base": "1 s"}, duration="3 s")
    blocks = ran(tmp_path, **sections).frame("blocks").filter(view=1)
    assert len(blocks) > 3
    assert blocks.filter(epoch=0)["batches"].sum() == 0
    assert (blocks["batches"] > 0).sum() >= len(blocks) - 2


@pytest.mark.integration
def test_a_batch_that_few_hold_is_not_proposed_and_delays_no_other(tmp_path):
    sections = voted(7, adversaries=late_batches(1, 2, 3, 4, 5))
    probe = Probe(scenario(tmp_path, **sections)).run()
    committed = probe.world.ledger.state(probe.world.chain_rows.tip).next_tx
    assert committed[0] == 0 < min(committed[1:])
    payload = probe.world.driver.payload
    withheld = next(ref for ref in payload._agent_model.uncommitted() if ref.gateway == 0)
    assert payload.ready_ns(6, (withheld,), 2 * SECOND) == NEVER


@pytest.mark.integration
def test_a_batch_that_half_hold_costs_no_block_and_is_executed_once_it_is_fetched(tmp_path):
    def run_with(adversaries, pull_after=None):
        sections = voted(adversaries=adversaries, duration="3 s")
        sections["agents"] |= {"gateways": {"ids": [0]}, "pull_after": pull_after}
        return ran(tmp_path, **sections)

    calm = run_with([])
    run = run_with(late_batches(1, 2))
    assert run.metric("blocks_committed") == calm.metric("blocks_committed")
    assert offered(calm, "pulled_batch") == 0 < offered(run, "pulled_batch")
    assert run.metric("transactions_committed") > calm.metric("transactions_committed") / 2
    unfetched = run_with(late_batches(1, 2), pull_after="1 min")
    assert unfetched.frame("blocks")["batches"].sum() > 0
    assert unfetched.frame("traffic").filter(kind="transaction", outcome="delivered").is_empty()


@pytest.mark.integration
def test_a_watermark_ends_at_a_gap(tmp_path):
    """The gateway's first batches never arrive, but its later ones do."""
    early = [each | {"end": "500 ms"} for each in late_batches(1, 2, 3)]
    sections = voted(adversaries=early, duration="1500 ms")
    sections["agents"] |= {"gateways": {"ids": [0]}}
    payload = Probe(scenario(tmp_path, **sections)).run().world.driver.payload
    later = payload._agent_model.uncommitted()[-3]
    assert payload._agent_model.held_ns([later]).max() < 1_500 * MS
    assert payload.ready_ns(1, (later,), 1_500 * MS) == NEVER


@pytest.mark.parametrize(
    ("sections", "words"),
    [
        (world("clients", IN_VOTES), "only the batches of `agents`"),
        (world("agents", IN_VOTES | {"signatures": {"kind": "bls"}}), "only votes are signed"),
        (voted(signatures={"kind": "bls"}), "cannot be aggregated"),
        (voted(adversaries=attack({"action": "drop", "message": "acknowledgement"})), "not sent"),
    ],
)
def test_what_votes_cannot_certify_is_refused(sections, words, tmp_path):
    with pytest.raises(ScenarioErrors, match=words):
        scenario(tmp_path, **sections)
