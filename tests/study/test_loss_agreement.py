"""`recovery`, `resilience`, `targets` and `plan` agree about a region outage, and so do runs."""

from __future__ import annotations

from statistics import fmean

import pytest

import sim
from sim.experiments.recovery import RTO_NS, lose_region, recoveries, simulate_losses, survivals_of
from sim.experiments.scorecard.catalogue import limits_of
from sim.search.plan import obstacles
from sim.study.survival.pauses import LeaderWalk, Streak
from sim.world.chance import Chance
from tests.engine.judging.networks import QUIET, REGIONS, four_regions

SHORT_EPOCHS = {"duration": "5 s", "consensus.epoch_blocks": 20, "agents.count": 200}
THREE = {"validators": {"count": 6, "placement": REGIONS[:3]}, "agents.placement": REGIONS[:3]}
RISING = {"quorum.adaptive": True, "consensus.leader_reputation": None}


def bare(changes=None):
    """Return eight validators in four regions, with a fixed quorum and without load."""
    settings = {
        "duration": "5 s",
        "validators": {"count": 8, "placement": REGIONS},
        "quorum": {"adaptive": False},
        "consensus": {"timer_base": "500 ms", "min_block_interval": "100 ms"},
    }
    return sim.load_scenario(settings, changes or {})


@pytest.mark.slow
@pytest.mark.parametrize(
    ("changes", "chain", "obstacle"),
    [
        ({}, "goes on", ""),
        (THREE, "halts", obstacles.PLACEMENT),
        (RISING, "halts", obstacles.ADAPTIVE_QUORUM),
    ],
)
def test_the_four_commands_agree(changes, chain, obstacle, tmp_path):
    scenario = four_regions(SHORT_EPOCHS | changes)
    regions = set(scenario.validators.regions())
    survives = chain == "goes on"

    recovery = sim.recovery(scenario, draws=2_000, out=tmp_path / "recovery", **QUIET)
    survival = recovery.frames()["survival"].filter(scope="region")
    assert dict(survival.select("place", "chain").rows()) == dict.fromkeys(regions, chain)
    assert set(survival["has_risen"]) == {changes is RISING}

    resilience = sim.resilience(scenario, by="region", largest=4, out=tmp_path, **QUIET)
    columns = resilience.frame().filter(by="region").select("group", "chain", "load")
    assert {name: (said, load or "") for name, said, load in columns.rows()} == {
        name: (chain, load) for name, load in survival.select("place", "load").rows()
    }
    assert (len(resilience.fewest("region")) > 1) == survives

    others = {key: "off" for key in limits_of().by_key if key != "recovery_time"}
    targets = sim.targets(topology=scenario, limits=others, out=tmp_path, **QUIET)
    (rto,) = targets.frame().filter(part="RTO, region lost").to_dicts()
    drawn = recovery.frame().filter(scope="region")
    p95_ns = drawn.select("rto_ns", "agents_rto_ns").max_horizontal().quantile(0.95)
    assert rto["value"] == pytest.approx(p95_ns, rel=0.25)
    assert (rto["verdict"] == "met") == (p95_ns <= RTO_NS) == survives

    plan = sim.plan(scenario, keep_validators=True, replicates=1, out=tmp_path, **QUIET)
    assert (plan.best is not None) == survives
    assert survives or [each.obstacle for each in plan.demands.values()] == [obstacle]


@pytest.mark.slow
@pytest.mark.parametrize(
    "changes",
    [
        {"consensus.min_block_interval": "1 s"},
        {"consensus.leader_reputation": {}, "consensus.timer_backoff": 3},
    ],
)
def test_the_drawn_pause_is_that_of_runs(changes):
    scenario = bare(changes)
    runs_ns = [lose_region(scenario, number)[1] for number in range(150)]
    assert min(runs_ns) > 0, "a long pause is no halt"
    view_s = scenario.consensus.min_block_interval_ns / 1e9 + 0.03
    walk = LeaderWalk(scenario, view_s)
    stream = Chance(1, 0).stream("pauses")
    assert fmean(walk.draw_ns(0.25, stream) for _ in range(5_000)) == pytest.approx(
        fmean(runs_ns), rel=0.25
    )


def test_a_failed_view_lasts_its_timer_and_the_block_interval():
    scenario = bare({"consensus.min_block_interval": "1 s", "consensus.timer_backoff": 1})
    drawn = recoveries(scenario, 200, survivals_of(scenario, {"region": None}))
    assert sorted(set(drawn["rto_ns"]))[:3] == [0, 1.5e9, 3e9]


def test_with_reputation_only_a_commit_ends_the_backoff():
    walk = LeaderWalk(bare({"consensus.leader_reputation": {}, "consensus.timer_backoff": 3}))
    streak, added_s = walk.step(Streak(up=1, timeouts=1), is_up=False)
    assert streak == Streak(up=0, timeouts=2)
    assert added_s == pytest.approx((0.1 + 1.5 / 3) + (0.1 + 1.5))


def test_a_chain_that_commits_only_on_demand_recovers_in_a_run():
    protocol = {"kind": "pbft", "empty_blocks": False}
    validators = {"count": 4, "placement": REGIONS}
    scenario = sim.load_scenario({"validators": validators, "protocol": protocol})
    assert {each.chain for each in simulate_losses(scenario, ["region"]).values()} == {"goes on"}
    assert lose_region(scenario, 0)[1] > 0


@pytest.mark.integration
def test_a_commit_before_the_quorum_rises_is_not_shown_as_a_recovery(tmp_path):
    scenario = bare({"quorum.adaptive": True, "consensus.epoch_blocks": 20})
    card = sim.recovery(scenario, draws=10, runs=1, out=tmp_path, **QUIET).card()
    assert card.answer == "The chain halts if any one region fails."
    assert card.more_tables[-1].rows[0][2].endswith(", then halts")


@pytest.mark.integration
def test_resilience_leaves_out_the_operations_as_the_other_commands_do(tmp_path):
    """If the last region's validators left, each other region would hold a third of the weight."""
    leaving = [
        {"kind": "unbond", "validator": each, "amount": 1_000_000, "at": "0 s"} for each in (6, 7)
    ]
    scenario = bare({"duration": "20 s", "consensus.epoch_blocks": 6, "operations": leaving})
    found = sim.resilience(scenario, by="region", largest=1, out=tmp_path, **QUIET)
    assert found.frame()["chain"][1] == "goes on"
