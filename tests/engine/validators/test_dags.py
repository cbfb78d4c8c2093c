"""Mysticeti, Bullshark and Tusk in the whole simulation: transactions, outages and attacks."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.engine.worlds import AGENTS, MS, Ran, crash, ran

pytestmark = pytest.mark.integration

KINDS = ("mysticeti", "bullshark")
ATTACKS: dict[str, dict[str, Any]] = {
    "twins": {"cut": False},
    "equivocate": {},
    "any_message": {"every": "20 ms"},
    "selective_send": {"reach": "50 %"},
}


def dag(path: Path, kind: str, consensus: Any = None, **sections: Any) -> Ran:
    """Run four validators whose rounds take about 15 ms, with 400 transactions per second."""
    delay = "15 ms" if kind == "mysticeti" else "5 ms"
    timers = {"epoch_blocks": None, "timer_backoff": None, "timer_base": "40 ms"}
    base = {
        "duration": "2 s",
        "protocol": {"kind": kind},
        "quorum": None,
        "signatures": {"kind": "ed25519"},
        "network": {"delays": {"kind": "constant", "delay": delay}},
        "consensus": {**timers, "min_block_interval": None, **(consensus or {})},
        "clients": {"rate": "400 /s", "size": "100 B"},
        "expect": [{"safety": "held"}],
    }
    done = ran(path, **(base | sections))
    assert done.verdict == "met", done.evidence
    return done


def committed(done: Ran) -> int:
    return sum(row["count"] for row in done.rows("latency", kind="transaction"))


@pytest.mark.parametrize("kind", KINDS)
def test_a_validator_rejoins_by_a_snapshot_and_is_needed_later(tmp_path: Path, kind: str) -> None:
    done = dag(
        tmp_path,
        kind,
        {"store_blocks": 16, "timer_base": "20 ms", "state_sync": {"application_state": "1 MB"}},
        faults=[crash([0], "100 ms", "2500 ms"), crash([1], "2800 ms", None)],
        duration="3 s",
    )
    (row,) = done.rows("rejoins")
    assert (row["outcome"], row["snapshots"]) == ("rejoined", 1)
    assert done.commits_between(2900 * MS, 3000 * MS)
    # It proposes the transactions that waited for it, and none of them twice.
    own = done.rows("blocks", proposer=0, status="committed")
    assert 270 < sum(row["transactions"] for row in own) <= 300


@pytest.mark.parametrize(("kind", "seed"), [*((kind, 1) for kind in KINDS), ("mysticeti", 3)])
def test_a_validator_that_was_unheard_loses_no_transactions(
    tmp_path: Path, kind: str, seed: int
) -> None:
    """Its blocks are lost for more than `gc_depth` rounds, so it proposes their content again.

    With some seeds, later transactions of that validator commit before these.
    """
    rule = {"kind": "drop", "from": {"ids": [0]}, "start": "100 ms", "end": "1200 ms"}
    delay = "15 ms" if kind == "mysticeti" else "5 ms"
    done = dag(
        tmp_path,
        kind,
        seed=seed,
        protocol={"kind": kind, "gc_depth": 16},
        network={"delays": {"kind": "constant", "delay": delay}, "rules": [rule]},
    )
    assert 760 < committed(done) <= 800


@pytest.mark.parametrize("attack", ATTACKS)
@pytest.mark.parametrize("kind", KINDS)
def test_a_byzantine_validator_stops_nothing(tmp_path: Path, kind: str, attack: str) -> None:
    adversary = {"kind": attack, "nodes": {"ids": [3]}, **ATTACKS[attack]}
    done = dag(tmp_path, kind, adversaries=[adversary], duration="1 s")
    assert done.commits_between(700 * MS, 1000 * MS)
    assert committed(done) > 220


@pytest.mark.parametrize("kind", [*KINDS, "tusk"])
def test_batches_that_travel_ahead_of_the_blocks_are_committed(tmp_path: Path, kind: str) -> None:
    batches = {"size": "1 kB", "age": "10 ms", "acknowledged": True}
    clients = {"rate": "400 /s", "size": "100 B", "batches": batches}
    assert 340 < committed(dag(tmp_path, kind, clients=clients, duration="1 s")) <= 400


def test_the_transactions_of_agents_are_committed(tmp_path: Path) -> None:
    done = dag(tmp_path, "mysticeti", clients=None, agents=AGENTS, duration="1 s")
    assert done.metric("transactions_committed") > 0
