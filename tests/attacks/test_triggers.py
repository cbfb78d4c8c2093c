"""A trigger holds for every attack, and the table `faults` says when an attack really strikes."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import polars as pl
import pytest

from tests.attacks import agent_effects, effects
from tests.attacks.effects import HOTSTUFF, Settings, owned
from tests.engine.worlds import AGENTS, MS, SECOND, Ran, on_disk, ran
from tests.support.shortcuts import course
from tests.tiers import slow_after

OWN = "pester.py:Pester"
OWN_SOURCE = '''
from sim.attacks.base import Alarm, ValidatorAttack
from sim.protocol.effects import Broadcast
from sim.protocol.messages import VoteMessage
from sim.protocol.types import Vote


class Pester(ValidatorAttack):
    """Broadcast a vote for no block as the attack begins, and then every 10 ms."""

    def begin(self, me, now_ns):
        return self.on_alarm(me, None, now_ns)

    def on_alarm(self, me, token, now_ns):
        return [Broadcast(VoteMessage(Vote(0, 1, bytes(32), me))), Alarm(None, 10_000_000)]
'''
ON_AGENTS = {k: case for k, case in agent_effects.CASES.items() if case.section == "adversaries"}
KINDS = [*effects.CASES, *ON_AGENTS, OWN]
"""Every kind: the batteries hold both lists of cases equal to the register."""
EVERY_MESSAGE: Settings = {"detail": "messages", "sample": "100 %"}


def attacked(folder: Path, kind: str, **changes: Any) -> Ran:
    """Run a short world with the battery's attack of a kind, some of its settings changed."""
    folder.mkdir(exist_ok=True)
    world: Settings = {"validators": {"count": 7}, "consensus": {"epoch_blocks": 1000}}
    if kind == OWN:
        (folder / "pester.py").write_text(OWN_SOURCE, encoding="utf-8")
        attack = owned(OWN, 6)
    elif kind in ON_AGENTS:
        world, (attack,) = ON_AGENTS[kind].sections([]), ON_AGENTS[kind].strikes
        world["consensus"] = {"timer_base": "2 s", "min_block_interval": "100 ms"}
    else:
        attack = next(each for each in effects.CASES[kind].attacks if each["kind"] == kind)
        attack = attack | {
            "long_range": {"victims": {"ids": [6]}},
            "sleeper": {"until_height": 1},
            "twins": {"nodes": {"ids": [0, 1]}},
        }.get(kind, {})
        world = HOTSTUFF if kind == "forking" else world
        if kind == "bad_chunks":
            world["consensus"] |= {"dissemination": {"kind": "coded"}}
    attack = {key: value for key, value in attack.items() if key != "start"} | changes
    return ran(folder, **{**world, "duration": "1200 ms", "adversaries": [attack]})


def spans(done: Ran, node: int, index: int = 0) -> list[tuple[int, int | None]]:
    """Return from when until when the table `faults` shows a member of an attack striking."""
    begins, ends = (
        sorted(row["time_ns"] for row in done.rows("faults", node=node, index=index, event=event))
        for event in ("begin", "end")
    )
    return [(begin, ends[i] if i < len(ends) else None) for i, begin in enumerate(begins)]


@pytest.mark.integration
@pytest.mark.parametrize("kind", slow_after(1, KINDS))
def test_an_attack_does_nothing_while_its_trigger_does_not_hold(kind: str, tmp_path: Path) -> None:
    waiting = attacked(tmp_path / "waiting", kind, when={"views": {"from": 100_000}})
    too_late = attacked(tmp_path / "late", kind, start="1199999999 ns")
    assert not waiting.rows("faults")
    assert waiting.frame("blocks").equals(too_late.frame("blocks"))
    # Twins say a word in the last nanosecond.
    first_second = [done.frame("traffic").filter(second=0) for done in (waiting, too_late)]
    assert first_second[0].height
    assert first_second[0].equals(first_second[1])


@pytest.mark.integration
@pytest.mark.parametrize("kind", slow_after(1, KINDS))
def test_an_attack_is_shown_from_when_its_trigger_holds(kind: str, tmp_path: Path) -> None:
    done = attacked(tmp_path, kind, when={"views": {"from": 4}})
    blocks = done.frame("blocks").sort("proposed_ns", descending=True)
    proposed_ns = dict(blocks.select("view", "proposed_ns").iter_rows())  # The first of each view.
    seen = course(done.run, budget_s=0)
    assert seen is not None
    # Attacks on agents look at their trigger every 100 ms.
    assert proposed_ns[3] <= seen.attack_ns <= proposed_ns[3] + 300 * MS


