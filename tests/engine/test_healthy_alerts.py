"""Healthy networks of many shapes fire no alert, and slow ones still report real trouble."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from sim.export.deploy.dashboards import prometheus_rules
from tests.engine.worlds import AGENTS, EAST, EUROPE, SECOND, WEST, crash, ran, scenario
from tests.tiers import slow_after

TWO_REGIONS = {"placement": [WEST, EAST]}
WORLDWIDE = [WEST, EAST, EUROPE, "az:uksouth", "aws:us-east-1", "az:westus2"]
FEW_AGENTS = {**AGENTS, "placement": [WEST, EAST]}
DIRECTORY_USERS = {
    **FEW_AGENTS,
    "count": 300,
    "sessions": {"kind": "weibull", "on_scale": "60 s", "off_scale": "5 s"},
    "workload": {
        "messages": {"arrivals": {"kind": "poisson", "rate": "0.2 /s"}},
        "transactions": {"arrivals": {"kind": "poisson", "rate": "0.05 /s"}},
        "lookups": {"by_id": {"arrivals": {"kind": "poisson", "rate": "0.05 /s"}}},
        "registrations": {"arrivals": {"kind": "poisson", "rate": "0.005 /s"}},
    },
}
DHT_NODES = {
    **DIRECTORY_USERS,
    # Sessions as in `million_agents`. Tables that are a minute old cannot serve sessions as short.
    "sessions": {
        "kind": "weibull",
        "on_shape": 0.61511,
        "on_scale": "10172.31 s",
        "off_shape": 0.47648,
        "off_scale": "750 s",
    },
    "directory": {
        "timeout": "5 s",
        # A single replica is unreachable whenever its agent is offline, which is not healthy.
        "replicas": 3,
        "routing": {"kind": "hierarchical", "nodes": {"kind": "agents"}, "refresh": "1 min"},
    },
}
QUIET_AGENTS = {
    **FEW_AGENTS,
    "workload": {"transactions": {"arrivals": {"kind": "poisson", "rate": "0.1 /s"}}},
}


def paced(interval_ms: int, blocks: int = 30, **sections: Any) -> dict[str, Any]:
    """Return a network in two regions that runs for so many blocks at a fixed interval."""
    consensus = {
        "min_block_interval": f"{interval_ms} ms",
        "timer_base": f"{max(2_000, 3 * interval_ms)} ms",
        "leader": "weighted",
    }
    duration = f"{interval_ms * blocks} ms"
    return {"duration": duration, "validators": TWO_REGIONS, "consensus": consensus, **sections}


def baseline(kind: str, interval_ms: int, **settings: Any) -> dict[str, Any]:
    """Return a baseline protocol with clients. Streamlet's pace is its timer."""
    consensus = {"epoch_blocks": None, "leader": None, "min_block_interval": None}
    if kind == "streamlet":
        consensus["timer_base"] = f"{interval_ms} ms"
    else:
        consensus |= {"timer_base": "20 s", "min_block_interval": f"{interval_ms} ms"}
    return {
        **paced(interval_ms, 60 if interval_ms < 1_000 else 20),
        "consensus": consensus,
        "protocol": {"kind": kind, **settings},
        "clients": {"rate": "20 /s"},
        "quorum": None,
    }


