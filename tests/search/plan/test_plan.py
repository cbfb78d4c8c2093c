"""The planner finds the machine that hand arithmetic finds, and says truthfully what fails."""

from __future__ import annotations

import json
import shutil
import sys
from dataclasses import replace
from pathlib import Path

import polars as pl
import pytest
import yaml

import sim
from sim.analysis.cost.prices import price_table
from sim.cli.main import main
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.judging.service_levels import is_service_level
from sim.record.folder.runs import RunError
from sim.record.tables.closed import ClosedTables
from sim.scenario.notes.offered import offered_requests
from sim.scenario.sections.checks import CountCheck
from sim.scenario.sections.validators import EqualStake
from sim.search.plan import tolerance
from sim.search.plan.loads import MEMORY, MachineWork, busiest, limits_of
from sim.search.plan.request import request_of
from sim.search.plan.sizing import MachineNeeds, offers
from sim.search.plan.variants import (
    at_demand,
    changes,
    deployed,
    prepare_scenario,
    thin_scenario,
    with_losses,
    with_shape,
)
from sim.world.cloud.machine_types import machine_types
from tests.search.plan.small import ASKED, busy_cores
from tests.support.simple import simple
from tests.tiers import slow_after

REGIONS = "aws:us-east-1, aws:us-east-2, aws:us-west-1, aws:us-west-2"
SMALL = f"""\
title: A <small> network
duration: 5 s
validators: {{count: 8, placement: [{REGIONS}]}}
consensus: {{timer_base: 300 ms, min_block_interval: 150 ms, leader: reshuffled}}
quorum: {{adaptive: false}}
agents:
  count: 100
  placement: [{REGIONS}]
  workload: {{transactions: {{arrivals: {{kind: poisson, rate: 40 /s}}}}}}
  failover: {{detection: 200 ms, jitter: 100 ms, timeout: 200 ms}}
  retries: {{timeout: 200 ms}}
expect:
  - safety: held
  - {{metric: transactions_committed, at_least: 10000}}
  - {{metric: commit_latency_p50, at_most: 3 s}}
"""
ONE_COPY = {"agents.directory.routing": {"kind": "one_hop"}, "agents.directory.replicas": 1}


def asked(scenario, demands=None, **options):
    usual = {"headroom": "50%", "survive": "region", "keep_validators": False, "replicates": 1}
    options = usual | {"min_validators": None} | options
    return request_of(scenario, demands or {"expected": None}, **options)


def command(monkeypatch, *words) -> int:
    monkeypatch.setattr(sys, "argv", ["creto-sim", *map(str, words)])
    with pytest.raises(SystemExit) as ended:
        main()
    return ended.value.code


@pytest.fixture(scope="module")
def file(tmp_path_factory) -> Path:
    path = tmp_path_factory.mktemp("plan") / "small.yaml"
    path.write_text(json.dumps(simple(yaml.safe_load(SMALL) | {"waive": []})))
    return path


@pytest.fixture(scope="module")
def job():
    return sim.load_scenario("million_agents")


# -- the request ----------------------------------------------------------------------------------


@pytest.mark.integration
@pytest.mark.parametrize("text", [3_000_000, "3000000", "3,000,000", "3M", "3 m", "3e6", "3000k"])
def test_a_demand_may_be_written_as_people_write_it(job, text):
    assert asked(job, {"expected": text}).demands == {"expected": 3_000_000}


@pytest.mark.integration
def test_all_mistakes_of_a_request_are_named_at_once(job):
    demands = {"low": "5M", "expected": "3M", "high": "1,5"}
    with pytest.raises(ValueError, match="high demand 1,5") as raised:
        asked(job, demands, headroom=0.5, survive="fire", keep_validators=True, min_validators=9)
    for words in ("increasing", "such as 50%", "unknown outage 'fire'", "not both"):
        assert words in str(raised.value)
    with pytest.raises(ValueError, match="requires `agents`"):
        asked(sim.load_scenario({"validators": {"count": 4}}))


@pytest.mark.integration
def test_every_region_keeps_a_validator_unless_the_number_is_kept(job):
    assert asked(job).validators == (14, 19, 30, 50, 75, 100, 150, 225, 300, 450)
    assert asked(job, min_validators=120).validators[:2] == (120, 150)
    assert asked(job, keep_validators=True).validators == (150,)


# -- arithmetic -----------------------------------------------------------------------------------


