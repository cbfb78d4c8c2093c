"""Limits are read as users write them, and one rule judges every figure by them."""

import pytest

from sim.answers.errors import Unworkable
from sim.cli import targets as command
from sim.experiments.scorecard.answer import margin_text, verdict_text
from sim.experiments.scorecard.catalogue import TARGETS, limits_of
from sim.experiments.scorecard.verdicts import Figure, judge

MS = 1_000_000
MINUTE = 60_000 * MS


def test_the_limits_are_those_of_the_document():
    limits = limits_of()
    assert {key: limits.by_key[key] for key, each in TARGETS.items() if limits.counts(each)} == {
        "agents": 1_000_000,
        "agent_query": 10 * MS,
        "recovery_time": 30 * MINUTE,
        "recovery_point": 15 * MINUTE,
        "vote_weights": MS,
        "aggregation": 10 * MS,
        "fork_detection": 5_000 * MS,
        "compliance_query": 100 * MS,
    }
    assert limits.validators == 150


def test_a_users_limit_replaces_the_documents_and_makes_a_further_target_count():
    stated = {"agents": "50k", "validators": 20, "consensus_round": "2s", "aggregation": "OFF"}
    limits = limits_of(stated)
    assert (limits.by_key["agents"], limits.validators) == (50_000, 20)
    assert limits.by_key["consensus_round"] == 2_000 * MS
    assert limits.counts(TARGETS["consensus_round"])
    assert not limits.counts(TARGETS["message_routing"])
    assert "aggregation" not in limits.by_key


def test_all_wrong_limits_are_named_at_once():
    with pytest.raises(Unworkable) as refused:
        limits_of({"recovery_tim": "5 min", "agent_query": "10", "agents": "0"})
    first, second, third = refused.value.args
    assert "did you mean `recovery_time`?" in first
    assert "`agent_query`" in second
    assert "unit" in second
    assert third == "limit `agents`: must be greater than zero"
    with pytest.raises(Unworkable, match="all targets are disabled"):
        limits_of(dict.fromkeys(TARGETS, "off"))


def test_the_help_names_every_limit():
    text = command._Limits.__metadata__[0].help
    assert all(key in text for key in (*TARGETS, "validators"))


def query(**fields):
    return judge(Figure(key="agent_query", part="", **fields), limits_of())


@pytest.mark.parametrize(
    ("fields", "verdict", "margin"),
    [
        ({"value": 4 * MS}, "yes", "2.5x under"),
        ({"value": 77 * MS}, "no", "7.7x over"),
        ({"value": 10_300_000}, "no", "1.03x over"),
        ({"value": 9 * MS, "bounds": (8 * MS, 11 * MS)}, "unclear", "-"),
        ({"value": 11 * MS, "bounds": (9 * MS, 12 * MS)}, "unclear", "-"),
        ({"value": 4 * MS, "doubt": "short"}, "unclear", "-"),
        ({"value": 40 * MS, "doubt": "short"}, "no", "4x over"),
        ({"value": 4 * MS, "failure": "lookups fail"}, "no", "-"),
        ({"value": 4 * MS, "agents": 999_999}, "unclear", "-"),
        ({"value": 40 * MS, "agents": 400}, "no", "4x over"),
        ({"value": 40 * MS, "light_ns": 11 * MS}, "impossible", "4x over"),
        ({"value": 40 * MS, "light_ns": 9 * MS}, "no", "4x over"),
        ({"value": 4 * MS, "bounds": (4 * MS, float("inf"))}, "unclear", "-"),
        ({"value": None}, "unclear", "-"),
    ],
)
def test_a_figure_is_judged_by_its_whole_range(fields, verdict, margin):
    row = query(**fields)
    assert verdict_text(row.verdict, is_impossible=row.is_impossible) == verdict
    assert margin_text(row.target, row.margin) == margin


@pytest.mark.parametrize(
    ("key", "validators", "verdict"),
    [
        ("agents", 100, "met"),
        ("agents", 151, "open"),
        ("consensus_round", 149, "open"),
        ("consensus_round", 200, "met"),
    ],
)
def test_an_easier_number_of_validators_meets_no_target(key, validators, verdict):
    row = judge(Figure(key=key, part="", value=1_000_000, validators=validators), limits_of())
    assert row.verdict == verdict
    assert (f"--limit validators={validators}" in row.reason) == (verdict == "open")
