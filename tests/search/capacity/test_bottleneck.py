"""The bottleneck is a named resource of a named validator, and is confirmed by relieving it."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any

import polars as pl
import pytest
from rich.console import Console

import sim
from sim import open_run
from sim.analysis.diagnosis.limits import RunLimits
from sim.analysis.replicate import RunData
from sim.cli.answers import print_card
from sim.engine.stations.servers import Servers
from sim.plots import run as figures
from sim.scenario.model import Scenario
from sim.search.capacity.resources import upgrade_of
from sim.search.capacity.search import Capacity, CapacityRequest, open_capacity
from sim.study.runner import WorkerPool
from tests.engine.worlds import EAST, WEST, Ran, on_disk, scenario
from tests.support.loads import class_loads
from tests.support.shortcuts import measure_capacity

TRANSACTION_BITS = 5_120 * 8
LANE_BITS_PER_S = 20e6
"""The lane of transaction batches: half of the 40 % of 100 Mbit/s that consensus leaves."""


def hot_gateway(per_second: float, **sections: Any) -> dict[str, Any]:
    """Return five validators. Number 0 is alone in the west and serves half of 400 agents."""
    arrivals = {"kind": "poisson", "rate": f"{per_second / 400} /s"}
    return {
        "duration": "20 s",
        "network": {"bandwidth": "100 Mbit/s", "consensus_share": "60 %"},
        "validators": {"count": 5, "placement": {WEST: 1, EAST: 4}, "workers": {"agents": 1}},
        "consensus": {"timer_base": "2 s", "min_block_interval": "200 ms", "epoch_blocks": 100},
        "agents": {
            "count": 400,
            "placement": {WEST: "50 %", EAST: "50 %"},
            "workload": {"transactions": {"arrivals": arrivals}},
        },
        **sections,
    }


def with_scenario(folder: Path, sections: dict[str, Any]) -> tuple[Ran, Scenario]:
    return on_disk(folder, **sections), scenario(folder, **sections)


def searched(folder: Path, sections: dict[str, Any]) -> Capacity:
    asked = scenario(folder, **sections, waive=[])
    plan = CapacityRequest(
        of="load", replicates=1, duration_ns=asked.duration_ns, precision_ppm=200_000
    )
    return measure_capacity(asked, plan, folder, workers=WorkerPool(count=0))


def page(found: Capacity) -> str:
    screen = Console(width=400, record=True)
    print_card(screen, found.card())
    return " ".join(screen.export_text().split())


@pytest.fixture(scope="module")
def calm(tmp_path_factory: pytest.TempPathFactory) -> tuple[Ran, Scenario]:
    return with_scenario(tmp_path_factory.mktemp("calm"), hot_gateway(120))


@pytest.mark.integration
def test_the_loads_of_batches_are_those_of_hand_arithmetic(calm: tuple[Ran, Scenario]) -> None:
    done, asked = calm
    loads = {load.name: load for load in class_loads(done.run, asked)}
    # The west sends its 60 transactions per second to four others. An eastern validator receives
    # all but its own 15.
    uplink, downlink = loads["uplink, batches"], loads["downlink, batches"]
    one = TRANSACTION_BITS / LANE_BITS_PER_S * 1e6
    assert (uplink.node, uplink.region, downlink.region) == (0, WEST, EAST)
    assert uplink.sustained_ppm == pytest.approx(60 * 4 * one, rel=0.1)
    assert uplink.mean_ppm == pytest.approx(120 / 5 * 4 * one, rel=0.1)
    assert downlink.sustained_ppm == pytest.approx(105 * one, rel=0.1)
    # Checking a signature takes 159 us on the one worker.
    assert loads["cpu, agents"].sustained_ppm == pytest.approx(120 * 159, rel=0.15)
    assert done.rows("alerts") == []


@pytest.mark.integration
def test_an_overloaded_gateway_is_named_and_alerted(tmp_path: Path) -> None:
    """Its uplink is asked for 180 x 4 x 40,960 bit/s, one and a half times its lane."""
    done, asked = with_scenario(tmp_path, hot_gateway(360))
    busiest = RunLimits.of(done.run, asked, done.outcome.results[0]).busiest
    assert busiest is not None
    assert busiest.description == (
        "uplink for transaction batches on validator 0 (aws:us-gov-west-1): 100.0 % utilisation"
    )
    saturated = [row for row in done.rows("alerts") if row["rule"].endswith("_saturated")]
    assert [(row["rule"], row["series"]) for row in saturated] == [("batches_saturated", "uplink")]
    assert saturated[0]["worst"] == 1_000_000


@pytest.mark.integration
def test_the_batches_of_clients_are_not_taken_for_consensus(tmp_path: Path) -> None:
    """Each of four sends 1,000 x 512 B per second to three others: 12.3 Mbit/s on a lane of 10."""
    sections = {
        "network": {"bandwidth": "100 Mbit/s", "consensus_share": "90 %"},
        "clients": {"rate": "4000 /s", "batches": {"size": "50 KiB"}},
    }
    done, asked = with_scenario(tmp_path, sections)
    busiest = RunLimits.of(done.run, asked, done.outcome.results[0]).busiest
    assert busiest is not None
    assert busiest.resource == "uplink for transaction batches"
    saturated = {rule for rule in done.frame("alerts")["rule"] if rule.endswith("_saturated")}
    assert saturated == {"batches_saturated"}
    wider = upgrade_of(asked, busiest.station, busiest.lane)
    assert wider is not None
    assert (wider.before, wider.after) == ("10 Mbit/s", "20 Mbit/s")
    assert Servers(wider.scenario).hardware[0].bandwidth_bits_per_s == 110_000_000


@pytest.mark.integration
def test_a_run_without_the_stations_of_batches_names_no_bottleneck(
    calm: tuple[Ran, Scenario], tmp_path: Path
) -> None:
    """The runs of earlier releases are like that: an idle consensus link is not their limit."""
    done, asked = calm
    older = shutil.copytree(done.outcome.path, tmp_path / "older")
    manifest = json.loads((older / "manifest.json").read_bytes())
    for name in ("stations", "traffic"):
        (file,) = older.glob(f"*/{name}.parquet")
        rows = pl.read_parquet(file).filter(pl.col("lane") != "batches")
        rows.write_parquet(file)
        manifest["digests"][0]["tables"][name]["rows"] = rows.height
    (older / "manifest.json").write_text(json.dumps(manifest))
    assert RunLimits.of(open_run(older), asked, done.outcome.results[0]).busiest is None
    for draw in (figures.stations, figures.traffic):
        figure = draw(RunData(open_run(older), asked))
        assert figure is not None
        assert figure.axes[0].get_title("left").endswith("(transaction batches not recorded)")


@pytest.mark.integration
def test_figures_name_the_busiest_validator_and_count_each_byte_once(
    calm: tuple[Ran, Scenario],
) -> None:
    done, asked = calm
    data = RunData(done.run, asked)
    stations, traffic = figures.stations(data), figures.traffic(data)
    assert stations is not None
    assert traffic is not None
    (axis,) = stations.axes
    assert axis.get_yticklabels()[0].get_text() == "uplink for transaction batches"
    assert axis.texts[0].get_text().endswith("node 0, us-gov-west-1")
    sent = done.frame("traffic").filter(outcome="offered")
    is_request = pl.col("lane") == "agents"
    for axis, lanes in zip(traffic.axes, (~is_request, is_request), strict=True):
        assert "not recorded" not in axis.get_title("left")
        megabits = 0.0
        for stack in axis.collections:
            x, y = stack.get_paths()[0].vertices.T
            megabits += abs(x[:-1] @ y[1:] - x[1:] @ y[:-1]) / 2  # the polygon's area
        assert megabits == pytest.approx(sent.filter(lanes)["bytes"].sum() * 8 / 1e6)


@pytest.mark.slow
def test_the_search_confirms_the_uplink_of_the_hot_gateway(tmp_path: Path) -> None:
    """The uplink saturates at 20 Mbit/s / (4 x 40,960 bit) = 122 of its own per second: 2.03x."""
    found = searched(tmp_path, hot_gateway(120))
    held, failed = found.bracket.held, found.bracket.failed
    assert held is not None
    assert failed is not None
    assert held <= 2_030 * 1.05
    assert failed >= 2_030 * 0.95
    (relieved,) = found.reliefs
    assert relieved.bracket.held == pytest.approx(2 * held, rel=0.2)
    assert "bottleneck uplink for transaction batches on validator 0 (aws:us-gov-west-1)" in page(
        found
    )
    assert "transaction batches from 20 Mbit/s to 40 Mbit/s improves the capacity" in page(found)


@pytest.mark.slow
def test_one_growing_queue_fails_a_trial_although_little_traffic_stays_behind(
    tmp_path: Path,
) -> None:
    """Validator 4 is sent 105 x 40,960 bit/s on 18 % of its lane, which is a fifth too much.

    The other four are a quorum, so every transaction is committed in time.
    """
    throttle = {"kind": "throttle", "nodes": {"ids": [4]}, "at": "0 s", "bandwidth_left": "18 %"}
    asked = scenario(tmp_path, **hot_gateway(120, faults=[throttle]), waive=[])
    plan = CapacityRequest(of="load", replicates=1, duration_ns=asked.duration_ns, reach=1)
    trial = measure_capacity(asked, plan, tmp_path, workers=WorkerPool(count=0)).trials[0]
    assert (trial.verdict, trial.reason) == ("missed", "load")
    assert "downlink for transaction batches on validator 4 (aws:us-gov-east-1)" in trial.missed[0]


@pytest.mark.slow
def test_a_busy_resource_that_is_not_the_limit_is_ruled_out(tmp_path: Path) -> None:
    """One validator's CPU is always full, but it is the ingress servers that delay messages."""
    sections = {
        "faults": [{"kind": "slow_node", "nodes": {"ids": [3]}, "at": "0 s", "factor": 1_000}],
        "validators": {"workers": {"consensus": 1}},
        "agents": {
            "count": 100,
            "gateways": {"ids": [0, 1]},
            "placement": [WEST],
            "workload": {"messages": {"arrivals": {"kind": "poisson", "rate": "2 /s"}}},
            "ingress": {"servers": 1, "service": "4 ms"},
        },
        "expect": [{"metric": "delivery_latency_p99", "at_most": "80 ms"}],
    }
    found = searched(tmp_path, sections)
    tried = [(each.load.name, each.moved) for each in found.reliefs]
    assert tried == [("cpu, consensus", False), ("ingress, agents", True)]
    assert found.bottleneck == open_capacity(found.path).bottleneck == found.reliefs[1].load
    assert "ruled out CPU for consensus on validator 3 (aws:us-gov-west-1)" in page(found)

    # Earlier releases relieved only the busiest resource, and stored it as the bottleneck.
    file = found.path / "summary.json"
    summary = json.loads(file.read_text())
    first = summary.pop("reliefs")[0]
    summary["bottleneck"] = {key: first.pop(key) for key in ("station", "lane")}
    file.write_text(json.dumps(summary | {"relief": first}))
    older = open_capacity(found.path)
    assert (older.confirmed, older.reliefs) == (False, found.reliefs[:1])


