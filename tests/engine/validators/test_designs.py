"""The design options and the baselines' timers in the whole simulation."""

from __future__ import annotations

import pytest

import sim
from sim.settings.errors import ScenarioErrors
from tests.engine.worlds import SECOND, ran
from tests.shared_runs import shared_run

EMPTY_PRIMARY = """
from sim.protocol.baselines.pbft import Pbft


class Deaf(Pbft):
    def __init__(self, replica):
        super().__init__(replica)
        if self.me == self.leader(0):
            draw = replica.transactions.batches
            replica.transactions.batches = lambda next_tx: draw(next_tx) and {kept}
"""
RULES = {"quorum": None, "consensus": {"epoch_blocks": None, "min_block_interval": None}}


@pytest.mark.slow
def test_a_lost_hoster_halts_the_specified_design_but_not_the_repaired_one(tmp_path):
    repaired = sim.load_scenario("designs/lost_hoster")
    specified = repaired.set({"quorum": None, "consensus.leader_reputation": None})
    assert sim.run(repaired, out=tmp_path).verdict.outcome == "met"
    halted = sim.run(specified, out=tmp_path)
    assert halted.verdict.outcome == "violated"
    metrics = halted.results[0].metrics
    assert metrics["halted_since_ns"] is not None
    assert metrics["signing_weight_ppm"] > 670_000, "the lowest quorum would have sufficed"


@pytest.mark.slow
def test_two_lost_regions_halt_the_specified_design_and_each_option_helps():
    run = shared_run("designs/lost_regions")
    specified, _, fixed, both = (each.metrics["blocks_committed"] for each in run.results)
    assert specified == 14
    # Each of the forty must fail a turn before it is skipped, and the run ends before all have.
    assert 2 * specified < fixed < both / 1.5


@pytest.mark.integration
def test_validators_without_a_seat_at_genesis_do_not_vote(tmp_path):
    stake = {"kind": "listed", "amounts": [1_000_000, 200_000, *[1_000_000] * 3, 300_000]}
    found = ran(tmp_path, validators={"count": 6, "stake": stake}, ledger={"max_seats": 4})
    assert found.verdict == "met"
    assert set(found.frame("blocks")["proposer"]) == {0, 2, 3, 4}


def test_other_protocols_refuse_leader_reputation(tmp_path):
    consensus = {"epoch_blocks": None, "leader_reputation": {}}
    with pytest.raises(ScenarioErrors, match="has no leader reputation"):
        ran(tmp_path, protocol={"kind": "pbft"}, quorum=None, consensus=consensus)


@pytest.mark.integration
@pytest.mark.interpreted
@pytest.mark.parametrize(
    "kept", ["()", "tuple(ref for ref in draw(next_tx) if ref.gateway != 2)"], ids=["all", "some"]
)
def test_a_pbft_primary_that_leaves_requests_waiting_is_replaced_after_one_timer(tmp_path, kept):
    (tmp_path / "deaf.py").write_text(EMPTY_PRIMARY.format(kept=kept), encoding="utf-8")
    found = ran(
        tmp_path,
        protocol={"kind": "deaf.py:Deaf"},
        network={"delays": {"kind": "constant", "delay": "10 ms"}},
        clients={"rate": "100 /s"},
        duration="2 s",
        **RULES,
    )
    replaced_ns = min(row["proposed_ns"] for row in found.rows("blocks", view=1))
    assert 0.4 * SECOND < replaced_ns < 0.55 * SECOND
    assert found.metric("transactions_committed") >= 190


@pytest.mark.integration
def test_an_honest_pbft_primary_stays_under_overload(tmp_path):
    consensus = RULES["consensus"] | {"max_block_transactions": 1}
    found = ran(
        tmp_path,
        protocol={"kind": "pbft"},
        network={"delays": {"kind": "constant", "delay": "10 ms"}},
        clients={"rate": "100 /s"},
        duration="3 s",
        quorum=None,
        consensus=consensus,
    )
    assert found.metric("transactions_committed") < 200
    assert set(found.frame("blocks")["view"]) == {0}
