"""A frozen validator handles and sends nothing, keeps its memory, and then finds what waited."""

from __future__ import annotations

from pathlib import Path

import pytest

import sim
from sim.engine.build import build
from sim.engine.pickling import read_image, write_image
from sim.engine.transport.node import state_machine_of
from sim.live.plan import obstacles
from sim.record.tables.recorder import NullRecorder
from sim.settings.errors import ScenarioErrors
from tests.engine.faults.protocols import (
    PROTOCOLS,
    THREE,
    Settings,
    cases,
    fault,
    has_caught_up,
    heights_of,
    ran_on,
    sections_of,
)
from tests.engine.worlds import AGENTS, EAST, MS, WEST, Ran, on_disk, scenario
from tests.export.viewer.test_content import read

TRACED: Settings = {"record": {"detail": "messages", "sample": "100 %"}}
BATCHES: Settings = {"size": "2 kB", "age": "20 ms"}
RING: Settings = {"generator": "small_world", "degree": 2, "rewired": "0 %"}
CARRIERS: dict[str, Settings] = {
    "tree": {"consensus": {"dissemination": {"kind": "tree", "fanout": 2}}},
    "gossip": {"consensus": {"dissemination": {"kind": "gossip", "fanout": 4}}},
    "mesh": {"consensus": {"dissemination": {"kind": "mesh", "fanout": 4}}},
    "coded": {"consensus": {"dissemination": {"kind": "coded"}}},
    "graph": {"consensus": {"dissemination": {"kind": "mesh", "graph": RING}}},
    "fair queues": {"consensus": {"fair_queueing": {}}},
    "processes": {"validators": {"count": 7, "process": {}, "workers": {"consensus": 1}}},
    "costs": {"clients": {"rate": "200 /s", "costs": {"execute": "10 us"}}},
    "batches": {"clients": {"rate": "200 /s", "batches": BATCHES | {"acknowledged": True}}},
    "certificates": {"clients": {"rate": "200 /s", "batches": BATCHES | {"certificates": {}}}},
}


def check_silence(done: Ran, node: int, from_ms: int, to_ms: int) -> None:
    """Check that no message was sent or handled by a validator in a period."""
    rows = done.rows("messages")
    assert not [r for r in rows if r["source"] == node and from_ms * MS < r["sent_ns"] < to_ms * MS]
    handled = [r for r in rows if r["destination"] == node and r["outcome"] == "delivered"]
    assert not [r for r in handled if from_ms * MS < r["ended_ns"] < to_ms * MS]
    assert not heights_of(done, node, from_ms, to_ms)


@pytest.mark.slow
@pytest.mark.parametrize("kind", cases(*PROTOCOLS))
def test_it_is_silent_loses_nothing_and_continues(kind: str, tmp_path: Path) -> None:
    done = ran_on(tmp_path, kind, fault("freeze", [6], 500, 900), duration="1500 ms", **TRACED)
    check_silence(done, 6, 500, 900)
    waited = [row for row in done.rows("messages", destination=6) if row["sent_ns"] < 900 * MS]
    assert {row["outcome"] for row in waited} == {"delivered"}
    assert any(row["ended_ns"] - row["sent_ns"] > 200 * MS for row in waited)
    heights = heights_of(done, 6)
    assert heights == list(range(1, len(heights) + 1))
    assert has_caught_up(done, 6)
    assert done.rows("violations") == []


@pytest.mark.integration
@pytest.mark.parametrize("name", CARRIERS)
def test_it_holds_for_every_way_of_sending(name: str, tmp_path: Path) -> None:
    freeze = fault("freeze", [6], 200, 600)
    done = ran_on(tmp_path, "creto", freeze, duration="1500 ms", **TRACED, **CARRIERS[name])
    check_silence(done, 6, 200, 600)
    assert has_caught_up(done, 6)
    # The clients of the frozen validator are served too: all but those of the last 400 ms.
    assert done.metric("transactions_committed") >= 220
    assert done.rows("violations") == []


@pytest.mark.fixed_leaders
@pytest.mark.integration
def test_an_overdue_timer_fires_before_the_messages_that_waited(tmp_path: Path) -> None:
    done = ran_on(tmp_path, "creto", fault("freeze", [6], 500, 900), duration="1 s", **TRACED)
    later = [row for row in done.rows("messages", source=6) if row["sent_ns"] >= 900 * MS]
    first = min(later, key=lambda row: row["sent_ns"])
    assert (first["kind"], first["sent_ns"]) == ("timeout", 900 * MS)


@pytest.mark.integration
def test_the_transactions_of_a_frozen_validator_wait_for_it(tmp_path: Path) -> None:
    done = ran_on(tmp_path, "tendermint", fault("freeze", [6], 0))
    # Of 400 transactions, a seventh are its clients'. The last 200 ms may still be under way.
    assert 360 * 6 // 7 <= done.metric("transactions_committed") <= 400 * 6 // 7 + 1


@pytest.mark.integration
def test_ballots_that_are_counted_in_bulk_wait_too(tmp_path: Path) -> None:
    world = {"validators": {"count": 13, "placement": [WEST, EAST]}, "duration": "700 ms"}
    world["consensus"] = {"timer_base": "300 ms"}
    freezes = [fault("freeze", [node], 100 + 7 * node, 500) for node in range(4)]
    bulk, single = (ran_on(tmp_path, "pbft", *freezes, **world, **more) for more in ({}, TRACED))
    assert bulk.rows("commits") == single.rows("commits")
    assert not heights_of(bulk, 3, 121, 500)


