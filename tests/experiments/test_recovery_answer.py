"""What `recovery` concludes from given runs: its ranking, its ranges, and places without a run."""

from dataclasses import replace

import polars as pl
import pytest

from sim.experiments.agent_recovery import AgentExposure
from sim.experiments.recovery import (
    _telling,
    best_topologies,
    rankings,
    recoveries,
    survivals_of,
)
from sim.experiments.recovery_card import _choice, recovery_answer
from sim.protocol.units import SECOND_NS
from sim.study.survival.trials import Trials
from tests.engine.judging.networks import REGIONS, four_regions

HOUR_NS = 3_600 * SECOND_NS


def ranked(draws, **quick):
    """Rank topologies without any copy, of whose losses so many each are over at once."""
    rows = [
        {"scenario": name, "scope": "region", "rto_ns": 0 if number < count else HOUR_NS}
        for name, count in quick.items()
        for number in range(draws)
    ]
    return rankings(pl.DataFrame(rows).with_columns(chain_lost_ns=0, records_lost_ns=-1))


def test_the_rto_decides_between_topologies_that_both_miss_the_rpo():
    found = ranked(100, one_region=15, two_regions=100)
    assert best_topologies(found) == ("two_regions",)
    assert "ties for region outages, but meets the RTO more often" in _choice(found)


@pytest.mark.parametrize(
    ("draws", "first", "second", "may_help"),
    [(100, 50, 55, True), (100, 100, 100, False), (100, 0, 0, False), (1_000, 999, 1_000, False)],
)
def test_more_draws_are_advised_only_where_they_may_help(draws, first, second, may_help):
    found = ranked(draws, a=first, b=second)
    assert set(best_topologies(found)) == {"a", "b"}
    assert ("--draws" in _choice(found)) == may_help


@pytest.mark.parametrize(
    ("load", "is_intermittent", "is_open"),
    [("not settled", False, True), ("falls behind", True, True), ("falls behind", False, False)],
)
def test_a_run_that_cannot_tell_gives_a_range(load, is_intermittent, is_open):
    scenario = four_regions()
    seen = {"load": load, "is_intermittent": is_intermittent, "stays_unserved": True}
    expected = survivals_of(scenario, {"zone": None, "region": None})
    survivals = {
        place: replace(each, basis="run", longest_outage_ns=36 * SECOND_NS, **seen)
        for place, each in expected.items()
    }
    data = recoveries(scenario, 16, survivals).with_columns(scenario=pl.lit("a"))
    said = " ".join(repr(recovery_answer({"a": scenario}, {"a": survivals}, [], data)).split())
    assert ("36 s to " in said) == ("recovery time is inconclusive" in said) == is_open


def test_a_zone_without_agents_does_not_get_the_time_of_one_with_agents():
    scenario = four_regions({"agents.placement": REGIONS[:1]})
    survivals = dict(survivals_of(scenario, {"zone": None}))
    run = _telling(AgentExposure(scenario), Trials(scenario), list(survivals))
    assert sorted(place.name.startswith(REGIONS[0]) for place in run) == [False, True]

    def time_ns(name):
        return 41 * SECOND_NS if name.startswith(REGIONS[0]) else 0

    for place in run:
        survivals[place] = replace(
            survivals[place], load="carried", served_again_ns=time_ns(place.name)
        )
    drawn = recoveries(scenario, len(survivals), survivals)
    assert drawn["agents_rto_ns"].to_list() == [time_ns(name) for name in drawn["place"]]


def test_regions_without_a_run_take_the_slowest_of_equal_runs():
    scenario = four_regions()
    survivals = dict(survivals_of(scenario, {"region": None}))
    for place, back_s in zip(list(survivals), (8, 20), strict=False):
        seen = {"load": "carried", "agents_cut_off": 200, "agents_back_ns": back_s * SECOND_NS}
        survivals[place] = replace(survivals[place], **seen)
    drawn = recoveries(scenario, len(survivals), survivals)
    assert list(drawn["agents_rto_ns"] / SECOND_NS) == pytest.approx([8, 20, 20, 20], rel=0.05)
