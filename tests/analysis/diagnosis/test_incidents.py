"""Stalls and forks whose causes are known beforehand, each beside a harmless decoy."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import polars as pl
import pytest
import yaml

import sim
from sim.analysis.diagnosis import Cause, Diagnosis, diagnose
from sim.analysis.formatting import time_text
from sim.analysis.story.summary import failures
from sim.analysis.story.troubles import troubles_of
from sim.record.folder.runs import open_run
from tests.laws.case import drawn_case
from tests.support.simple import simple
from tests.support.stored_runs import without_tables
from tests.tiers import slow_after

pytestmark = pytest.mark.integration

BASE = {
    "duration": "2500 ms",
    "validators": {"count": 7, "placement": ["aws:us-gov-west-1", "aws:us-gov-east-1"]},
    "consensus": {"timer_base": "300 ms", "min_block_interval": "50 ms"},
}
"""Its timers and durations fit the simplest model, in which a block takes one round trip."""
THREE = {"ids": [4, 5, 6]}
"""Three of seven validators, without which there is no quorum."""
ALL = {"ids": list(range(7))}
GRINDING = {"kind": "stake_grinding", "nodes": {"ids": [0, 1, 2]}}
PROMPT = {"kind": "delay_proposals", "nodes": {"ids": [0, 1, 2]}, "amount": "1 ms"}
SLIGHT = {"kind": "slow_node", "nodes": {"ids": [0, 4, 5]}, "factor": 1.05, "at": "400 ms"}


def diagnosed(folder: Path, **sections: Any) -> Diagnosis:
    (folder / "s.yaml").write_text(yaml.safe_dump(simple(BASE | sections)))
    return diagnose(open_run(sim.run(sim.load_scenario(folder / "s.yaml"), folder).path))


def fault(kind: str, **keys: Any) -> dict[str, Any]:
    return {"kind": kind, "at": "500 ms", **keys}


def attack(kind: str, **keys: Any) -> dict[str, Any]:
    return {"kind": kind, "nodes": THREE, "start": "500 ms", **keys}


def blamed(diagnosis: Diagnosis) -> set[Cause]:
    assert diagnosis.incidents
    assert all(each.is_explained for each in diagnosis.incidents)
    return {cause for each in diagnosis.incidents for cause in each.causes}


FAULTS = {
    "crashes": (
        fault("crash", nodes=THREE),
        "3 validators with 42.9 % of the voting weight were down",
    ),
    "one way": (
        fault("partition", groups=[THREE, {"ids": [0, 1, 2, 3]}], one_way=True, until="2 s"),
        "were cut off in one direction",
    ),
    "loss": (fault("link_loss", probability="90 %", to=ALL), "links lost 90 % of their messages"),
    "delay": (fault("link_delay", amount="2 s", to=ALL), "links delayed messages by 2 s"),
    "slow CPUs": (fault("slow_node", nodes=THREE, factor=1000), "for the CPU"),
    "throttle": (fault("throttle", nodes=THREE, bandwidth_left="0.01 %"), "throttled uplink"),
    "key service": (fault("kms_outage", nodes=THREE), "could not sign"),
    "full disk": (fault("full_disk", nodes=THREE), "could not write to disk"),
    "slow disk": (fault("slow_disk", nodes=THREE, write="1 s"), "withheld votes"),
    "failing disk": (fault("failing_disk", nodes=THREE, share="95 %"), "were silent"),
    "a leader": (fault("crash", nodes={"ids": [5]}), "leaders failed because validator 5"),
}


@pytest.mark.parametrize("name", slow_after(1, FAULTS))
def test_a_fault_is_blamed_and_not_the_attack_beside_it(name: str, tmp_path: Path) -> None:
    entry, words = FAULTS[name]
    found = diagnosed(tmp_path, faults=[SLIGHT, entry], adversaries=[GRINDING])
    assert blamed(found) == {("faults", 1, entry["kind"])}
    assert words in found.incidents[0].summary


ATTACKS = {
    "silent": (attack("silent"), "were silent"),
    "no votes": (attack("withhold", what=["votes"]), "sent no votes"),
    "no proposals": (attack("withhold", what=["proposals"]), "proposed nothing"),
    "late votes": (attack("lazy_vote", amount="1 s"), "voted up to 1 s late"),
    "late proposals": (attack("delay_proposals", amount="1 s"), "proposed up to 1 s late"),
    "early timeouts": (attack("timeout_spam", ahead=1), "42.9 % of the voting weight cut views"),
}


@pytest.mark.parametrize("name", slow_after(1, ATTACKS))
def test_an_attack_is_blamed_and_not_the_fault_beside_it(name: str, tmp_path: Path) -> None:
    entry, words = ATTACKS[name]
    found = diagnosed(tmp_path, faults=[SLIGHT], adversaries=[GRINDING, entry])
    assert blamed(found) == {("adversaries", 1, entry["kind"])}
    assert words in found.incidents[0].summary


@pytest.mark.slow
@pytest.mark.fixed_leaders
def test_a_flood_is_blamed_for_the_queues_of_its_victims(tmp_path: Path) -> None:
    """Two attackers send twice as much as the downlink of their victim can take."""
    flood = attack("invalid_signature_flood", every="2 ms", signatures=8, nodes={"ids": [5, 6]})
    adversaries = [{**GRINDING, "nodes": {"ids": [1]}}, flood | {"victims": {"ids": [4]}}]
    network = {"bandwidth": "100 Mbit/s"}
    found = diagnosed(tmp_path, adversaries=adversaries, network=network, duration="4 s")
    assert blamed(found) == {("adversaries", 1, "invalid_signature_flood")}


@pytest.mark.slow
def test_fast_clocks_are_blamed_if_no_timer_lasts_a_round_trip(tmp_path: Path) -> None:
    consensus = {"timer_base": "100 ms", "timer_max": "100 ms"}
    faults = [SLIGHT, fault("clock_skew", nodes=ALL, rate=10)]
    found = diagnosed(tmp_path, consensus=consensus, faults=faults, duration="1500 ms")
    assert blamed(found) == {("faults", 1, "clock_skew")}
    assert "7 validators with 100 % of the voting weight" in found.incidents[0].summary


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["pbft", "hotstuff", "tendermint", "bullshark"])
def test_other_protocols(kind: str, tmp_path: Path) -> None:
    faults = [SLIGHT, FAULTS["throttle"][0]]
    found = diagnosed(tmp_path, protocol={"kind": kind}, faults=faults, adversaries=[PROMPT])
    assert blamed(found) == {("faults", 1, "throttle")}


@pytest.mark.slow
def test_a_crash_that_strikes_no_primary_does_not_pause_pbft(tmp_path: Path) -> None:
    pbft = {
        "protocol": {"kind": "pbft"},
        "consensus": BASE["consensus"] | {"leader": "reshuffled"},
    }
    pbft["validators"] = {**BASE["validators"], "count": 10}
    healthy = diagnosed(tmp_path, duration="300 ms", **pbft)
    (primary,) = set(healthy.run.table("blocks").collect()["proposer"])
    # View 0 has the first primary, and view 1 the next validator.
    victims = [[(primary + 5) % 10], [primary, (primary + 1) % 10]]
    found = diagnosed(tmp_path, faults=[fault("crash", nodes={"ids": v}) for v in victims], **pbft)
    assert blamed(found) == {("faults", 1, "crash")}


def test_a_link_rule_is_named_by_its_place(tmp_path: Path) -> None:
    rules = [
        {"kind": "delay", "amount": "1 ms", "from": {"ids": [0]}},
        {"kind": "drop", "from": THREE, "start": "500 ms"},
    ]
    assert blamed(diagnosed(tmp_path, network={"rules": rules})) == {("network.rules", 1, "drop")}


def test_a_timer_that_is_shorter_than_the_round_trip(tmp_path: Path) -> None:
    consensus = {"timer_base": "10 ms", "timer_max": "20 ms"}
    found = diagnosed(tmp_path, consensus=consensus, duration="600 ms", faults=[SLIGHT])
    assert blamed(found) == {("setting", -1, "consensus.timer_base")}


def test_a_link_that_is_too_narrow_for_consensus(tmp_path: Path) -> None:
    found = diagnosed(tmp_path, network={"bandwidth": "1 Mbit/s"}, adversaries=[GRINDING])
    assert {cause.section for cause in blamed(found)} == {"resource"}
    assert "for the uplink" in found.incidents[0].summary


def test_a_backlog_that_outlasts_its_throttle_is_not_told_as_a_wait(tmp_path: Path) -> None:
    """The queues empty at full speed when the throttle ends, so nobody waits longer than that."""
    throttle = fault("throttle", nodes=THREE, bandwidth_left="0.01 %", until="1500 ms")
    found = diagnosed(tmp_path, faults=[throttle], network={"bandwidth": "100 Mbit/s"})
    (pause,) = found.incidents
    queued = found.run.table("pauses").filter(event="waited").collect()
    backlog_ns = queued.filter(queued["what"].is_in(["uplink", "downlink"]))["value"].max()
    assert pause.kind == "pause"
    assert backlog_ns > 2 * (pause.to_ns - pause.from_ns)
    assert f"{time_text(backlog_ns)} of work queued for the throttled" in pause.summary


def test_faults_that_only_stop_the_chain_together_are_all_named(tmp_path: Path) -> None:
    faults = [
        fault("crash", nodes={"ids": [0, 1]}),
        SLIGHT,
        fault("kms_outage", nodes={"ids": [6]}),
    ]
    stop = diagnosed(tmp_path, faults=faults).stop
    assert stop.kind == "halt"
    assert set(stop.causes) == {("faults", 0, "crash"), ("faults", 2, "kms_outage")}


@pytest.mark.slow
def test_a_raised_quorum_is_named_with_the_attack_that_raised_it(tmp_path: Path) -> None:
    """Of the 15 that remain, 4 crash: 73 % suffice at the lowest level, but at no other."""
    found = diagnosed(
        tmp_path,
        validators={"count": 16, "placement": ["aws:us-gov-west-1"]},
        consensus={**BASE["consensus"], "epoch_blocks": 10},
        adversaries=[GRINDING, {"kind": "double_vote", "nodes": {"ids": [15]}}],
        faults=[{"kind": "crash", "nodes": {"ids": [4, 5, 6, 7]}, "at": "800 ms"}],
    )
    assert found.stop.causes == (
        ("faults", 0, "crash"),
        ("adversaries", 1, "double_vote"),
        ("setting", -1, "quorum.adaptive"),
    )


@pytest.mark.slow
def test_a_fork_is_put_down_to_those_who_counted_on_both_sides(tmp_path: Path) -> None:
    twins = attack("twins", nodes={"ids": [0, 1, 2, 3, 4]})
    decoy = {"kind": "double_vote", "nodes": {"ids": [7]}}
    validators = {**BASE["validators"], "count": 9}
    sections = {"validators": validators, "faults": [SLIGHT], "duration": "4 s"}
    diagnosis = diagnosed(tmp_path, adversaries=[decoy, twins], **sections)
    fork = diagnosis.incidents[0]
    assert (fork.kind, fork.causes) == ("fork", (("adversaries", 1, "twins"),))
    assert failures(diagnosis)["Safety"] == "violated"


def stuck(folder: Path) -> dict[str, str]:
    """Return a protocol that stops by itself in view 5."""
    (folder / "stuck.py").write_text(
        "from sim.protocol.baselines.simplex import *\n"
        "class Stuck(Simplex):\n"
        "    def on_notarized_chain(self, block):\n"
        "        return block.view < 5 and super().on_notarized_chain(block)\n"
    )
    return {"kind": "stuck.py:Stuck"}


def test_a_users_protocol_that_stalls_by_itself_has_an_unknown_cause(tmp_path: Path) -> None:
    found = diagnosed(tmp_path, protocol=stuck(tmp_path))
    assert (found.stop.causes, found.stop.reason) == ((), "cause unknown")
    assert not found.stop.is_explained
    assert dict(troubles_of(found))["stalled"].endswith("; cause unknown")


def test_a_crash_within_a_stall_that_happens_anyway_is_no_cause(tmp_path: Path) -> None:
    faults = [fault("crash", nodes=THREE, at="1500 ms", until="2 s")]
    stop = diagnosed(tmp_path, protocol=stuck(tmp_path), faults=faults, duration="5 s").stop
    assert (stop.causes, stop.suspects, stop.certainty) == ((), (), "tested")
    assert stop.reason == "it also happens without any fault or attack"
    assert stop.unexplained_ns == ((stop.from_ns, 5 * 10**9),)


@pytest.mark.slow
@pytest.mark.replay
@pytest.mark.parametrize(
    ("number", "kinds"),
    [
        (172, {"link_loss", "partition"}),
        (371, {"crash", "partition", "twins"}),
        (396, {"kms_outage", "double_vote"}),
        (563, {"link_reordering", "link_corruption"}),
        (719, {"partition", "silent"}),
    ],
)
def test_each_part_of_a_stall_gets_its_cause(number: int, kinds: set[str], tmp_path: Path) -> None:
    """Several faults overlap in these drawn scenarios. Only those that matter are named."""
    drawn = drawn_case(1, number, tmp_path)
    case = drawn.edited("simple", drawn.draft.having(**simple(drawn.draft.settings)))
    incident = next(each for each in diagnose(case.stored).incidents if each.kind != "fork")
    assert incident.is_explained
    assert {cause.kind for cause in incident.causes} == kinds


def test_a_crash_and_a_cut_that_a_table_starts_together_both_count(tmp_path: Path) -> None:
    rows = [(4, "crash"), (5, "crash"), (6, "cut_off")]
    lines = (f"2025-03-03 09:00:01,2025-03-03 09:01:00,{node},{does}\n" for node, does in rows)
    (tmp_path / "log.csv").write_text("from,until,validator,effect\n" + "".join(lines))
    table = {"kind": "incidents", "file": "log.csv", "start": "2025-03-03 09:00"}
    stop = diagnosed(tmp_path, faults=[table]).stop
    assert stop.causes == (("faults", 0, "incidents"),)
    assert (
        "were down and validator 6, which had 14.3 % of the voting weight, was cut off"
        in stop.reason
    )
    assert "A leader could collect only 57.1 % of the voting weight" in " ".join(stop.sentences)


def test_a_disk_that_hardly_fails_is_not_blamed_for_withheld_votes(tmp_path: Path) -> None:
    faults = [fault("failing_disk", nodes=THREE, share="0.01 %")]
    found = diagnosed(tmp_path, faults=faults, adversaries=[ATTACKS["no votes"][0]])
    assert blamed(found) == {("adversaries", 0, "withhold")}


@pytest.mark.slow
def test_slow_checks_of_transactions_are_put_down_to_the_slowdown(tmp_path: Path) -> None:
    faults = [
        fault("throttle", nodes={"ids": [0, 1]}, bandwidth_left="50 %"),
        fault("slow_node", nodes={"ids": [3, 4, 5, 6]}, factor=200),
    ]
    clients = {"rate": "2000 /s", "costs": {}, "batches": {"size": "100 kB", "age": "50 ms"}}
    sections = {"signatures": {"kind": "ed25519"}, "duration": "4 s"}
    found = diagnosed(tmp_path, faults=faults, clients=clients, **sections)
    assert blamed(found) == {("faults", 1, "slow_node")}


def test_a_slow_relay_is_blamed_for_late_transactions_and_not_the_timer(tmp_path: Path) -> None:
    regions = BASE["validators"]["placement"]
    workload = {"transactions": {"arrivals": {"kind": "poisson", "rate": "0.2 /s"}}}
    agents = {"count": 300, "placement": regions, "workload": workload}
    agents["transaction_relays"] = {"timeout": "5 s"}  # Gateways are too patient to replace it.
    late = fault("link_delay", amount="3 s", **{"from": {"ids": [0]}})
    found = diagnosed(tmp_path, duration="6 s", agents=agents, faults=[late])
    assert blamed(found) == {("faults", 0, "link_delay")}
    assert any("waited for batches" in each.summary for each in found.incidents)


@pytest.mark.slow
def test_a_throttle_is_not_blamed_if_the_other_links_are_full_too(tmp_path: Path) -> None:
    """Each validator must send 6 x 857 x 512 B, or 21 Mbit, per second."""
    found = diagnosed(
        tmp_path,
        duration="4 s",
        signatures={"kind": "ed25519"},
        network={"delays": {"kind": "constant", "delay": "20 ms"}, "bandwidth": "20 Mbit/s"},
        clients={"rate": "6000 /s", "size": "512 B", "batches": {"size": "100 kB", "age": "50 ms"}},
        faults=[fault("throttle", nodes=THREE, bandwidth_left="50 %", at="0 s")],
    )
    assert {cause.section for cause in blamed(found)} == {"resource"}


@pytest.mark.parametrize("name", ["crashes", "throttle"])
def test_a_run_without_the_evidence_gets_a_modest_answer(name, tmp_path) -> None:
    run = diagnosed(tmp_path, faults=[FAULTS[name][0]], adversaries=[GRINDING]).run
    stop = diagnose(without_tables(run.path, "pauses")).stop
    assert stop.causes == (("faults", 0, FAULTS[name][0]["kind"]),)
    assert "The run did not record who signed during this period." in stop.sentences


def test_a_healthy_run_has_no_incident_and_records_no_pause(tmp_path: Path) -> None:
    found = diagnosed(tmp_path, faults=[SLIGHT], adversaries=[GRINDING], duration="1 s")
    assert found.incidents == []
    assert found.run.table("pauses").collect().is_empty()


def test_a_configured_wait_between_a_few_blocks_is_no_stall(tmp_path: Path) -> None:
    protocol = {"kind": "tendermint", "commit_wait": "1 s"}
    assert not diagnosed(tmp_path, protocol=protocol, duration="2900 ms").incidents


def test_the_evidence_shows_who_sent_what(tmp_path: Path) -> None:
    """Each of the four others broadcasts every timeout to six validators."""
    rows = diagnosed(tmp_path, adversaries=[attack("silent")]).run.table("pauses").collect()
    timeouts = rows.filter(event="signed", what="timeout")
    assert sorted(timeouts["node"]) == [0, 1, 2, 3]
    assert (timeouts["value"] % 6 == 0).all()
    assert rows.filter(pl.col("node") > 3, pl.col("event") != "led").is_empty()


@pytest.mark.slow
def test_many_equal_pauses_do_not_grow_the_evidence(tmp_path: Path) -> None:
    sections = {
        "validators": {"count": 4, "placement": ["aws:us-gov-west-1"]},
        "consensus": {"timer_base": "100 ms", "timer_max": "100 ms", "min_block_interval": "20 ms"},
        "faults": [fault("crash", nodes={"ids": [3]})],
        "protocol": {"kind": "hotstuff"},
    }
    found = diagnosed(tmp_path, duration="60 s", **sections)
    recorded = found.run.table("pauses").filter(event="watched").collect().height
    assert 16 <= recorded < len(found.pauses(0, 10**11)) * 2 / 3
    # The budget for automatic reruns does not reach all three pauses of so long a run.
    assert blamed(diagnose(found.run, test=True)) == {("faults", 0, "crash")}
