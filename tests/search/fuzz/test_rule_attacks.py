"""The random attacks of rules that the fuzzer draws."""

import pytest

from sim.attacks.message_kinds import kinds_of_protocol
from sim.scenario.model import validate
from sim.search.draws import Rng, milliseconds
from sim.search.fuzz.generate import draw
from sim.search.fuzz.rule_attacks import draw_rule_attack
from sim.search.probe import probe
from sim.world.chance import Chance
from tests.search.fuzz.test_search import SMALL

HEAL_MS = 3_000


def drawn_attacks(count):
    rng = Rng(Chance(1, 0).stream("test"))
    return [draw_rule_attack(rng, [0], [1, 2, 3], HEAL_MS) for _ in range(count)]


def test_drawn_rules_cover_all_actions_kinds_and_selections_of_peers():
    rules = [rule for attack in drawn_attacks(300) for rule in attack["rules"]]
    assert {rule["action"] for rule in rules} == {"drop", "delay", "repeat", "replay"}
    assert {rule.get("message") for rule in rules} >= {None, *kinds_of_protocol(None)}
    for end in ("from", "to"):
        keys = {key for rule in rules for key in rule.get(end, ())}
        assert keys == {"ids", "weight", "distinct", "share", "leader", "others"}


def test_a_drawn_attack_is_valid_and_sends_nothing_after_healing():
    for attack in drawn_attacks(60):
        assert validate(SMALL | {"adversaries": [attack]})[1] == []
        for rule in attack["rules"]:
            lag_ms = milliseconds(rule.get("amount", "0 s")) * rule.get("copies", 1)
            assert milliseconds(attack["end"]) + lag_ms <= HEAL_MS


@pytest.mark.integration
def test_the_fuzzer_draws_such_attacks_and_runs_them():
    scenarios = (draw(3, number) for number in range(60))
    attacked = [each for each in scenarios if "message_rules" in str(each.get("adversaries"))]
    assert len(attacked) >= 3
    without_agents = next(each for each in attacked if "agents" not in each)
    assert probe(without_agents).monitors == ()
