"""What Autobahn and Alpenglow claim, and every departure in the README of the baselines.

[A] Giridharan et al.: "Autobahn: Seamless high speed BFT", SOSP 2024.
[V] Kniep, Sliwinski and Wattenhofer: the white paper on Alpenglow.

Every message takes one delay, and computers take no time.
"""

from __future__ import annotations

import re
from collections import Counter
from pathlib import Path

import pytest

from sim.attacks.any_word import twin_of
from sim.protocol.baselines import alpenglow, autobahn
from sim.protocol.baselines.alpenglow import Alpenglow
from sim.protocol.baselines.autobahn import Autobahn
from sim.protocol.baselines.autobahn_lanes import Car, Stored
from sim.protocol.effects import Committed
from sim.protocol.rules import FaultModel
from sim.protocol.types import QC, Block, PayloadRef
from sim.protocol.words import Again
from sim.search.explore.rounds.network import SmallNetwork
from sim.search.explore.rounds.schedule import BYZANTINE, Step
from tests.paper.departures import listed_tests
from tests.paper.test_dag_protocols import DELAY_NS, TIMER, Timed

MODEL = FaultModel.declared(Alpenglow, {}, 0)
PACE = {"min_block_interval_ns": 2 * DELAY_NS}


def votor(length, count=10, **more):
    return Timed(Alpenglow, length, count, model=MODEL, **({"consensus": PACE} | more))


class Loaded(Timed):
    """Autobahn with batches of ten transactions, given as (delay at which it closes, lane)."""

    def __init__(self, length, batches, **more):
        self._batches = batches
        super().__init__(Autobahn, length, **more)

    def start(self):
        made = Counter()
        for at, lane in self._batches:
            self.offered.append((at * DELAY_NS, PayloadRef(lane, made[lane], made[lane] + 9, 100)))
            made[lane] += 10
        for core in self.validators.values():
            core.electorate.loaded = True
        return super().start()

    def cuts(self):
        """Return each block with transactions, with the delay at which all have committed it."""
        return [(b, self.proposed[b.id][0] + took) for b, took in self.commits() if b.payload]


def sent(cluster, phase, **fields):
    """Return (delay, sender, receiver, message) for a phase's messages with some field values."""
    found = [each for each in cluster.sent if type(each[3]) is phase]
    return [e for e in found if all(getattr(e[3], key) == v for key, v in fields.items())]


def latencies(cluster):
    return {took for _, took in cluster.commits()}


def leaders(rules, count):
    """Return the leaders of turns 0 to 19."""
    return list(map(Timed(rules, 0, count).leader, range(20)))


# Claims


def test_autobahn_decides_in_three_delays_if_all_vote():
    """[A] 5.2.1 and 5.4: the fast path, and one delay between the slots of rotating leaders."""
    cluster = Timed(Autobahn, 20)
    assert latencies(cluster) == {3}
    assert [at for at, _ in cluster.proposed.values()][:12] == list(range(12))


def test_autobahn_decides_in_five_delays_otherwise():
    """[A] 5.2.1: the slow path."""
    cluster = Timed(Autobahn, 9, 7, down=[leaders(Autobahn, 7)[1]], fast_path_wait_ns=0)
    assert latencies(cluster) == {5}


@pytest.mark.parametrize(("optimistic", "delays"), [(False, 6), (True, 4)])
def test_a_batch_takes_six_delays_or_four_with_optimistic_tips(optimistic, delays):
    """[A] 5.5.1 and 6.1, for a batch that its owner does not propose itself."""

    def cars_first(_, receiver, message, now):
        return 0.99 if isinstance(message, Car | Stored) else 1

    lane = leaders(Autobahn, 7)[2]
    cluster = Loaded(10, [(2, lane)], count=7, delays=cars_first, optimistic_tips=optimistic)
    assert [ended - 2 for _, ended in cluster.cuts()] == [delays]


@pytest.mark.integration
def test_lanes_grow_in_a_partition_and_few_cuts_order_the_backlog():
    """[A] 6.2: two validators are f + 1, so each half certifies its lanes."""

    def halves(sender, receiver, _, now):
        return None if 5 <= now < 100 and sender // 2 != receiver // 2 else 1

    batches = [(at, lane) for at in range(10, 90, 4) for lane in range(4)]
    cluster = Loaded(250, batches, delays=halves)
    assert len([each for each in sent(cluster, Stored) if each[0] < 100]) == len(batches)
    assert sum(len(block.payload) for block, _ in cluster.cuts()) == len(batches)
    assert len(cluster.cuts()) <= 2


