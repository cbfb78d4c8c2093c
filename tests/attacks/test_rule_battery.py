"""Each rule does what it says under every protocol and broadcast, or the run says otherwise."""

from __future__ import annotations

from itertools import cycle, product
from typing import Any

import polars as pl
import pytest

import sim
from sim.attacks.message_kinds import SUBJECTS, kinds_of_protocol
from sim.engine.probe import Probe
from sim.protocol.messages import proposed_block
from sim.protocol.words import phases_of
from sim.record.tables.recorder import NullRecorder
from sim.scenario.sections.protocols import rules_of
from tests.attacks.observed import (
    ATTACKER,
    BROADCASTS,
    END_NS,
    PROTOCOLS,
    SLOW_SPELL,
    ObservedRun,
    Settings,
    are_late,
    attack,
    network,
)
from tests.engine.worlds import MS, WEST

pytestmark = pytest.mark.integration

DELAY_NS = 70 * MS
EARLY_NS = END_NS - 400 * MS
"""What is said before this time has arrived when the run ends, with all its copies."""
EVERYBODY = {"weight": "100 %"}
ACTIONS: dict[str, Settings] = {
    "drop": {"action": "drop"},
    "delay": {"action": "delay", "amount": "70 ms"},
    "repeat": {"action": "repeat", "copies": 3},
    "replay": {"action": "replay", "amount": "20 ms", "copies": 3},
    "drop received": {"action": "drop", "from": EVERYBODY},
    "delay received": {"action": "delay", "amount": "70 ms", "from": EVERYBODY},
    "replay received": {"action": "replay", "amount": "20 ms", "from": EVERYBODY},
}
GROUPS: tuple[tuple[str | None, ...], ...] = (SUBJECTS, ("ballots",), ("consensus",), (None,))
LOAD = {"transactions": {"arrivals": {"kind": "poisson", "rate": "5 /s"}}}
AGENTS = {"count": 20, "placement": [WEST], "workload": LOAD, "transaction_batch": {"age": "20 ms"}}
BATCHES = {"size": "2 KiB"}
LOADS: dict[str, Settings] = {
    "clients": {},
    "batches": {"clients": {"rate": "100 /s", "batches": BATCHES | {"acknowledged": True}}},
    "certificates": {"clients": {"rate": "100 /s", "batches": BATCHES | {"certificates": {}}}},
    "agents": {"clients": None, "agents": AGENTS},
}
DAGS = ("mysticeti", "bullshark", "tusk")
NO_TRANSACTIONS = {"message": "transactions", "action": "drop"}


def kinds_of(protocol: str) -> list[str]:
    if protocol == "creto":
        return kinds_of_protocol(None)
    return kinds_of_protocol(phases_of(rules_of(sim.load_scenario(network(protocol)).protocol)[0]))


def loads_of(protocol: str) -> list[str]:
    """Return the loads of a protocol, of which only the main one certifies batches."""
    return ["agents", "clients", "batches", *(["certificates"] if protocol == "creto" else [])]


def under(rules: list[Settings], protocol: str, broadcast: str, **more: Any) -> Settings:
    stated = attack("message_rules", rules=rules, **more.pop("attack", {}))
    return network(protocol, broadcast, adversaries=[stated], **more)


def check_rules(protocol: str, broadcast: str, action: str, names: Any) -> None:
    """Give each of some names a rule with one action, and compare the claims with the traffic."""
    rules = [ACTIONS[action] | ({"message": name} if name else {}) for name in names]
    run = ObservedRun(under(rules, protocol, broadcast, faults=[SLOW_SPELL | {"until": "300 ms"}]))
    for name, rule in zip(names, run.attack.rules, strict=True):
        where = f"{action} {name}"
        is_sent = rule.source is None
        said = run.said(name, is_sent=is_sent)
        heard = run.heard(name, is_sent=is_sent)
        early = [each for each in said if each.time_ns < EARLY_NS]
        if rule not in run.attack.effective:
            assert not early, where
            continue
        assert any(each.is_named(name) for each in run.all_said), where
        if rule.action == "drop":
            assert not heard, where
        elif rule.action == "delay":
            assert are_late(said, heard, DELAY_NS), where
            assert heard or not early, where
        elif is_sent:
            assert len(heard) >= 2 * len(early), where
        else:
            received_early = [each for each in heard if each.time_ns < EARLY_NS]
            assert len(run.heard(name)) >= 3 * len(received_early), where
    assert run.attack.effective or run.is_reported()