SHAPES: dict[str, dict[str, Any]] = {
    "one region, fast": paced(20, 300, validators={"placement": [WEST]}),
    "a block per half second": paced(500),
    "a block per second": paced(1_000, 60),
    "a block per 5 s": paced(5_000, agents=QUIET_AGENTS),
    "a block per minute": paced(60_000, 14),
    "30 validators worldwide, unpaced, short epochs": {
        "duration": "20 s",
        "validators": {"count": 30, "placement": WORLDWIDE},
        "consensus": {"timer_base": "2 s", "min_block_interval": None, "epoch_blocks": 6},
    },
    "7 validators worldwide, unpaced": {
        "duration": "30 s",
        "validators": {"count": 7, "placement": WORLDWIDE},
        "consensus": {"timer_base": "2 s", "min_block_interval": None, "epoch_blocks": 100},
    },
    "joins and unbonding": paced(
        100,
        80,
        validators={
            "count": 7,
            **TWO_REGIONS,
            "stake": {"kind": "equal", "amount": 1_000_000},
            "candidates": {"placement": {EUROPE: 1}},
        },
        operations=[
            {"kind": "register", "validator": 7, "amount": 900_000, "at": "500 ms"},
            {"kind": "unbond", "validator": 1, "amount": 50_000, "at": "1 s"},
            {"kind": "unbond", "validator": 2, "amount": 1_000_000, "at": "3 s"},
        ],
    ),
    "agents that go offline": paced(200, 100, agents=DIRECTORY_USERS),
    "a DHT": paced(200, 100, agents=DHT_NODES),
    "tendermint with a pause": {
        **baseline("tendermint", 100, commit_wait="4 s"),
        "duration": "40 s",
    },
    **{
        f"{kind}, {interval_ms} ms": baseline(kind, interval_ms)
        for kind in ("pbft", "hotstuff", "tendermint", "streamlet", "simplex")
        for interval_ms in (200, 500, 4_000)
    },
}


@pytest.mark.integration
@pytest.mark.parametrize("shape", slow_after(1, SHAPES))
def test_a_healthy_network_fires_no_alert(shape: str, tmp_path: Path) -> None:
    done = ran(tmp_path, **SHAPES[shape])
    assert done.verdict == "met", done.evidence
    assert done.metric("blocks_committed") >= 8
    assert done.frame("alerts").select("rule", "series", "fired_ns", "value").rows() == []


@pytest.mark.integration
def test_a_proposal_that_the_end_of_its_epoch_overtakes_is_no_alert(tmp_path: Path) -> None:
    """Validator 0 hears three of the others late, and learns from the rest that an epoch ended."""
    late = {"kind": "delay", "from": {"ids": [1, 2, 3]}, "to": {"ids": [0]}, "amount": "80 ms"}
    done = ran(
        tmp_path,
        duration="10 s",
        validators={"count": 10},
        consensus={"timer_base": "2 s", "leader": "weighted"},
        network={"rules": [late]},
    )
    assert done.rows("rejections", what="proposal", reason="wrong_epoch")
    assert done.rows("alerts") == []


def test_a_slow_chain_still_reports_a_stall(tmp_path: Path) -> None:
    """Two of four validators crash at 21 s. The last commit came at 20 s, six intervals earlier."""
    done = ran(tmp_path, **paced(5_000, 14), faults=[crash([0, 1], "21 s", None)])
    (stalled,) = done.rows("alerts", rule="commits_stalled")
    assert (stalled["threshold"], stalled["fired_ns"]) == (30 * SECOND, 51 * SECOND)
    assert done.rows("alerts", rule="commits_slow")


@pytest.mark.integration
def test_a_slow_chain_still_reports_high_latency(tmp_path: Path) -> None:
    """Most seconds have no block, which must not restart the wait of the two latency rules."""
    slow = {
        "kind": "delay",
        "between": [{"regions": [WEST]}, {"regions": [EAST]}],
        "amount": "1800 ms",
    }
    sections = paced(2_000, network={"rules": [slow]})
    sections["consensus"] |= {"timer_base": "20 s", "epoch_blocks": 100}
    fired = set(ran(tmp_path, **sections).frame("alerts")["rule"])
    assert {"block_latency_high", "certificate_latency_high"} <= fired


def test_exported_rules_follow_the_pace_and_stated_thresholds_do_not(tmp_path: Path) -> None:
    changes = [{"rule": "block_latency_high", "threshold": "7 s"}]
    asked = scenario(tmp_path, **paced(5_000, alerts={"changes": changes}))
    groups = prometheus_rules(asked)["groups"]
    rules = {rule["alert"]: rule for group in groups for rule in group["rules"]}
    assert rules["CommitsStalled"]["expr"] == "creto_commit_age_seconds > 30"
    assert "offset 50s" in rules["CommitsSlow"]["expr"]
    assert rules["BlockLatencyHigh"]["expr"] == "creto_block_latency_p99_seconds > 7"
    assert rules["BlockLatencyHigh"]["for"] == "20s"