@pytest.mark.slow
def test_no_bottleneck_is_claimed_if_no_relief_moves_the_knee(tmp_path: Path) -> None:
    """A bound on the count of transactions fails at some load, whatever the resources."""
    expect = [{"metric": "transactions_committed", "at_most": 500}]
    found = searched(tmp_path, hot_gateway(40, duration="8 s", expect=expect))
    assert not found.confirmed
    assert len({each.relief.setting for each in found.reliefs}) == 3
    assert open_capacity(found.path).reliefs == found.reliefs
    said = page(found)
    assert "bottleneck none confirmed" in said
    assert said.count("does not improve the capacity") == said.count("ruled out") == 3


@pytest.mark.slow
@pytest.mark.parametrize("egress_ms", [10, 9])
def test_two_limits_that_bind_together_are_both_named(egress_ms: int, tmp_path: Path) -> None:
    """Ingress and egress each serve about 100 messages per second, and a gateway gets 75."""
    agents = {
        "count": 1_500,
        "placement": [WEST],
        "workload": {"messages": {"arrivals": {"kind": "poisson", "rate": "0.2 /s"}}},
        "ingress": {"servers": 1, "service": "10 ms"},
        "egress": {"servers": 1, "service": f"{egress_ms} ms"},
    }
    settings = {
        "duration": "10 s",
        "validators": {"count": 4, "placement": [WEST]},
        "consensus": {"min_block_interval": "1 s", "timer_base": "3 s"},
        "agents": agents,
    }
    found = sim.capacity(settings, precision=100, out=tmp_path, workers=0, progress=False)
    assert {load.station for load in found.bottlenecks} == {"ingress", "egress"}
    assert found.relieved.bracket.held == pytest.approx(2 * found.bracket.held, rel=0.3)
    assert not [text for label, text in found.facts() if label == "ruled out" and "gress s" in text]
    assert "saturate together" in found.answer()[-1]
    assert open_capacity(found.path).facts() == found.facts()


