"""What mute leaders, late leaders and moved stakes gain under leader reputation."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import polars as pl
import pytest

import sim
from sim.engine.probe import Probe
from sim.protocol import ledger
from sim.protocol.pacemaker import leader
from tests.attacks.effects import owned
from tests.attacks.observed import ObservedRun, attack, network
from tests.engine.worlds import MS, WEST
from tests.support.paths import ROOT
from tests.support.simple import simple

pytestmark = pytest.mark.integration

TIMER_NS = 300 * MS


def attacked(*attacks: dict[str, Any], **changes: Any) -> Probe:
    consensus = {"timer_base": "300 ms", "min_block_interval": "30 ms", "epoch_blocks": 1000}
    sections = {
        "duration": "3 s",
        "validators": {"count": 7, "placement": [WEST]},
        "consensus": consensus | {"leader": "reshuffled", "leader_reputation": {}},
    }
    return Probe(
        sim.load_scenario(simple(sections), changes | {"adversaries": list(attacks)})
    ).run()


def test_a_mute_leader_wastes_one_view_and_is_suspended() -> None:
    assert attacked(owned("mute_leader", 3)).metrics["timeouts"] == 1


def test_a_late_leader_outlasts_a_whole_timer_and_keeps_its_turns() -> None:
    blocks = attacked(owned("delay_proposals", 3)).tables("blocks").collect().sort("view")
    assert blocks["view"].to_list() == list(range(1, blocks.height + 1))
    own = blocks.with_columns(took_ns=pl.col("proposed_ns").diff()).filter(proposer=3)
    assert own.height >= 4
    assert own["took_ns"].min() > TIMER_NS + 30 * MS


def test_a_late_leader_that_has_failed_leaves_a_wider_margin() -> None:
    """At first, the proposals of two distant attackers arrive too late."""
    far = {"kind": "link_delay", "from": {"ids": [2, 5]}, "amount": "68 ms", "at": "0 s"}
    done = attacked(owned("delay_proposals", 2, 5), faults=[far], duration="4 s")
    committed = done.tables("blocks").filter(status="committed").collect()
    assert committed["view"].max() - committed.height == 1
    assert committed["proposer"].is_in([2, 5]).sum() >= 2


@pytest.mark.parametrize(
    ("kind", "message"), [("timeout_spam", "timeout"), ("forge_certificate", "timeout_certificate")]
)
def test_an_attack_acts_once_on_a_vote_that_is_sent_twice(kind: str, message: str) -> None:
    consensus = {"leader_reputation": {}}
    run = ObservedRun(network("creto", consensus=consensus, adversaries=[attack(kind)]))
    votes = [each.message for each in run.said("vote")]
    assert len(votes) > len(set(votes))
    heard = [each.message for each in run.heard(message) if each.target == 0]
    assert len(heard) == len(set(heard)) > 2


def test_one_attacker_can_move_its_stake() -> None:
    kind = f"{ROOT}/scenarios/findings/moved_weights.py:MoveTheWeights"
    changes = {"duration": "1500 ms", "consensus.epoch_blocks": 6}
    world = attacked(owned(kind, 5), **changes).world
    assert world.resolved.validator_attacks[5][0].attack.attacked_epoch is not None


def turns_after_moving_stakes() -> tuple[int, int]:
    """Return how many views of an epoch attackers lead with their new stakes, and with the old."""
    kind = f"{ROOT}/scenarios/findings/moved_weights.py:MoveTheWeights"
    changes = {
        "duration": "1500 ms",
        "validators.count": 16,
        "weights": {"stake": "100 %", "reputation": "0 %", "uptime": "0 %"},
        "ledger.min_stake": 250_000,
        "consensus.epoch_blocks": 6,
        "consensus.leader": "weighted",
        "consensus.leader_seed": "vrf",
    }
    attackers = range(0, 16, 3)
    world = attacked(owned(kind, *attackers), **changes).world
    moving = world.resolved.validator_attacks[0][0].attack
    before = world.chain_rows.epoch_rows.epoch_of(moving.attacked_epoch - 1)
    moved = world.chain_rows.epoch_rows.epoch_of(moving.attacked_epoch)
    assert moved.weights != before.weights
    unmoved = replace(moved, weights=before.weights, draw_weights=None, memo={})

    def turns(epoch: Any) -> int:
        return sum(leader(epoch, view, "weighted") in attackers for view in range(1, 21))

    return turns(moved), turns(unmoved)


def test_attackers_that_know_the_next_seed_gain_no_turn_by_moving_their_stakes() -> None:
    moved, unmoved = turns_after_moving_stakes()
    assert moved <= unmoved


@pytest.mark.interpreted
def test_they_would_gain_if_leaders_were_drawn_by_the_newest_weights(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    pin = ledger._derive_epoch

    def by_newest_weights(state: Any, *rest: Any) -> Any:
        return pin(replace(state, books=replace(state.books, draw_weights=None)), *rest)

    monkeypatch.setattr(ledger, "_derive_epoch", by_newest_weights)
    moved, unmoved = turns_after_moving_stakes()
    assert moved > unmoved
