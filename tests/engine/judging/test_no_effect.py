"""An attack or a fault that begins but changes nothing never counts as tested."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import sim
from sim.engine.probe import Probe
from sim.monitor.verdict import Verdict
from tests.attacks.agent_effects import LOOKUPS, MESSAGES, TRANSACTIONS
from tests.attacks.observed import ATTACKER, Settings, attack, network
from tests.engine.worlds import EAST, WEST

OWN = """
from dataclasses import replace

from sim.attacks.base import Alarm, Delayed, ValidatorAttack, own_vote, with_blocks
from sim.faults.base import ValidatorFault
from sim.world.crypto.signer import FORGED


class LateVotes(ValidatorAttack):
    amount_ns: int

    def begin(self, me, now_ns):
        return [Alarm("unused", 1)]

    def change(self, me, effect, now_ns):
        yield Delayed(effect, self.amount_ns) if own_vote(effect, me) else effect


class InPlace(ValidatorAttack):
    def edit(self, me, effects, now_ns):
        effects[:] = [each for each in effects if not own_vote(each, me)]
        return effects


class ForgedBlocks(ValidatorAttack):
    def edit(self, me, effects, now_ns):
        return with_blocks(effects, me, lambda block: replace(block, signature=FORGED))


class Unseen(ValidatorAttack):
    def begin(self, me, now_ns):
        self.has_acted = True
        return []


class Brownout(ValidatorFault):
    times: int

    def switch_node(self, system, node, *, on):
        system.slow(node, 1_000_000 * self.times, on=on)
