"""The rules of `lockstep.script`: what they match, what they do, and which are refused."""

import pytest

import sim
from sim.engine.probe import Probe
from sim.engine.validators.script import ScriptRunner, slot_of
from sim.protocol.effects import Broadcast, Send
from sim.protocol.words import Again, Missing, Word
from sim.scenario.sections.script import NEVER, Numbers
from sim.settings.errors import ScenarioErrors
from sim.settings.fields import to_plain
from tests.support.paths import ROOT

BASE = ROOT / "scenarios/flaws/no_attack.yaml"


def scripted(*rules, **changes):
    keys = {"lockstep.script": list(rules), "lockstep.byzantine": [2], "duration": "2 s"}
    return sim.load_scenario(BASE).set(keys | changes).set(expect=[{"safety": "held"}])


@pytest.fixture
def sent(monkeypatch):
    """The (round, sender, receiver, message) of everything that leaves a validator."""
    found, apply = [], ScriptRunner.apply

    def watched(self, number, core, effects):
        out = apply(self, number, core, effects)
        for each in out:
            if isinstance(each, Send | Broadcast):
                targets = [each.to] if isinstance(each, Send) else range(4)
                found.extend((number, core.me, to, each.message) for to in targets if to != core.me)
        return out

    monkeypatch.setattr(ScriptRunner, "apply", watched)
    return found


def first_view(sent, phase):
    words = [each for each in sent if type(each[3]).__name__ == phase and each[3][:2] == (1, 1)]
    return {(by, to): (number, word) for number, by, to, word in words}


@pytest.mark.integration
def test_the_first_matching_rule_decides(sent):
    rules = [
        {"phase": "Proposal", "to": [0], "does": "deliver"},
        {"phase": "Proposal", "height": 1, "to": [1], "does": "delay", "rounds": 2},
        {"phase": "Proposal", "view": 1, "does": "drop"},
    ]
    Probe(scripted(*rules)).run()
    rounds = {link: number for link, (number, _) in first_view(sent, "Proposal").items()}
    assert rounds == {(2, 0): 1, (2, 1): 3}


def test_retransmission_does_not_undo_a_rule(sent):
    rules = [{"phase": "Prepare", "from": [0, 1], "to": [3], "does": "drop"}]
    rules.append({"phase": ["Commit", "ViewChange"], "does": "drop"})
    Probe(scripted(*rules, duration="5 s", **{"lockstep.honest_from": 30})).run()
    asked = [n for n, by, _, each in sent if by == 3 and isinstance(each, Missing)]
    parts = [(n, p) for n, _, to, e in sent if to == 3 and isinstance(e, Again) for p in e.proof]
    repeated = [number for number, part in parts if slot_of(part)[0] == "Prepare"]
    assert min(asked) < 20
    assert min(repeated) >= 30


def test_a_rule_that_delays_all_messages_loses_no_retransmission(sent):
    lost = {"phase": "Proposal", "height": 1, "from": [2], "to": [3], "does": "drop"}
    Probe(scripted(lost, {"does": "delay", "rounds": 1})).run()
    assert any(to == 3 and isinstance(each, Again) for _, _, to, each in sent)


@pytest.mark.integration
def test_a_byzantine_leader_equivocates_and_votes_for_both_blocks(sent):
    rule = {"phase": ["Proposal", "Prepare"], "from": [2], "to": [3], "does": "replace"}
    assert Probe(scripted(rule | {"value": "twin"})).run().verdict.outcome == "met"
    blocks, votes = first_view(sent, "Proposal"), first_view(sent, "Prepare")
    assert blocks[2, 0][1].value == blocks[2, 1][1].value != blocks[2, 3][1].value
    assert [votes[2, to][1].value for to in (0, 3)] == [blocks[2, to][1].value.id for to in (0, 3)]
    assert votes[3, 0][1].value == blocks[2, 3][1].value.id


@pytest.mark.integration
def test_a_further_message_is_sent_once_with_a_certificate_that_the_sender_completes(sent):
    hidden = {"phase": "Prepare", "from": [1], "does": "drop"}
    unsent = {"phase": "Proposal", "view": 1, "height": 1, "to": [1], "does": "drop"}
    claim = {"phase": "ViewChange", "view": 9, "height": 1, "from": [2], "to": [0], "does": "send"}
    claim |= {"round": {"from": 1}, "value": "Prepare certificate of view 1"}
    Probe(scripted(hidden, unsent, claim)).run()
    ((number, word),) = [(n, each) for n, *_, each in sent if getattr(each, "view", 0) == 9]
    assert (number, word.value.signers) == (3, 0b1101)


