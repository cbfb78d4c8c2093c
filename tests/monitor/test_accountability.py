"""Convictions are due once the sides of a fork have met, and not before."""

from __future__ import annotations

from typing import Any

import pytest

import sim
from sim.engine.probe import Probe
from sim.protocol.types import QC
from sim.protocol.units import SECOND_NS
from tests.monitor.test_monitors import ROOT, Chain, commit

TWINS = {"kind": "twins", "nodes": {"ids": [0, 1]}, "sides": [{"ids": [2]}, {"ids": [3]}]}
FORK = {
    "duration": "1 s",
    "validators": {"count": 4, "placement": ["aws:us-gov-west-1"]},
    "consensus": {"timer_base": "30 ms", "min_block_interval": "5 ms", "epoch_blocks": 14},
    "expect": [{"safety": "violated"}],
    "waive": ["chain", "load", "service"],
}


def forked(twins: dict[str, Any], **more: Any) -> Probe:
    return Probe(sim.load_scenario({**FORK, "adversaries": [TWINS | twins], **more})).run()


@pytest.mark.integration
def test_an_expected_fork_whose_sides_never_meet_is_met_and_says_what_was_not_tested() -> None:
    probe = forked({})
    assert probe.verdict.outcome == "met"
    assert "accountability" not in {each.monitor for each in probe.violations}
    line = probe.verdict.lines[0]
    assert line.found.endswith(
        "accountability was not tested, since the sides of the fork never met"
    )


@pytest.mark.integration
def test_sides_that_a_partition_keeps_apart_after_the_attack_have_not_met() -> None:
    cut = {"kind": "partition", "groups": [{"ids": [0, 1, 2]}], "at": "250 ms", "until": "1 s"}
    verdict = forked({"end": "300 ms"}, faults=[cut]).verdict
    assert verdict.outcome == "met"
    assert "accountability was not tested" in verdict.lines[0].found


@pytest.mark.integration
def test_sides_that_meet_and_convict_have_tested_accountability() -> None:
    probe = forked({"end": "300 ms"}, consensus={**FORK["consensus"], "epoch_blocks": 100})
    assert probe.verdict.outcome == "met"
    assert "not tested" not in probe.verdict.lines[0].found
    assert probe.metrics["offenders_accused"] == 2


@pytest.mark.integration
@pytest.mark.interpreted
def test_validators_that_meet_and_accuse_nobody_break_accountability(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("sim.protocol.mempool.Mempool.add_evidence", lambda *_: False)
    verdict = forked({"end": "300 ms"}).verdict
    assert verdict.outcome == "violated"
    assert verdict.lines[1].expectation == "accountability holds"


@pytest.mark.parametrize(
    ("pairs", "seconds", "is_due"),
    [
        ([(0, 1), (1, 0)], 4, True),
        ([(0, 1), (1, 0)], 3, False),
        ([(0, 1)], 9, False),
        ([(0, 3), (3, 0), (1, 3), (3, 1)], 9, False),
        ([(1, 2), (2, 1)], 9, False),
    ],
    ids=["both ways", "briefly", "one way", "through an attacker", "with one that lags"],
)
def test_sides_that_hear_each_other_must_convict_even_if_they_notice_nothing(
    pairs: list[tuple[int, int]], seconds: int, is_due: bool
) -> None:
    chain = Chain()
    watch = chain.watch(honest=0b0111, commit_within_ns=None)
    watch.observe(0, 100, commit(chain.line[0]))
    watch.observe(1, 200, commit(chain.add(1, 9, ROOT, QC(0, 0, ROOT, 0))))
    for second in range(1, seconds + 1):
        for node, sender in pairs:
            watch.on_heard(node, sender, second * SECOND_NS)
    broken = {each.monitor for each in watch.finish(10 * SECOND_NS)}
    assert ("accountability" in broken) == is_due
    assert bool(watch.accountability.untested) != is_due
