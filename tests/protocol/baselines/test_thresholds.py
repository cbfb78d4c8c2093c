"""Rules that state their thresholds are called only when a weight may have reached one."""

from __future__ import annotations

from itertools import product

import pytest

from sim.protocol.baselines import alpenglow
from sim.protocol.events import MessageReceived, Started
from sim.protocol.hosting.electorate import Electorate
from sim.protocol.hosting.replica import Replica
from sim.protocol.rules import AuthorError, FaultModel, Rules
from sim.protocol.types import QC, Block
from sim.protocol.words import NIL, Again, Ballot, BlockWord, Certificate, Word
from tests.protocol.harness import MS, settings

COUNT = 10
"""The quorum is 7."""


class Vote(Ballot):
    pass


class Note(Word):
    holds = int


class Proposal(BlockWord):
    pass


class Counting(Rules):
    calls = 0
    is_watching = False
    is_proposing = False

    def thresholds_of(self, phase):
        return [9, 3]

    def upon(self):
        self.calls += 1
        if self.is_watching:
            self.wake_on_every_word()
        if self.is_proposing:
            self.propose(Proposal, 1, self.final.id)
            if block := self.proposal(Proposal, self.me, 1):
                self.propose(Proposal, 2, block.id)


def started(rules=Counting, model=None, parameters=None, **own):
    electorate = Electorate([1] * COUNT, 0, "round_robin", model)
    replica = Replica(0, parameters or settings(), electorate, rules, own)
    replica.handle(Started(), 0)
    return replica


def receive(replica, word, now_ns=0):
    return replica.handle(MessageReceived(word.by, word), now_ns)


def votes(signers, value=b"a"):
    return [Vote(1, 0, value, who) for who in signers]


def calling(replica, words):
    """Return the numbers, from 1, of the words that cause a call of `upon`."""
    found = []
    for number, word in enumerate(words, start=1):
        before = replica.rules.calls
        receive(replica, word)
        if replica.rules.calls > before:
            found.append(number)
    return found


def test_ballots_call_the_rules_at_the_thresholds_and_the_quorum():
    replica = started()
    assert calling(replica, votes(range(COUNT))) == [3, 7, 9]
    assert replica.rules.said(Vote, 1).weights == {b"a": COUNT}


def test_other_words_count_by_their_total_weight():
    assert calling(started(), [Note(1, 0, who, who) for who in range(COUNT)]) == [3, 7, 9]


def test_every_proposal_is_stored_and_calls_the_rules():
    replica = started()
    root = replica.rules.final.id
    blocks = [Block(0, 1, 1, who, root, QC(0, 0, root, 0)) for who in (1, 2)]
    assert calling(replica, [Proposal(1, 0, each, each.proposer) for each in blocks]) == [1, 2]
    assert [replica.catch_up.block(each.id) for each in blocks] == blocks


@pytest.mark.parametrize("stated", [8, [0.8 * COUNT]])
def test_thresholds_must_be_a_list_of_integers(stated):
    class Wrong(Counting):
        def thresholds_of(self, phase):
            return stated

    with pytest.raises(AuthorError, match="must return a list of integers"):
        calling(started(Wrong), votes([1]))


def test_every_ballot_calls_the_rules_once_they_disagree():
    assert calling(started(), votes([0]) + votes(range(1, 6), NIL)) == [3, 4, 5, 6]


def test_rules_can_ask_for_every_word_until_their_next_call():
    replica = started(is_watching=True)
    assert calling(replica, votes(range(4))) == [1, 2, 3, 4]
    replica.rules.is_watching = False
    assert calling(replica, votes(range(4, 7))) == [1, 3]


def test_a_subclass_does_not_inherit_the_thresholds():
    class Child(Counting):
        def start(self):
            assert self.n == COUNT

    assert calling(started(Child), votes(range(4))) == [1, 2, 3, 4]


def test_a_paced_proposal_leaves_with_the_first_word_after_its_wait():
    replica = started(parameters=settings(min_block_interval_ns=10 * MS), is_proposing=True)
    receive(replica, replica.mine[Proposal, 1, 0])
    receive(replica, Vote(2, 0, b"a", 1))
    assert not replica.own.spoke(Proposal, 2)
    receive(replica, Vote(3, 0, b"a", 1), 10 * MS)
    assert replica.own.spoke(Proposal, 2)


@pytest.mark.parametrize(
    ("first", "is_certified", "value"), list(product(range(1, 9), [False, True], [b"a", NIL]))
)
def test_ballots_within_the_room_count_alike_and_reach_no_threshold(first, is_certified, value):
    single, bulk = started(), started()
    for replica in (single, bulk):
        if is_certified:
            certificate = Certificate(Vote, 1, 0, b"a", 0b1111111)
            replica.handle(MessageReceived(1, Again((certificate,))), 0)
        calling(replica, votes(range(first)))

    def counts(replica):
        tally = replica.rules.said(Vote, 1)
        weights = tally.weights
        return [weights.get(b"a", 0), weights.get(NIL, 0), sum(weights.values()), tally.weight]

    before = counts(bulk)
    later = votes(range(first, COUNT), value)
    if within := later[: bulk.heard.room_for(later[0]) - 1]:
        bulk.heard.add_all(within)
        calling(single, within)
    assert counts(bulk) == counts(single)
    for old, new in zip(before, counts(bulk), strict=True):
        assert not any(old < threshold <= new for threshold in (3, 7, 9))


def test_a_first_vote_between_alpenglows_thresholds_completes_a_mixed_certificate():
    replica = started(
        alpenglow.Alpenglow, FaultModel.declared(alpenglow.Alpenglow, {}, 0), window=1
    )
    receive(replica, alpenglow.SkipFallback(1, 0, (NIL,), 9))
    for who in range(1, 6):
        assert replica.view == 1
        receive(replica, alpenglow.Vote(1, 0, NIL, who))
    assert replica.view == 2
