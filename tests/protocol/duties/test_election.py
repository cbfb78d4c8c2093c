"""Secret leaders: no block's content affects them, and a lottery follows each timeout."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from math import comb

import pytest

from sim.protocol.duties.election import UNKNOWN, ranking, successor
from sim.protocol.effects import Accused, Rejected, Send, ViewChanged
from sim.protocol.events import MessageReceived, Started
from sim.protocol.ledger import Ledger
from sim.protocol.messages import Proposal, TimeoutMessage, VoteMessage
from sim.protocol.types import QC, TC, Block, EpochParameters, Operation, Timeout, WeightTable
from sim.protocol.validator import Validator
from tests.protocol.harness import MS, Network, accounts, rules, settings
from tests.protocol.test_design_options import UNCAPPED
from tests.protocol.test_ledger import Chain, L

SECRET = rules(secret_leaders=True, epoch_blocks=1_000)


def started(me: int) -> Validator:
    core = Validator(me, settings(), Ledger(SECRET, accounts(7)))
    core.handle(Started(), 0)
    return core


def hear(core: Validator, block: Block) -> list:
    return core.handle(MessageReceived(block.proposer, Proposal(block)), 0)


def voted_for(effects: list) -> list[bytes]:
    sent = [each.message for each in effects if isinstance(each, Send)]
    return [each.vote.block for each in sent if isinstance(each, VoteMessage)]


def first_block(core: Validator, proposer: int, tc: TC | None = None) -> Block:
    root = core.chain.high_qc
    return Block(1, 1 if tc is None else tc.view + 1, 1, proposer, root.block, root, tc)


def test_a_lottery_is_won_in_proportion_to_weight():
    weights = WeightTable((600, 300, 100, 0), 1_000)
    # The last member is a newcomer.
    present = WeightTable((1, 1, 1, 1), 4)
    epoch = EpochParameters(2, b"", 0, present, 0, 3, 1, b"beacon", weights)
    wins = Counter(ranking(b"", epoch, view)[0] for view in range(3_000))
    assert [wins[who] / 3_000 for who in range(4)] == pytest.approx([0.6, 0.3, 0.1, 0], abs=0.03)


def test_the_content_of_an_epochs_last_block_affects_no_leader():
    def draws(*operations: Operation, proposer: int = 0) -> tuple:
        chain = Chain(replace(UNCAPPED, secret_leaders=True))
        chain.grow(L - 1)
        chain.add(replace(chain.block(operations=operations), proposer=proposer))
        epoch = chain.ledger.next_epoch(chain.tip).parameters
        lotteries = [ranking(b"", epoch, view) for view in range(1, 9)]
        return chain.ledger.successor(chain.tip.id, epoch, 1), lotteries

    assert draws(Operation("unbond", 0, 500, 0)) == draws()
    assert draws(proposer=1) != draws()


def test_a_leader_is_unknown_until_the_block_before_its_own():
    core = started(0)
    block = first_block(core, core.leader(1))
    assert core.known_leader(2) == UNKNOWN
    assert voted_for(hear(core, block)) == [block.id]
    assert core.known_leader(2) == successor(core, block.id, 1)
    assert core.known_leader(3) == UNKNOWN


def test_only_the_successor_may_propose_without_a_tc():
    core = started(0)
    other = (core.leader(1) + 1) % 7
    assert hear(core, first_block(core, other)) == [Rejected(other, "proposal", "not_the_leader")]


def test_a_late_timeout_with_a_better_ticket_outbids_the_best_of_the_tc():
    sample = started(0)
    best, second, *others = ranking(sample.chain.epoch.root, sample.chain.epoch, 1)
    timeouts = {who: Timeout(1, 1, 0, sample.chain.epoch.root, who) for who in range(7)}
    tc = TC(1, 1, tuple(timeouts[who] for who in sorted([second, *others])))
    blocks = {who: first_block(sample, who, tc) for who in (best, second)}
    assert voted_for(hear(started(others[0]), blocks[second])) == [blocks[second].id]

    core = started(others[0])
    for who in (second, *others, best):
        core.handle(MessageReceived(who, TimeoutMessage(timeouts[who])), 0)
    assert hear(core, blocks[second]) == [Rejected(second, "proposal", "outbid")]
    assert voted_for(hear(core, blocks[best])) == [blocks[best].id]


def test_a_successor_that_adds_a_tc_must_win_the_lottery_too():
    """The TC would get the parent's proposer suspended, so it must not be a free choice."""
    sample = started(0)
    root = sample.chain.epoch.root
    parent = first_block(sample, sample.leader(1))
    qc = QC(1, 1, parent.id, 127, (b"",) * 7)
    tc = TC(1, 1, tuple(Timeout(1, 1, 0, root, who) for who in range(7)))
    for who in range(7):
        core = started((who + 1) % 7)
        hear(core, parent)
        assert not voted_for(hear(core, Block(1, 2, 2, who, parent.id, qc, TC(1, 1, ()))))
        has_won = who == ranking(root, core.chain.epoch, 1)[0]
        assert bool(voted_for(hear(core, Block(1, 2, 2, who, parent.id, qc, tc)))) == has_won