@pytest.mark.integration
def test_tolerance_follows_from_the_quorums(job):
    """At 82 %, 27 of 150 may be missing. Two quorums of 67 % overlap in 51."""
    heaviest = tolerance.fault_tolerance(job, 150)
    job = replace(job, validators=replace(job.validators, stake=EqualStake()))
    assert tolerance.fault_tolerance(job, 150) == (27, 50)
    assert heaviest == (19, 39)  # The job's own stakes are unequal.
    fixed = replace(job, quorum=replace(job.quorum, adaptive=False))
    assert tolerance.fault_tolerance(fixed, 150) == (49, 50)
    assert tolerance.fault_tolerance(fixed, 4) == (1, 1)


@pytest.mark.integration
def test_the_heaviest_region_comes_first_and_allows_for_the_deal_of_stakes(job):
    places = tolerance.places(job, "region")
    assert (next(iter(places)), len(places)) == ("aws:us-gov-west-1", 14)
    assert 20 / 150 < places["aws:us-gov-west-1"] < 0.16
    assert list(tolerance.places(job, "provider")) == ["aws", "az"]
    assert len(tolerance.places(job, "zone")) == 14


@pytest.mark.integration
@pytest.mark.parametrize(
    ("regions", "quorum", "words"),
    slow_after(
        1,
        [
            (6, {}, ""),
            (4, {}, "the adaptive quorum rises to 82 %; commits stopped"),
            (4, {"adaptive": False}, ""),
            (3, {}, "66.7 % of the voting weight is left, and the quorum is 67 %"),
        ],
    ),
)
def test_a_loss_halts_the_chain_if_the_quorum_rises_too_far(job, regions, quorum, words):
    placement = list(job.validators.placement.regions[:regions])
    validators = {"count": 2 * regions, "placement": placement}
    scenario = sim.load_scenario({"validators": validators, "quorum": quorum})
    halt = tolerance.worst_halt(scenario, "region")
    why = halt.reason if halt else ""
    assert words in why
    assert bool(why) == bool(words)


def test_a_plan_allows_for_another_deal_of_the_stakes(job):
    few = with_shape(job, 21, relays=False)
    why = tolerance.worst_halt(few, "region", only_if_expected=True).reason
    assert "another seed can place" in why
    assert why.endswith("(not confirmed by a run)")


@pytest.mark.integration
def test_thinning_keeps_the_transactions_and_shrinks_the_messages():
    job = sim.load_scenario("million_agents", ONE_COPY)
    thin = thin_scenario(job)
    assert offered_requests(thin)["transactions"] == pytest.approx(
        offered_requests(job)["transactions"], rel=1e-4
    )
    assert offered_requests(thin)["messages"] == pytest.approx(
        offered_requests(job)["messages"] / 10, rel=1e-4
    )
    least = {each.metric: each.at_least for each in thin.expect if isinstance(each, CountCheck)}
    assert (least["messages_delivered"], least["transactions_committed"]) == (10**6, 500_000)
    assert thin.agents.directory.cache_slots == round(8_192 / 10)


@pytest.mark.integration
@pytest.mark.parametrize("validators", [14, 30, 150])
def test_spare_bandwidth_is_shared_and_not_all_given_to_consensus(job, validators):
    """A gateway sends 0.75 Gbit/s of batches, which is 0.5 % of the pilot's lane."""
    made = with_shape(job, validators, relays=True)
    work = [MachineWork("uplink", "batches", 0, "aws:us-east-1", 0.005, 1, 1)]
    types = offers(made, price_table())
    for each in MachineNeeds(made, [work], 0.1, has_losses=False).candidates(types, 0, 0):
        own = each.deployment
        rate = machine_types()[dict(own.machines)["aws"]].bandwidth_bits_per_s
        lane = rate * (1e6 - own.consensus_share_ppm) * own.dissemination_share_ppm / 1e12
        if each.bits_per_s >= 12e9:
            assert lane > 3 * 0.75e9
        assert each.shortage or lane > 0.75e9


def test_every_stage_of_a_gateway_gets_twice_the_servers_that_it_keeps_busy(job):
    relaying = sim.load_scenario("million_agents", ["agents.next_hop={kind: entry_gateway}"])
    busy = {"ingress": 5.2, "egress": 0.1, "shard": 1.96, "relay": 40}
    work = [MachineWork(name, "agents", 0, "aws:us-east-1", n, 1, 1) for name, n in busy.items()]
    made = with_shape(relaying, 14, relays=True)
    found = MachineNeeds(made, [work], 0.1, has_losses=False).candidates(
        offers(made, price_table()), 0, 0
    )
    candidate = next(each for each in found if each.cores == 16)
    assert "too few cores" in candidate.shortage
    changed = {key: new for key, _, new in changes(made, deployed(made, candidate.deployment))}
    servers = {key.split(".")[1]: new for key, new in changed.items() if key.endswith("servers")}
    assert servers == {"ingress": "11", "directory": "4", "next_hop": "16"}