@pytest.mark.parametrize(
    ("protocol", "broadcast", "action"),
    [
        ("creto", "mesh", "drop"),
        ("hotstuff", "tree", "delay"),
        ("tendermint", "gossip", "repeat"),
        ("simplex", "coded", "replay"),
        ("pbft", "ring", "drop received"),
        ("mysticeti", "star", "delay received"),
        ("autobahn", "star", "replay received"),
    ],
)
def test_a_sample_of_rules_does_what_it_says(protocol: str, broadcast: str, action: str) -> None:
    check_rules(protocol, broadcast, action, kinds_of(protocol))


@pytest.mark.slow
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_every_action_on_every_kind_of_message_does_what_it_says(protocol: str) -> None:
    kinds = kinds_of(protocol)
    for broadcast, action in product(BROADCASTS, ACTIONS):
        check_rules(protocol, broadcast, action, kinds)
    # A group only selects kinds, so the actions and the broadcasts take turns.
    for turn, names in enumerate(GROUPS * 2, PROTOCOLS.index(protocol)):
        broadcast = list(BROADCASTS)[turn % len(BROADCASTS)]
        check_rules(protocol, broadcast, list(ACTIONS)[turn % len(ACTIONS)], names)


def proposed_transactions(run: ObservedRun, from_ns: int = 0, to_ns: int = END_NS) -> int:
    """Count the transactions in the blocks that the attacker first proposed in some period."""
    first_ns: dict[Any, int] = {}
    for each in run.said("proposals"):
        first_ns.setdefault(proposed_block(each.message), each.time_ns)
    blocks = [block for block, at_ns in first_ns.items() if from_ns <= at_ns < to_ns]
    return sum(ref.tx_count for each in blocks if each.proposer == ATTACKER for ref in each.payload)


def check_empty_blocks(protocol: str, broadcast: str, load: str) -> None:
    """The blocks are empty while the attack lasts, although the mempool was full at its start."""
    more = LOADS[load] | {"duration": "1300 ms", "attack": {"start": "200 ms", "end": "700 ms"}}
    run = ObservedRun(under([NO_TRANSACTIONS], protocol, broadcast, **more))
    assert proposed_transactions(run, 200 * MS, 700 * MS) == 0
    during = [each for each in run.said("proposals") if 200 * MS <= each.time_ns < 700 * MS]
    assert not (during and run.is_reported())
    if protocol in DAGS:
        # Nobody else proposes the transactions of the attacker's gateway.
        assert proposed_transactions(run, 700 * MS, 1_300 * MS) > 0


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_leader_that_drops_transactions_proposes_none(protocol: str) -> None:
    check_empty_blocks(protocol, "star", "clients")


@pytest.mark.slow
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_blocks_are_empty_under_every_load_and_broadcast(protocol: str) -> None:
    for broadcast, load in zip(BROADCASTS, cycle(loads_of(protocol))):
        check_empty_blocks(protocol, broadcast, load)


def test_the_guides_rule_empties_the_committed_blocks_of_hotstuff() -> None:
    probe = Probe(sim.load_scenario(under([NO_TRANSACTIONS], "hotstuff", "star"))).run()
    blocks = probe.tables("blocks").collect()
    assert set(blocks.filter(proposer=ATTACKER)["transactions"]) == {0}
    assert blocks["transactions"].sum() > 50
    assert probe.verdict.outcome == "met"


def test_the_probability_of_an_empty_block_is_drawn_once_for_each_block() -> None:
    rule = NO_TRANSACTIONS | {"probability": "50 %"}
    run = ObservedRun(
        under([rule], "hotstuff", "star", duration="2 s", attack={"nodes": {"ids": [0, 1, 2, 3]}})
    )
    blocks = {proposed_block(each.message) for each in run.all_said} - {None}
    assert len(blocks) > 20
    # A draw for each of HotStuff's two requests would empty only a quarter.
    assert 0.4 < sum(not block.payload for block in blocks) / len(blocks) < 0.75


def relayed_hops(rule: Settings, protocol: str, broadcast: str) -> tuple[pl.DataFrame, bool]:
    """Return the copies that the attacker passed on for others, and whether the run complains."""
    sections = under([rule], protocol, broadcast, record={"detail": "messages"}, duration="600 ms")
    run = ObservedRun(sections, has_tables=True)
    copies = run.probe.tables("messages").filter(pl.col("origin") != ATTACKER).collect()
    arrived = copies.filter(destination=ATTACKER).group_by("origin", "kind", "epoch", "view")
    firsts = arrived.agg(arrived_ns=pl.col("ended_ns").min())
    passed = copies.filter(source=ATTACKER)
    return passed.join(firsts, on=["origin", "kind", "epoch", "view"]), run.is_reported()