@pytest.mark.integration
@pytest.mark.parametrize("kind", ON_AGENTS)
def test_an_attack_on_agents_ends_with_its_trigger(kind: str, tmp_path: Path) -> None:
    done = attacked(tmp_path, kind, when={"views": {"from": 2, "to": 4}})
    member = done.rows("faults", event="begin")[0]["node"]  # It is -1 if agents attack.
    ((begin_ns, end_ns),) = spans(done, member)
    assert end_ns is not None
    assert 0 < begin_ns < end_ns < SECOND


def test_a_flood_pauses_and_resumes_with_its_trigger(tmp_path: Path) -> None:
    flood = owned("invalid_signature_flood", 0, every="10 ms", signatures=4, victims={"ids": [1]})
    done = ran(
        tmp_path,
        duration="2 s",
        record=EVERY_MESSAGE,
        adversaries=[flood | {"when": {"views": {"from": 4, "to": 5}}}],
    )
    messages = done.frame("messages").filter(source=0, destination=1, kind="late_votes")
    sent = messages.filter(pl.col("size_bytes") > 3 * 4_627)["sent_ns"].to_list()
    windows = [(begin, end or 2 * SECOND) for begin, end in spans(done, 0)]
    counts = [sum(begin <= time <= end for time in sent) for begin, end in windows]
    assert len(windows) >= 3
    assert sum(counts) == len(sent)
    for count, (begin, end) in zip(counts, windows, strict=True):
        assert abs(count - (end - begin) / (10 * MS)) <= 1
    assert 0 < sum(end - begin for begin, end in windows) < 600 * MS


@pytest.mark.integration
def test_twins_cut_the_network_only_while_their_trigger_holds(tmp_path: Path) -> None:
    twins = owned("twins", 0, sides=[{"ids": [1, 2]}, {"ids": [3]}])
    done = ran(
        tmp_path,
        duration="4 s",
        record=EVERY_MESSAGE,
        consensus={"epoch_blocks": 1000},
        agents=AGENTS,
        adversaries=[twins | {"when": {"views": {"from": 22, "to": 24}}}],
    )
    ((begin_ns, end_ns),) = spans(done, 0)
    assert end_ns is not None
    assert SECOND < begin_ns < end_ns < 2_900 * MS
    cut = done.frame("messages").filter(reason="link_rule")["sent_ns"].to_list()
    # A message that was still in flight is cut too.
    assert begin_ns - 5 * MS <= min(cut) <= max(cut) <= end_ns
    blocked = {row["second"] for row in done.rows("traffic", lane="agents", reason="link_blocked")}
    assert {1} <= blocked <= {1, 2}


@pytest.mark.integration
def test_silence_is_shown_from_the_level_that_sets_it_off(tmp_path: Path) -> None:
    done = on_disk(
        tmp_path,
        validators={"count": 20},
        quorum=None,
        adversaries=[
            owned("double_vote", 18, 19, start="1 s"),
            owned("silent", 0, 1, 2, 3, when={"level": {"at_least": 2}}),
        ],
    )
    (risen,) = done.rows("levels", new_level=2)
    ((begin_ns, end_ns),) = spans(done, 0, index=1)
    assert SECOND < risen["time_ns"] <= begin_ns < risen["time_ns"] + 50 * MS
    assert end_ns is None
    seen = course(done.run, budget_s=0)
    assert seen is not None
    assert seen.attack_ns == SECOND


def test_a_sleeper_is_shown_from_when_it_wakes(tmp_path: Path) -> None:
    sleeper = owned("sleeper", 0, then="silent", until_height=8)
    done = ran(tmp_path, duration="1 s", adversaries=[sleeper])
    (block,) = done.rows("blocks", height=7)
    ((begin_ns, _),) = spans(done, 0)
    assert 0 < block["proposed_ns"] < begin_ns < block["proposed_ns"] + 100 * MS


def test_provokers_are_shown_until_the_others_fall_silent(tmp_path: Path) -> None:
    case = effects.CASES["level_then_silence"]
    done = ran(tmp_path, **case.sections(case.attacks))
    (risen,) = done.rows("levels", new_level=2)
    ((provoked_ns, stopped_ns),), ((silent_ns, _),) = spans(done, 0), spans(done, 1)
    assert provoked_ns == 0
    assert stopped_ns is not None
    assert abs(stopped_ns - risen["time_ns"]) < 50 * MS
    assert abs(silent_ns - risen["time_ns"]) < 50 * MS