@pytest.mark.fixed_leaders
@pytest.mark.integration
def test_a_frozen_third_pauses_the_chain_and_halts_it_if_that_lasts(tmp_path: Path) -> None:
    paused = ran_on(tmp_path, "tendermint", fault("freeze", THREE, 300, 800), duration="1 s")
    assert paused.commits_between(320 * MS, 800 * MS) == 0
    assert paused.commits_between(800 * MS, 1_000 * MS) > 0
    halted = ran_on(tmp_path, "tendermint", fault("freeze", THREE, 300), duration="1 s")
    assert halted.metric("halted_since_ns") < 320 * MS
    assert halted.metric("signing_weight_ppm") == 4 * 10**6 // 7


@pytest.mark.integration
def test_overlapping_freezes_end_with_the_last(tmp_path: Path) -> None:
    freezes = fault("freeze", [6], 200, 500), fault("freeze", [6], 400, 700)
    done = ran_on(tmp_path, "tendermint", *freezes, duration="1200 ms", **TRACED)
    check_silence(done, 6, 200, 700)
    assert has_caught_up(done, 6)


@pytest.mark.integration
@pytest.mark.parametrize("crash_ms", [(400, 500), (100, 500), (400, 800)])
def test_a_crash_loses_what_waited_and_the_restart_awaits_both_ends(
    crash_ms: tuple[int, int], tmp_path: Path
) -> None:
    faults = fault("freeze", [6], 200, 700), fault("crash", [6], *crash_ms)
    clients = CARRIERS["batches"]
    done = ran_on(tmp_path, "tendermint", *faults, **clients, **TRACED)
    check_silence(done, 6, min(200, crash_ms[0]), max(700, crash_ms[1]))
    sent = [row for row in done.rows("messages", destination=6) if 200 < row["sent_ns"] / MS < 690]
    assert {row["reason"] for row in sent} == {"receiver_down"}
    assert has_caught_up(done, 6)


@pytest.mark.integration
def test_a_frozen_attacker_does_not_attack(tmp_path: Path) -> None:
    spam = {"kind": "timeout_spam", "nodes": {"ids": [6]}}
    freeze = fault("freeze", [6], 200, 500)
    done = ran_on(tmp_path, "creto", freeze, adversaries=[spam], duration="600 ms", **TRACED)
    check_silence(done, 6, 200, 500)
    assert any(row["sent_ns"] >= 500 * MS for row in done.rows("messages", source=6))


@pytest.mark.integration
def test_a_checkpoint_holds_what_waits(tmp_path: Path) -> None:
    sections = sections_of(tmp_path, "pbft", faults=[fault("freeze", [6], 100, 400)])
    world = build(scenario(tmp_path, **sections | CARRIERS["batches"]), 0, sink := NullRecorder())
    world.start()
    world.advance(300 * MS)
    assert world.nodes[6].postponed
    write_image(tmp_path / "image", world, sink)
    states = []
    for each in (world, read_image(tmp_path / "image", sink)):
        each.advance(600 * MS)
        states.append(
            (each.env.queue.turns, [state_machine_of(node).committed for node in each.nodes])
        )
    assert states[0] == states[1]
    assert min(states[0][1]) >= max(states[0][1]) - 1


@pytest.mark.integration
def test_the_viewer_shows_who_is_frozen(tmp_path: Path) -> None:
    sections = sections_of(tmp_path, "creto", faults=[fault("freeze", THREE, 300)], duration="1 s")
    text, data = read(sim.open_run(on_disk(tmp_path, **sections).run.path).view())
    states = [data["state_names"][int(row[-1])] for row in data["states"]]
    assert states == ["up"] * 4 + ["frozen"] * 3
    assert "3 validators with 42.9 % of the voting weight were frozen" in text


STANDBY: Settings = {
    "validators": {"count": 7, "placement": [WEST, EAST]},
    "clouds": {"recovery": {"standby": "warm", "sites": {WEST: EAST}}},
}


@pytest.mark.parametrize(
    ("sections", "words"),
    [
        ({"agents": AGENTS, "clients": None}, "agent gateways cannot be frozen"),
        ({"compliance": {}}, "`compliance` services cannot be frozen"),
        (STANDBY, "standby health checks and replication cannot be frozen"),
        ({"lockstep": {"round": "100 ms", "rounds": 5}, "clients": None}, "acts in every round"),
    ],
)
def test_what_cannot_be_paused_is_refused(sections: Settings, words: str, tmp_path: Path) -> None:
    asked = sections_of(tmp_path, "creto", faults=[fault("freeze", [6], 200, 500)], **sections)
    with pytest.raises(ScenarioErrors, match=words):
        scenario(tmp_path, **asked)


def test_real_processes_refuse_it(tmp_path: Path) -> None:
    asked = sections_of(tmp_path, "creto", faults=[fault("freeze", [6], 200, 500)])
    assert list(obstacles(scenario(tmp_path, **asked))) == [
        "faults.0: freeze can only be simulated"
    ]
