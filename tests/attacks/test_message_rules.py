"""The attack made of rules: what each condition and action does, on every kind of traffic."""

from __future__ import annotations

from collections import Counter
from typing import Any

import polars as pl
import pytest

import sim
from sim.attacks.base import Alarm, Delayed, Postponed
from sim.engine.probe import Probe
from sim.protocol.effects import Broadcast, Committed, Send
from sim.protocol.events import MessageReceived
from sim.protocol.messages import Proposal, TimeoutMessage, VoteMessage
from sim.protocol.types import Timeout
from tests.attacks.test_edits import ASK, ME, PARENT, TIMER, VOTE, block, joined, receivers
from tests.engine.worlds import MS, SECOND, WEST

ALL = {"weight": "100 %"}
NET = {
    "duration": "2 s",
    "network": {"delays": {"kind": "constant", "delay": "20 ms"}, "loss": "0 %"},
    "signatures": {"kind": "ed25519"},
    "validators": {"count": 4, "placement": [WEST]},
    "consensus": {"timer_base": "300 ms"},
    "clients": {"rate": "100 /s"},
}
BATCHED = {"clients": {"rate": "100 /s", "batches": {"size": "2 KiB"}}}
LOAD = {"transactions": {"arrivals": {"kind": "poisson", "rate": "2 /s"}}}
AGENTS = {"clients": None, "agents": {"count": 20, "placement": [WEST], "workload": LOAD}}
MANY_AGENTS = AGENTS | {"agents": AGENTS["agents"] | {"count": 100}}
PASS = {"action": "pass"}


def stated(*rules: dict[str, Any], nodes: Any = (0,), attack: Any = None, **more: Any) -> Any:
    own = {"kind": "message_rules", "nodes": {"ids": list(nodes)}, "rules": list(rules)}
    parts = {**NET, "further_runs": False, **more, "adversaries": [own | (attack or {})]}
    return sim.load_scenario({key: value for key, value in parts.items() if value is not None})


def run(*rules: dict[str, Any], **more: Any) -> Probe:
    return Probe(stated(*rules, **more)).run()


def wait_ns(probe: Probe) -> int:
    return probe.metrics["mean_honest_wait_ns"]


def sent(probe: Probe, kind: str) -> int:
    rows = probe.tables("traffic").filter(pl.col("kind") == kind, pl.col("outcome") == "offered")
    return rows.select(pl.col("messages").sum()).collect().item()


def attack_of(*rules: dict[str, Any], members: tuple[int, ...] = (ME,)) -> Any:
    """Return an attack among seven equal validators, of which validator v leads view v."""
    (attack,) = stated(*rules, validators={"count": 7}).adversaries
    joined(attack, *members, leader=lambda view: view % 7)
    attack.coalition.weights = (1,) * 7
    attack.coalition.timer_ns = SECOND
    attack.prepare()
    return attack


def replays(attack: Any, alarm: Alarm, now_ns: int = 0) -> list[tuple[int, Any]]:
    """Return what an alarm and those that follow it send, each with its time."""
    now_ns += alarm.delay_ns
    found = []
    for effect in attack.on_alarm(ME, alarm.token, now_ns):
        is_alarm = isinstance(effect, Alarm)
        found += replays(attack, effect, now_ns) if is_alarm else [(now_ns, effect)]
    return found


def test_the_first_rule_that_applies_decides_and_attackers_are_spared() -> None:
    attack = attack_of(
        {"message": "proposal", "action": "pass", "to": {"ids": [0]}},
        {"message": "proposals", "action": "delay", "amount": "5 ms", "to": {"weight": "45 %"}},
        {"action": "drop"},
        members=(ME, 6),
    )
    proposal = Proposal(block())
    out = attack.edit(ME, [Send(ME, proposal), Broadcast(proposal), ASK, TIMER], 0)
    assert receivers(out, Proposal) == [0, ME, 6]
    late = [each for each in out if isinstance(each, Delayed)]
    assert sorted(late) == [Delayed(Send(to, proposal), 5 * MS) for to in (1, 3)]
    assert TIMER in out
    assert ASK not in out