def check_relayed(protocol: str, broadcast: str) -> None:
    if broadcast == "star":
        with pytest.raises(sim.ScenarioErrors, match="`star` has no relays"):
            relayed_hops({"message": "relayed", "action": "drop"}, protocol, broadcast)
        return
    late, is_reported = relayed_hops(
        {"message": "relayed", **ACTIONS["delay"]}, protocol, broadcast
    )
    assert late.is_empty() == is_reported
    assert (late["sent_ns"] > late["arrived_ns"] + DELAY_NS - MS).all()
    lost, is_drop_reported = relayed_hops(
        {"message": "relayed", "action": "drop"}, protocol, broadcast
    )
    assert lost.is_empty()
    assert is_drop_reported == is_reported


@pytest.mark.parametrize("broadcast", BROADCASTS)
def test_rules_for_relayed_messages_do_what_they_say(broadcast: str) -> None:
    check_relayed("creto", broadcast)


@pytest.mark.slow
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_rules_for_relayed_messages_do_so_in_every_protocol(protocol: str) -> None:
    for broadcast in BROADCASTS:
        check_relayed(protocol, broadcast)


def first_commit_ns(rules: list[Settings], protocol: str, broadcast: str, load: str) -> int:
    """Return when a transaction of the attacker's clients first commits, or the end of the run."""
    sections = under(rules, protocol, broadcast, **LOADS[load])
    probe = Probe(sim.load_scenario(sections), rows=NullRecorder())
    commits_ns = []

    def note(block: Any, now_ns: int) -> None:
        commits_ns.extend(now_ns for ref in block.payload if ref.gateway == ATTACKER)

    probe.world.chain_rows.first_commits.append(note)
    probe.run(lambda _: commits_ns, every_ns=50 * MS)
    return min(commits_ns, default=END_NS)


def check_batches(protocol: str, broadcast: str, load: str, name: str) -> None:
    """The attacker's transactions cannot commit before what it sends or gets for them arrives."""
    rule: Settings = {"message": name} | ({"from": EVERYBODY} if name == "acknowledgement" else {})
    assert first_commit_ns([{"action": "pass"}], protocol, broadcast, load) < 700 * MS
    late = rule | {"action": "delay", "amount": "700 ms"}
    assert first_commit_ns([late], protocol, broadcast, load) > 700 * MS
    assert first_commit_ns([rule | {"action": "drop"}], protocol, broadcast, load) == END_NS


CARRIED = [("batches", "batch"), ("certificates", "batch"), ("certificates", "acknowledgement")]


@pytest.mark.parametrize(("load", "name"), CARRIED)
def test_rules_for_batches_do_what_they_say(load: str, name: str) -> None:
    check_batches("creto", "star", load, name)


@pytest.mark.slow
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_rules_for_batches_do_so_in_every_protocol(protocol: str) -> None:
    # Batches follow a graph of peers, and otherwise go directly.
    for broadcast in ("star", "ring"):
        check_batches(protocol, broadcast, "batches", "batch")


def offered(rules: list[Settings], broadcast: str, kind: str, **more: Any) -> int:
    """Count the messages of a kind that the table `traffic` has for a run of the main protocol."""
    probe = Probe(sim.load_scenario(under(rules, "creto", broadcast, **more))).run()
    rows = probe.tables("traffic").filter(kind=kind, outcome="offered").collect()
    return rows["messages"].sum()


@pytest.mark.parametrize(
    ("broadcast", "load", "ignored", "asking", "answer"),
    [
        ("star", "batches", "batch", "pull", "pulled_batch"),
        ("coded", "clients", "coded_chunk", "repair_request", "repair_request"),
    ],
)
def test_an_attacker_can_drop_its_requests_for_what_it_lacks(
    broadcast: str, load: str, ignored: str, asking: str, answer: str
) -> None:
    """It lacks something because it ignores the messages of one kind from some validators."""
    deaf = {"message": ignored, "action": "drop", "from": {"ids": [0, 2]}}
    mute = {"message": asking, "action": "drop"}
    assert offered([deaf], broadcast, answer, **LOADS[load]) > 0
    assert offered([deaf, mute], broadcast, answer, **LOADS[load]) == 0


def test_a_leader_that_drops_its_chunks_reaches_nobody() -> None:
    run = ObservedRun(under([{"message": "coded_chunk", "action": "drop"}], "creto", "coded"))
    assert run.said("proposal")
    assert not run.heard("proposal")


def test_nobody_else_proposes_a_batch_whose_certificate_is_dropped() -> None:
    def proposers(rule: Settings) -> set[int]:
        run = ObservedRun(under([rule], "creto", "star", **LOADS["certificates"]))
        blocks = {proposed_block(each.message) for each in run.all_said} - {None}
        return {b.proposer for b in blocks if any(ref.gateway == ATTACKER for ref in b.payload)}

    assert proposers({"action": "pass"}) > {ATTACKER}
    assert proposers({"message": "batch_certificate", "action": "drop"}) == {ATTACKER}
