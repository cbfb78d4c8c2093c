"""A finality fork breaks safety wherever it shows, and nothing else does.

It may show in commits alone, in what validators hold final, in what one comes back with, or in what
a single one reports.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import polars as pl
import pytest

from sim.monitor import base, branches, safety
from sim.monitor.base import MonitorContext, Violation
from sim.monitor.monitors import Monitors
from sim.monitor.verdict import VerdictLine, judge
from sim.protocol.chain import Chain as FinalChain
from sim.protocol.effects import Committed, Forked
from sim.protocol.gate import Gate, VerifiedQC, VerifiedTC
from sim.protocol.types import QC
from sim.scenario.sections.checks import Safety
from tests.engine.worlds import SECOND, crash, ran, world
from tests.monitor.test_monitors import ROOT, Chain, commit
from tests.protocol.harness import MS, Network
from tests.protocol.test_validator_safety import split_brain

LEFT, RIGHT = 2, 3
"""The honest validators of two histories, which 0 and 1 have signed both."""


@pytest.fixture(scope="module")
def split() -> tuple[Network, Network, Network]:
    """Both sides of a network whose hostile half decided twice; then, all whole again."""
    left, right, healed = split_brain(guilty=2, honest=1)
    assert left.chains[LEFT][0].block != right.chains[RIGHT][0].block
    return left, right, healed


def chain_of(side: Network, node: int) -> FinalChain:
    return side.validators[node].chain


def watching(*honest: int) -> Monitors:
    return Monitors(MonitorContext(honest=sum(1 << node for node in honest), validators=4))


def safety_line(found: tuple[Violation, ...]) -> VerdictLine:
    verdict = judge([Safety(safety="held")], violations=found, metrics={}, levels=(), complete=True)
    assert verdict.exit_code == (0 if verdict.lines[0].outcome == "met" else 1)
    return verdict.lines[0]


def test_in_commits_however_old(monkeypatch: pytest.MonkeyPatch) -> None:
    """One that has lost its memory is told another past, which ends before what is remembered."""
    for module in (base, safety):
        monkeypatch.setattr(module, "KEEP", 8)
    chain = Chain(40)
    rival = chain.add(1, 9, ROOT, QC(0, 0, ROOT, 0))
    watch = chain.watch(block_of=None, epoch_of=None, commit_within_ns=None)
    for block in chain.line:
        watch.observe(0, block.height, commit(block))
    watch.on_restart(1, amnesia=True)
    watch.observe(1, 50, commit(rival))
    (found,) = watch.finish(60)
    assert (found.monitor, found.node) == ("agreement", 1)
    assert (found.window_from_ns, found.time_ns) == (1, 50)
    assert (found.proof["height"], found.proof["other_validator"]) == (1, 0)
    assert safety_line((found,)).outcome == "violated"


@pytest.mark.interpreted
def test_in_what_is_held_final_when_the_run_ends(
    split: tuple[Network, Network, Network], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Nobody has shown a commit, and the chains are too far apart for the comparison in between."""
    monkeypatch.setattr(branches, "NEAR", 0)
    left, right, _ = split
    chains = {LEFT: chain_of(left, LEFT), RIGHT: chain_of(right, RIGHT)}
    heights = [chain.tree.final.height for chain in chains.values()]
    if heights[0] == heights[1]:
        monkeypatch.setattr(branches, "NEAR", -1)
    watch = watching(LEFT, RIGHT)
    watch.each_second(SECOND, chains)
    found = watch.finish(SECOND)
    assert [violation.monitor for violation in found] == ["agreement"]
    assert found[0].proof["height"] == 1
    assert safety_line(found).outcome == "violated"


def test_a_conflict_that_only_the_comparison_in_between_has_seen() -> None:
    """It is one of safety, and the verdict says so in the line of safety."""
    noticed = Violation("conflict_noticed", 5, -1, {"height": 7}, 0, 5)
    assert safety_line((noticed,)).outcome == "violated"


def test_in_what_one_comes_back_with(split: tuple[Network, Network, Network]) -> None:
    left, right, _ = split
    watch = watching(LEFT, RIGHT)
    for seen in left.chains[LEFT]:
        watch.observe(LEFT, 5, seen)
    watch.on_restart(LEFT)
    watch.on_held(LEFT, 6, chain_of(left, LEFT))
    assert watch.finish(7) == ()
    watch.on_restart(RIGHT, amnesia=True)
    watch.on_held(RIGHT, 8, chain_of(right, RIGHT))
    (found,) = watch.finish(9)
    assert (found.monitor, found.node, found.time_ns) == ("agreement", RIGHT, 8)
    assert (found.proof["height"], found.window_from_ns) == (1, 5)
    assert found.proof["block"] == right.chains[RIGHT][0].block.hex()
    assert safety_line((found,)).outcome == "violated"


