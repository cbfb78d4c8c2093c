"""The hunt flags attackers from operators' logs, and never lists an honest validator as proven."""

from __future__ import annotations

import polars as pl
import pytest

import sim
from tests.support.paths import ROOT

pytestmark = pytest.mark.integration

REGIONS = ["aws:us-east-1", "aws:us-east-2", "aws:us-west-2"]
WEST = {"regions": REGIONS[2:]}
TINY = {
    "further_runs": False,
    "duration": "5 s",
    "validators": {"count": 7, "placement": REGIONS[:1]},
    "clients": {"rate": "20 /s"},
    "quorum": {"adaptive": False},
    "consensus": {"timer_base": "300 ms", "min_block_interval": "50 ms", "leader": "reshuffled"},
}
SMALL = {
    "duration": "20 s",
    "validators": {"count": 24, "placement": REGIONS},
    "quorum": {"adaptive": False},
    "consensus": {"timer_base": "800 ms", "min_block_interval": "100 ms", "epoch_blocks": 50},
}
WITHOUT_SLOW_START = SMALL | {"network": {"connections": {"slow_start": None}}}
"""Slow start widens the hunt's tolerance to about 0.3 s, which can hide a delay of 400 ms."""


def on(kind, *ids, **settings):
    return {"kind": kind, "nodes": {"ids": list(ids)}, **settings}


@pytest.fixture
def findings(tmp_path):
    """Run a scenario, and return the hunt's findings."""
    return lambda scenario: sim.run(scenario, tmp_path).hunt().findings


def flagged(findings, **conditions):
    return set((findings.filter(**conditions) if conditions else findings)["validator"])


def test_five_attacks_among_150_validators_are_found_without_slow_start():
    run = sim.open_run(ROOT / "tests/compatibility/hidden_attackers")
    hunt = run.hunt()
    logs = hunt.logs
    found = hunt.score().filter(pl.col("level") != "not flagged")
    assert set(found.select("attack", "level").rows()) == {
        ("double_vote", "proven"),
        ("invalid_signature_flood", "suspected"),
        ("selective_send", "suspected"),
        ("delay_proposals", "suspected"),
        ("mute_leader", "suspected"),
    }
    faults = run.frame("faults").filter(event="begin").rename({"node": "validator"})
    missed = (
        logs["duties"].filter("counts", pl.col("voted_s").is_null()).group_by("validator").len()
    )
    absent = missed.top_k(5, by="len").join(faults, "validator")["kind"]
    assert sorted(absent) == ["crash"] * 3 + ["selective_send"] * 2