"""
HELD = [{"safety": "held"}]
LATE_VOTES = {"message": "votes", "action": "delay", "amount": "5 ms"}


def verdict_of(protocol: str = "creto", broadcast: str = "star", **more: Any) -> Verdict:
    sections = network(protocol, broadcast, **({"duration": "500 ms", "expect": HELD} | more))
    return Probe(sim.load_scenario(sections)).run().verdict


def reasons(verdict: Verdict) -> dict[str, str]:
    """Return why each part of a scenario had no effect, and check that the outcome follows."""
    lead = "it had no effect because "
    lines = [line for line in verdict.lines if line.found.startswith(lead)]
    assert verdict.outcome == ("not tested" if lines else "met"), verdict.evidence
    return {line.expectation: line.found.removeprefix(lead) for line in lines}


def fault(kind: str, at_ms: int, until_ms: int | None, node: int = 3, **more: Any) -> Settings:
    until = {} if until_ms is None else {"until": f"{until_ms} ms"}
    return {"kind": kind, "nodes": {"ids": [node]}, "at": f"{at_ms} ms", **until, **more}


@pytest.mark.integration
@pytest.mark.parametrize(
    ("protocol", "stated"),
    [
        ("mysticeti", attack("double_vote")),
        ("mysticeti", attack("withhold", what=["votes"])),
        ("creto", attack("lazy_vote", amount="0 s")),
        ("creto", attack("equivocate", twin_share="30 %")),
        ("creto", attack("hide_certificate")),
        ("creto", attack("false_snapshot")),
        ("creto", attack("stake_grinding")),
        ("creto", attack("censor", validators={"ids": [0]})),
        ("creto", attack("evidence_suppression", protected={"ids": [0]})),
        ("creto", attack("invalid_signature_flood", every="1 s", victims={"ids": [0]})),
        ("pbft", attack("delay_proposals", amount="50 ms") | {"nodes": {"ids": [3]}}),
    ],
    ids=lambda value: value if isinstance(value, str) else value["kind"],
)
def test_an_attack_without_an_occasion_is_not_tested(protocol: str, stated: Settings) -> None:
    verdict = verdict_of(protocol, adversaries=[stated])
    name = f"adversaries.0 ({stated['kind']})"
    assert reasons(verdict) == {name: "it never changed, dropped, delayed or added anything"}
    assert verdict.lines[0].found == f"no invariant was violated, but {name} had no effect"


@pytest.mark.integration
@pytest.mark.parametrize(
    ("kind", "settings", "has_effect"),
    [
        ("LateVotes", {"amount": "0 s"}, False),
        ("LateVotes", {"amount": "1 ms"}, True),
        ("InPlace", {}, True),
        ("ForgedBlocks", {}, True),
        ("Unseen", {}, True),
    ],
)
def test_users_attacks_are_judged_too(
    kind: str, settings: Settings, has_effect: bool, tmp_path: Path
) -> None:
    (tmp_path / "own.py").write_text(OWN, encoding="utf-8")
    stated = attack(f"{tmp_path / 'own.py'}:{kind}", settings=settings)
    assert bool(reasons(verdict_of(adversaries=[stated]))) != has_effect


@pytest.mark.parametrize(("node", "outcome"), [(0, "not tested"), (ATTACKER, "met")])
def test_only_the_primary_of_pbft_can_keep_transactions_out_of_blocks(
    node: int, outcome: str
) -> None:
    rules = [{"action": "drop", "message": "transactions"}]
    stated = attack("message_rules", rules=rules) | {"nodes": {"ids": [node]}}
    assert verdict_of("pbft", adversaries=[stated]).outcome == outcome


@pytest.mark.integration
def test_the_result_of_a_run_shows_the_warnings_of_its_scenario(tmp_path: Path) -> None:
    scenario = network("creto", "star", duration="200 ms", title="A\u00a0title")
    assert "no-break spaces" in " ".join(str(sim.run(scenario, tmp_path, progress=False)).split())


def test_identities_that_never_get_a_seat_have_not_tested_their_silence() -> None:
    nodes = {"stake": "40 %", "identities": 2}
    stated = {"kind": "silent", "nodes": nodes, "when": {"heights": {"from": 1}}}
    verdict = verdict_of(adversaries=[stated], consensus={"epoch_blocks": 1_000})
    assert "its identities had no vote" in reasons(verdict)["adversaries.0 (silent)"]


@pytest.mark.parametrize(("share", "found"), [("0.01 %", ["no write failed"]), ("100 %", [])])
def test_a_failing_disk_is_tested_only_if_a_write_fails(share: str, found: list[str]) -> None:
    verdict = verdict_of(faults=[fault("failing_disk", 100, None, share=share)])
    assert list(reasons(verdict).values()) == found


def test_a_corruption_that_the_run_does_not_wait_for_is_not_tested() -> None:
    stated = attack("adaptive_corruption", budget=1, delay="2 s", mobile=False)
    assert list(reasons(verdict_of(adversaries=[stated]))) == [
        "adversaries.0 (adaptive_corruption)"
    ]


def test_twins_need_an_honest_validator_on_each_side() -> None:
    stated = attack("twins", sides=[{"ids": [1]}, {"ids": [0, 2, 3]}])
    found = reasons(verdict_of(adversaries=[stated]))
    assert found == {"adversaries.0 (twins)": "one of its sides had no honest validator"}


def test_a_double_vote_that_reaches_nobody_is_not_tested() -> None:
    lost = {"kind": "link_loss", "from": {"ids": [1]}, "at": "0 s"}
    found = reasons(verdict_of(adversaries=[attack("double_vote")], faults=[lost]))
    assert "messages from its validators were dropped" in found["adversaries.0 (double_vote)"]


@pytest.mark.integration
def test_a_silence_whose_level_never_comes_is_named() -> None:
    stated = attack("level_then_silence", provokers=1) | {"nodes": {"ids": [1, 2]}}
    expect = [{"metric": "violations", "at_most": 0}]
    verdict = verdict_of(adversaries=[stated], consensus={"epoch_blocks": 1_000}, expect=expect)
    assert "the silence of adversaries.0 (level_then_silence) never" in verdict.lines[1].found


@pytest.mark.integration
def test_an_attack_that_a_defence_repels_is_tested() -> None:
    consensus = {"epoch_blocks": 6, "leader_seed": "vrf", "leader": "weighted"}
    grinders = attack("stake_grinding", tries=2) | {"nodes": {"ids": [0, 1, 2]}}
    slow = attack("adaptive_corruption", budget=1, delay="2 s")
    for stated in (grinders, slow):
        expect = [{"metric": "timeouts", "at_most": 0}]
        verdict = verdict_of(
            adversaries=[stated], consensus=consensus, expect=expect, duration="1.5 s"
        )
        assert not reasons(verdict)


@pytest.mark.integration
@pytest.mark.parametrize(
    "rule",
    [
        LATE_VOTES | {"amount": "0 s"},
        LATE_VOTES | {"action": "replay", "amount": "1 s"},
        LATE_VOTES | {"action": "replay", "amount": "1 s", "from": {"weight": "100 %"}},
    ],
)
def test_a_rule_that_selects_messages_but_changes_none_is_not_tested(rule: Settings) -> None:
    verdict = verdict_of(adversaries=[attack("message_rules", rules=[rule])])
    assert list(reasons(verdict)) == [f"adversaries.0.rules.0 ({rule['action']})"]


@pytest.mark.integration
@pytest.mark.parametrize(("victim", "has_effect"), [(3, True), (0, False)])
def test_a_flood_can_be_withheld_only_from_neighbours(victim: int, has_effect: bool) -> None:
    whom = {"ids": [victim]}
    rule = {"message": "proposals", "action": "drop", "to": whom}
    preset = attack("withhold", what=["proposals"], victims=whom)
    for stated in (attack("message_rules", rules=[rule]), preset):
        assert bool(reasons(verdict_of("creto", "ring", adversaries=[stated]))) != has_effect


@pytest.mark.integration
@pytest.mark.parametrize("expect", [HELD, [{"metric": "timeouts", "at_most": 0}]])
def test_a_rule_without_an_occasion_is_named_if_another_one_acts(expect: list[Settings]) -> None:
    rules = [LATE_VOTES, {"message": "timeouts", "action": "drop"}]
    verdict = verdict_of(adversaries=[attack("message_rules", rules=rules)], expect=expect)
    (remarked,) = verdict.remarked
    assert verdict.outcome == "met"
    assert verdict.lines[remarked].found.endswith("; adversaries.0.rules.1 (drop) never applied")


DOWN = "its validators were already down"
UNCHANGED = "it did not change its validators' state"
LONG_CRASH = fault("crash", 100, 300)
OUTAGE = {"kind": "region_outage", "regions": [EAST], "at": "150 ms"}
"""It strikes only validator 3."""


@pytest.mark.integration
@pytest.mark.parametrize(
    ("faults", "reason"),
    [
        ([LONG_CRASH, OUTAGE | {"until": "200 ms"}], DOWN),
        ([LONG_CRASH, OUTAGE | {"until": "300 ms"}], DOWN),
        ([fault("crash", 100, None), fault("kms_outage", 150, None)], DOWN),
        ([LONG_CRASH, fault("slow_node", 150, 200, factor=2)], DOWN),
        ([LONG_CRASH, fault("slow_node", 150, 400, factor=2)], ""),
        ([LONG_CRASH, OUTAGE], ""),
        ([LONG_CRASH, fault("amnesia_crash", 150, 200)], ""),
        ([fault("crash", 100, None), fault("amnesia_crash", 150, 200)], DOWN),
        ([LONG_CRASH, fault("slow_node", 150, 200, node=2, factor=1)], UNCHANGED),
        ([LONG_CRASH, fault("throttle", 150, 200, node=2, bandwidth_left="100 %")], UNCHANGED),
    ],
)
def test_a_fault_of_validators_needs_one_that_would_run(faults: Any, reason: str) -> None:
    expected = {f"faults.1 ({faults[1]['kind']})": reason} if reason else {}
    validators = {"count": 4, "placement": {WEST: 3, EAST: 1}}
    assert reasons(verdict_of(faults=faults, validators=validators)) == expected


@pytest.mark.integration
@pytest.mark.parametrize("times", [1, 2])
def test_users_faults_are_judged_too(times: int, tmp_path: Path) -> None:
    (tmp_path / "own.py").write_text(OWN, encoding="utf-8")
    stated = fault(f"{tmp_path / 'own.py'}:Brownout", 100, 200, settings={"times": times})
    assert list(reasons(verdict_of(faults=[stated])).values()) == [UNCHANGED] * (times == 1)


@pytest.mark.integration
@pytest.mark.parametrize(
    ("broadcast", "more", "has_effect"),
    [
        ("star", {}, True),
        ("star", {"probability": "1 ppb"}, False),
        ("star", {"kind": "link_delay", "amount": "1 ms", "until": "100001 us"}, False),
        ("ring", {}, True),
        ("ring", {"between": [{"ids": [1]}, {"ids": [0]}]}, False),
    ],
)
def test_a_link_fault_must_meet_a_message(broadcast: str, more: Settings, has_effect: bool) -> None:
    loss = {"kind": "link_loss", "at": "100 ms", "between": [{"ids": [1]}, {"ids": [3]}]}
    verdict = verdict_of("creto", broadcast, faults=[loss | more], clients=None)
    assert list(reasons(verdict).values()) == ([] if has_effect else ["it matched no message"])


DHT = {"directory": {"routing": {"kind": "kademlia", "nodes": {"kind": "agents"}}}}
SPAM = {"kind": "agent_spam", "agents": {"ids": [0]}}
LIAR = {"kind": "lying_host", "lie": "deny"}
ONE_SHARD = {"directory": {"shards": 1}}


@pytest.mark.integration
@pytest.mark.parametrize(
    ("stated", "agents", "reason"),
    [
        (SPAM | {"rate": "0.001 /s"}, {"workload": MESSAGES}, "its agents sent nothing"),
        (SPAM | {"rate": "100 /s"}, {"workload": MESSAGES}, ""),
        (
            {"kind": "lookup_drop", "nodes": {"share": "20 %"}},
            {"workload": TRANSACTIONS, **DHT},
            "nothing was looked up",
        ),
        (
            LIAR | {"hosts": {"ids": [3]}},
            {"workload": LOOKUPS, **ONE_SHARD},
            "its hosts sent no false response",
        ),
        (LIAR | {"hosts": {"ids": [0]}}, {"workload": LOOKUPS, **ONE_SHARD}, ""),
        (
            {"kind": "withhold_batches", "relays": {"ids": [0]}},
            {"workload": MESSAGES, "transaction_relays": {}},
            "no batch was sent",
        ),
    ],
)
def test_an_attack_on_agents_needs_traffic(stated: Settings, agents: Settings, reason: str) -> None:
    agents = {"count": 20, "placement": [WEST], **agents}
    verdict = verdict_of(adversaries=[stated], clients=None, agents=agents)
    assert list(reasons(verdict).values()) == ([reason] if reason else [])
