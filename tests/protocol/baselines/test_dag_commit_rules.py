"""The commit rules of Mysticeti, Bullshark and Tusk, and their block store, on drawn DAGs."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

import pytest

from sim.protocol.baselines.bullshark import Bullshark
from sim.protocol.baselines.mysticeti import Mysticeti, Vertex
from sim.protocol.baselines.narwhal import Vote
from sim.protocol.baselines.tusk import Tusk
from sim.protocol.effects import RequestBlocks, Send
from sim.protocol.events import BlocksReceived, MessageReceived, Restarted, TimerFired
from sim.protocol.messages import BlocksRequest, BlocksResponse
from sim.protocol.types import PayloadRef
from sim.protocol.words import Again
from tests.protocol.baselines.dags import Drawing, disagreement
from tests.protocol.baselines.schedules import play
from tests.search.explore.wrong_dags import PLANTED

PROTOCOLS = (Mysticeti, Bullshark, Tusk)


def one_leader():
    """Return round 1 of Mysticeti with one leader per round, that leader, and the three others."""
    drawing = Drawing(Mysticeti, leaders=1).round()
    leader = drawing.leader(1)
    return drawing, leader, [who for who in range(4) if who != leader]


def test_a_quorum_of_certificates_commits_directly():
    drawing, leader, _ = one_leader()
    blocks = drawing.full(2).blocks
    assert drawing.reader(blocks[:-2]).leaders == []
    assert drawing.reader(blocks[:-1]).leaders == [drawing[1, leader]]


def test_a_quorum_of_blocks_without_a_vote_skips_directly():
    drawing, leader, others = one_leader()
    reader = drawing.round(dict.fromkeys(others, leader)).reader()
    assert reader.core.rules.slot == (2, 0)
    assert reader.leaders == []


@pytest.mark.parametrize("is_reached", [True, False])
def test_an_anchor_decides_a_slot_with_a_single_certificate(is_reached):
    drawing, leader, (a, b, c) = one_leader()
    drawing.round({a: leader})
    # Only the block of `a` in round 3 names all three votes.
    drawing.round({leader: b, b: c, c: b})
    drawing.round({} if is_reached else dict.fromkeys(range(4), a))
    assert drawing.round().reader().leaders == []
    found = drawing.round().reader().leaders
    assert [each.view for each in found] == ([1, 2, 3, 4] if is_reached else [2, 3, 4])


def test_an_undecided_anchor_holds_back_the_slots_before_it():
    drawing, leader, (a, b, _) = one_leader()
    drawing.round({a: leader, b: leader}).full(2)
    anchor = drawing.leader(4)
    drawing.round(dict.fromkeys([who for who in range(4) if who != anchor][:2], anchor))
    assert drawing.full(3).reader().leaders == []
    assert [each.view for each in drawing.round().reader().leaders] == [2, 3, 5, 6, 7]


def test_of_two_blocks_of_a_leader_the_certified_one_is_committed():
    drawing, leader, others = one_leader()
    twin = drawing.block(1, leader, [drawing.electorate.genesis])
    honest = [drawing[1, who] for who in others]
    for who in range(4):
        # A block that names both versions votes for the first that it names.
        drawing.block(2, who, [*honest, twin, drawing[1, leader]])
    reader = drawing.round().reader([*drawing.blocks, twin])
    assert reader.leaders == [twin]


def test_split_votes_skip_a_leader_that_equivocates():
    drawing, leader, others = one_leader()
    versions = [drawing[1, leader], drawing.block(1, leader, [drawing.electorate.genesis])]
    for who in range(4):
        drawing.block(2, who, [*(drawing[1, each] for each in others), versions[who % 2]])
    reader = drawing.full(4).reader([*drawing.blocks, versions[1]])
    assert [each.view for each in reader.leaders] == [2, 3, 4]


def anchored(votes):
    """Return three rounds of Bullshark, in which `votes` blocks vote for the first anchor."""
    drawing = Drawing(Bullshark).full(2)
    leader = drawing.leader(2)
    return drawing.round(dict.fromkeys(range(votes, 4), leader)), drawing[2, leader]


def test_more_than_f_votes_commit_an_anchor():
    drawing, anchor = anchored(2)
    assert drawing.reader(drawing.blocks[:9]).leaders == []
    assert drawing.reader(drawing.blocks[:10]).leaders == [anchor]


@pytest.mark.parametrize("is_reached", [True, False])
def test_an_anchor_with_one_vote_is_committed_only_if_the_next_reaches_it(is_reached):
    drawing, _ = anchored(1)
    drawing.round({} if is_reached else {drawing.leader(4): 0})
    assert drawing.reader().leaders == []
    found = drawing.round().reader().leaders
    assert [each.view for each in found] == ([2, 4] if is_reached else [4])


def test_tusk_commits_only_when_a_block_shows_that_the_leader_is_revealed():
    drawing = Drawing(Tusk).full(5)
    assert drawing.reader(drawing.blocks[:16]).leaders == []
    assert [each.view for each in drawing.reader(drawing.blocks[:17]).leaders] == [2]


def votes_of(reader):
    sent = [each.message for each in reader.effects if isinstance(each, Send)]
    return [each.value for each in sent if isinstance(each, Vote)]


def test_a_validator_votes_for_one_header_of_a_proposer_even_after_a_restart():
    drawing = Drawing(Bullshark).round()
    reader, twin = drawing.reader([]), drawing.block(1, 2, [drawing.electorate.genesis])
    reader.show(drawing[1, 2], certified=False)
    reader.take(Restarted(None))
    reader.show(drawing.block(2, 3, [twin, drawing[1, 1], drawing[1, 3]]), certified=False)
    reader.show(twin, certified=False)
    assert twin.id in reader.core.blocks.held
    assert set(votes_of(reader)) == {drawing[1, 2].id}


def test_a_header_gets_no_vote_until_its_parents_are_certified():
    drawing = Drawing(Bullshark).full(2)
    reader = drawing.reader(drawing.blocks[:3])
    reader.show(drawing[1, 3], certified=False)
    reader.show(drawing[2, 1], certified=False)
    assert drawing[2, 1].id not in votes_of(reader)
    reader.show(drawing[1, 3])
    assert drawing[2, 1].id in votes_of(reader)


@pytest.mark.parametrize("rules", [Mysticeti, Bullshark])
@pytest.mark.parametrize("flaw", ["", "no quorum", "own round", "too old", "height", "payload"])
def test_a_malformed_block_never_joins_the_dag(rules, flaw):
    drawing = Drawing(rules, gc_depth=8).full(10).round(absent=[3])
    reader, below = drawing.reader(), drawing.rounds[10]
    parents = {
        "no quorum": [below[0], below[1], below[1], drawing[9, 2]],
        "own round": [*below, drawing[11, 0]],
        "too old": [*below, drawing[2, 0]],
    }
    block = drawing.block(11, 3, parents.get(flaw, [*below, drawing[3, 0]]))
    changes = {"height": {"height": 12}, "payload": {"payload": (PayloadRef(2, 0, 0, 1),)}}
    reader.show(replace(block, **changes.get(flaw, {})))
    assert (3 in reader.core.blocks.round(11).first) == (not flaw)


def requests_of(reader, checks):
    """Let the timer for missing parents expire several times, and return the requests."""
    for _ in range(checks):
        reader.take(TimerFired((0, 0, "fetch")))
    return [each for each in reader.effects if isinstance(each, RequestBlocks)]


def test_a_missing_parent_is_requested_from_its_child_and_then_from_others():
    drawing = Drawing(Mysticeti).full(2)
    reader = drawing.reader([*drawing.blocks[:3], drawing[2, 2]])
    assert requests_of(reader, 1) == []
    assert [each[:2] for each in requests_of(reader, 1)] == [(2, drawing[1, 3].id)]
    assert {each.peer for each in requests_of(reader, 40)} == {1, 2, 3}


def test_invented_parents_do_not_displace_the_requests_for_real_ones():
    drawing = Drawing(Mysticeti).full(2)
    reader = drawing.reader([*drawing.blocks[:3], drawing[2, 2]])
    for view in range(3, 30):
        invented = tuple(bytes([view, each]) * 16 for each in range(60))
        reader.show(replace(drawing[2, 1], view=view, height=view, others=invented))
    wanted = [each.wanted for each in requests_of(reader, 2)]
    assert drawing[1, 3].id in wanted
    assert len(wanted) == 1 + 2 * 4


def test_fetched_blocks_count_only_with_the_signatures_of_their_proposers():
    drawing = Drawing(Mysticeti).full(2)
    reader, parent = drawing.reader([*drawing.blocks[:3], drawing[2, 2]]), drawing[1, 3]
    requests_of(reader, 2)
    reader.take(BlocksReceived(2, BlocksResponse((parent,))))
    assert not reader.core.blocks.round(2).blocks
    peer = drawing.reader()
    peer.take(MessageReceived(1, BlocksRequest(parent.id, 0, 0)))
    assert peer.effects[-1].message == Again((Vertex(1, 0, parent, 3),))
    reader.take(MessageReceived(2, peer.effects[-1].message))
    assert reader.core.blocks.round(2).blocks == [drawing[2, 2]]


@pytest.mark.parametrize("rules", [Mysticeti, Bullshark])
def test_blocks_below_the_floor_are_neither_needed_nor_committed(rules):
    """A validator reveals a chain of 21 blocks at once. Its oldest part is garbage to all."""
    drawing = Drawing(rules, gc_depth=8).round()
    for view in range(2, 22):
        public = drawing.rounds[view - 1][:3]
        for who in range(4):
            drawing.block(view, who, public if who < 3 else [drawing[view - 1, 3], *public])
    drawing.full(8)
    hidden = [drawing[view, 3] for view in range(1, 22)]
    complete = drawing.reader()
    committed = [each.view for each in hidden if each.id in complete.order]
    assert 9 < committed[0] < 15
    assert committed == list(range(committed[0], 22))
    partial = drawing.reader([each for each in drawing.blocks if each not in hidden[:6]])
    assert partial.order == complete.order


@pytest.mark.integration
@pytest.mark.parametrize("rules", PROTOCOLS)
def test_validators_agree_on_random_dags_in_any_order_of_arrival(rules):
    found = [disagreement(rules, seed) for seed in range(12)]
    assert not any(forked for forked, _ in found)
    assert sum(commits for _, commits in found) > 12 * 8


@pytest.mark.integration
@pytest.mark.parametrize("rules", PLANTED)
def test_random_dags_expose_a_planted_bug(rules):
    assert any(disagreement(rules, seed)[0] for seed in range(300))


@pytest.mark.integration
@pytest.mark.parametrize("rules", PROTOCOLS)
def test_random_schedules_with_byzantine_validators_end_in_agreement_and_commits(rules):
    seen = Counter()
    assert [play(rules, number, seen) for number in range(6)] == [None] * 6
    assert seen["restarts"]