@pytest.mark.parametrize(("size", "batches"), [(1, [1] * 5), (200, [2, 2, 1]), (500, [5])])
def test_a_car_has_a_limited_size_and_waits_for_the_proof_of_the_last(size, batches):
    """[A] 5.1. A batch has 100 bytes here."""
    cluster = Loaded(20, [(2, 0)] * 5, car_size_bytes=size)
    cars = [(at, car) for at, _, to, car in sent(cluster, Car) if to == 1 and car.value]
    assert [len(car.value) for _, car in cars] == batches
    assert [at for at, _ in cars] == [2 + 2 * place for place in range(len(cars))]
    assert sum(len(block.payload) for block, _ in cluster.cuts()) == 5


@pytest.mark.parametrize("parallel", [1, 4])
def test_a_cut_carries_a_decision_as_its_ticket(parallel):
    """[A] 5.4: slot s needs the decision of slot s - k."""
    cuts = [each[3] for each in sent(Timed(Autobahn, 20, parallel_slots=parallel), autobahn.Cut)]
    assert max(cut.height for cut in cuts) > parallel
    for cut in cuts:
        assert len(cut.proof) == (cut.height > parallel)
        assert all(cut.height - parallel <= each.height < cut.height for each in cut.proof)


def test_a_ticket_tells_a_validator_of_a_decision_that_it_has_missed():
    def no_decisions(_, receiver, message, now):
        return None if receiver == 0 and isinstance(message, autobahn.Commit | Again) else 1

    cluster = Timed(Autobahn, 9, 7, delays=no_decisions, parallel_slots=1)
    assert len(cluster.seen(Committed, 0)) >= 1


def test_a_view_change_repeats_a_block_that_may_have_taken_the_fast_path():
    """[A] 5.3: only the leader knows its decision, and there is no certificate to report."""
    first = leaders(Autobahn, 4)[2]

    def mute(sender, _, message, now):
        return None if sender == first and now > 0 else 1

    cluster = Timed(Autobahn, 50, delays=mute, parallel_slots=1, fast_path_wait_ns=0)
    repeated = sent(cluster, autobahn.Cut, view=2, height=1)[0][3].value
    assert repeated.id == cluster.seen(Committed, first)[0].block
    assert min(cluster.heights()) >= 1


@pytest.mark.parametrize(("down", "delays"), [(0, 2), (2, 2), (3, 3), (4, 3), (5, None)])
def test_alpenglow_takes_one_round_with_80_percent_and_two_with_60(down, delays):
    """[V] The delays include that of the block."""
    cluster = votor(12, down=leaders(Alpenglow, 10)[5 : 5 + down])
    assert latencies(cluster) == ({delays} if delays else set())


def test_alpenglow_counts_stake_and_not_validators():
    first = leaders(Alpenglow, 6)[1]
    others = [who for who in range(6) if who != first]
    stakes = [{first: 40, others[0]: 40}.get(who, 5) for who in range(6)]
    assert latencies(votor(6, 6, stakes=stakes, down=others[1:])) == {2}


def test_alpenglow_skips_the_window_of_a_crashed_leader():
    cluster = votor(TIMER + 12, down=[leaders(Alpenglow, 10)[1]])
    assert {at for at, *_ in sent(cluster, alpenglow.Vote, value=b"")} == {TIMER + 2}
    assert cluster.commits()[0][0].view == 5


@pytest.mark.parametrize(
    ("offence", "by_leader", "skipped"),
    [
        ("second block", True, {2, 3, 4}),
        ("same block", True, set()),
        ("invalid block", True, {1, 2, 3, 4}),
        ("invalid block", False, set()),
    ],
)
def test_alpenglow_skips_the_window_of_a_leader_that_is_caught(offence, by_leader, skipped):
    """`InvalidBlock` in the authors' `votor.rs`. No timer has expired yet."""
    leader, other, witness = leaders(Alpenglow, 6)[1:4]
    liar = leader if by_leader else other
    cluster = votor(0, 6, down=[leader, other])
    genesis = cluster.validators[0].electorate.genesis
    block = Block(0, 1, 1, liar, genesis.id, QC(0, 0, genesis.id, 0))
    blocks = {
        "second block": [block, twin_of(block, 1)],
        "same block": [block, block],
        "invalid block": [Block(0, 2, 1, liar, genesis.id, QC(0, 0, genesis.id, 0))],
    }
    for each in blocks[offence]:
        cluster.send(liar, witness, alpenglow.Proposal(1, 0, each, liar))
    cluster.run(3 * DELAY_NS)
    assert {each[3].view for each in sent(cluster, alpenglow.Vote, value=b"")} == skipped


