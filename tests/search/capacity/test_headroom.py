"""The headroom of `capacity` and `targets` keeps to the providers' limits, and to those of TCP."""

import random

import pytest

import sim
from sim.analysis.cost.headroom import beyond_limits
from sim.analysis.diagnosis.limits import RunLimits
from sim.experiments.scorecard.catalogue import limits_of
from sim.experiments.scorecard.of_runs import run_figures
from sim.experiments.scorecard.verdicts import judge_all
from sim.scenario import sizing
from sim.scenario.demand import at_load
from sim.search.capacity.resources import upgrade_of
from sim.world.cloud import tunnels

QUIET = {"workers": 0, "progress": False}
CLOUDS = ["aws:us-east-1", "az:eastus2"]
WITHOUT_WINDOWS = {"slow_start": None, "congestion_control": None}


def poisson(rate, **more):
    return {"arrivals": {"kind": "poisson", "rate": f"{rate:.6f} /s"}, **more}


def network(changes):
    settings = {
        "duration": "12 s",
        "consensus": {"timer_base": "2 s", "min_block_interval": "500 ms"},
        "validators": {"count": 4, "placement": CLOUDS},
        "agents": {"count": 400},
        "expect": [{"metric": "served_in_time", "at_least": "99 %"}],
    }
    return sim.load_scenario(settings, changes)


def across_a_vpn(gbit_per_s):
    """Half of the transactions go from each cloud to the two validators of the other."""
    rate = gbit_per_s * 1e9 / (8 * 10**6) / 400
    return {
        "network": {"bandwidth": "100 Gbit/s", "consensus_share": "10 %"},
        "network.flow_limit": "50 Gbit/s",
        "network.connections": WITHOUT_WINDOWS | {"retransmission": {"buffer": "256 MiB"}},
        "validators.disk": {"retention": "1 h"},
        "agents.workload": {"transactions": poisson(rate, size="1 MB")},
    }


def run_of(scenario, folder):
    return sim.open_run(sim.run(scenario, folder, progress=False).path)


def served(run):
    return judge_all(run_figures(run), limits_of({"agents": 400}))[0]


@pytest.mark.integration
def test_the_vpn_gateway_caps_the_margin_of_the_agents(tmp_path):
    row = served(run_of(network(across_a_vpn(5.2)), tmp_path))
    assert (row.verdict, row.margin) == ("met", pytest.approx(10 / 5.2, rel=0.06))
    assert "VPN gateway, at 5" in row.reason
    beyond = served(run_of(network(across_a_vpn(11)), tmp_path))
    assert (beyond.verdict, "VPN gateway" in beyond.reason) == ("missed", True)


@pytest.mark.integration
def test_the_vpn_gateway_caps_the_headroom_of_phase7():
    row = judge_all(run_figures(sim.open_run(sim.experiments.example("phase7"))), limits_of())[0]
    assert row.margin == pytest.approx(1.9, abs=0.1)
    assert "VPN gateway" in row.reason


def test_only_links_of_ones_own_relieve_the_vpn_gateway():
    upgrade = upgrade_of(network({}), tunnels.GATEWAYS[0], tunnels.LANE)
    assert (upgrade.setting, upgrade.before) == ("clouds.tunnels.bandwidth", "10 Gbit/s")
    assert upgrade.scenario.clouds.tunnels.bandwidth_bits_per_s == 20 * 10**9


@pytest.mark.slow
def test_a_capacity_ends_at_the_vpn_gateway_and_names_it(tmp_path):
    found = sim.capacity(network(across_a_vpn(5.2)), out=tmp_path, **QUIET)
    assert found.values()["held"] == pytest.approx(0.95 * 10 / 5.2, rel=0.1)
    assert "VPN gateway" in found.values()["bottleneck"]
    assert "clouds.tunnels.bandwidth" in dict(found.facts())["confirmed"]
    assert sim.open_capacity(found.path).answer() == found.answer()


