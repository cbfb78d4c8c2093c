"""Whether a network survives a loss: the runs, their budget, and what the commands say."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace

import networkx as nx
import polars as pl
import pytest

import sim
from sim.engine.judging import aftermath
from sim.engine.judging.aftermath import UnmetCheck
from sim.experiments.recovery import recoveries, simulate_losses
from sim.experiments.recovery_card import _after_failover, notes_on, recovery_answer
from sim.monitor.verdict import VerdictLine
from sim.study.survival import budget
from sim.study.survival.load import LoadTrials, _Agents, _LossRun
from sim.study.survival.losses import Loss, places
from sim.study.survival.outcomes import LossSurvival
from sim.study.survival.trials import Trials
from tests.engine.judging.networks import four_regions, poisson

REGIONS = [
    f"aws:eu-{each}" for each in ("north-1", "south-1", "west-3", "west-1", "west-2", "central-1")
]
QUICK = {"timer_base": "500 ms", "min_block_interval": "100 ms"}
BY_STAKE = {"stake": "100 %", "reputation": "0 %", "uptime": "0 %", "cap": "100 %"}
MINUTE_NS = 60 * 10**9


def network(count, placement, **sections):
    placement = REGIONS[:placement] if isinstance(placement, int) else placement
    validators = {"count": count, "placement": placement}
    return sim.load_scenario({"validators": validators, "consensus": QUICK} | sections)


def without_first_region(scenario):
    first = next(place for place in places(scenario) if place.scope == "region")
    return Trials(scenario).survives(first)


def said(answer):
    return " ".join(repr(answer).split())


@pytest.mark.integration
@pytest.mark.parametrize(
    ("regions", "sections", "chain"),
    [
        (3, {}, "halts"),
        (4, {}, "halts"),
        (5, {}, "may halt"),
        (6, {}, "goes on"),
        (4, {"quorum": {"adaptive": False}}, "goes on"),
        (4, {"protocol": {"kind": "pbft"}}, "goes on"),
        (3, {"protocol": {"kind": "alpenglow"}}, "goes on"),
    ],
)
def test_the_quorum_is_followed_until_it_has_settled(regions, sections, chain):
    found = without_first_region(network(2 * regions, regions, **sections))
    assert (found.down, found.cut_off, found.basis) == (chain, chain, "run")


@pytest.mark.slow
def test_a_loss_within_an_epoch_slips_past_the_liveness_guard():
    placement = dict(zip(REGIONS, (3, 3, 2, 2), strict=False))
    found = without_first_region(network(10, placement, quorum={"liveness_guard": True}))
    assert (found.chain, found.basis, found.quorum_ppm // 10_000) == ("may halt", "run", 75)


@pytest.mark.integration
def test_a_standby_site_helps_only_a_region_that_is_down():
    placement = dict(zip(REGIONS, (3, 2, 2), strict=False))
    recovery = {"standby": "warm", "sites": {REGIONS[0]: REGIONS[1]}}
    scenario = network(7, placement, clouds={"recovery": recovery})
    found = without_first_region(scenario)
    assert (found.down, found.cut_off) == ("recovers", "halts")
    place = Loss(REGIONS[0], frozenset(range(3)), "region")
    assert "is only partitioned, the chain stalls" in " ".join(notes_on({place: found}, "region"))


def test_a_place_that_holds_the_quorum_is_only_lost_by_going_down():
    scenario = network(4, {REGIONS[0]: 3, REGIONS[1]: 1}, quorum={"adaptive": False})
    found = without_first_region(scenario)
    assert (found.chain, found.cut_off) == ("halts", "")


@pytest.mark.integration
def test_the_loss_of_a_hub_halts_a_graph_that_has_weight_to_spare(tmp_path):
    star = {"kind": "mesh", "graph": nx.star_graph(6)}
    scenario = network(7, 1, consensus=QUICK | {"dissemination": star}, duration="1 s")
    found = sim.resilience(scenario, by="validator", largest=1, out=tmp_path, workers=0)
    assert found.fewest("validator") == ["0"]
    assert found.frame().select("chain", "basis").row(1) == ("halts", "run")


@pytest.mark.slow
@pytest.mark.parametrize(("rate", "load"), [(50, "carried"), (700, "falls behind")])
def test_the_backlog_is_followed(rate, load):
    changes = {"consensus.max_block_transactions": 100, "agents.transaction_batch.count": 10}
    changes |= {"agents.workload": {"transactions": poisson(rate / 800)}}
    found = without_first_region(four_regions(changes))
    assert (found.chain, found.load) == ("goes on", load)


@pytest.mark.slow
def test_the_clients_of_a_lost_validator_are_a_load_that_is_not_carried():
    """They do not fail over, so a sixth of the transactions waits for good."""
    consensus = {"timer_base": "500 ms", "min_block_interval": "250 ms", "leader_reputation": {}}
    found = without_first_region(network(6, 6, consensus=consensus, clients={"rate": "50 /s"}))
    assert (found.chain, found.load) == ("goes on", "falls behind")


@pytest.mark.slow
def test_records_that_were_lost_with_a_region_leave_agents_unserved():
    scenario = four_regions({"agents.directory.replicas": 1})
    place = next(each for each in places(scenario) if each.scope == "region")
    found = Trials(scenario).survives(place)
    assert found.load == "falls behind"
    assert "`agents.directory.replicas`" in found.load_reason
    assert found.agents_back_ns < 10**10
    assert recoveries(scenario, 20, {place: found})["agents_rto_ns"].min() > MINUTE_NS


@pytest.mark.integration
def test_agents_do_not_recover_at_a_gateway_that_only_its_burst_keeps_from_refusing():
    """The nearest region's gateways then get 40 requests per second each, and may admit 30."""
    scenario = four_regions({"agents.admission.rate": "30 /s"})
    found = without_first_region(scenario)
    assert (found.load, found.agents_recovery_ns) == ("falls behind", None)