def split_vote(length=TIMER + 15):
    """Return a run in which the first block reaches half of the stake, and the rest skips it."""
    order = leaders(Alpenglow, 10)

    def half(_, receiver, message, now):
        is_first = isinstance(message, alpenglow.Proposal) and message.view == 1
        return None if is_first and receiver in order[5:10] else 1

    return votor(length, delays=half, window=1)


def test_fallback_votes_end_a_slot_whose_first_votes_are_split():
    """[V] Definition 16. The block is not final by itself, but the next one may extend it."""
    cluster = split_vote()
    for phase in (alpenglow.NotarFallback, alpenglow.SkipFallback):
        assert len({sender for _, sender, *_ in sent(cluster, phase)}) == 5
    assert not sent(cluster, alpenglow.Finalize, view=1)
    assert min(cluster.heights()) >= 3


def test_explore_expects_no_commit_of_alpenglow_with_a_liar_and_a_crash():
    network = SmallNetwork({"kind": "alpenglow"}, 6, 1)
    liar, down = Step(1, BYZANTINE, (0,)), [Step(1, "down", (who,)) for who in (0, 1)]
    schedules = ([liar, down[1]], [liar, down[0]], down)
    assert [network.is_excused(each) for each in schedules] == [True, False, False]


# Departures


def test_autobahn_weighted_quorum():
    rules = Timed(Autobahn, 0, stakes=[4, 3, 2, 1]).validators[0].rules
    assert (rules.quorum_of(autobahn.Prepare), rules.quorum_of(Stored)) == (7, 4)


def test_autobahn_leaders():
    order = leaders(Autobahn, 7)
    cluster = Timed(Autobahn, TIMER + 5, 7, down=[order[2]])
    assert {each[1] for each in sent(cluster, autobahn.Cut, view=2, height=1)} == {order[3]}


def test_autobahn_has_no_lane_coverage():
    cluster = Timed(Autobahn, 10)
    assert len(cluster.commits()) == 8
    assert not sent(cluster, Car)


def test_autobahn_slots_form_a_chain():
    """The second slot was proposed on a block that loses the first, so it changes view at once."""
    order = leaders(Autobahn, 7)

    def only_the_next_leader(_, receiver, message, now):
        is_first = isinstance(message, autobahn.Cut) and message[:2] == (1, 1)
        is_lost = isinstance(message, Again) or (is_first and receiver != order[3])
        return None if is_lost else 1

    cluster = Timed(Autobahn, TIMER + 20, 7, delays=only_the_next_leader, parallel_slots=2)
    assert [block.view for block, _ in cluster.commits()][:3] == [2, 2, 1]


def test_autobahn_one_timer():
    order = leaders(Autobahn, 7)
    cluster = Timed(Autobahn, TIMER + 10, 7, down=[order[3]], fast_path_wait_ns=0)
    assert max(at for at, *_ in sent(cluster, autobahn.Timeout, height=2)) == 5 + TIMER


def test_autobahn_cut_lists_batches():
    ((block, _),) = Loaded(20, [(10, 0)] * 3).cuts()
    assert [(ref.gateway, ref.first) for ref in block.payload] == [(0, 0), (0, 10), (0, 20)]