def test_in_what_a_single_one_reports() -> None:
    """All other validators are hostile: what the honest one commits never conflicts."""
    left, _, healed = split_brain(guilty=2, honest=1)
    healed.nudge().run(healed.now_ns + 10_000 * MS)
    watch = watching(LEFT)
    for now_ns, node, effect in (*left.log, *healed.log):
        if isinstance(effect, (Committed, Forked)):
            watch.observe(node, now_ns, effect)
    (found,) = watch.finish(healed.now_ns)
    fork = next(seen for seen in healed.seen(Forked, LEFT) if seen.kind == "finality")
    assert (found.monitor, found.node) == ("agreement", LEFT)
    assert {found.proof["block"], found.proof["other_block"]} == {b.hex() for b in fork.branches}
    assert found.window_from_ns < found.time_ns
    assert safety_line((found,)).outcome == "violated"


@pytest.mark.integration
@pytest.mark.interpreted
def test_in_a_run_whose_validators_believe_forged_certificates(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """All commit one chain, then see another one as final: the verdict names the fork first."""
    monkeypatch.setattr(Gate, "certificate", lambda self, qc: VerifiedQC(qc))
    monkeypatch.setattr(Gate, "timeout_certificate", lambda self, tc: VerifiedTC(tc))
    done = ran(
        tmp_path,
        seed=3,
        validators={"count": 7},
        consensus={"epoch_blocks": 1000},
        adversaries=[{"kind": "forge_certificate", "nodes": {"ids": [0, 1]}}],
    )
    commits = done.frame("blocks").filter(pl.col("status") == "committed")
    assert commits["height"].is_unique().all()
    assert done.rows("forks", kind="finality")
    assert done.rows("violations", monitor="agreement")
    assert done.evidence.startswith("violated: safety held: agreement violated at ")
    assert done.judgement.exit_code == 1


@pytest.mark.parametrize("kind", ["view_change", "partition", "amnesia", "equivocation"])
def test_forks_that_are_not_final_break_nothing(kind: str) -> None:
    watch = watching(0, 1, 2, 3)
    watch.observe(0, 5, Forked(kind, ROOT, (b"\x01" * 32, b"\x02" * 32)))
    assert watch.finish(6) == ()


def test_what_an_adversary_holds_or_reports_breaks_nothing(
    split: tuple[Network, Network, Network],
) -> None:
    left, right, _ = split
    watch = watching(LEFT)
    watch.observe(RIGHT, 5, Forked("finality", ROOT, (b"\x01" * 32, b"\x02" * 32)))
    watch.on_held(RIGHT, 5, chain_of(right, RIGHT))
    watch.each_second(6, {LEFT: chain_of(left, LEFT), RIGHT: chain_of(right, RIGHT)})
    assert watch.finish(6) == ()


def test_a_run_whose_validator_is_restored_from_another_history(
    tmp_path: Path, split: tuple[Network, Network, Network]
) -> None:
    """The engine shows what a validator holds as it comes back, before it hears of anything."""
    restored = world(tmp_path, faults=[crash([3], "1 s", "2 s")])
    restored.start()
    restored.advance(2 * SECOND - 1)
    restored.faults.replace(3, split[1].validators[RIGHT])
    restored.advance(2 * SECOND)
    found = restored.close(2 * SECOND)
    agreement = next(violation for violation in found if violation.monitor == "agreement")
    assert (agreement.node, agreement.time_ns) == (3, 2 * SECOND)
    assert safety_line(found).outcome == "violated"


@pytest.mark.integration
@pytest.mark.parametrize("answer", ["halt", "reconcile"])
def test_a_sound_run_stays_safe(tmp_path: Path, answer: str) -> None:
    """Short epochs with tails, one that lies, one that forgets all and syncs again."""
    sections: dict[str, Any] = {
        "validators": {"count": 7},
        "consensus": {"epoch_blocks": 3, "late_vote_leaders": 0, "on_safety_violation": answer},
        "adversaries": [{"kind": "twins", "nodes": {"ids": [0]}, "end": "3 s"}],
        "faults": [crash([6], "1 s", "2 s", "amnesia_crash"), crash([5], "2500 ms", "3 s")],
    }
    done = ran(tmp_path, **sections)
    assert done.verdict == "met", done.evidence
    assert done.metric("blocks_committed") > 10