@pytest.mark.slow
def test_a_full_mempool_is_named_and_its_refusals_are_no_backlog(tmp_path: Path) -> None:
    """Four mempools of 50 are emptied within about 1.5 s, so they carry about 130 per second."""
    net = {
        "duration": "6 s",
        "validators": {"count": 4, "placement": ["aws:us-gov-west-1"]},
        "consensus": {"min_block_interval": "500 ms"},
        "clients": {"rate": "50 /s", "mempool": 50},
    }
    options = {"out": tmp_path, "workers": 0, "progress": False}
    found = open_capacity(sim.capacity(sim.load_scenario(net), precision=50, **options).path)
    assert "`clients.mempool`" in dict(found.facts())["fails by"]
    assert (found.bottleneck.resource, found.confirmed) == ("space in the mempool", True)
    assert 1.5 < found.relieved.bracket.held / found.bracket.held < 2.7
    table = sim.curve(net, replicates=1, **options).table()
    overloaded = [row for row in table.rows if float(row[2].replace(",", "")) > 200]
    assert {row[1] for row in overloaded} == {"knee, saturated", "saturated"}


def with_budget(link_share: str) -> dict[str, Any]:
    """Return gateways that can save their budget for longer than a run lasts."""
    sections = hot_gateway(40)
    sections["agents"]["admission"] = {"transactions": {"link_share": link_share, "burst": "60 s"}}
    return sections