def test_a_broadcast_stays_whole_if_all_peers_fare_alike() -> None:
    said = Broadcast(Proposal(block()))
    assert attack_of({"action": "repeat", "copies": 2}).edit(ME, [said], 0) == [said] * 3
    attack = attack_of({"action": "replay", "amount": "1 ms", "copies": 2})
    first, alarm = attack.edit(ME, [said], 0)
    assert first == said
    assert replays(attack, alarm) == [(MS, said), (2 * MS, said)]


def test_distinct_sets_follow_one_another() -> None:
    third = {"weight": "30 %", "distinct": True, "others": True}
    attack = attack_of({"action": "drop", "to": third}, members=(ME, 6))
    said = [Broadcast(Proposal(block()))]
    assert receivers(attack.edit(ME, said, 0), Proposal) == [0, 1, 6]
    assert receivers(attack.edit(6, said, 0), Proposal) == [ME, 3, 4]


def test_roles_and_leaders_go_by_the_view_of_the_message() -> None:
    def passes(rule: dict[str, Any]) -> list[int]:
        votes = [Send(5, VoteMessage(VOTE._replace(view=view))) for view in range(1, 6)]
        out = attack_of({"action": "drop", **rule}).edit(ME, votes, 0)
        return [each.message.vote.view for each in out]

    assert passes({"role": "leader"}) == [1, 3, 4, 5]
    assert passes({"role": "next_leader"}) == [2, 3, 4, 5]
    assert passes({"role": "follower"}) == [2]
    assert passes({"to": {"leader": "next"}}) == [1, 2, 3, 5]
    assert passes({"to": {"leader": "current", "others": True}}) == [5]


def test_a_stall_begins_half_a_timer_after_the_last_commit() -> None:
    attack = attack_of({"action": "drop", "phase": "stall"})
    vote = Send(5, VoteMessage(VOTE))
    attack.edit(ME, [Committed(PARENT, 1, 1, 1, b"")], SECOND)
    assert attack.edit(ME, [vote], 1_499 * MS) == [vote]
    assert attack.edit(ME, [vote], 1_500 * MS) == []


def test_a_rule_applies_once_for_each_peer_until_the_next_commit() -> None:
    attack = attack_of({"action": "drop", "once": True})
    votes = [Send(to, VoteMessage(VOTE)) for to in (4, 5)]
    assert attack.edit(ME, votes * 2, 0) == votes
    assert attack.edit(ME, votes, MS) == votes
    attack.edit(ME, [Committed(PARENT, 1, 1, 1, b"")], SECOND)
    assert attack.edit(ME, votes, SECOND) == []
    with pytest.raises(ValueError, match="only to protocol messages"):
        stated({"action": "drop", "message": "batch", "once": True}, **BATCHED)


def test_replays_end_with_their_phase_and_do_not_resume_in_the_next_stall() -> None:
    attack = attack_of({"action": "replay", "amount": "1 s", "copies": 3, "phase": "stall"})
    _, alarm = attack.edit(ME, [Send(5, VoteMessage(VOTE))], SECOND)
    assert len(replays(attack, alarm, SECOND)) == 3
    attack.edit(ME, [Committed(PARENT, 1, 1, 1, b"")], 5 * SECOND)
    assert replays(attack, alarm, 5 * SECOND) == []


def test_a_probability_is_drawn_for_each_message() -> None:
    attack = attack_of({"action": "drop", "probability": "25 %"})
    assert 700 < len(attack.edit(ME, [Send(5, VoteMessage(VOTE))] * 1_000, 0)) < 800


def test_the_message_of_another_is_replayed_to_chosen_peers() -> None:
    rule = {"message": "timeout", "action": "replay", "amount": "1 s", "from": {"ids": [0]}}
    attack = attack_of(rule | {"to": {"ids": [3, 4]}})
    theirs = TimeoutMessage(Timeout(1, 4, 3, PARENT, 0))
    event = MessageReceived(0, theirs)
    handed_on, alarm = attack.receive(ME, event, 0)
    assert handed_on == Alarm(Postponed(event), 0)
    assert replays(attack, alarm) == [(SECOND, Send(to, theirs)) for to in (3, 4)]
    assert attack.receive(ME, MessageReceived(1, theirs), 0) is None


