"""A plan answers early, keeps history where it is cheapest, and prices the months ahead."""

from __future__ import annotations

import polars as pl
import pytest

import sim
from sim.analysis.cost.prices import price_table
from sim.answers.errors import OutOfTime
from sim.engine.probe import Probe
from sim.search.plan import lost_leaders
from sim.search.plan.runs import PlanBench
from sim.search.plan.storage import cheapest_storage, with_storage
from sim.search.plan.variants import prepare_scenario, thin_scenario, with_losses

pytestmark = pytest.mark.integration

REGIONS = ["aws:us-east-1", "aws:us-west-2", "aws:eu-central-1", "az:eastus2", "az:westeurope"]
ASKED = {"survive": "none", "keep_validators": True, "replicates": 1, "workers": 0}
US = ["aws:us-east-1", "aws:us-east-2", "aws:us-west-1", "aws:us-west-2"]
DAY_NS = 86_400 * 10**9


def network(validators=4, agents=100, regions=REGIONS[:2], retention="90 d", **parts):
    sent = {"arrivals": {"kind": "poisson", "rate": "0.5 /s"}, "size": "20 kB"}
    return sim.load_scenario(
        {
            "duration": "4 s",
            "validators": {
                "count": validators,
                "placement": regions,
                "disk": {"retention": retention},
            },
            "consensus": {"min_block_interval": "300 ms"},
            "quorum": {"adaptive": False},
            "agents": {"count": agents, "placement": regions, "workload": {"transactions": sent}},
            **parts,
        }
    )


def test_history_goes_where_it_is_cheapest():
    assert cheapest_storage(network(), price_table(None)) == "object_storage"
    assert cheapest_storage(network(retention="1 d"), price_table(None)) == "validators"
    made = with_storage(network(), "archive_nodes")
    assert made.validators.disk.retention_ns == 2 * DAY_NS
    assert (made.clouds.history.retention_ns, made.clouds.history.archive_nodes) == (90 * DAY_NS, 2)
    stated = network().set({"validators.disk.size": "20000 GiB"})
    assert with_storage(stated, "object_storage") is stated


@pytest.mark.slow
def test_a_budget_follows_the_demand_and_the_history(tmp_path):
    lines = []
    plan = sim.plan(
        network(), 100, high=400, months=5, out=tmp_path, progress=lines.append, **ASKED
    )
    assert "calculated" in next(line for line in lines if line.startswith("best so far"))
    budget = pl.read_csv(plan.path / "budget.csv")
    assert budget["agents"].to_list() == [100, 141, 200, 283, 400]
    assert budget["deployment"].to_list() == ["expected"] * 2 + ["high"] * 3
    assert budget["storage_usd"].is_sorted()
    assert (budget["reserved_usd"] < budget["list_usd"]).all()
    # The first month stores a third of the 90 days, and the last one nearly all of them.
    assert budget["list_usd"][0] < plan.best.cost.usd
    assert budget["list_usd"][-1] == pytest.approx(plan.demands["high"].best.cost.usd, rel=0.1)
    assert "upgrade before month 3" in dict(plan.card().lines)["budget"]
    assert sim.open_plan(plan.path).frames()["budget"].equals(plan.frames()["budget"])
    assert plan.best_scenario().clouds.history.object_storage == 2
    assert not list(plan.path.glob("provisional*"))


def test_a_budget_that_ends_early_leaves_a_priced_deployment(tmp_path, monkeypatch):
    run = PlanBench.run

    def only_pilots(self, scenario, title):
        if not title.startswith("pilot"):
            raise OutOfTime
        return run(self, scenario, title)

    monkeypatch.setattr(PlanBench, "run", only_pilots)
    answer = sim.plan(network(), out=tmp_path, progress=False, **ASKED)
    assert "per month (calculated" in dict(answer.card().lines)["best so far"]
    assert sim.load_scenario(answer.path / "provisional.yaml").validators.machine


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bound", "remedy"), [("700 ms", "`consensus.min_block_interval: 0 s`."), ("1 ms", "also fail")]
)
def test_an_expectation_that_no_machine_meets_gets_a_setting(bound, remedy, tmp_path):
    expect = [{"safety": "held"}, {"metric": "commit_latency_p50", "at_most": bound}]
    asked = network(regions=REGIONS[:1], expect=expect, consensus={"min_block_interval": "500 ms"})
    plan = sim.plan(asked, out=tmp_path, progress=False, **ASKED)
    assert plan.best is None
    assert remedy in plan.demands["expected"].remedy


def test_pilots_thin_agents_unless_they_are_the_nodes_of_the_dht():
    many = network(agents=1_000_000).set({"agents.workload.transactions.arrivals.rate": "0.001 /s"})
    assert thin_scenario(many).agents.count == 100_000
    nodes = many.set(
        {"agents.directory.routing": {"kind": "kademlia", "nodes": {"kind": "agents"}}}
    )
    assert thin_scenario(nodes) is nodes


@pytest.mark.parametrize(
    ("validators", "routing", "survive", "replicas"),
    [
        (150, "hierarchical", "region", 6),  # 0.2^6 = 6.4e-5, but 0.2^5 = 3.2e-4.
        (150, "kademlia", "provider", 19),  # 0.6^19 = 6.1e-5, but 0.6^18 = 1.02e-4.
        (15, "kademlia", "region", 4),  # A region has three nodes.
        (150, "one_hop", "region", 3),
        (150, "kademlia", "none", 3),
    ],
)
def test_a_dht_gets_the_replicas_that_outlive_a_place(validators, routing, survive, replicas):
    stated = network(validators, regions=REGIONS).set({"agents.directory.routing.kind": routing})
    assert prepare_scenario(stated, survive).agents.directory.replicas == replicas


def test_slow_start_is_turned_off_only_where_it_delays_proposals():
    small, large = (prepare_scenario(network(n, regions=REGIONS), "none") for n in (5, 150))
    assert small.network.connections.slow_start is not None
    assert large.network.connections.slow_start is None


@pytest.mark.slow
def test_suspended_leaders_fail_no_view_and_others_as_long_as_calculated(monkeypatch):
    consensus = {"min_block_interval": "200 ms", "timer_base": "300 ms", "leader_reputation": {}}
    whole = network(20, regions=US, consensus=consensus)
    losses = with_losses(whole.set(duration="10 s"), "region", ["aws:us-west-2", "aws:us-east-2"])
    assert lost_leaders.with_lost_suspended(losses, "region") is losses
    monkeypatch.setattr(lost_leaders, "LONGEST_WAIT_S", 0)

    def failures_s(point):
        rounds = Probe(point.scenario).run().tables("rounds").filter(reason="timeout")
        return rounds.collect()["first_ns"] / 1e9

    for point in lost_leaders.with_lost_suspended(losses, "region").points():
        assert failures_s(point).is_empty()
    calculated_s = lost_leaders.noticing_s(whole, "region", "aws:us-west-2")
    assert calculated_s / 3 < failures_s(losses.points()[0]).max() < 3 * calculated_s


def test_only_the_main_protocol_starts_with_suspended_leaders():
    reputation = {"leader_reputation": {"suspended": {"region": REGIONS[0]}}}
    with pytest.raises(sim.ScenarioErrors, match="only the main protocol"):
        sim.load_scenario(
            {
                "protocol": {"kind": "hotstuff"},
                "validators": {"count": 4, "placement": REGIONS[:2]},
                "consensus": reputation,
            }
        )
