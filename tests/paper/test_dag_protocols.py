"""What the papers on DAG protocols claim, and every departure in the README of the baselines.

[M] Babel et al.: "Mysticeti: Reaching the Limits of Latency with Uncertified DAGs",
    arXiv:2310.14821.
[B] Spiegelman et al.: "Bullshark: The Partially Synchronous Version", arXiv:2209.05633.
[N] Danezis et al.: "Narwhal and Tusk", arXiv:2105.11827.

Every message takes one delay, and computers take no time.
"""

from __future__ import annotations

import re
from collections import Counter
from itertools import pairwise
from pathlib import Path

import pytest

from sim.protocol.baselines.bullshark import Bullshark
from sim.protocol.baselines.mysticeti import Mysticeti
from sim.protocol.baselines.narwhal import Certified, Header
from sim.protocol.baselines.tusk import Tusk
from sim.protocol.effects import Committed, ViewChanged
from sim.protocol.words import Again, BlockWord, Certificate
from tests.paper.departures import listed_tests
from tests.protocol.baselines.cluster import Cluster
from tests.protocol.baselines.dags import Drawing
from tests.protocol.harness import MS

DELAY_NS, TIMER = 10 * MS, 40
"""The timer is given in message delays."""
ALL = (Mysticeti, Bullshark, Tusk)


