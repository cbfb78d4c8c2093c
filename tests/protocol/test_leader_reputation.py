"""A member loses turns only by failing in its own, and the draw has no input that a block sets."""

from __future__ import annotations

from dataclasses import replace

import pytest

from sim.protocol.effects import Accused, Send, ViewChanged
from sim.protocol.events import BlocksReceived, Started
from sim.protocol.leader_reputation import (
    STALE_VIEWS,
    TURNS_PER_BLOCK,
    Suspension,
    suspended_bitmap,
)
from sim.protocol.ledger import Ledger
from sim.protocol.messages import BlocksResponse, VoteMessage
from sim.protocol.multi_signature import members
from sim.protocol.pacemaker import leader
from sim.protocol.proposing import is_padded_copy, refusal
from sim.protocol.types import TC, Block, Operation, Vote
from sim.protocol.validator import Validator
from tests.protocol.harness import MS, Network, rules, settings
from tests.protocol.test_design_options import UNCAPPED
from tests.protocol.test_ledger import Chain, L, accuse

SCHEDULES = ["weighted", "reshuffled", "shuffled"]


def failed_views(blocks: int, schedule: str) -> int:
    """Run ten validators, two of them down, for 100 blocks. Return how many views timed out."""
    ledger = rules(leader_window=blocks, leader=schedule, epoch_blocks=1_000)
    network = Network(10, ledger=ledger, parameters=settings(leader=schedule), private_ledgers=True)
    network.start()
    network.crash(8)
    network.crash(9)
    while len(network.chains[0]) < 100:
        network.run(network.now_ns + 200 * MS)
    assert not any(isinstance(effect, Accused) for _, _, effect in network.log)
    entered = [each for _, who, each in network.log if who == 0 and isinstance(each, ViewChanged)]
    return sum(each.reason == "timeout" for each in entered)


@pytest.mark.integration
@pytest.mark.parametrize("schedule", SCHEDULES)
def test_a_dead_leader_costs_about_one_view(schedule):
    assert 2 <= failed_views(5, schedule) <= 4


@pytest.mark.integration
def test_without_reputation_dead_leaders_cost_views_for_ever():
    assert failed_views(0, "weighted") > 30


def first_epoch(chain: Chain):
    return chain.ledger.next_epoch(chain.ledger.genesis_block).parameters


def replaced(chain: Chain, ahead: int = 1) -> list[int]:
    """Return the validators whose turn in a coming view would go to a substitute."""
    view = chain.tip.view + ahead
    elected = chain.ledger.elected
    return [who for who in range(7) if elected(who, view, first_epoch(chain), chain.tip.id) != who]


def long_epoch() -> Chain:
    return Chain(replace(UNCAPPED, leader_window=1, epoch_blocks=1_000))


def skip_a_view(chain: Chain) -> int:
    """Add a block after a failed view, and return the validator that was scheduled for that."""
    failed = chain.tip.view + 1
    chain.add(chain.block(skip=1))
    return leader(first_epoch(chain), failed, "weighted")


def test_missing_votes_cost_no_turn():
    chain = long_epoch()
    chain.grow(30, signers=0b0011111)
    assert replaced(chain) == []


def test_a_failed_leader_is_away_for_its_turns_unless_the_chain_stalls():
    chain = long_epoch()
    chain.grow(2)
    who = skip_a_view(chain)
    assert replaced(chain) == replaced(chain, STALE_VIEWS) == [who]
    assert replaced(chain, STALE_VIEWS + 1) == []
    chain.grow(7 * TURNS_PER_BLOCK - 2)
    assert replaced(chain) == [who]
    chain.grow(1)
    assert replaced(chain) == []


def test_nobody_is_blamed_for_the_turn_of_a_suspended_member():
    chain = long_epoch()
    who = skip_a_view(chain)
    before = chain.ledger.state(chain.tip.id).suspensions
    while leader(first_epoch(chain), chain.tip.view + 1, "weighted") != who:
        chain.grow(1)
    skip_a_view(chain)
    assert chain.ledger.state(chain.tip.id).suspensions == before