@pytest.mark.slow
@pytest.mark.parametrize("moves", [False, True])
def test_agents_that_keep_trying_a_lost_gateway_first_have_not_recovered(moves):
    """A message between two of them gets through at its fourth attempt, which is after 14 s."""
    scenario = four_regions({"agents.count": 200, "agents.failover": {} if moves else None})
    place = next(each for each in places(scenario) if each.scope == "zone")
    found = Trials(scenario).survives(place)
    assert (found.load, found.is_served_late) == ("carried", not moves)
    other = [each for each in places(scenario) if each.scope == "zone"][-1]
    unrun = replace(found, load="", stays_unserved=False, served_again_ns=None)
    waits_ns = recoveries(scenario, 20, {place: found, other: unrun})["agents_rto_ns"]
    assert waits_ns.max() < MINUTE_NS if moves else waits_ns.min() > MINUTE_NS
    notes = " ".join(notes_on({place: found}, "zone"))
    assert ("keep missing `request_deadline`" in notes) == (not moves)


@pytest.mark.slow
def test_what_the_agents_of_a_place_that_is_cut_off_do_comes_from_a_run():
    scenario = four_regions()
    place = next(each for each in places(scenario) if each.scope == "region")
    found = Trials(scenario).survives(place)
    assert (found.load, found.cut_off_agents) == ("carried", 200)
    assert 3e9 < found.cut_off_agents_back_ns < 12e9
    drawn = recoveries(scenario, 20, {place: found}).with_columns(scenario=pl.lit("ours"))
    answer = said(recovery_answer({"ours": scenario}, {"ours": {place: found}}, [], drawn))
    assert f"If {place.name} is partitioned rather than down, 200 agents" in answer


def test_beyond_the_budget_the_answer_says_that_no_run_confirms_it(monkeypatch):
    monkeypatch.setattr(budget, "MESSAGES", 5_000)
    survivals = simulate_losses(network(20, 4), ["region"])
    assert {(each.chain, each.basis) for each in survivals.values()} == {("may halt", "arithmetic")}
    assert next(notes_on(survivals, "region")).endswith("(not confirmed by a run)")


def test_a_thousand_validators_get_no_run_that_could_not_end():
    found = without_first_region(network(1_000, 4))
    assert (found.chain, found.basis) == ("may halt", "arithmetic")


@pytest.mark.slow
def test_recovery_says_that_four_regions_halt_when_the_quorum_has_risen(tmp_path):
    found = sim.recovery(network(20, 4), draws=100, out=tmp_path, workers=0, progress=False)
    assert found.card().answer == "The chain halts if any one region fails."
    assert "the adaptive quorum rises to 82 %" in said(found)
    assert found.frame().filter(scope="region", how="consensus").is_empty()
    assert found.frames()["survival"].filter(scope="zone")["chain"].unique().to_list() == [
        "goes on"
    ]


