"""A validator that holds a quorum alone may commit blocks that nobody else has seen."""

from __future__ import annotations

from typing import Any

import pytest

import sim
from sim.engine.probe import Probe
from sim.settings.errors import ScenarioErrors
from tests.support.simple import simple_scenario

CHAINS = ("creto", "pbft", "hotstuff", "tendermint", "streamlet", "simplex")
DAGS = ("mysticeti", "bullshark", "tusk")
WHALE: dict[str, Any] = {
    "duration": "1 s",
    "validators": {
        "count": 4,
        "placement": ["aws:us-gov-west-1"],
        "stake": {"kind": "listed", "amounts": [7_000_000, 1_000_000, 1_000_000, 1_000_000]},
    },
    "consensus": {"timer_base": "60 ms", "leader": "reshuffled"},
    "network": {"delays": {"kind": "constant", "delay": "15 ms"}},
    "expect": [{"safety": "held"}],
}
BY_STAKE = {"stake": "100 %", "reputation": "0 %", "uptime": "0 %", "cap": "100 %"}
ROUNDS = {"round": "20 ms", "rounds": 50}
SITUATIONS: dict[str, dict[str, Any]] = {
    "connected": {},
    "partitioned": {
        "faults": [{"kind": "partition", "groups": [{"ids": [0]}], "at": "0 s", "until": "500 ms"}]
    },
    "never heard": {
        "lockstep": {
            **ROUNDS,
            "script": [{"from": [0], "round": {"from": 0, "to": 30}, "does": "drop"}],
        }
    },
    "ahead of its disk": {
        "lockstep": ROUNDS,
        "faults": [{"kind": "slow_disk", "nodes": {"ids": [0]}, "at": "0 s", "write": "3 ms"}],
    },
}
CASES = [
    (protocol, situation)
    for protocol in CHAINS + DAGS
    for situation in SITUATIONS
    if protocol == "creto" or "disk" not in situation  # The others have no model of a disk.
]


@pytest.mark.integration
@pytest.mark.parametrize(("protocol", "situation"), CASES)
def test_a_whale_breaks_no_invariant_and_its_commits_have_rows(
    protocol: str, situation: str
) -> None:
    plain = {**WHALE, **SITUATIONS[situation], "protocol": {"kind": protocol}}
    plain |= {"weights": BY_STAKE} if protocol == "creto" else {}
    if protocol != "streamlet":
        plain["consensus"] = {**WHALE["consensus"], "min_block_interval": "20 ms"}
    probe = Probe(simple_scenario({**plain, "record": {"detail": "messages"}})).run()
    assert probe.violations == ()
    commits = probe.tables("commits").collect()
    rows = probe.tables("blocks").filter(status="committed").collect()
    assert set(rows["block"]) == set(commits["block"])
    assert commits.filter(node=0).height > 0


def test_a_network_of_one_validator_is_refused() -> None:
    with pytest.raises(ScenarioErrors, match="at least 4"):
        sim.load_scenario({"duration": "1 s", "validators": {"count": 1}})
