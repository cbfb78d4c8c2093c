"""The recovery targets follow from what runs show about each lost region, and from the draws."""

from dataclasses import replace

import pytest

import sim
from sim.experiments.recovery import RPO_NS, recoveries, rpo_ns, simulate_losses, survivals_of
from sim.experiments.scorecard.catalogue import limits_of
from sim.experiments.scorecard.of_losses import SCOPES, loss_figures
from sim.experiments.scorecard.verdicts import judge_all
from tests.engine.judging.networks import REGIONS, four_regions


def topology(name="dr_five_regions_warm", **changes):
    """Return a shipped topology with 20 equal validators and a fixed quorum."""
    regions = sim.load_scenario(f"clouds/{name}").validators.placement.regions
    small = {"validators.count": 20, "validators.stake": None, "quorum.adaptive": False}
    return sim.load_scenario(
        f"clouds/{name}", small | {"validators.placement": list(regions)} | changes
    )


def judged(scenario, survivals=None):
    survivals = survivals or simulate_losses(scenario, ["region"])
    return judge_all(loss_figures(scenario, survivals), limits_of())


@pytest.mark.integration
def test_a_recovery_time_that_depends_on_a_possible_halt_stays_open():
    scenario = topology(**{"quorum.adaptive": True})
    expected = survivals_of(scenario, {"region": None})
    survivals = {place: replace(found, basis="run") for place, found in expected.items()}
    assert {found.chain for found in survivals.values()} == {"may halt"}
    rto, _ = judged(scenario, survivals)
    assert rto.verdict == "open"
    assert "the adaptive quorum can rise to 82 %" in rto.reason

    place = next(iter(survivals))
    rto, _ = judged(scenario, survivals | {place: replace(survivals[place], down="halts")})
    assert rto.verdict == "missed"


@pytest.mark.slow
def test_a_topology_recovers_as_its_losses_say():
    rto, rpo = judged(topology())
    assert (rto.verdict, rto.reason, rpo.verdict) == ("met", "", "met")
    assert "`clouds.recovery.lag`" in rpo.reason
    # Backups are made once an hour: most losses of a region cost more than 15 minutes.
    rto, rpo = judged(topology("dr_two_regions_backup"))
    assert (rto.verdict, rpo.verdict) == ("missed", "missed")
    assert 3 * RPO_NS < rpo.figure.value < 4.5 * RPO_NS
    assert "`clouds.backups.every`" in rpo.reason
    rto, rpo = judged(replace(topology(), clouds=None))
    assert (rto.verdict, rpo.verdict, rpo.figure.value) == ("met", "missed", None)


@pytest.mark.integration
def test_the_data_lost_is_the_percentile_of_the_assumed_lag():
    """The lag is lognormal with a median of 30 s and a sigma of 1."""
    scenario = topology()
    rto, rpo = judged(scenario, survivals_of(scenario, {"region": None}))
    assert rpo.figure.value / 1e9 == pytest.approx(30 * 2.718**1.645, rel=0.1)
    assert (rto.verdict, rto.reason) == (
        "open",
        "the effect of an outage is not confirmed by a run",
    )


@pytest.mark.integration
@pytest.mark.parametrize(
    ("load", "stays_unserved", "verdict", "has_reason"),
    [
        ("carried", False, "met", False),
        ("falls behind", False, "open", True),
        ("falls behind", True, "missed", True),
        ("not settled", False, "open", True),
        ("not settled", True, "open", True),
    ],
)
def test_the_load_after_a_loss_enters_the_verdict(load, stays_unserved, verdict, has_reason):
    scenario = four_regions()
    seen = {"basis": "run", "agents_cut_off": 200, "agents_back_ns": 5 * 10**9}
    seen |= {"load": load, "stays_unserved": stays_unserved}
    expected = survivals_of(scenario, {"region": None})
    rto, _ = judged(scenario, {place: replace(each, **seen) for place, each in expected.items()})
    assert (rto.verdict, bool(rto.reason)) == (verdict, has_reason)


@pytest.mark.slow
def test_the_recovery_is_unclear_unless_a_run_followed_the_most_crowded_region():
    shares = dict(zip(REGIONS, ("70 %", "10 %", "10 %", "10 %"), strict=True))
    scenario = four_regions({"agents.placement": shares})
    survivals = {
        place: replace(found, basis="run")
        for place, found in survivals_of(scenario, {"region": None}).items()
    }
    moved = {"load": "carried", "agents_cut_off": 80, "agents_back_ns": 5 * 10**9}
    for place, found in survivals.items():
        rto, _ = judged(scenario, survivals | {place: replace(found, **moved)})
        assert rto.verdict == ("met" if place.name == REGIONS[0] else "open")
        assert (REGIONS[0] in rto.reason) == (place.name != REGIONS[0])