@pytest.mark.slow
def test_recovery_waits_for_the_limit_on_registrations(tmp_path):
    agents = {
        "count": 14_400,
        "placement": REGIONS,
        "failover": {},
        "directory": {"replicas": 3, "registration_limits": {"rate": "1 /s", "burst": 100}},
        "workload": {"messages": {"arrivals": {"kind": "poisson", "rate": "0.01 /s"}}},
    }
    scenario = network(12, 6, consensus={"min_block_interval": "500 ms"}, agents=agents)
    found = sim.recovery(scenario, draws=100, out=tmp_path, workers=0, progress=False)
    # 99 % of 2,400 agents, less a burst of 100, at one per second.
    slowest_ns = found.frame().filter(scope="region")["agents_rto_ns"].max()
    assert slowest_ns == pytest.approx((2_376 - 100) / 60 * MINUTE_NS, rel=0.03)
    assert "2,400 agents need 38 min to fail over (extrapolated" in found.card().answer


@pytest.mark.integration
@pytest.mark.parametrize(
    ("stakes", "fewest", "alone"),
    [
        ([25, 22, 19, 14, 12, 8], 1, "halts"),
        ([12] * 4 + [10] * 4 + [6] * 2, 2, "goes on"),
    ],
)
def test_the_headline_of_resilience_follows_from_its_runs(stakes, fewest, alone, tmp_path):
    rows = "".join(f"{stake}00000,h{number}\n" for number, stake in enumerate(stakes))
    (file := tmp_path / "set.csv").write_text(f"stake,hoster\n{rows}")
    consensus = {"timer_base": "300 ms", "min_block_interval": "30 ms", "epoch_blocks": 14}
    settings = {"validators": {"file": str(file)}, "weights": BY_STAKE, "consensus": consensus}
    settings["duration"] = "1 s"  # The study ends long before the quorum rises.
    found = sim.resilience(settings, by="hoster", largest=1, out=tmp_path, workers=0)
    assert len(found.fewest("hoster")) == fewest
    assert found.frame()["chain"][1] == alone
    assert f"hoster {fewest} of {len(stakes)}" in said(found)
    unrun = sim.resilience(settings, by="hoster", simulate=False)
    assert f"; {fewest} may be enough" in said(unrun)
    assert "without simulation" in unrun.card().answer


@pytest.mark.integration
def test_without_a_standby_no_loss_leaves_a_copy(tmp_path):
    scenario = network(4, 4, quorum={"adaptive": False})
    drawn = sim.recovery(scenario, draws=200, out=tmp_path, workers=0).frame()
    assert set(drawn["scope"]) == {"zone", "region", "provider"}
    assert set(drawn["records_lost_ns"]) == {-1}


@pytest.mark.slow
def test_recovery_says_whose_load_it_has_not_tested_and_that_clients_wait(tmp_path, monkeypatch):
    monkeypatch.setattr(budget, "_SPARE", 0)
    scenario = network(4, 4, quorum={"adaptive": False}, clients={"rate": "10 /s"})
    answer = said(sim.recovery(scenario, draws=10, out=tmp_path, workers=0))
    assert "Some region outages were not simulated under load." in answer
    assert "outage of {}, {} or {} was not simulated under load".format(*REGIONS[1:4]) in answer
    assert "clients do not fail over" in answer


@pytest.mark.integration
def test_the_weight_that_halts_a_graph_is_only_an_upper_bound():
    star = QUICK | {"dissemination": {"kind": "mesh", "graph": nx.star_graph(5)}}
    caveat = "less is enough if the outage partitions the graph"
    assert caveat in said(sim.resilience(network(6, 6, consensus=star), simulate=False))
    assert caveat not in said(sim.resilience(network(6, 6), simulate=False))


@pytest.mark.parametrize(("served_s", "ttl_s", "notes"), [(37, 30, 1), (37, 0, 1), (8, 30, 0)])
def test_a_note_says_why_the_agents_time_exceeds_their_failover(served_s, ttl_s, notes):
    found = SimpleNamespace(
        agents_back_ns=8 * 10**9, served_again_ns=served_s * 10**9, is_extrapolated=False
    )
    said = list(_after_failover(found, ttl_s * 10**9))
    assert len(said) == notes
    assert all(("37 s" in each, "cache_ttl" in each) == (True, ttl_s > 0) for each in said)