@pytest.mark.parametrize("skip", [0, 1])
def test_the_signers_of_a_tc_affect_no_later_leader(skip):
    def after(*signers: int) -> tuple:
        chain = Chain(replace(UNCAPPED, secret_leaders=True, leader_window=1, epoch_blocks=1_000))
        chain.grow(2)
        view = chain.tip.view + skip
        timeouts = tuple(Timeout(1, view, 0, b"", who) for who in signers)
        chain.add(replace(chain.block(skip=skip), tc=TC(1, view, timeouts)))
        state = chain.ledger.state(chain.tip.id)
        return state.mix, state.suspensions

    assert after(0, 1, 2) == after(1, 2, 3)


def test_a_coalition_wins_more_lotteries_if_voters_have_not_seen_every_timeout():
    """Check the figures in `defences.md`. The coalition has the first 24 of 100 equal members."""
    epoch = EpochParameters(2, b"", 0, WeightTable((1,) * 100, 100), 0, 67, 33, b"beacon")
    lotteries = [ranking(b"", epoch, view) for view in range(400)]
    all_seen = [each[0] for each in lotteries]
    quorum_seen = [next(who for who in each if who < 67) for each in lotteries]
    three_delayed = [min(each[:4]) for each in lotteries]
    won = [sum(who < 24 for who in each) / 400 for each in (all_seen, quorum_seen, three_delayed)]
    exact = [24 / 100, 24 / 67, 1 - comb(76, 4) / comb(100, 4)]
    # The tolerance is three standard errors.
    assert won == pytest.approx(exact, abs=0.075)


def test_a_false_proposal_does_not_displace_the_one_that_waits_for_the_same_parent():
    sample = started(0)
    parent = first_block(sample, sample.leader(1))
    hear(sample, parent)
    leader = sample.known_leader(2)
    me, *impostors = (who for who in range(7) if who != leader)
    child = Block(1, 2, 2, leader, parent.id, QC(1, 1, parent.id, 127, (b"",) * 7))
    core = started(me)
    for who in (impostors[0], leader, impostors[1]):
        hear(core, replace(child, proposer=who))
    assert voted_for(hear(core, parent)) == [parent.id, child.id]


@pytest.mark.parametrize("skip", [0, 1, 3])
def test_the_leader_of_the_first_view_that_timed_out_is_suspended(skip):
    chain = Chain(replace(UNCAPPED, secret_leaders=True, leader_window=1, epoch_blocks=1_000))
    chain.grow(2)
    parent = chain.tip
    epoch = chain.ledger.next_epoch(chain.ledger.genesis_block).parameters
    late = chain.ledger.successor(parent.id, epoch, parent.view + 1) if skip else parent.proposer
    chain.add(replace(chain.block(skip=skip), tc=TC(1, parent.view + skip, ())))
    assert [each.validator for each in chain.ledger.state(chain.tip.id).suspensions] == [late]
    chain.grow(60)
    assert late not in {chain.ledger.successor(chain.tip.id, epoch, view) for view in range(60)}


@pytest.mark.integration
def test_dead_members_win_no_lottery_and_cost_one_view_each():
    network = Network(10, ledger=replace(SECRET, leader_window=5), private_ledgers=True).start()
    network.crash(8)
    network.crash(9)
    while len(network.chains[0]) < 100:
        network.run(network.now_ns + 200 * MS)
    assert not any(isinstance(effect, Accused) for _, _, effect in network.log)
    entered = [each for _, who, each in network.log if who == 0 and isinstance(each, ViewChanged)]
    assert sum(each.reason == "timeout" for each in entered) == 2