def test_the_oldest_suspensions_give_way_so_that_a_quorum_leads():
    everybody = tuple(Suspension(who, 100) for who in range(7))
    assert suspended_bitmap(everybody, first_epoch(long_epoch()), 1) == 0b1100000


@pytest.mark.parametrize("schedule", SCHEDULES)
def test_under_a_vrf_a_member_that_leaves_changes_only_its_own_turns(schedule):
    def next_leaders(*operations: Operation) -> list[int]:
        chain = Chain(replace(UNCAPPED, seed_by_vrf=True))
        chain.grow(L - 1)
        chain.add(chain.block(operations=operations))
        epoch = chain.ledger.next_epoch(chain.tip).parameters
        return [leader(epoch, view, schedule) for view in range(1, 60)]

    plain = next_leaders()
    assert next_leaders(Operation("unbond", 0, 500, 0)) == plain
    without = next_leaders(Operation("unbond", 0, 1_000, 0))
    assert {before for before, now in zip(plain, without, strict=True) if before != now} == {0}
    assert 0 not in without


def test_a_block_that_arrives_with_its_qc_still_gets_a_vote():
    network = Network(4, ledger=rules(leader_window=5, epoch_blocks=1_000))
    network.start()
    network.run(200 * MS)
    tree = network.validators[0].chain.tree
    (block,) = tree.path(tree.final.id, 0, 1)
    late = Validator(1, network.parameters, Ledger(network.rules, network.genesis))
    late.handle(Started(), 0)
    response = BlocksResponse((block,), certificate=tree.certificate(block.id))
    sent = [each for each in late.handle(BlocksReceived(2, response), 0) if isinstance(each, Send)]
    assert block.proposer in [each.to for each in sent if isinstance(each.message, VoteMessage)]


@pytest.mark.parametrize("padding", [None, "vote twice", "vote in the QC", "old evidence", "tc"])
def test_a_padded_block_gets_no_vote(padding):
    network = Network(4, ledger=rules(leader_window=5, epoch_blocks=1_000))
    network.start()
    network.run(200 * MS)
    core = network.validators[0]
    qc = core.chain.high_qc
    (missing,) = set(range(4)).difference(members(qc.signers))
    late = Vote(1, qc.view, qc.block, missing)
    content = {
        None: {"attendance": (late,), "evidence": (accuse(1),)},
        "vote twice": {"attendance": (late, late)},
        "vote in the QC": {"attendance": (late._replace(voter=(missing + 1) % 4),)},
        "old evidence": {"evidence": (accuse(1, epoch=9),)},
        "tc": {"tc": TC(1, 1, ())},
    }[padding]
    height = core.chain.tree.get(qc.block).height + 1
    block = Block(1, qc.view + 1, height, 0, qc.block, qc, **content)
    assert refusal(block, core.chain, core.parameters) == (padding and "padded")


def test_a_copy_with_malformed_evidence_counts_as_padded():
    network = Network(4, ledger=rules(leader_window=5, epoch_blocks=1_000))
    network.start()
    network.run(200 * MS)
    core = network.validators[0]
    qc = core.chain.high_qc
    height = core.chain.tree.get(qc.block).height + 1
    block = Block(1, qc.view + 1, height, 0, qc.block, qc, evidence=(accuse(1),))
    assert not is_padded_copy(block, core.chain, core.parameters)
    malformed = replace(accuse(1), votes=accuse(1).votes[:1] * 2)
    copy = replace(block, evidence=(malformed,))
    assert copy.id == block.id
    assert refusal(copy, core.chain, core.parameters).startswith("evidence:")
    assert is_padded_copy(copy, core.chain, core.parameters)


def test_only_a_commit_ends_the_backoff():
    network = Network(7, ledger=rules(leader_window=5, epoch_blocks=1_000))
    network.start()
    core = network.validators[0]
    network.crash(next(who for who in map(core.leader, range(3, 20)) if who))
    network.run(60_000 * MS, stop=lambda: core.pacemaker.consecutive > 0)
    failed = core.view - 1
    network.run(60_000 * MS, stop=lambda: core.pacemaker.consecutive == 0)
    assert core.chain.tree.final.view > failed
