"""The hunt flags attackers of the agents' service, but neither victims nor faulty validators."""

from __future__ import annotations

import pytest

import sim

pytestmark = pytest.mark.integration

NETWORK = {
    "further_runs": False,
    "duration": "6 s",
    "validators": {"count": 10, "placement": {"aws:us-east-1": 5, "aws:us-east-2": 5}},
    "quorum": {"adaptive": False},
    "consensus": {"timer_base": "600 ms", "min_block_interval": "100 ms", "leader": "reshuffled"},
    "agents": {
        "count": 300,
        "transaction_relays": {"timeout": "200 ms"},
        "workload": {
            "transactions": {"arrivals": {"kind": "poisson", "rate": "0.3 /s"}},
            "lookups": {"by_id": {"arrivals": {"kind": "poisson", "rate": "0.5 /s"}}},
            "renewals": {"arrivals": {"kind": "poisson", "rate": "0.2 /s"}},
        },
    },
}
ONE = {"ids": [1]}
CERTIFIED = {"agents.batch_certificates": {}}

ROUTING = {"kind": "hierarchical", "nodes": {"kind": "gateways"}, "replicas_per_region": 2}
DHT = {"agents.directory": {"routing": ROUTING, "replicas": 3, "writes": "one"}}
PARTITION = {"kind": "partition", "groups": [{"ids": [1, 2, 3]}], "at": "1 s", "until": "5 s"}


def on_batches(**rule):
    return {"kind": "message_rules", "nodes": ONE, "rules": [{"message": "batch", **rule}]}


@pytest.fixture
def hunt(tmp_path):
    return lambda changes: sim.run(sim.load_scenario(NETWORK, changes), tmp_path).hunt()


@pytest.mark.parametrize(
    ("attack", "design", "detector"),
    [
        ({"kind": "withhold_batches", "relays": ONE}, {}, "slow_relays"),
        (on_batches(action="delay", amount="600 s"), CERTIFIED, "slow_relays"),
        (on_batches(action="delay", amount="400 ms"), {}, "slow_relays"),
        (
            on_batches(action="drop"),
            CERTIFIED | {"agents.transaction_relays": None},
            "slow_gateways",
        ),
        ({"kind": "lying_host", "hosts": ONE, "lie": "deny"}, {}, "lying_hosts"),
        ({"kind": "lying_host", "hosts": ONE, "lie": "stale"}, {}, "lying_hosts"),
        ({"kind": "censor", "nodes": ONE, "gateways": {"ids": [2, 3, 7]}}, {}, "censors"),
        ({"kind": "censor", "nodes": ONE, "gateways": {"ids": [2, 3, 7]}}, CERTIFIED, "censors"),
        ({"kind": "mute_leader", "nodes": ONE}, {}, "mute_leaders"),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_each_detector_suspects_its_attacker_and_nobody_else(attack, design, detector, hunt):
    found = hunt({"adversaries": [attack], **design})
    assert (1, "suspected", detector) in found.findings.rows()
    assert found.verdicts()["validator", "level"].rows() == [(1, "suspected")]
    assert found.score().filter(attack=attack["kind"])["validator"].to_list() == [1]


@pytest.mark.parametrize(
    "fault",
    [
        {"kind": "crash", "nodes": ONE},
        {"kind": "link_delay", "from": ONE, "amount": "250 ms"},
        {"kind": "link_delay", "to": ONE, "amount": "250 ms"},
        {"kind": "partition", "groups": [ONE]},
    ],
    ids=lambda fault: fault["kind"],
)
def test_a_faulty_relay_is_not_suspected(fault, hunt):
    assert hunt({"faults": [fault | {"at": "1 s", "until": "4 s"}]}).findings.is_empty()


@pytest.mark.parametrize("duration", ["6 s", "11 s"])
def test_the_hosts_relays_and_gateways_next_to_a_partition_are_not_suspected(duration, hunt):
    found = hunt(DHT | {"duration": duration, "faults": [PARTITION]})
    assert not found.logs["registry"].filter(event="stale").is_empty()
    assert found.findings.is_empty()


def test_a_host_that_misses_writes_over_a_blocked_link_is_no_liar(hunt):
    attack = on_batches(action="drop", to={"ids": [2, 3, 7]})
    found = hunt(DHT | CERTIFIED | {"adversaries": [attack]})
    assert not found.logs["registry"].filter(event="stale").is_empty()
    assert set(found.findings["validator"]) <= {1}


def test_a_partition_does_not_hide_a_host_that_denies_records(hunt):
    liar = {"kind": "lying_host", "hosts": {"ids": [7]}, "lie": "deny", "start": "2 s"}
    found = hunt(DHT | {"faults": [PARTITION], "adversaries": [liar]})
    assert found.findings.rows() == [(7, "suspected", "lying_hosts")]


def test_a_gateway_is_not_blamed_for_the_relays_of_a_larger_region(hunt):
    attack = on_batches(action="delay", amount="400 ms") | {"nodes": {"ids": [1, 2]}}
    found = hunt({"adversaries": [attack]})
    assert found.findings.filter(detector="slow_gateways")["validator"].to_list() == [1, 2]


def test_leaders_with_full_blocks_are_no_censors(hunt):
    found = hunt({"consensus.max_block_refs": 2})
    assert found.logs["omissions"]["proposer"].n_unique() == 10
    assert found.findings.is_empty()


def test_an_honest_network_omits_nothing_and_measures_every_gateway(hunt):
    logs = hunt({"consensus.epoch_blocks": 10}).logs
    assert logs["omissions"].is_empty()
    delays = logs["batch_delays"]
    assert set(delays.filter(role="gateway")["sender"]) == set(range(10))
    sums = dict(delays.group_by("role").sum()["role", "batches"].rows())
    assert sums["relay"] == sums["gateway"]  # Each batch enters one other region.
    assert 0 < delays.filter(role="relay")["median_s"].max() < 0.01


def test_a_delayed_batch_shows_in_the_delays_and_in_the_waits_of_voters(hunt):
    logs = hunt({"adversaries": [on_batches(action="delay", amount="400 ms")]}).logs
    own = logs["batch_delays"].filter(sender=1, role="gateway")
    assert own["median_s"].median() == pytest.approx(0.4, abs=0.05)
    assert 0.1 < logs["batch_waits"]["longest_s"].max() < 1


@pytest.mark.parametrize(("nodes", "attackers"), [("gateways", [3]), ("routers", [])])
def test_a_malicious_dht_node_is_in_the_ground_truth_if_it_is_a_validator(nodes, attackers, hunt):
    routing = {"kind": "kademlia", "nodes": {"kind": nodes}}
    attack = {"kind": "lookup_drop", "nodes": {"gateways": [3]}}
    found = hunt(
        {"duration": "200 ms", "agents.directory.routing": routing, "adversaries": [attack]}
    )
    assert found.score().filter(attack="lookup_drop")["validator"].to_list() == attackers