@pytest.mark.slow
def test_the_load_is_carried_once_a_zone_that_is_cut_off_has_left_the_dht():
    routing = {"kind": "hierarchical", "refresh": "2 s"}
    changes = {"schema": "creto-sim/2", "agents.count": 200, "agents.directory.routing": routing}
    scenario = four_regions(changes)
    zone = next(each for each in places(scenario) if each.scope == "zone")
    found = Trials(scenario).survives(zone)
    assert (found.load, found.cut_off_agents) == ("carried", 25)


@pytest.mark.parametrize("fails_if_down", [False, True])
def test_a_load_that_fails_only_if_cut_off_says_so(fails_if_down, monkeypatch):
    failing = VerdictLine("service.messages", "missed", "95 % in time; 99 % needed")

    def decided(self, scenario, loss, *, cut_off, is_judged=True):
        unmet = (UnmetCheck(failing),) if cut_off or fails_if_down else ()
        return _LossRun(_Agents(), unmet, 0, 0)

    monkeypatch.setattr(LoadTrials, "_run_until_decided", decided)
    scenario = four_regions()
    trials = LoadTrials(scenario, (), SimpleNamespace(affords=lambda *_: True))
    chain = LossSurvival(down="goes on", basis="run", left_ppm=875_000, quorum_ppm=670_000)
    found = trials.follow(places(scenario)[0], chain, also_cut_off=True)
    assert found.load == "falls behind"
    assert found.load_reason.endswith("if partitioned rather than down") != fails_if_down


@pytest.mark.integration
@pytest.mark.parametrize(
    ("messages", "outcome", "runs"),
    [(2_000, "not tested", 1), (16_000, "not tested", 2), (16_000, "missed", 2)],
)
def test_an_open_run_is_repeated_if_the_reserve_takes_it_further(
    messages, outcome, runs, monkeypatch
):
    monkeypatch.setattr(budget, "MESSAGES", messages)
    unmet = (UnmetCheck(VerdictLine("load", outcome, "the backlog grows")),)
    ends_ns = []

    def after_loss(account, *_):
        ends_ns.append(account.ended_ns)
        return SimpleNamespace(
            unmet=unmet, may_improve=True, is_unserved_throughout=False, unserved_share=0
        )

    monkeypatch.setattr("sim.study.survival.load.after_loss", after_loss)
    slow_blocks = {"timer_base": "2 s", "min_block_interval": "1 s"}
    scenario = sim.load_scenario(
        {
            "validators": {"count": 7},
            "consensus": slow_blocks,
            "quorum": {"adaptive": False},
            "clients": {"rate": "1 /s"},
        }
    )
    goes_on = LossSurvival(down="goes on", basis="run", left_ppm=857_000, quorum_ppm=670_000)
    trials = LoadTrials(scenario, (), budget.Budget())
    trials.follow(Loss("one", frozenset({0})), goes_on, also_cut_off=False)
    assert len(ends_ns) == runs
    assert ends_ns == sorted(set(ends_ns))


@pytest.mark.slow
def test_retries_of_messages_to_offline_agents_leave_no_doubt_about_a_loss():
    sessions = {"kind": "weibull", "on_scale": "3 h", "off_scale": "3 h", "off_shape": 0.61511}
    scenario = four_regions({"schema": "creto-sim/2", "agents.sessions": sessions})
    found = without_first_region(scenario)
    assert (found.load, found.load_reason) == ("carried", "")


@pytest.mark.slow
def test_of_equally_crowded_regions_only_the_heaviest_is_run_with_load(monkeypatch):
    monkeypatch.setattr(budget, "_SPARE", 0)
    stakes = {"kind": "lognormal", "median": 1_000_000, "sigma": 0.1}
    survivals = simulate_losses(four_regions({"validators.stake": stakes}), ["region"])
    left = [found.left_ppm for found in survivals.values()]
    assert left[0] > min(left)
    assert [found.left_ppm for found in survivals.values() if found.load] == [min(left)]


def test_pauses_that_recur_leave_agents_unserved_although_they_spare_the_end(monkeypatch):
    def unserved_since(from_ns):
        return (300, 10_000) if from_ns < 40 * 10**9 else (0, 2_000)

    region = SimpleNamespace(unserved_since=unserved_since)
    monkeypatch.setattr(aftermath, "recorded_service", lambda _: {"east": region})
    account = SimpleNamespace(tables=None, scenario=SimpleNamespace(deadline_ns=5 * 10**9))
    assert aftermath._unserved_share(account, first=15, latest=45) == 0.03
    assert aftermath._unserved_share(account, first=42, latest=45) == 0