def test_autobahn_votes_for_a_car_without_its_history():
    def deaf(_, receiver, message, now):
        return None if receiver == 3 and now < 8 else 1

    cluster = Loaded(12, [(2, 0), (9, 0)], delays=deaf)
    assert [vote.view // 4 for _, sender, _, vote in sent(cluster, Stored) if sender == 3] == [20]


def test_autobahn_trusts_the_tips_of_all_lanes():
    """A lane whose first car has never got a proof still has its next tip proposed."""

    def no_votes(_, receiver, message, now):
        return None if isinstance(message, Stored | Again) else 1

    cluster = Loaded(TIMER + 15, [(2, 0), (TIMER, 0)], delays=no_votes, optimistic_tips=True)
    assert not cluster.validators[0].rules.available
    latest, _ = cluster.cuts()[-1]
    assert latest.proposer != 0
    assert latest.payload[-1].last == 19


def test_autobahn_ticket_is_the_latest_decision():
    (cut,) = {each[3] for each in sent(Timed(Autobahn, 12), autobahn.Cut, height=10)}
    assert [ticket.height for ticket in cut.proof] == [7]


def test_autobahn_repeats_a_car():
    def first_is_lost(_, receiver, message, now):
        return None if now < TIMER else 1

    cars = sent(Loaded(TIMER + 5, [(2, 0)], delays=first_is_lost), Car, view=2)
    assert {at for at, *_ in cars} == {2 + TIMER}


def test_autobahn_idle_lane_polls():
    """Like the agent model, this cluster does not foresee its batches."""
    assert sent(Loaded(5, [(2.6, 0)]), Car)[0][0] == 3


def test_autobahn_sends_votes_to_the_leader():
    votes = sent(Timed(Autobahn, 3), autobahn.Prepare, height=1)
    assert {receiver for _, _, receiver, _ in votes} == {leaders(Autobahn, 4)[2]}


def test_alpenglow_sends_whole_blocks():
    blocks = sent(votor(3), alpenglow.Proposal, view=1)
    assert [sender for _, sender, *_ in blocks] == [leaders(Alpenglow, 10)[1]] * 9


@pytest.mark.parametrize(("crashed", "halts"), [(0, False), (1, True)])
def test_alpenglow_halts_on_equivocation_with_crashes(crashed, halts):
    """The first of six leaders sends two blocks, and nothing else."""
    liar, *others = leaders(Alpenglow, 6)[1:7]
    cluster = votor(0, 6, down=[liar, *others[5 - crashed :]], window=1)
    genesis = cluster.validators[0].electorate.genesis
    block = Block(0, 1, 1, liar, genesis.id, QC(0, 0, genesis.id, 0))
    for place, who in enumerate(others):
        cluster.send(liar, who, alpenglow.Proposal(1, 0, twin_of(block, place % 2), liar))
    cluster.run((5 * TIMER if halts else 12) * DELAY_NS)
    assert (max(cluster.heights()) == 0) == halts


def test_alpenglow_forwards_certificates_once_per_window():
    kinds = Counter(type(m).__name__ for *_, m in votor(12).sent if 2 <= m.view <= 5)
    assert kinds == {"Proposal": 4 * 9, "Vote": 4 * 90, "Finalize": 4 * 90, "Ready": 90}


def test_alpenglow_block_time():
    times = [at for at, _ in votor(3, consensus={}).proposed.values()]
    assert times[:8] == [0, 0, 0, 0, 2, 2, 2, 2]
    paced = votor(22, consensus={"min_block_interval_ns": 4 * DELAY_NS})
    assert [at for at, _ in paced.proposed.values()][:6] == [0, 4, 8, 12, 17, 21]


@pytest.mark.integration
def test_alpenglow_constant_timer():
    cluster = votor(3 * TIMER, down=leaders(Alpenglow, 10)[1:3])
    assert cluster.rounds(leaders(Alpenglow, 10)[5])[:2] == [TIMER + 3] * 2


def test_alpenglow_standstill():
    cluster = votor(3 * TIMER + 15, 6, delays=lambda *each: None if each[3] < 2 * TIMER else 1)
    assert sent(cluster, Again)[0][0] == 3 * (TIMER + 2) + 1
    assert min(cluster.heights()) > 0


def test_alpenglow_finalization_names_the_block():
    cluster = votor(4)
    votes = {each[3].value for each in sent(cluster, alpenglow.Finalize, view=1)}
    assert votes == {cluster.commits()[0][0].id}


def test_the_manual_lists_every_departure():
    listed = listed_tests("Autobahn and Alpenglow")
    departures = Path(__file__).read_text().partition("\n# Departures\n")[2]
    assert listed == re.findall(r"^def (test_\w+)", departures, re.MULTILINE)[:-1]