@pytest.mark.parametrize(
    ("attack", "detector"),
    [
        (on("forge_certificate", 1), "invalid_senders"),
        (on("peer_flood", 1, what="forged_votes", every="200 ms"), "forgers"),
        (on("peer_flood", 1, what="requests", every="20 ms"), "flooders"),
        (on("withhold", 1, what=["votes"], victims={"ids": [2, 3]}), "missing_votes"),
        (on("withhold", 1, what=["proposals"], victims={"ids": [2]}), "partial_proposers"),
        (on("timeout_spam", 1), "early_timeouts"),
        (on("long_range", 1, victims={"ids": [2]}, start="500 ms"), "stale_timeouts"),
        (on("mute_leader", 1), "mute_leaders"),
        (on("lazy_vote", 1, amount="100 ms"), "lazy_voters"),
        (on("attendance_theft", 1, victims={"ids": [2]}), "vote_droppers"),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_each_detector_flags_its_attacker_and_nobody_else(attack, detector, findings):
    found = findings(TINY | {"adversaries": [attack]})
    assert flagged(found, detector=detector) == flagged(found) == {1}


def test_a_proposal_is_late_even_if_an_accomplice_gets_it_in_time(findings):
    rule = {"action": "delay", "message": "proposals", "amount": "150 ms"}
    attacks = [on("message_rules", 1, rules=[rule]), on("stake_grinding", 2, tries=1)]
    assert flagged(findings(TINY | {"adversaries": attacks}), detector="late_leaders") == {1}


def test_a_flooder_that_is_shut_out_is_flagged(findings):
    flood = on("invalid_signature_flood", 1, every="10 ms", victims={"ids": [2]})
    scenario = sim.load_scenario(TINY | {"adversaries": [flood]}, {"consensus.shut_out": "10 s"})
    assert flagged(findings(scenario), detector="invalid_senders") == {1}


@pytest.mark.parametrize("period", [{}, {"start": "1 s"}, {"start": "500 ms", "end": "4 s"}])
def test_the_silent_validators_of_a_halt_are_suspected(period, findings):
    found = findings(TINY | {"adversaries": [on("silent", 1, 2, 3, **period)]})
    assert flagged(found, level="suspected") == flagged(found) == {1, 2, 3}


def test_a_leader_that_skips_blocks_in_hotstuff_is_suspected(findings):
    network = {key: value for key, value in TINY.items() if key != "quorum"}
    found = findings(
        network | {"protocol": {"kind": "hotstuff"}, "adversaries": [on("forking", 1)]}
    )
    assert flagged(found, detector="block_skippers") == flagged(found) == {1}


def test_validators_that_sign_twice_after_losing_their_disks_are_only_suspected(findings):
    lost = on("amnesia_crash", *range(7), at="2 s", until="3 s")
    found = findings(TINY | {"faults": [lost], "expect": [{"safety": "violated"}]})
    assert flagged(found, detector="double_signers")
    assert not flagged(found, level="proven")


def test_a_restart_after_the_offence_is_no_excuse(findings):
    trouble = {
        "adversaries": [on("double_vote", 1, end="1 s")],
        "faults": [on("crash", 1, at="2 s", until="3 s")],
    }
    assert flagged(findings(TINY | trouble), level="proven") == {1}


def test_a_restart_long_before_the_offence_is_no_excuse(findings):
    trouble = {
        "adversaries": [on("double_vote", 1, start="2 s")],
        "faults": [on("crash", 1, at="500 ms", until="1 s")],
    }
    assert flagged(findings(TINY | trouble), level="proven") == {1}


@pytest.mark.parametrize(
    "fault",
    [
        on("crash", 1, until="3 s"),
        on("kms_outage", 1, until="3 s"),
        on("slow_disk", 1, write="100 ms"),
        on("clock_skew", 1, rate=0.8),
        {"kind": "link_delay", "from": {"ids": [1]}, "amount": "100 ms"},
        {"kind": "link_loss", "from": {"ids": [2, 3]}, "to": {"ids": [1]}, "until": "1100 ms"},
        {"kind": "partition", "groups": [{"ids": [0, 1, 2]}], "until": "4 s"},
    ],
    ids=lambda fault: fault["kind"],
)
def test_a_benign_fault_is_not_suspected(fault, findings):
    assert findings(TINY | {"faults": [fault | {"at": "1 s"}]}).is_empty()


GOVERNMENT = [
    *("aws:us-gov-west-1", "aws:us-gov-east-1"),
    *("az:usgovarizona", "az:usgovtexas", "az:usgovvirginia"),
]
SECRET_LEADERS = {
    "timer_base": "400 ms",
    "timer_backoff": 1.1,
    "epoch_blocks": 15,
    "leader_reputation": {},
    "leader_seed": "hash_chain",
}
PARTITIONED = {
    "seed": 1,
    "duration": "18 s",
    "validators": {"count": 10, "placement": GOVERNMENT},
    "quorum": {"adaptive": False},
    "consensus": SECRET_LEADERS | {"min_block_interval": "120 ms"},
    "faults": [
        {
            "kind": "partition",
            "groups": [{"regions": [GOVERNMENT[3]]}],
            "at": "1 s",
            "until": "10 s",
        }
    ],
}


def test_votes_and_proposals_are_not_due_until_a_partition_has_settled(tmp_path):
    """The run ends before all connections to the region have returned."""
    run = sim.run(PARTITIONED, tmp_path)
    hunt = run.hunt()
    assert set(hunt.logs["cuts"]["validator"]) == set(run.frame("faults")["node"])
    assert hunt.findings.is_empty()


def test_a_partition_does_not_hide_who_withholds_votes(findings):
    found = findings(PARTITIONED | {"adversaries": [on("withhold", 0, what=["votes"])]})
    assert flagged(found, detector="missing_votes") == flagged(found) == {0}


def test_timeouts_that_a_partition_held_back_are_not_stale(findings):
    placement = dict(zip([*REGIONS, "aws:eu-west-1"], (2, 3, 3, 2), strict=True))
    cut = {"kind": "partition", "groups": [{"ids": [0, 1]}], "at": "1 s", "until": "5600 ms"}
    scenario = TINY | {
        "seed": 3,
        "duration": "11 s",
        "validators": {"count": 10, "placement": placement},
        "consensus": SECRET_LEADERS | {"min_block_interval": "50 ms"},
        "faults": [cut],
    }
    assert findings(scenario).is_empty()


def test_a_restart_is_no_cut(tmp_path):
    run = sim.run(TINY | {"faults": [on("crash", 1, at="1 s", until="3 s")]}, tmp_path)
    assert run.hunt([]).logs["cuts"].is_empty()


def test_distant_validators_whose_proposals_need_slow_start_are_not_suspected(findings):
    validators = {"count": 16, "placement": {REGIONS[0]: 14, "aws:ap-northeast-1": 2}}
    scenario = {
        "duration": "25 s",
        "validators": validators,
        "clients": {"rate": "10 /s"},
        "consensus": {"timer_base": "1500 ms", "min_block_interval": "100 ms"},
    }
    assert findings(scenario).is_empty()


@pytest.mark.slow
def test_a_validator_that_misses_proposals_is_not_blamed_for_its_votes(findings):
    attacks = [
        on("selective_send", 11, reach="50 %"),
        on("withhold", 1, 2, 3, 4, 5, 6, what=["proposals"], victims={"ids": [20]}),
    ]
    found = findings(SMALL | {"adversaries": attacks})
    assert flagged(found, detector="missing_votes") == {11}
    assert flagged(found) <= {1, 2, 3, 4, 5, 6, 11}


@pytest.mark.slow
@pytest.mark.parametrize("at", ["5548 ms", "6096 ms"])
def test_connections_that_return_late_after_a_partition_flag_nobody(at, findings):
    cut = {"kind": "partition", "groups": [{"ids": list(range(11))}], "at": at, "until": "13 s"}
    assert findings(SMALL | {"duration": "30 s", "faults": [cut]}).is_empty()


@pytest.mark.slow
def test_a_slow_link_to_one_region_is_told_from_withholding(findings):
    slow = {"kind": "link_delay", "at": "0 s", "from": {"ids": [3]}, "to": WEST, "amount": "400 ms"}
    attack = on("withhold", 3, what=["votes", "proposals"], victims=WEST)
    assert findings(SMALL | {"faults": [slow]}).is_empty()
    assert flagged(findings(SMALL | {"adversaries": [attack]})) == {3}


@pytest.mark.slow
def test_under_short_views_a_distant_region_is_not_suspected(findings):
    validators = {"count": 24, "placement": dict(zip(REGIONS, (18, 1, 5), strict=True))}
    network = sim.load_scenario(SMALL | {"duration": "6 s", "validators": validators})
    scenario = network.set({"consensus.min_block_interval": "10 ms"})
    assert findings(scenario.with_fault("crash", nodes={"ids": [2, 22]}, at="4 s")).is_empty()


@pytest.mark.slow
@pytest.mark.replay
def test_seven_different_attackers_are_flagged_and_a_crashed_validator_is_not(findings):
    delay = {"action": "delay", "message": "proposals", "amount": "400 ms"}
    attacks = [
        on("withhold", 1, what=["proposals"]),
        on("withhold", 2, what=["votes"], victims={"regions": REGIONS[1:2]}),
        on("timeout_spam", 3, end="5 s"),
        on("peer_flood", 9, what="forged_votes", every="100 ms", end="8 s"),
        on("forge_certificate", 10),
        on("equivocate", 11),
        on("message_rules", 12, rules=[delay]),
    ]
    trouble = {"adversaries": attacks, "faults": [on("crash", 20, at="5 s", until="9 s")]}
    pace = {"consensus.min_block_interval": "150 ms", "consensus.epoch_blocks": 40}
    found = findings(sim.load_scenario(WITHOUT_SLOW_START | trouble | {"duration": "40 s"}, pace))
    assert flagged(found) == {1, 2, 3, 9, 10, 11, 12}
    assert flagged(found, level="proven") == {11}


@pytest.mark.slow
@pytest.mark.replay
def test_mitigations_hide_no_attacker(findings):
    consensus = {"timer_base": "750 ms", "min_block_interval": "120 ms", "epoch_blocks": 14}
    consensus |= {"leader_reputation": {}, "leader_seed": "vrf", "fair_queueing": {}}
    flood = {"every": "10 ms", "victims": {"ids": [4]}, "start": "3 s", "end": "6 s"}
    scenario = WITHOUT_SLOW_START | {
        "duration": "22 s",
        "consensus": consensus | {"shut_out": "10 s"},
        "weights": {"stake": "100 %", "reputation": "0 %", "uptime": "0 %"},
        "adversaries": [
            on("delay_proposals", 1, 17, amount="400 ms"),
            on("double_vote", 2, start="5 s", end="6 s"),
            on("invalid_signature_flood", 9, **flood),
            on("selective_send", 10, reach="50 %"),
            on("mute_leader", 19),
        ],
        "faults": [on("crash", 20, at="5 s", until="9 s")],
    }
    found = findings(scenario)
    assert flagged(found) == {1, 2, 9, 10, 17, 19}
    assert flagged(found, level="proven") == {2}
