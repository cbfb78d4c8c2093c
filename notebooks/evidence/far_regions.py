"""A plan for eight far regions, where slower blocks would be cheaper but pause for too long."""

from pathlib import Path

import sim

AGENTS = {
    "aws:ap-southeast-1": "15 %",
    "aws:ap-south-1": "30 %",
    "aws:ap-northeast-1": "15 %",
    "aws:sa-east-1": "5 %",
    "az:australiaeast": "10 %",
    "az:brazilsouth": "15 %",
    "az:southafricanorth": "5 %",
    "az:uaenorth": "5 %",
}
DAILY = {"kind": "diurnal", "amplitude": "80 %", "peak": "20 h", "clock": "local"}
SCENARIO = {
    "duration": "20 s",
    "validators": {
        "count": 24,
        "placement": dict.fromkeys(AGENTS, 3),
        "machine": {"aws": "aws:m6i.2xlarge", "az": "az:Standard_D8s_v5"},
        "workers": {"consensus": 1, "agents": 3},
    },
    "consensus": {"timer_base": "2 s", "min_block_interval": "250 ms"},
    "agents": {
        "count": 20_000,
        "placement": AGENTS,
        "workload": {
            "messages": {
                "arrivals": {**DAILY, "rate": "0.5 /s"},
                "size": "32 KiB",
                "destinations": {"kind": "zipf", "exponent": 0.5, "locality": "60 %"},
            },
            "transactions": {"arrivals": {**DAILY, "rate": "0.01 /s"}},
        },
        "directory": {
            "timeout": "5 s",
            "routing": {"kind": "hierarchical", "nodes": {"kind": "gateways"}},
        },
    },
    "expect": [
        {"safety": "held"},
        {"liveness": {"commit_within": "10 s"}},
        {"metric": "delivery_latency_p99", "at_most": "3 s"},
        {"metric": "commit_latency_p99", "at_most": "5 s"},
    ],
}


def check_plan(seed: int, out: Path) -> None:
    options = {"keep_validators": True, "replicates": 1, "workers": 0, "progress": False}
    plan = sim.plan(
        sim.load_scenario(SCENARIO | {"seed": seed}), survive="region", out=out, **options
    )
    assert plan.best is not None
    assert plan.best_scenario().consensus.min_block_interval_ns == 250_000_000
    assert abs(plan.best.cost.usd / 141_000 - 1) <= 0.2, plan.best.cost.usd