@pytest.mark.integration
@pytest.mark.parametrize("protocol", ["creto", "hotstuff"])
def test_replayed_messages_verify_and_convict_nobody(protocol: str) -> None:
    replay = {"action": "replay", "amount": "100 ms"}
    more = {"protocol": {"kind": protocol}}
    probe = run(replay, replay | {"from": ALL}, further_runs=True, **more)
    assert sent(probe, "proposal") > 1.5 * sent(run(PASS, **more), "proposal")
    assert "invalid_signature" not in probe.tables("rejections").collect()["reason"]
    assert (probe.verdict.outcome, probe.metrics["offenders_accused"]) == ("met", 0)


@pytest.mark.integration
def test_a_message_that_is_held_at_the_end_of_the_attack_still_arrives() -> None:
    late = {"action": "delay", "amount": "100 ms", "from": ALL}
    probe = run(late, nodes=(0, 1), attack={"start": "500 ms", "end": "590 ms"})
    assert probe.metrics["timeouts"] == 0
    assert wait_ns(probe) > wait_ns(run(PASS, nodes=(0, 1)))


@pytest.mark.fixed_leaders
@pytest.mark.integration
@pytest.mark.parametrize("load", [BATCHED, MANY_AGENTS], ids=["clients", "agents"])
def test_late_batches_hold_up_the_voters_that_lack_them(load: dict[str, Any]) -> None:
    late = {"message": "batch", "action": "delay", "amount": "200 ms", "to": {"weight": "50 %"}}
    # For agents, the ratio has a mean of 1.38 and a standard deviation of 0.08 over seeds.
    baseline_ns = wait_ns(run(PASS, **load))
    assert wait_ns(run(late, **load)) > 1.1 * baseline_ns
    assert wait_ns(run(late, attack={"when": {"probability": "0 %"}}, **load)) == baseline_ns


@pytest.mark.integration
def test_pulls_and_acknowledgements_pass_the_rules() -> None:
    withheld = {"message": "batch", "action": "drop", "to": {"ids": [1]}}
    assert sent(run(withheld, **BATCHED), "pulled_batch") > 0
    deaf = {"message": "pull", "action": "drop", "from": ALL}
    assert sent(run(withheld, deaf, nodes=(0, 2, 3), **BATCHED), "pulled_batch") == 0
    batches = {"size": "2 KiB", "acknowledged": True}
    more = {"protocol": {"kind": "tusk"}, "clients": {"rate": "100 /s", "batches": batches}}
    late = {"message": "acknowledgement", "action": "delay", "amount": "400 ms"}
    waits = [wait_ns(run(rule, nodes=(0, 1), **more)) for rule in (PASS, late)]
    assert waits[1] > waits[0] + 200 * MS


@pytest.mark.integration
def test_relayed_proposals_pass_the_rules() -> None:
    consensus = {"timer_base": "1 s", "dissemination": {"kind": "tree", "fanout": 2}}
    more = {"consensus": consensus, "validators": {"count": 7}, "nodes": (0, 1, 2)}
    calm = run(PASS, **more)
    late = run({"message": "relayed", "action": "delay", "amount": "200 ms"}, **more)
    assert (late.metrics["timeouts"], late.violations) == (0, ())
    assert late.metrics["blocks_committed"] < 0.7 * calm.metrics["blocks_committed"]
    lost = run({"message": "relayed", "action": "drop"}, **more)
    assert lost.metrics["blocks_committed"] < late.metrics["blocks_committed"]


def test_a_leader_that_drops_transactions_proposes_empty_blocks() -> None:
    blocks = run({"message": "transactions", "action": "drop"}).tables("blocks").collect()
    held = Counter(blocks.filter(pl.col("transactions") > 0)["proposer"])
    assert 0 in blocks["proposer"]
    assert sorted(held) == [1, 2, 3]


