"""What a gateway's work takes of its machine: cores for its servers, and bytes for its answers."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import sim
from sim.engine.probe import Probe
from sim.engine.stations.servers import Servers
from tests.engine.worlds import simple_with
from tests.tiers import slow_after

pytestmark = pytest.mark.integration

REGION = "aws:eu-north-1"
TWO_CORES = {"machine": "aws:c6i.xlarge", "workers": {"consensus": 1, "agents": 1}}
POISSON = {"arrivals": {"kind": "poisson", "rate": "1 /s"}}
LOOKUPS = {"lookups": {"by_id": POISSON}}


def on_two_cores(**agents: Any) -> dict[str, Any]:
    stated = {"count": 75, "placement": [REGION], "gateways": {"ids": [0]}, "workload": LOOKUPS}
    return {
        "duration": "4 s",
        "validators": {"count": 4, "placement": [REGION], **TWO_CORES},
        "consensus": {"min_block_interval": "250 ms"},
        "agents": stated | agents,
    }


@pytest.mark.parametrize("stage", slow_after(1, ["ingress", "egress", "directory"]))
def test_servers_beyond_the_cores_do_not_help(stage: str) -> None:
    def latency_ns(servers: int) -> int:
        queue = {"servers": servers, "service": "20 ms"}
        agents = {"directory": {"cache_slots": 0}}
        agents[stage] = agents.get(stage, {}) | queue
        done = Probe(simple_with(on_two_cores(**agents))).run()
        return done.metrics["lookup_latency_p99_ns"]

    assert latency_ns(1) > latency_ns(2) == latency_ns(4)


def test_edge_gateways_bring_cores_for_ingress_and_egress() -> None:
    settings = on_two_cores(edge_gateways={REGION: 2}, directory={"servers": 8})
    servers = Servers(simple_with(settings))
    assert [servers.at(name, "agents", 0) for name in ("ingress", "egress", "shard")] == [4, 4, 2]


@pytest.mark.parametrize(
    "workload", [LOOKUPS, {"lookups": {"by_capability": POISSON}}, {"renewals": POISSON}]
)
def test_answers_load_the_link_and_are_billed(workload: dict[str, Any], tmp_path: Path) -> None:
    directory = {"answer_size": "10 kB", "lease": "1 d" if "renewals" in workload else "0 s"}
    settings = on_two_cores(count=200, workload=workload, directory=directory)
    done = sim.run(simple_with(settings), out=tmp_path, progress=False)
    sent_bytes = done.frame("machines")["to_users_bytes"].sum()
    assert sent_bytes == pytest.approx(4 * 200 * 10_000, rel=0.1)
    gib_per_month = 200 * 10_000 * 730 * 3600 / 2**30
    billed = sim.cost(done).by_item()["egress to agents"]
    assert billed == pytest.approx(gib_per_month * 0.09, rel=0.1)


def test_large_answers_wait_for_a_narrow_link() -> None:
    """75 answers of 25 kB per second are 150 % of 10 Mbit/s."""
    settings = on_two_cores(directory={"answer_size": "25 kB"})
    settings["validators"] = {"count": 4, "placement": [REGION]}
    settings |= {"network": {"bandwidth": "10 Mbit/s"}, "signatures": {"kind": "ed25519"}}
    metrics = Probe(simple_with(settings)).run().metrics
    assert metrics["lookup_latency_p99_ns"] > 10**9
