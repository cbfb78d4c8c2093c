"""A spike counts in full for sizes, and for a bill only as often as it is said to happen."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import sim
from sim.scenario import demand, sizing, spikes
from sim.search.plan.request import request_of
from sim.search.plan.search import scenarios_for
from sim.search.plan.variants import with_losses
from tests.support.simple import simple

NORTH, SOUTH, WEST = REGIONS = ["aws:eu-north-1", "aws:eu-south-1", "aws:eu-west-3"]
STEADY = {"kind": "poisson", "rate": "0.5 /s"}
DAILY = {"kind": "diurnal", "rate": "0.5 /s", "amplitude": "50 %"}
QUICK = {"survive": "none", "keep_validators": True, "replicates": 1}


def fixed(value: str) -> dict[str, str]:
    return {"kind": "fixed", "value": value}


def spike(factor: int, at: str = "3 s", **keys: Any) -> dict[str, Any]:
    return {"kind": "overload_burst", "factor": factor, "at": at, **keys}


ONCE = spike(5, until="5 s")
RECURRING = spike(5, "0 s", every=fixed("3 s"), lasting=fixed("1 s"))
NIGHTLY = spike(25, "0 s", every=fixed("23 h"), lasting=fixed("1 h"))


def network(*faults: Any, arrivals: Any = STEADY, **agents: Any) -> Any:
    """Return a network whose 300 agents send 150 transactions per second."""
    workload = {"transactions": {"arrivals": arrivals, "size": "6 kB"}}
    settings = {
        "duration": "10 s",
        "validators": {"count": 6, "placement": REGIONS},
        "consensus": {"timer_base": "1 s", "min_block_interval": "250 ms"},
        "agents": {"count": 300, "placement": REGIONS, "workload": workload, **agents},
        "faults": list(faults),
        "expect": [{"safety": "held"}],
    }
    return sim.load_scenario(simple(settings))


@pytest.mark.integration
@pytest.mark.parametrize(
    ("faults", "arrivals", "mean", "peak"),
    [
        ([ONCE], STEADY, 1, 5),
        ([RECURRING], STEADY, 2, 5),
        ([RECURRING | {"until": "9 s"}], STEADY, 1, 5),
        ([NIGHTLY], STEADY, 2, 25),
        ([spike(3)], STEADY, 3, 3),
        ([ONCE, spike(3, "6 s", lasting=fixed("1 s"))], STEADY, 1, 5),
        ([ONCE, spike(3, "4 s", until="6 s")], STEADY, 1, 7),
        ([RECURRING | {"regions": [NORTH]}], STEADY, 4 / 3, 7 / 3),
        ([RECURRING], DAILY, 2, 7.5),
    ],
)
def test_a_plan_is_sized_for_the_peak_and_billed_for_the_mean(
    faults: list[Any], arrivals: Any, mean: float, peak: float
) -> None:
    scenario = network(*faults, arrivals=arrivals)
    request = request_of(scenario, {"expected": None}, headroom="0", min_validators=None, **QUICK)
    usual, design = scenarios_for(scenario, request, "expected")
    assert demand.rates(demand.at_mean(usual))["transaction"] == pytest.approx(150 * mean, 1e-3)
    for tested in (design, with_losses(design, "region", [WEST])):
        assert demand.rates(tested)["transaction"] == pytest.approx(150 * peak, 1e-3)
        assert all(each.at_ns == 0 and each.until_ns is None for each in spikes.spikes_of(tested))


def test_a_spike_fills_only_as_much_of_a_disk_as_it_lasts() -> None:
    history = {"validators.disk.retention": "20 h", "agents.count": 30_000}
    calm, once, nightly = (network(*each).set(history) for each in ([], [ONCE], [NIGHTLY]))
    assert sizing.volume_gib(once) == pytest.approx(sizing.volume_gib(calm), abs=100)
    assert 2.2 < sizing.volume_gib(nightly) / sizing.volume_gib(calm) < 3.3
    assert sizing.write_bytes_per_s(once) == pytest.approx(5 * sizing.write_bytes_per_s(calm), 0.03)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("scenario", "mean", "words"),
    [
        (network(ONCE), 1, "5 times the load for 2 s, once"),
        (network(RECURRING), 2, "5 times the load for 25 % of the time"),
        (network(ONCE | {"regions": [NORTH]}, arrivals=DAILY), 1, f"load in {NORTH} for 2 s"),
        (network(ONCE, admission={"rate": "50 /s", "burst": 20}), 1, "once"),
        (network(spike(10, "8 s", until="60 s")), 1, "for 52 s, once"),
        (network(spike(10, "9500 ms", until="60 s")), 1, "once"),
        (network(spike(10, "3 s", until="60 s")), 1, "once"),
        (network(spike(4, "8 s")), 4, "continuously"),
    ],
    ids=[
        *("once", "recurring", "in one region on a daily cycle", "mostly refused"),
        *("until the end", "in the last moment", "from early on", "late and for good"),
    ],
)
def test_the_bill_of_a_run_has_a_spike_as_often_as_it_happens(
    scenario: Any, mean: float, words: str, tmp_path: Path
) -> None:
    bill = sim.cost(sim.run(scenario, tmp_path, progress=False))
    assert bill.usage.transactions_per_s == pytest.approx(150 * mean, rel=0.1)
    batches = sum(rate for flow, rate in bill.usage.bytes_per_s.items() if flow[0] == "batches")
    assert batches == pytest.approx(150 * mean * 6_000 * 5, rel=0.1)
    assert words in " ".join(bill.notes)
    assert "recurred" not in " ".join(bill.warnings)


@pytest.mark.slow
def test_a_plan_carries_one_spike_and_does_not_pay_for_it_all_month(tmp_path: Path) -> None:
    workload = {
        "messages": {"arrivals": {"kind": "poisson", "rate": "0.1 /s"}, "size": "2 kB"},
        "transactions": {"arrivals": {"kind": "poisson", "rate": "0.02 /s"}, "size": "6 kB"},
    }
    bounds = {"commit_latency_p99": "3 s", "delivery_latency_p99": "1 s"}
    expect = [{"safety": "held"}, *({"metric": k, "at_most": v} for k, v in bounds.items())]
    scenario = network(spike(20, "5 s", until="10 s"), count=20_000, workload=workload)
    scenario = scenario.set(duration="20 s", expect=expect)
    plan = sim.plan(scenario, out=tmp_path, workers=0, progress=False, **QUICK)
    assert plan.best.cost.usd == pytest.approx(5_780, rel=0.03)
    billed = sim.cost(sim.run(plan.best_scenario(), tmp_path, progress=False))
    assert billed.total_usd == pytest.approx(plan.best.cost.usd, rel=0.03)
    assert plan.answer()[2].endswith("and 20 times as many at peak.")
    facts = dict(sim.open_plan(plan.path).wording().facts())
    assert facts["binds first"].startswith("CPU for checking transactions")
    assert plan.frame()["busiest_percent"][0] == pytest.approx(64, abs=3)
    assert "CPU workers for agents from 3 to 6" in facts["limit confirmed"]