@pytest.mark.integration
def test_a_protocol_that_cannot_have_a_standby_is_not_told_to_add_one():
    scenario = sim.load_scenario({"validators": {"count": 4}, "protocol": {"kind": "pbft"}})
    _, rpo = judged(scenario, survivals_of(scenario, {"region": None}))
    assert (rpo.verdict, rpo.reason) == ("open", "only the main protocol supports standbys")


@pytest.mark.integration
def test_many_harmless_regions_do_not_hide_one_whose_loss_halts_the_chain():
    others = {f"site{degrees}@{degrees},10": 1 for degrees in range(30, 54)}
    placement = {"aws:us-east-1": 16} | others
    scenario = sim.load_scenario({"validators": {"count": 40, "placement": placement}})
    expected = survivals_of(scenario, {"region": None})
    assert [found.chain for found in expected.values()].count("halts") == 1
    rto, _ = judged(scenario, expected)
    assert rto.verdict == "missed"


def test_the_base_of_a_sweep_does_not_stand_for_its_points():
    scenario = topology(sweep={"grid": {"quorum.adaptive": [True, False]}})
    rows = judged(scenario, survivals_of(scenario, {"region": None}))
    assert [(row.verdict, "sweep" in row.reason) for row in rows] == [("open", True)] * 2


@pytest.mark.integration
@pytest.mark.parametrize(
    ("changes", "limit"),
    [
        ({}, ""),
        ({"clouds.recovery.stream": "1 Mbit/s"}, "clouds.recovery.stream"),
        ({"clouds.recovery.stream": "1 Mbit/s", "clouds.recovery.sites": {}}, "recovery.stream"),
        ({"clouds.recovery.records": [{"at": "0 s", "rate": "2 Gbit/s"}]}, "network.connections"),
        ({"clouds.recovery.sites": {}, "clients.size": "1 MB"}, "network.connections"),
        ({"clouds.tunnels": {"bandwidth": "5 Mbit/s"}}, "clouds.tunnels"),
    ],
)
def test_a_standby_behind_a_slow_link_misses_the_rpo(changes, limit):
    """The chain grows by 8 Mbit/s. A send buffer allows about 500 Mbit/s between the coasts."""
    sites = {"aws:us-east-1": "az:westus2", "az:westus2": "aws:us-east-1"}
    settings = {
        "consensus": {"min_block_interval": "500 ms"},
        "validators": {"count": 4, "placement": list(sites)},
        "clients": {"rate": "100 /s", "size": "10 kB"},
        "clouds": {"recovery": {"standby": "warm", "sites": sites}},
    }
    scenario = sim.load_scenario(settings, changes)
    survivals = survivals_of(scenario, {"region": None})
    _, rpo = judged(scenario, survivals)
    assert rpo.verdict == ("missed" if limit else "met")
    assert limit in rpo.reason
    assert (rpo_ns(recoveries(scenario, 20, survivals)) is None) == bool(limit)


@pytest.mark.slow
@pytest.mark.parametrize("scope", SCOPES)
def test_the_slowest_of_a_machine_a_zone_and_a_region_decides_the_rto(scope):
    scenario = four_regions()
    fine = {"basis": "run", "load": "carried", "agents_cut_off": 200, "agents_back_ns": 5 * 10**9}
    expected = survivals_of(scenario, dict.fromkeys(SCOPES))
    survivals = {place: replace(each, **fine) for place, each in expected.items()}
    assert judged(scenario, survivals)[0].verdict == "met"
    place = next(each for each in survivals if each.scope == scope)
    survivals[place] = replace(survivals[place], load="falls behind", stays_unserved=True)
    rto, *readings, _ = judged(scenario, survivals)
    assert rto.verdict == "missed"
    assert place.name in rto.reason
    assert [row.verdict == "missed" for row in readings] == [each == scope for each in SCOPES]


@pytest.mark.slow
def test_agents_that_cannot_leave_a_dead_machine_miss_the_rto():
    scenario = four_regions({"agents.count": 200, "agents.failover": None})
    survivals = survivals_of(scenario, {"region": None}) | simulate_losses(scenario, ["machine"])
    readings = {row.figure.part: row.verdict for row in judged(scenario, survivals)}
    assert readings["RTO, machine lost"] == "missed"
