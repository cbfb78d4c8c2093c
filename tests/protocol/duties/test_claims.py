"""Whom a validator asks for what it lacks: no peer's messages can use up another peer's turn."""

from collections import Counter

import pytest

from sim.protocol.duties.fetching import FETCH_TIMER, SOURCE_TIMER, Fetching
from sim.protocol.effects import Broadcast, RequestBlocks, Send, SetTimer
from sim.protocol.events import MessageReceived, Started, TimerFired
from sim.protocol.ledger import GenesisAccount
from sim.protocol.messages import (
    CertificateRequest,
    TimeoutCertificateMessage,
    TimeoutMessage,
    VoteMessage,
)
from sim.protocol.types import TC, CertificateRef, Timeout, Vote
from sim.protocol.weighted_voting import WeightParameters
from tests.protocol.harness import MS, STAKE, Network, rules

UNKNOWN = b"\7" * 32
TICK = TimerFired((0, 0, FETCH_TIMER))
OVERDUE = TimerFired((0, 0, SOURCE_TIMER))
TICK_NS = 500 * MS // 8


def started(count=10, **more):
    core = Network(count, **more).validators[0]
    core.handle(Started(), 0)
    return core


def claim(signer, qc_view=1, sender=None):
    timeout = Timeout(1, qc_view + 1, qc_view, UNKNOWN, signer)
    return MessageReceived(signer if sender is None else sender, TimeoutMessage(timeout))


def asked(effects):
    return [effect.peer for effect in effects if isinstance(effect, RequestBlocks)]


def test_the_first_claimant_is_asked_at_once_and_over_a_third_of_the_weight_on_the_tick():
    core = started()
    first = core.handle(claim(9), 0)
    assert first == [RequestBlocks(9, UNKNOWN, 0, 1), SetTimer(TICK.timer_id, TICK_NS)]
    for signer in range(1, 9):
        assert core.handle(claim(signer), 1) == []
    # Four of ten equal weights exceed the 33 % that may be faulty.
    assert asked(core.handle(TICK, TICK_NS)) == [1, 2, 3, 4]
    assert asked(core.handle(TICK, 2 * TICK_NS)) == []


def test_higher_false_claims_of_a_third_do_not_keep_an_honest_peer_from_being_asked():
    core = started()
    for liar in (1, 2, 3):
        core.handle(claim(liar, qc_view=5), 0)
    core.handle(claim(8), 1)
    assert asked(core.handle(TICK, TICK_NS)) == [2, 3, 8]


def test_a_replay_by_another_peer_changes_nothing():
    core = started()
    core.handle(claim(8, qc_view=3), 0)
    before = (dict(core.sync.claims), dict(core.timeouts.deferred))
    for replayed in (claim(8, qc_view=1, sender=1), claim(7, qc_view=3, sender=1)):
        assert core.handle(replayed, 1) == []
    assert (core.sync.claims, core.timeouts.deferred) == before


def test_a_repeated_claim_is_asked_for_again_once_the_request_seems_lost():
    core = started()
    core.handle(claim(8), 0)
    assert core.handle(TICK, TICK_NS) == []
    assert asked(core.handle(claim(8), 100 * MS)) == []
    core.handle(TICK, 100 * MS + TICK_NS)
    assert asked(core.handle(claim(8), 500 * MS)) == [8]


@pytest.mark.integration
def test_a_validator_far_behind_draws_one_source_at_a_time_by_weight():
    """Twenty identities with a fifth of the stake get a fifth of the turns."""
    genesis = [GenesisAccount(stake=20 * STAKE)] * 5 + [GenesisAccount(stake=STAKE)] * 20
    by_stake = WeightParameters(stake_ppm=10**6, reputation_ppm=0, uptime_ppm=0, cap_ppm=10**6)
    core = started(genesis=genesis, ledger=rules(weights=by_stake))
    turns = Counter()
    for now_ns in range(1_500):
        core.sync = Fetching()
        first = [asked(core.handle(claim(who, qc_view=50), now_ns)) for who in range(24, 0, -1)]
        assert first == [[24]] + [[]] * 23
        (source,) = asked(core.handle(OVERDUE, now_ns))
        turns[source >= 5] += 1
    assert 0.16 < turns[True] / turns.total() < 0.23


def test_the_patience_grows_while_nobody_answers_and_starts_anew_after_progress():
    core = started()

    def patience_ms(event, now_ns):
        timers = [each for each in core.handle(event, now_ns) if isinstance(each, SetTimer)]
        return [each.delay_ns / MS for each in timers if each.timer_id == OVERDUE.timer_id]

    assert patience_ms(claim(1, qc_view=50), 0) == [62.5]
    for signer in range(2, 9):
        core.handle(claim(signer, qc_view=50), 0)
    assert [patience_ms(OVERDUE, now_ns) for now_ns in (1, 2, 3)] == [[250], [1_000], [4_000]]
    core.handle(MessageReceived(9, TimeoutCertificateMessage(ending_tc(core, 1))), 4)
    assert patience_ms(OVERDUE, 5) == [62.5]


def test_a_collector_without_the_block_asks_its_voters_and_not_only_the_last():
    core = started()
    view = 1
    core = Network(10).validators[core.leader(view + 1)]
    core.handle(Started(), 0)
    voters = [who for who in range(10) if who != core.me][:7]
    effects = []
    for voter in voters:
        effects += core.handle(
            MessageReceived(voter, VoteMessage(Vote(1, view, UNKNOWN, voter))), 0
        )
    assert asked(effects) == voters[-1:]
    assert len({*asked(core.handle(TICK, TICK_NS)), voters[-1]}) >= 4


def ending_tc(core, view):
    root = core.chain.epoch.root
    return TC(1, view, tuple(Timeout(1, view, 0, root, signer) for signer in range(1, 8)))


def test_whoever_is_shown_a_tc_adds_its_own_timeout_so_that_all_can_form_it():
    core = started()
    effects = core.handle(MessageReceived(1, TimeoutCertificateMessage(ending_tc(core, 1))), 0)
    (sent,) = [effect.message for effect in effects if isinstance(effect, Broadcast)]
    assert sent.timeout == Timeout(1, 1, 0, core.chain.epoch.root, 0)
    assert core.view == 2


def test_a_timeout_of_a_later_view_is_a_claim_to_hold_the_tc_before_it():
    ahead = started()
    tc = ending_tc(ahead, 3)
    ahead.handle(MessageReceived(1, TimeoutCertificateMessage(tc)), 0)
    behind = Network(10).validators[9]
    behind.handle(Started(), 0)
    timeout = TimeoutMessage(Timeout(1, 4, 0, behind.chain.epoch.root, 0))
    request = behind.handle(MessageReceived(0, timeout), 0)[0]
    assert request == Send(0, CertificateRequest(CertificateRef(1, 3, b"")))
    (answer,) = ahead.handle(MessageReceived(9, request.message), 0)
    behind.handle(MessageReceived(0, answer.message), 0)
    assert behind.view == 4
