"""`capacity` and `plan` with a spike or an outage from which the network must recover."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import sim
from sim.search.capacity.edge import Bracket
from sim.search.capacity.recovery import Disturbance, RecoveryTrial, ServiceRates, find_recovery
from tests.support.simple import simple_scenario

SECOND = 10**9
QUIET = {"workers": 0, "progress": False}
SPIKE = "3x for 5 s within 20 s"


def gateways_at_70_percent(**retries: Any) -> sim.Scenario:
    """Return gateways whose agents retry without jitter or a budget, and so can cause a storm."""
    return simple_scenario(
        {
            "duration": "10 s",
            "validators": {"count": 4, "placement": ["aws:eu-north-1"]},
            "consensus": {"min_block_interval": "500 ms"},
            "agents": {
                "count": 560,
                "placement": ["aws:eu-north-1"],
                "workload": {"messages": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}},
                "ingress": {"servers": 1, "service": "5 ms"},
                "retries": {"timeout": "1 s", "backoff": 1} | retries,
            },
            "waive": [],
        }
    )


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("2.5x for 5 s", Disturbance(2.5, None, 5 * SECOND, 60 * SECOND)),
        ("outage for 1 min, within 2 min", Disturbance(None, None, 60 * SECOND, 120 * SECOND)),
        ("outage of aws:x for 3 s", Disturbance(None, "aws:x", 3 * SECOND, 60 * SECOND)),
    ],
)
def test_a_disturbance_is_read(text: str, expected: Disturbance) -> None:
    assert Disturbance.parse(text) == expected


@pytest.mark.parametrize(
    "text",
    [
        "3x",
        "3x for ever",
        "3x for 0 s",
        "3x for 5 s within 1 s",
        "0.5x for 5 s",
        "outage of x for 1 s",
    ],
)
def test_a_wrong_disturbance_is_refused_before_any_run(text: str, tmp_path: Path) -> None:
    for search in (sim.capacity, sim.plan):
        with pytest.raises(ValueError, match=r"invalid disturbance|is invalid"):
            search(gateways_at_70_percent(), recover_from=text, out=tmp_path, **QUIET)
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("text", ["outage for 3 s", "outage of aws:eu-north-1 for 3 s"])
def test_an_outage_replaces_the_faults_of_a_trial(text: str) -> None:
    own = gateways_at_70_percent().with_fault("overload_burst", at="1 s", factor=2)
    trial = Disturbance.parse(text).apply_to(own)
    (fault,) = trial.faults
    assert (fault.at_ns, fault.until_ns) == (10 * SECOND, 13 * SECOND)
    assert trial.duration_ns == 73 * SECOND


@pytest.mark.parametrize(("limit", "held"), [(2_000, 1_000), (400, 385), (10, None)])
def test_the_search_goes_down_from_the_capacity(limit: int, held: int | None) -> None:
    service = ServiceRates(1, 1, 0, 0, 0)

    def attempt(amount: int, is_baseline: bool) -> RecoveryTrial:
        return RecoveryTrial(amount, service, service, "a storm" * (amount > limit))

    assert find_recovery(Bracket(1_000, 1_100), attempt, 100_000).bracket.held == held


@pytest.mark.slow
def test_capacity_gives_both_loads(tmp_path: Path) -> None:
    found = sim.capacity(gateways_at_70_percent(), recover_from=SPIKE, out=tmp_path, **QUIET)
    values = found.values()
    assert 1.2 < values["held"] < 1.43
    # Below 0.57, the spike leaves no wait of a whole timeout. From 0.71, one retry fills a gateway.
    assert 0.57 / 1.1 < values["recovers"] < 0.71
    assert found.exit_code == 1
    assert "recovers within 20 s of a 3x load spike lasting 5 s. At " in str(found.answer())
    stormy = found.frames()["recovery"].filter(recovers=False)
    assert (stormy["served_after_per_s"] < 0.2 * stormy["served_before_per_s"]).all()
    labels = [text.get_text() for text in found.plot().axes[0].get_legend().get_texts()]
    assert labels[:2] == ["before the disturbance", "after the disturbance"]
    assert sim.open_capacity(found.path).recovery == found.recovery


@pytest.mark.slow
def test_a_plan_is_sized_to_recover(tmp_path: Path) -> None:
    asked = {"headroom": "0", "survive": "none", "keep_validators": True, "replicates": 1}
    scenario = gateways_at_70_percent()
    plan = sim.plan(scenario, recover_from="5x for 5 s within 20 s", out=tmp_path, **asked, **QUIET)
    found = plan.demands["expected"]
    assert found.sized_headroom_ppm > 0
    assert any("does not recover within 20 s" in each.reason for each in found.failed)
    assert "ensures that it recovers within 20 s" in " ".join(plan.answer())
    assert ", at 560 agents." in " ".join(plan.answer())
    assert plan.best_scenario().agents.ingress.servers > 1
    assert sim.open_plan(plan.path).answer() == plan.answer()