@pytest.mark.integration
@pytest.mark.parametrize(
    ("preset", "rule", "spare"),
    [
        ({"kind": "silent"}, {"message": "consensus", "action": "drop"}, "nobody"),
        (
            {"kind": "withhold", "what": ["proposals"], "victims": {"ids": [1]}},
            {"message": "proposals", "action": "drop", "to": {"ids": [1]}},
            "itself",
        ),
        (
            {"kind": "selective_send", "reach": "70 %"},
            {"message": "consensus", "action": "drop", "to": {"share": "70 %", "others": True}},
            "attackers",
        ),
        (
            {"kind": "lazy_vote", "amount": "50 ms"},
            {"message": "ballots", "action": "delay", "amount": "50 ms"},
            "nobody",
        ),
    ],
)
def test_a_preset_is_its_rule(preset: dict[str, Any], rule: dict[str, Any], spare: str) -> None:
    shipped = Probe(sim.load_scenario({**NET, "adversaries": [preset | {"nodes": {"ids": [0]}}]}))
    ours = run(rule, attack={"spare": spare})
    assert shipped.run().table_digests["blocks"] == ours.table_digests["blocks"]


@pytest.mark.integration
def test_the_wait_counts_only_honest_gateways_and_those_that_still_wait() -> None:
    calm = run(PASS)
    assert wait_ns(calm) == pytest.approx(calm.metrics["commit_latency_p50_ns"], rel=0.1)
    halted = run({"action": "drop"}, nodes=(0, 1))
    assert wait_ns(halted) == pytest.approx(SECOND, rel=0.03)
    assert halted.metrics["halted_since_ns"] == 0


@pytest.mark.parametrize("seed", range(1, 5))
def test_the_first_leader_can_be_chosen_under_any_seed(seed: int) -> None:
    consensus = {"timer_base": "300 ms", "first_leader": {"ids": [2]}}
    probe = run(PASS, protocol={"kind": "pbft"}, consensus=consensus, seed=seed, duration="300 ms")
    assert set(probe.tables("blocks").collect()["proposer"]) == {2}


def test_all_wrong_rules_are_reported_at_once() -> None:
    wrong = {
        "`delay` requires a duration": {"action": "delay"},
        "`drop` makes no copies": {"action": "drop", "copies": 2},
        "did you mean `vote`": {"action": "drop", "message": "voet"},
        "batches are not sent separately": {"action": "drop", "message": "batch"},
        "`star` has no relays": {"action": "drop", "message": "relayed"},
        "remove `from` or `to`": {"action": "drop", "from": ALL, "to": ALL},
        "only to sent": {"action": "repeat", "from": ALL},
        "no validator 9": {"action": "drop", "to": {"ids": [9]}},
    }
    with pytest.raises(sim.ScenarioErrors) as caught:
        stated(*wrong.values())
    for text in wrong:
        assert text in str(caught.value)
    with pytest.raises(sim.ScenarioErrors, match="no validator 9"):
        stated(PASS, protocol={"kind": "pbft"}, consensus={"first_leader": {"ids": [9]}})
    with pytest.raises(sim.ScenarioErrors, match="rotates its leader in every view"):
        stated(PASS, consensus={"first_leader": {"ids": [0]}})


def test_a_rule_for_transaction_relays_is_directed_to_batch() -> None:
    agents = {"count": 10, "placement": [WEST], "transaction_relays": {}}
    with pytest.raises(sim.ScenarioErrors, match=r"use `batch` for `agents\.transaction_relays`"):
        stated({"action": "drop", "message": "relayed"}, agents=agents)


LATE = {"action": "delay", "amount": "1 ms", "message": "proposals"}
NO_VOTES = {"action": "drop", "message": "votes"}


@pytest.mark.integration
@pytest.mark.parametrize(
    ("rules", "protocol", "idle"),
    [
        ([NO_VOTES], "mysticeti", [0]),
        ([LATE, NO_VOTES], "mysticeti", [1]),
        ([{"action": "drop", "to": {"share": "10 %"}}], "creto", [0]),
        ([{"action": "drop", "message": "timeouts"}], "creto", [0]),
        ([LATE, {"action": "drop", "message": "timeouts"}], "creto", []),
        ([PASS], "creto", []),
    ],
)
def test_rules_that_select_nothing_leave_a_run_not_tested(rules, protocol, idle) -> None:
    verdict = run(
        *rules, protocol={"kind": protocol}, duration="1 s", waive=["chain", "load", "service"]
    ).verdict
    named = [line.expectation for line in verdict.lines if "never matched" in line.found]
    assert named == [f"adversaries.0.rules.{index} (drop)" for index in idle]
    assert verdict.outcome == ("not tested" if idle else "met")