def test_a_block_holds_the_batches_of_one_view_timer(job):
    """In 2 s, 297,000 transactions fill 1,456 batches of 204, and 150 gateways age 1,200 more."""
    consensus = prepare_scenario(at_demand(job, 15_000_000), "none").consensus
    assert (consensus.max_block_transactions, consensus.max_block_refs) == (300_000, 2_700)


def test_a_machine_also_carries_its_agents_traffic_and_their_stored_messages():
    """Of 6.25 Gbit/s, the lane of batches has 20 %, and agents are sent 2.5 Gbit/s.

    With half of the agents, a gateway stores 0.1 x 198,000 messages of 512 B for 300 s, halved.
    """
    job = sim.load_scenario("million_agents", ONE_COPY | {"validators.machine": "aws:c6i.4xlarge"})
    lanes = dict.fromkeys(("second", "node", "received_bytes", "from_users_bytes", "agents"), 0)
    link = {"link_bytes": 781_250_000, "sent_bytes": 78_125_000, "to_users_bytes": 312_500_000}
    ingress = {"second": 0, "class": "ingress", "lane": "agents", "busy_ns": 0, "served": 1}
    frames = {
        "machines": pl.DataFrame([lanes | link]),
        "stations": pl.DataFrame([ingress | {"station": node} for node in (0, 1)]),
    }
    account = MachineAccount(job, ClosedTables(frames, {}), 10**9)
    used = {limit.resource: limit.used for limit in busiest(list(limits_of(account, 0)))}
    assert used["uplink (all traffic together)"] == pytest.approx(0.5 * 0.2 + 0.4)
    stored, records, waiting = 19_800 * 512 * 300 / 2, 7_552e6 / 150, 9_900 * 5_120 * 8
    assert used[MEMORY] == pytest.approx((stored + records + waiting) / 28 / 2**30, rel=0.02)


@pytest.mark.integration
def test_a_loss_keeps_the_service_levels_and_drops_the_story():
    job = sim.load_scenario("million_agents", ONE_COPY)
    ready = prepare_scenario(job, "region")
    changed = [key for key, _, _ in changes(job, ready)]
    assert changed == ["network.connections.slow_start", "agents.directory.replicas"]
    first, second = with_losses(ready, "region", ["az:eastus", "az:uksouth"]).points()
    assert second.scenario.faults[0].regions == ("az:uksouth",)
    assert not first.scenario.adversaries
    assert first.scenario.duration_ns == 60e9, "30 view timers"
    quick = replace(ready, consensus=replace(ready.consensus, timer_base_ns=500_000_000))
    short = with_losses(quick, "region", ["az:eastus"])
    # Moving takes 6 s and the jittered retries 16.4 s, and should leave a third of the run.
    assert (short.duration_ns, short.faults[0].at_ns) == (38e9, 2.6e9)
    kept = {getattr(each, "metric", "liveness") for each in first.scenario.expect[1:]}
    levels = {
        getattr(each, "metric", "liveness") for each in ready.expect if is_service_level(each)
    }
    assert kept == {"liveness", "lost_messages"}
    assert levels - kept == {"commit_latency_p99", "directory_region_latency_p99"}
    assert not {"level_downs", "messages_delivered"} & kept


@pytest.mark.slow
def test_a_plan_that_the_adaptive_quorum_rules_out_says_so_and_names_the_nearest(
    tmp_path, monkeypatch, capsys
):
    (file := tmp_path / "small.yaml").write_text(SMALL)
    words = ("plan", file, "--set", "quorum.adaptive=true", "--keep-validators", "--out", tmp_path)
    assert command(monkeypatch, *words) == 1
    said = " ".join(capsys.readouterr().out.split())
    assert "No deployment was found that sustains 150 agents during a region outage." in said
    assert "and the adaptive quorum rises to 82 %; commits stopped" in said
    (folder,) = tmp_path.glob("small/plan-*")
    assert "The blocking setting is `quorum.adaptive`." in sim.open_plan(folder).answer()
    assert "The closest candidate is 8 validators" in said
    assert not list(folder.glob("runs/rehearsal-*"))
    assert "<code>quorum.adaptive: false</code>" in (folder / "report.html").read_text(
        encoding="utf-8"
    )
    with pytest.raises(ValueError, match="No deployment"):
        sim.open_plan(folder).best_scenario()
    assert command(monkeypatch, "plan", file, "--headroom", "50", "--out", tmp_path) == 2