@pytest.mark.slow
def test_a_capacity_keeps_to_the_limits_on_connections_and_disks(tmp_path, monkeypatch):
    def most_agents(changes):
        found = sim.capacity(network(changes), "agents", precision=30, out=tmp_path, **QUIET)
        return found.bracket, found.values()["bottleneck"]

    # A transaction of 5 KiB every 100 s for 30 days is 0.124 GiB.
    bracket, limit = most_agents({"validators.disk": {"retention": "30 d", "size": "300 GiB"}})
    assert limit.endswith("but its disk has only 300 GiB")
    assert 400 < bracket.held < 300 / 0.124
    monkeypatch.setattr(sizing, "most_connections", lambda region, machine: 203)
    bracket, limit = most_agents({})
    assert limit.endswith("of the limit of 203 connections per machine")
    assert bracket.held <= 4 * 200 < bracket.failed


@pytest.mark.integration
@pytest.mark.parametrize(
    ("tcp", "station", "mbit_per_s"),
    [
        ({"congestion_control": "cubic"}, "congestion window", 1.43),
        (WITHOUT_WINDOWS | {"retransmission": {"buffer": "25 kB"}}, "send buffer", 2),
    ],
)
def test_tcp_caps_the_batches_of_agents_and_is_named(tmp_path, tcp, station, mbit_per_s):
    """Each connection is offered 4 Mbit/s, and a round trip takes 100 ms."""
    links = {"loss": "1 %", "delays": {"kind": "constant", "delay": "50 ms"}, "connections": tcp}
    workload = {"transactions": poisson(0.5, size="10 kB")}
    changes = {"agents.workload": workload, "agents.pull_after": "1 h", "further_runs": False}
    scenario = network({"network": links} | changes)
    run = run_of(scenario, tmp_path)
    batches = run.table("traffic").filter(lane="batches", outcome="delivered").collect()
    assert 8 * batches["bytes"].sum() / 12 / 12e6 == pytest.approx(mbit_per_s, rel=0.12)
    loads = RunLimits.of(run, scenario, run.results[0]).loads
    assert (loads[0].station, loads[0].lane, loads[0].sustained_ppm) == (station, "batches", 10**6)
    upgrade = upgrade_of(scenario, station, "batches")
    assert upgrade.after == ("50 kB" if station == "send buffer" else "2")


def random_network(number):
    """Return a network in which one of five kinds of limit is from 25 % to 60 % in use."""
    draw = random.Random(number)
    used = draw.uniform(0.25, 0.6)
    count = draw.choice([4, 6])
    per_gateway = draw.uniform(150, 300)
    messages = {"agents.workload": {"messages": poisson(per_gateway * count / 400)}}
    service = f"{round(1e6 * used / per_gateway)} us"
    transactions = {"transactions": poisson(per_gateway * count / 400, size="10 kB")}
    lane_mbit_per_s = per_gateway * 0.08 * (count - 1) / used
    limits = [
        across_a_vpn(10 * used * 4 / count),
        messages | {"agents.ingress": {"servers": 1, "service": service}},
        messages | {"agents.admission": {"rate": f"{round(per_gateway / used)} /s", "burst": 50}},
        {
            "agents.workload": transactions,
            "network": {"bandwidth": f"{4 * lane_mbit_per_s:.0f} Mbit/s", "lanes": "isolated"},
        },
        {
            "agents.workload": transactions,
            "network.delays": {"kind": "constant", "delay": "40 ms"},
            "network.connections": dict(WITHOUT_WINDOWS),
            "network.connections.retransmission": {"buffer": f"{per_gateway * 0.8 / used:.0f} kB"},
        },
    ]
    return network({"seed": number, "validators.count": count} | limits[number % len(limits)])


@pytest.mark.slow
@pytest.mark.parametrize("number", range(10))
def test_a_network_holds_at_90_percent_of_its_headroom_and_not_at_120(tmp_path, number):
    scenario = random_network(number)

    def holds(factor):
        direct = at_load(scenario, 1_000 * factor).set({"duration": "60 s", "seed": 100 + number})
        run = run_of(direct, tmp_path)
        account = RunLimits.of(run, direct, run.results[0]).account
        return run.verdict == "met" and not beyond_limits(account, direct)

    searched = sim.capacity(scenario, out=tmp_path, **QUIET).values()["held"]
    extrapolated = served(run_of(scenario.set({"duration": "30 s"}), tmp_path)).margin
    assert holds(0.9 * max(searched, extrapolated))
    assert not holds(1.2 * min(searched, extrapolated))