@pytest.mark.integration
def test_the_verdict_names_rules_that_never_applied():
    never = {"phase": "ViewChange", "view": 7, "does": "drop"}
    unknown = {"phase": "Prepare", "from": [2], "does": "replace", "value": "block of view 7"}
    applied = {"phase": "Commit", "from": [0], "does": "drop"}
    verdict = Probe(scripted(never, unknown, applied)).run().verdict
    assert verdict.remarked == (0,)
    line, *_ = verdict.lines
    assert line.outcome == "met"
    assert (
        line.found
        == "no invariant was violated; lockstep.script.0, lockstep.script.1 never applied"
    )
    assert Probe(scripted(never, unknown)).run().verdict.outcome == "not tested"


@pytest.mark.integration
def test_the_verdict_names_only_the_first_of_many_such_rules():
    rules = [{"view": 900 + number, "does": "drop"} for number in range(40)]
    line, *_ = Probe(scripted({"phase": "Commit", "does": "deliver"}, *rules)).run().verdict.lines
    assert line.found.endswith("lockstep.script.6 and 34 more never applied")


@pytest.mark.integration
def test_the_main_protocol_loses_its_proposals():
    main = {"protocol": {"kind": "creto"}, "lockstep.leaders": None}
    rule = {"phase": "Proposal", "does": "drop"}
    assert Probe(scripted(**main)).run().world.chain_rows.height > 0
    assert Probe(scripted(rule, **main)).run().world.chain_rows.height == 0


def test_a_script_is_written_back_as_it_was_read():
    rule = {"phase": ["Prepare", "Commit"], "view": {"from": 2, "to": 9, "every": 3}}
    rule |= {"height": [1, 2], "round": 4, "from": [2], "does": "replace", "value": "nil"}
    assert to_plain(scripted(rule))["lockstep"]["script"] == [rule]
    numbers = Numbers((), 2, 9, 3)
    assert [each for each in range(12) if each in numbers] == [2, 5, 8]
    assert [numbers.after(each) for each in (0, 2, 7, 8)] == [2, 5, 8, NEVER]


LIE = {"phase": "Prepare", "from": [2], "does": "replace", "value": "nil"}


@pytest.mark.parametrize(
    ("rule", "error"),
    [
        ({"phase": "Prepar", "does": "drop"}, "did you mean `Prepare`"),
        ({"to": [4], "does": "drop"}, "expected validators from 0 to 3"),
        ({"view": {"from": 3, "to": 2}, "does": "drop"}, "`to` at least `from`"),
        ({"does": "delay"}, "requires `rounds`"),
        ({"does": "drop", "value": "nil"}, "requires `does: replace`"),
        (LIE | {"from": [1]}, "listed in `lockstep.byzantine`"),
        (LIE | {"value": "the block"}, "`block of view 1`"),
        (LIE | {"value": [1, "nil"]}, "`Prepare` must contain bytes"),
        (LIE | {"phase": "ViewChange"}, "`ViewChange` must contain Certificate"),
        (LIE | {"does": "send"}, "`send` requires a `view`"),
    ],
)
def test_a_wrong_rule_is_refused(rule, error):
    with pytest.raises(ScenarioErrors, match=error):
        scripted(rule)


@pytest.mark.integration
def test_a_scripted_validator_sends_only_its_numbered_blocks_and_certificates(sent):
    rule = {"view": 1, "height": 1, "from": [2], "does": "send"}
    proposal = rule | {"phase": "Proposal", "round": 1}
    certificate = "Prepare certificate of view 1 for block 1"
    rules = [
        proposal | {"to": [0, 1], "value": "new block 1 on genesis"},
        proposal | {"to": [3], "value": "new block 2 on genesis"},
        rule | {"phase": "Commit", "round": 3, "value": "block 1", "proof": [certificate]},
    ]
    deeds = [{"round": 1, "node": 2, "does": "scripted"}]
    Probe(scripted(*rules, **{"lockstep.deeds": deeds})).run()
    blocks = {to: word.value for (_, to), (_, word) in first_view(sent, "Proposal").items()}
    assert blocks[0] == blocks[1] != blocks[3]
    (shown,) = first_view(sent, "Commit")[2, 3][1].proof
    assert (shown.value, shown.signers) == (blocks[0].id, 0b0111)
    assert len([each for each in sent if each[1] == 2 and isinstance(each[3], Word)]) == 3 + 3


def test_batches_need_a_gateway_that_exists_and_a_byzantine_one_to_withhold_them():
    batches = [{"round": 1, "gateway": 4}, {"round": 1, "gateway": 0, "withheld": True}]
    with pytest.raises(ScenarioErrors, match=r"(?s)from 0 to 3.*gateway in `lockstep.byzantine`"):
        scripted(**{"lockstep.batches": batches})