class Timed(Cluster):
    """Runs for some delays. `delays(sender, receiver, message, now)` may slow or drop messages."""

    def __init__(self, rules, length, count=4, *, down=(), delays=lambda *_: 1, **more):
        def link(sender, receiver, message, now_ns):
            self.sent.append((now_ns // DELAY_NS, sender, receiver, message))
            if isinstance(message, BlockWord):
                self.proposed.setdefault(message.value.id, (now_ns // DELAY_NS, message.value))
            taken = delays(sender, receiver, message, now_ns // DELAY_NS)
            return None if taken is None else int(taken * DELAY_NS)

        self.sent, self.proposed = [], {}
        super().__init__(rules, count, link=link, **({"leaders": "round_robin"} | more))
        self.leaders_of = getattr(self.validators[0].rules, "leaders_of", None)
        self.leader = self.validators[0].rules.leader
        self.start()
        for who in down:
            self.crash(who)
        self.run(length * DELAY_NS)

    def commits(self):
        """Return each block with the delays from its proposal until all have committed it."""
        times = {}
        for now_ns, _, effect in self.log:
            if isinstance(effect, Committed):
                times.setdefault(effect.block, []).append(now_ns // DELAY_NS)
        up = len(self.validators) - len(self.down)
        made = [(*self.proposed[each], max(at)) for each, at in times.items() if len(at) == up]
        return [(block, ended - begun) for begun, block, ended in made]

    def rounds(self, who=0):
        """Return how many delays each round of a validator has lasted."""
        entered = [now for now, node, e in self.log if node == who and isinstance(e, ViewChanged)]
        return [(after - before) // DELAY_NS for before, after in pairwise(entered)]

    def blocks(self, who):
        return [block for _, block in self.proposed.values() if block.proposer == who]

    def timeouts(self, who=0):
        return sum(each.reason == "timeout" for each in self.seen(ViewChanged, who))


class SevenLeaders(Mysticeti):
    leaders = 7


# Claims


def test_mysticeti_commits_a_leader_after_three_delays():
    """[M] The lower bound of three message delays. Other blocks wait for a later leader."""
    cluster = Timed(Mysticeti, 20, 7)
    found = {(b.proposer in cluster.leaders_of(b.view), took) for b, took in cluster.commits()}
    assert {took for leads, took in found if leads} == {3}
    assert min(took for leads, took in found if not leads) == 4


def test_mysticeti_commits_every_block_after_three_delays_if_all_lead():
    """[M] Every block can be committed without delay."""
    found = Timed(SevenLeaders, 20, 7).commits()
    assert len(found) == 7 * 18
    assert {took for _, took in found} == {3}


def test_bullshark_commits_an_anchor_after_two_rounds_of_three_delays():
    """[B] An anchor takes two rounds, a block of an odd round three, and any other block four."""
    cluster, found = Timed(Bullshark, 60, 7), {}
    for block, took in cluster.commits():
        leads = block.proposer in cluster.leaders_of(block.view)
        found.setdefault("anchor" if leads else block.view % 2, []).append(took)
    assert set(cluster.rounds()) == {3}
    assert {kind: min(each) for kind, each in found.items()} == {"anchor": 6, 1: 9, 0: 12}


@pytest.mark.parametrize(
    ("rules", "kinds"),
    [(Mysticeti, ["Vertex"]), (Bullshark, ["Header", "Vote", "Certified"])],
)
def test_a_round_has_one_message_of_each_kind_for_each_pair(rules, kinds):
    sent = [message for *_, message in Timed(rules, 12, 7).sent if message.view == 2]
    assert Counter(type(each).__name__ for each in sent) == dict.fromkeys(kinds, 7 * 6)


@pytest.mark.parametrize(("rules", "usual"), [(Mysticeti, 1), (Bullshark, 3)])
def test_a_crashed_leader_costs_one_timer_and_no_view_change(rules, usual):
    cluster = Timed(rules, 150, down=[3])
    assert sorted(set(cluster.rounds()))[:2] == [usual, usual + TIMER]
    assert len(cluster.commits()) > 9


def test_tusk_never_waits_for_a_leader():
    cluster = Timed(Tusk, 60, down=[3])
    assert set(cluster.rounds()) == {3}
    assert len(cluster.commits()) > 30


# Departures


@pytest.mark.parametrize("rules", ALL)
def test_weighted_quorum(rules):
    """Five of seven validators are a quorum by number, but not by stake."""
    assert not Timed(rules, 60, 7, down=[0, 1], stakes=[3, 3, 1, 1, 1, 1, 1]).commits()


def test_leader_schedule():
    drawn = Timed(Mysticeti, 0, leaders="weighted").leaders_of
    assert {len(drawn(view)) for view in range(1, 40)} == {1, 2}
    turns = Timed(Bullshark, 0).leaders_of
    assert sorted(who for view in range(1, 9) for who in turns(view)) == [0, 1, 2, 3]


@pytest.mark.parametrize("rules", ALL)
def test_retransmission(rules):
    """Nothing is sent twice unless it is requested, which also ends a total loss of messages."""
    cluster = Timed(rules, 80, delays=lambda s, r, m, now: None if 2 <= now < 9 else 1, timer_ms=80)
    kinds = [type(each).__name__ for *_, each in cluster.sent]
    assert kinds.index("Missing") < kinds.index("Again")
    assert len(cluster.commits()) > 40


def test_timer_growth():
    """Three leaders in a row are down. The third round commits the leader before them."""
    leader = Timed(Mysticeti, 0, 10).leader
    cluster = Timed(Mysticeti, 20, 10, down=[leader(view) for view in (2, 3, 4)], timer_ms=40)
    assert cluster.rounds(leader(1))[:3] == [1 + 4, 1 + 4 * 1.5, 1 + 4]


def test_empty_blocks():
    assert {block.payload for block, _ in Timed(Bullshark, 20).commits()} == {()}


@pytest.mark.integration
def test_garbage_collection():
    """A block that only arrives when it is `gc_depth` rounds below the last commit is left out."""

    def delays(sender, receiver, message, now):
        return 14 if sender == 3 and now == 0 else None if sender == 3 else 1

    for depth, is_committed in ((50, True), (8, False)):
        cluster = Timed(Mysticeti, 100, delays=delays, gc_depth=depth, suspect_after=1, timer_ms=10)
        assert any(block.proposer == 3 for block, _ in cluster.commits()) == is_committed


@pytest.mark.parametrize("rules", [Mysticeti, Bullshark])
def test_weak_links(rules):
    """The blocks of a validator that is too slow for every quorum are committed all the same."""
    cluster = Timed(rules, 120, delays=lambda s, r, m, now: 6 if s == 3 else 1, timer_ms=80)
    slow = [block for block, _ in cluster.commits() if block.proposer == 3]
    assert len(slow) >= 8
    assert slow == cluster.blocks(3)[: len(slow)]


def test_own_certificate():
    """A distant validator skips rounds, because it waits until its last header is certified."""
    cluster = Timed(Tusk, 100, delays=lambda s, r, m, now: 4 if 3 in (s, r) else 1)
    views = [block.view for block in cluster.blocks(3)]
    assert min(after - before for before, after in pairwise(views[1:])) > 1
    certified = {m.view for _, by, _, m in cluster.sent if by == 3 and type(m) is Certified}
    assert certified >= set(views[:-1])


def test_mysticeti_direct_skip():
    """A quorum that votes for the leader's other block does not make a validator skip the slot."""
    drawing = Drawing(Mysticeti, leaders=1).round()
    leader = drawing.leader(1)
    twin = drawing.block(1, leader, [drawing.electorate.genesis])
    for who in range(4):
        drawing.block(2, who, [each for each in drawing.rounds[1] if each != drawing[1, leader]])
    assert drawing.reader([*drawing.blocks, twin]).core.rules.slot == (1, 0)


def test_mysticeti_round_jumps():
    """A validator that receives many undecided rounds at once proposes in each of them."""
    drawing = Drawing(Mysticeti, leaders=1).round()
    for view in range(2, 9):
        leader = drawing.leader(view - 1)
        drawing.round(dict.fromkeys([who for who in range(4) if who != leader][:2], leader))
    rules = drawing.reader().core.rules
    assert (rules.dag.top, rules.highest_round()) == (8, 3)
    assert Drawing(Mysticeti).full(8).reader().core.rules.highest_round() == 9


@pytest.mark.parametrize("waits", [True, False])
def test_mysticeti_waits_for_votes(waits):
    """Of a quorum of blocks that includes the leader's, one has no vote for the previous leader."""
    drawing = Drawing(Mysticeti, leaders=1, wait_for_votes=waits).round()
    first, second = drawing.leader(1), drawing.leader(2)
    against, late = (who for who in range(4) if who not in (first, second))
    drawing.round({against: first})
    reader = drawing.reader([each for each in drawing.blocks if each != drawing[2, late]])
    assert reader.core.rules.may_leave(2) != waits
    reader.show(drawing[2, late])
    assert reader.core.rules.may_leave(2)


def test_mysticeti_suspects_silent_leaders():
    always, suspicious = (
        Timed(Mysticeti, 60, down=[3], suspect_after=n, timer_ms=40) for n in (0, 4)
    )
    assert always.timeouts() > 6
    assert suspicious.timeouts() == 0


def test_mysticeti_has_no_fast_path():
    """No block is committed before a leader that has it as an ancestor."""
    cluster = Timed(Mysticeti, 12)
    assert min(took for _, took in cluster.commits()) == 3


def test_narwhal_certificates():
    """A certificate is a list of signatures in a signed message, without the header."""
    word = next(each for *_, each in Timed(Bullshark, 4).sent if type(each) is Certified)
    assert type(word.value) is Certificate
    assert (len(word.value.signatures), bool(word.signature), word.proof) == (3, True, ())


def test_narwhal_headers():
    """A header follows as soon as the round is complete, without waiting for transactions."""
    sent = Timed(Tusk, 10).sent
    assert {now for now, *_, message in sent if type(message) is Header} == {0, 3, 6, 9}


def test_bullshark_waits_for_votes():
    """An odd round ends with f + 1 votes. The authors' code would wait for another block here."""
    drawing = Drawing(Bullshark).full(2)
    drawing.round({2: drawing.leader(2)})
    assert drawing.reader(drawing.blocks[:11]).core.rules.may_leave(3)


def test_bullshark_has_no_fallback():
    """If every anchor is later than the timer, rounds go on and nothing is committed."""
    leaders_of = Timed(Bullshark, 0).leaders_of

    def delays(sender, receiver, message, now):
        if type(message) is Again:
            return None
        return 30 if type(message) is Header and sender in leaders_of(message.view) else 1

    cluster = Timed(Bullshark, 60, delays=delays, timer_ms=10)
    assert cluster.validators[0].view > 8
    assert not cluster.commits()


def test_tusk_reveals_leaders_late():
    """A leader's block takes three rounds, and then until the next certificate is formed."""
    cluster = Timed(Tusk, 60, 7)
    led = [
        took
        for block, took in cluster.commits()
        if block.view % 2 == 0 and block.proposer == cluster.leader(block.view // 2)
    ]
    assert min(led) == 3 * 3 + 2


def test_the_manual_lists_every_departure():
    listed = listed_tests("DAG protocols")
    departures = Path(__file__).read_text().partition("\n# Departures\n")[2]
    assert listed == re.findall(r"^def (test_\w+)", departures, re.MULTILINE)[:-1]
