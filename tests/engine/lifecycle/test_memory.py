"""Memory does not grow with the length of a run: objects are counted, not bytes."""

from __future__ import annotations

from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from sim.engine.build import Replicate
from sim.engine.recording import blocks as block_rows
from sim.engine.recording import chain_rows, epochs
from sim.monitor import base, pinned, safety
from sim.protocol import ledger
from sim.world.agents import payload as book
from tests.engine.census import census
from tests.engine.worlds import AGENTS, BASE, SECOND, crash, world

pytestmark = pytest.mark.interpreted

LONG: dict[str, Any] = {
    "duration": "1 h",
    "validators": {"count": 10},
    "consensus": {
        **BASE["consensus"],
        "min_block_interval": "10 ms",
        "timer_base": "60 ms",
        "store_blocks": 32,
    },
    "faults": [
        crash([5], "1 s", "1200 ms", "amnesia_crash"),
        crash([6], "2 s", None),
        crash([7], "18 s", "18500 ms", "amnesia_crash"),
    ],
    "adversaries": [{"kind": "silent", "nodes": {"ids": [4]}, "end": "500 ms"}],
    "agents": AGENTS,
}


def grown(world: Replicate, blocks: int, now_ns: int) -> int:
    """Run until so many blocks are committed; return the time, a whole second."""
    while world.chain_rows.blocks_committed < blocks:
        now_ns += SECOND
        assert now_ns < 300 * SECOND, f"{world.chain_rows.blocks_committed} blocks only"
        world.advance(now_ns)
    return now_ns


@pytest.fixture
def small_memories(monkeypatch: pytest.MonkeyPatch) -> None:
    """Bounds that a short run reaches; they are counts, and the code beside them is the same."""
    for module in (base, safety):
        monkeypatch.setattr(module, "KEEP", 64)
    monkeypatch.setattr(pinned, "_EPOCHS_KEPT", 16)
    monkeypatch.setattr(chain_rows, "_ONCE_KEPT", 128)
    monkeypatch.setattr(block_rows, "_IDS_KEPT", 128)
    monkeypatch.setattr(epochs, "_EPOCHS_KEPT", 16)
    monkeypatch.setattr(ledger, "_COMMITS_KEPT", 64)
    monkeypatch.setattr(ledger, "_EPOCHS_KEPT", 16)
    monkeypatch.setattr(book, "_FEW_ROWS", 32)


VIEWS = 2 * BASE["consensus"]["epoch_blocks"]
"""More than an epoch of this run takes."""
SWINGS = {
    # What has been noted of a running pause: four items for each validator and kind of wait.
    "PauseRows._values": 10 * 4 * 4,
    # The messages since the last commit, which are a few for each validator.
    "PauseRows.sent": 10 * 16,
    "EventQueue._keys": 10 * 9,
    "EventQueue._first": 10 * 9 * 6,
    # Views of the running epoch: the two counts are made at different places of one.
    "Certificates._by_view": 10 * VIEWS,
    "Voting.proposals": 10 * VIEWS,
    "VoteCollector._first": 10 * VIEWS,
    # How many of the 32 stored blocks follow a timeout depends on the order of the leaders.
    "TC.timeouts": 64 * 10,
    # A cache that is cleared when it is full.
    "Ledger._committed": 64,
    # Messages in transit, whose finished entries are pruned in batches of about 64.
    **dict.fromkeys(("UnderWay._entries", "_Entry", "QueuedCopy"), 128),
    **dict.fromkeys(("Reception", "Reception.connections"), 128),
    # Room for twice the largest commit so far, eleven columns per transaction.
    "TrafficCounts.samples": 2 * 40 * 11,
}
"""What varies by more than chance, and its bound."""


def growth(early: Counter[str], late: Counter[str]) -> dict[str, tuple[int, int]]:
    """Return what grew by more than chance: a third, and 40 items."""
    return {
        place: (early[place], count)
        for place, count in late.items()
        if count > SWINGS.get(place, early[place] * 4 // 3 + 40)
    }


@pytest.mark.slow
@pytest.mark.usefixtures("small_memories")
def test_a_run_three_times_as_long_holds_no_more(tmp_path: Path) -> None:
    built = world(tmp_path, **LONG)
    assert built.agent_model is not None
    built.agent_model._payload._retain_ns = SECOND
    built.start()
    now_ns = grown(built, 400, 0)
    early = census(built)
    now_ns = grown(built, 1200, now_ns)
    late = census(built)
    assert growth(early, late) == {}
    # Two lost their disks and came back, and one is down for good.
    heights = [node.validator.chain.tree.final.height for node in built.nodes]
    assert heights[5] >= 1190
    assert 10 < heights[6] < 100
    assert heights[7] >= 1190
    assert built.monitors.finish(now_ns) == ()
    # The census sees what it is meant to see.
    assert early["Ledger._states"] > 32
    assert early["BlockTree._nodes"] > 8 * 32
    assert early["PayloadBook._refs"] > 0