@pytest.mark.integration
def test_regions_without_priced_machines_are_refused(tmp_path):
    lab = {"regions": {"lab": {"latitude": 1, "longitude": 1}}}
    agents = {
        "count": 10,
        "placement": ["lab"],
        "workload": {"messages": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}},
    }
    own = sim.load_scenario(
        {"network": lab, "validators": {"count": 4, "placement": ["lab"]}, "agents": agents}
    )
    with pytest.raises(ValueError, match="priced in every region of `lab`"):
        sim.plan(own, survive="none", out=tmp_path)
    assert not list(tmp_path.iterdir())


# -- a plan that hand arithmetic can check --------------------------------------------------------


@pytest.fixture(scope="module")
def found(file):
    lines: list[str] = []

    def stop_early(line: str) -> None:
        lines.append(line)
        if len(lines) == 3:
            raise KeyboardInterrupt

    options = {"out": file.parent, "workers": 0, "replicates": 1, "keep_validators": True}
    with pytest.raises(KeyboardInterrupt):
        sim.plan(file, 200, progress=stop_early, **options)
    (folder,) = file.parent.glob("small/plan-*")
    with pytest.raises(RunError, match="has not finished"):
        sim.open_plan(folder)
    before = {path: path.stat().st_mtime_ns for path in folder.glob("runs/*/2*/DONE")}
    (folder / "best.yaml").write_text("# mine\n")
    plan = sim.plan(file, 200, progress=False, **options)
    assert [each.read_text() for each in folder.glob("*edited*")] == ["# mine\n"]
    assert before
    assert {path: path.stat().st_mtime_ns for path in before} == before
    return plan


@pytest.mark.slow
def test_the_best_machine_is_the_smallest_that_checks_all_signatures(found):
    """300 agents x 40 per second x 159 us keep 1.9 cores busy, and consensus needs another."""
    best = found.best
    assert best.deployment.validators == 8
    assert (best.deployment.consensus_workers, best.deployment.agent_workers) == (1, 3)
    full = [test for test in best.evidence if test.stage == "full run"]
    assert [bool(test.lost) for test in full] == [True, False]
    used = {limit.resource: limit.used for limit in full[1].limits}
    assert used["CPU for checking transactions"] == pytest.approx(12_000 * 159e-6 / 3, rel=0.08)
    assert found.demands["expected"].places_tested == 4
    failure = found.demands["expected"].next_cheaper.failure
    assert failure.stage == "full run"
    assert "% utilisation" in failure.reason


@pytest.mark.slow
def test_another_plan_copies_the_runs_that_it_shares(found, file, tmp_path):
    prices = tmp_path / "prices.csv"
    prices.write_text("item,from,usd,source\ndisk,aws,0.1,A quotation\n")
    options = {"workers": 0, "replicates": 1, "keep_validators": True, "progress": False}
    other = sim.plan(file, 200, prices=prices, out=file.parent, **options)
    assert other.path != found.path
    assert "Prices: prices.csv: 1 of 1 row used." in other.best.cost.remarks
    assert other.best.cost.usd > found.best.cost.usd
    assert other.best.evidence == found.best.evidence, "The folders of runs are named by time."
    assert sim.cost(other.path / "runs/bill-200/latest").total_usd == found.best.cost.usd


@pytest.mark.slow
def test_the_next_best_are_untested_unless_asked_for(found):
    rows = found.frame().filter(pl.col("rank") != "failed")
    assert rows["rank"].to_list() == ["best", "second", "third"]
    assert rows["test"].to_list() == ["full run", "arithmetic", "arithmetic"]
    assert rows["usd_per_month"].is_sorted()
    assert ("tested by", "full runs", "untested", "untested") in found.wording().options().rows
    assert "Untested deployments" in found.report().read_text(encoding="utf-8")


@pytest.mark.slow
def test_the_next_best_cost_more_and_differ_in_kind(found, file):
    options = {"workers": 0, "replicates": 1, "keep_validators": True, "progress": False}
    tested = sim.plan(file, 200, runners_up=True, out=file.parent, **options)
    assert tested.best == found.best
    rows = tested.frame().filter(pl.col("rank") != "failed")
    assert rows["test"].to_list() == ["full run", "rehearsal", "rehearsal"]
    assert rows["rank"].to_list() == ["best", "second", "third"]
    assert rows["usd_per_month"].is_sorted()
    assert set(rows["relays"]) == {True, False}
    assert rows["machines"].n_unique() > 1
    assert pl.read_csv(tested.path / "plan.csv").height == tested.frame().height