@pytest.mark.slow
def test_savings_do_not_hide_the_limit_of_a_budget_for_transactions(tmp_path: Path) -> None:
    found = searched(tmp_path, with_budget("25 %"))
    sustained_per_s = 0.25 * LANE_BITS_PER_S / 4 / TRANSACTION_BITS
    limit = 1_000 * sustained_per_s / 20
    assert 0.75 * limit < found.bracket.held < 1.05 * limit
    assert found.confirmed
    assert found.bottleneck.located.startswith(
        "budget for transactions (calculated) on validator 0"
    )
    assert found.relieved.relief.step.endswith("link_share from 25 % to 50 %")


def test_a_budget_of_more_than_half_of_its_lane_is_doubled_with_the_lane(tmp_path: Path) -> None:
    doubled = upgrade_of(scenario(tmp_path, **with_budget("60 %")), "budget", "batches")
    assert doubled.setting == "bandwidth for transaction batches"


@pytest.mark.slow
def test_more_load_is_not_taken_for_more_agents_than_can_connect(tmp_path: Path) -> None:
    sections = hot_gateway(40, duration="4 s")
    sections["validators"]["max_connections"] = 400
    found = searched(tmp_path, sections)
    assert "from the same 400 agents" in page(found)
    assert "the load of" not in page(found)
    # The validator in the west holds about half of all agents' connections.
    ahead = found.forecast_frame().filter(resource="connection limit", agents=10_000_000)
    assert ahead["utilisation_percent"].item() == pytest.approx(100 * 5_000_000 / 400, rel=0.03)


def test_workers_that_the_cores_set_are_raised_with_the_machine(tmp_path: Path) -> None:
    sections = hot_gateway(40)
    free = upgrade_of(scenario(tmp_path, **sections), "cpu", "agents")
    assert free.step == "raising validators.workers.agents from 1 to 2"
    sections["validators"]["machine"] = "aws:m6i.xlarge"
    bound = upgrade_of(scenario(tmp_path, **sections), "cpu", "agents")
    assert bound.step == (
        "raising the number of CPU workers for agents from 1 to 2 (on a machine with more cores)"
    )