@pytest.mark.slow
def test_the_best_scenario_runs_and_has_the_bill_of_the_plan(found, tmp_path):
    best = sim.load_scenario(found.path / "best.yaml")
    assert (best.digest, best.agents.count) == (found.best_scenario().digest, 200)
    run = sim.run(best, tmp_path, progress=False)
    assert run.verdict == "met"
    assert sim.cost(run).total_usd == pytest.approx(found.best.cost.usd)


@pytest.mark.slow
def test_a_stored_plan_opens_without_its_runs_and_its_page_opens_with_the_answer(found, tmp_path):
    copy = shutil.copytree(found.path, tmp_path / "copy", ignore=shutil.ignore_patterns("runs"))
    again = sim.open_plan(copy)
    assert (again.demands, again.request, repr(again)) == (
        found.demands,
        found.request,
        repr(found),
    )
    page = sim.report(copy).read_text(encoding="utf-8")
    assert "<h1>The cheapest deployment found for 200 agents costs $" in page
    assert "per month and uses 8 machines" in page
    assert "A &lt;small&gt; network" in page
    (copy / "answer.json").write_text("{}")
    with pytest.raises(RunError, match="missing or corrupt"):
        sim.open_plan(copy)


def test_runners_up_are_refused_beside_a_recovery(tmp_path):
    with pytest.raises(ValueError, match="runners-up cannot be combined"):
        sim.plan(busy_cores(), runners_up=True, recover_from="2x for 1 s", out=tmp_path)


@pytest.mark.slow
def test_a_plan_on_several_workers_has_the_answer_and_the_runs_of_one_process(tmp_path):
    lines: dict[int, list[str]] = {0: [], 3: []}
    plans = [
        sim.plan(busy_cores(), out=tmp_path / str(n), workers=n, progress=said.append, **ASKED)
        for n, said in lines.items()
    ]
    runs = [sorted(sim.open_run(e).digest for e in plan.path.glob("*/*/2*")) for plan in plans]
    assert runs[0] == runs[1]
    assert repr(plans[0]) == repr(plans[1])
    assert lines[0] == lines[3]
    assert any(line.startswith("best so far: 4 validators on c6i.2xlarge") for line in lines[0])
    assert "fails in the first 10 s of a full run" in repr(plans[0])


@pytest.mark.slow
def test_a_plan_on_a_cluster_has_the_answer_of_one_process(tmp_path):
    distributed = pytest.importorskip("distributed")
    messages = {"arrivals": {"kind": "poisson", "rate": "1 /s"}}
    agents = {"count": 10, "placement": ["aws:us-east-1"], "workload": {"messages": messages}}
    tiny = sim.load_scenario(
        {
            "duration": "1 s",
            "validators": {"count": 4, "placement": ["aws:us-east-1"]},
            "consensus": {"timer_base": "400 ms", "min_block_interval": "200 ms"},
            "agents": agents,
        }
    )
    options = {"survive": "none", "keep_validators": True, "replicates": 2, "progress": False}
    here = sim.plan(tiny, out=tmp_path / "here", workers=0, **options)
    local = {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0", "silence_logs": 50}
    with distributed.LocalCluster(n_workers=1, threads_per_worker=1, **local) as cluster:
        pool = sim.WorkerPool(scheduler=cluster.scheduler_address)
        there = sim.plan(tiny, out=tmp_path / "there", workers=pool, **options)
        assert cluster.scheduler.n_tasks >= 5
    assert here.best is not None
    assert there.frame().equals(here.frame())


@pytest.mark.slow
def test_untested_deployments_store_the_same_transactions_as_the_best(tmp_path):
    changed = {
        "validators.disk.retention": "30 d",
        "agents.workload.transactions.arrivals.rate": "1 /s",
        "agents.workload.transactions.size": "50 kB",
    }
    scenario = busy_cores(duration="5 s").set(changed)
    plan = sim.plan(scenario, 100, survive="none", out=tmp_path, workers=0, **ASKED)
    rows = plan.frame().filter(pl.col("rank") != "failed")
    assert rows["test"].to_list() == ["full run", "arithmetic", "arithmetic"]
    assert rows["usd_backups"].to_list() == pytest.approx([rows["usd_backups"][0]] * 3, rel=0.005)
    assert "Single-core machines are excluded" in plan.wording().options().notes[0]
