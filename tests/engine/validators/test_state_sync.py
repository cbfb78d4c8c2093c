"""A validator that is further behind than its peers keep blocks fetches a snapshot and rejoins."""

from __future__ import annotations

import shutil
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from sim.analysis.story.headlines import headlines
from sim.engine.protocol_parameters import consensus_parameters
from sim.engine.run import ReplicateIndex, StopRequest, replicate
from sim.protocol.ledger import LedgerState
from sim.protocol.state_sync import download
from sim.protocol.state_sync.encoding import decode
from sim.settings.quantities import AtLeast
from tests.engine.worlds import AGENTS, MS, SECOND, Ran, crash, on_disk, ran, scenario
from tests.support.paths import ROOT
from tests.tiers import slow_after

pytestmark = pytest.mark.integration


def absent(state_sync: Any = None, consensus: Any = None, **sections: Any) -> dict[str, Any]:
    """Validator 0 misses about 60 blocks, of which its peers keep 16."""
    fast = {"timer_base": "20 ms", "timer_backoff": 1, "min_block_interval": "5 ms"}
    return {
        "duration": "2 s",
        "signatures": {"kind": "ed25519"},
        "quorum": {"adaptive": False, "liveness_guard": None},
        "consensus": {**fast, "store_blocks": 16, "state_sync": state_sync, **(consensus or {})},
        "faults": [crash([0], "100 ms", "1300 ms")],
        **sections,
    }


def rejoin(done: Ran) -> dict[str, Any]:
    assert done.verdict == "met", done.evidence
    (row,) = done.rows("rejoins")
    assert row["outcome"] == "rejoined"
    assert done.metric("rejoin_time_ns") == row["ended_ns"] - row["started_ns"]
    return row


def bytes_of(done: Ran, kind: str) -> int:
    return sum(row["bytes"] for row in done.rows("traffic", kind=kind, outcome="delivered"))


NEEDED_LATER = {
    "faults": [crash([0], "100 ms", "1300 ms"), crash([1], "1500 ms", None)],
    "expect": [{"safety": "held"}, {"liveness": {"commit_within": "300 ms"}}],
}


@pytest.mark.parametrize("epoch_blocks", [6, 10, 100_000])
def test_the_chain_survives_a_later_crash_with_the_returned_validators_vote(
    tmp_path: Path, epoch_blocks: int
) -> None:
    done = ran(tmp_path, **absent(None, {"epoch_blocks": epoch_blocks}, **NEEDED_LATER))
    row = rejoin(done)
    assert row["started_ns"] == 1300 * MS
    assert row["height"] > row["from_height"] + 16
    assert row["proofs"] == (row["height"] - 1) // epoch_blocks - row["from_height"] // epoch_blocks
    assert done.commits_between(1700 * MS, 2 * SECOND) > 3


def test_without_state_sync_that_crash_stops_the_chain(tmp_path: Path) -> None:
    done = ran(tmp_path, **absent({"enabled": False}, **NEEDED_LATER))
    assert done.verdict != "met"
    assert not done.commits_between(1600 * MS, 2 * SECOND)
    assert not bytes_of(done, "snapshot_offer")


def test_a_validator_within_the_stored_blocks_needs_no_snapshot(tmp_path: Path) -> None:
    done = ran(tmp_path, **absent(None, {"store_blocks": 1024}, **NEEDED_LATER))
    assert done.verdict == "met"
    assert done.metrics()["rejoin_time_ns"] is None
    assert not bytes_of(done, "snapshot_offer")


@pytest.mark.parametrize(("retention", "needs_snapshot"), [("1 s", True), ("4 s", False)])
def test_a_validator_that_was_down_for_longer_than_the_retention_needs_a_snapshot(
    tmp_path: Path, retention: str, needs_snapshot: bool
) -> None:
    paced = {"store_blocks": 1024, "timer_base": "50 ms", "min_block_interval": "25 ms"}
    validators = {"count": 7, "placement": ["aws:us-east-1"], "disk": {"retention": retention}}
    faults = [crash([0], "100 ms", "3100 ms")]
    done = ran(
        tmp_path, **absent(None, paced, duration="5 s", faults=faults, validators=validators)
    )
    assert done.verdict == "met"
    assert [row["outcome"] for row in done.rows("rejoins")] == ["rejoined"] * needs_snapshot
    assert bool(bytes_of(done, "snapshot_offer")) == needs_snapshot


@pytest.mark.parametrize(("kept", "label"), [(16, "state sync"), (1024, "catch-up")])
def test_a_rejoin_is_called_state_sync_only_with_a_snapshot(
    tmp_path: Path, kept: int, label: str
) -> None:
    clients = {"rate": "100 /s", "costs": {"execute": "2 ms"}}
    sections = absent(None, {"store_blocks": kept, "execution_lag": 2}, clients=clients)
    done = on_disk(tmp_path, **sections)
    lines = headlines(done.run, scenario(tmp_path, **sections), done.outcome.results[0])
    assert [name for name, text in lines if "1 validator rejoined" in text] == [label]


def test_a_validator_rejoins_when_the_chain_has_stopped_without_it(tmp_path: Path) -> None:
    faults = [crash([0], "100 ms", "1300 ms"), crash([1], "1100 ms", None)]
    done = ran(tmp_path, **absent(faults=faults))
    rejoin(done)
    assert done.commits_between(1500 * MS, 2 * SECOND) > 3


@pytest.mark.parametrize(
    "fault",
    [
        crash([0], "1200 ms", "1300 ms", "amnesia_crash"),
        {"kind": "partition", "groups": [{"ids": [0]}], "at": "100 ms", "until": "1300 ms"},
    ],
    ids=["amnesia", "partition"],
)
def test_other_ways_to_fall_behind(tmp_path: Path, fault: dict[str, Any]) -> None:
    done = ran(tmp_path, **absent(faults=[fault]))
    assert 1300 * MS <= rejoin(done)["started_ns"] < 1400 * MS


def test_a_validator_rejoins_although_the_oldest_proofs_are_pruned_too(tmp_path: Path) -> None:
    faults = [crash([0], "100 ms", "4700 ms")]
    row = rejoin(ran(tmp_path, **absent(None, {"epoch_blocks": 6}, faults=faults, duration="5 s")))
    assert (row["height"] - row["from_height"]) // 6 > 16 > row["proofs"] > 8


def test_a_candidate_without_weight_rejoins_by_committing(tmp_path: Path) -> None:
    validators = {"candidates": {"placement": {"aws:us-gov-west-1": 1}}}
    faults = [crash([4], "100 ms", "500 ms")]
    done = ran(tmp_path, **absent(validators=validators, faults=faults, duration="1 s"))
    assert rejoin(done)["node"] == 4


def test_the_snapshot_carries_the_state_of_leader_reputation(tmp_path: Path) -> None:
    done = ran(tmp_path, **absent(None, {"leader_reputation": {}}, **NEEDED_LATER))
    back_ns = rejoin(done)["ended_ns"]
    assert any(row["proposed_ns"] > back_ns for row in done.rows("blocks", proposer=0))


@pytest.mark.parametrize(
    ("megabytes", "megabits"), slow_after(1, [(30, 600), (50, 1000), (20, 400)])
)
def test_the_time_to_rejoin_is_the_size_over_the_consensus_lanes_rate(
    tmp_path: Path, megabytes: int, megabits: int
) -> None:
    state = {"application_state": f"{megabytes} MB", "chunk": "250 kB"}
    network = {"bandwidth": f"{megabits} Mbit/s"}
    done = ran(tmp_path, **absent(state, network=network, duration="3 s"))
    row = rejoin(done)
    transfer_ns = megabytes * 8 * SECOND // (megabits // 2)
    # The rest is a few round trips in one region, and the wait for the next proposal.
    assert transfer_ns < done.metric("rejoin_time_ns") < transfer_ns + 80 * MS
    assert 0 < row["size_bytes"] - megabytes * 10**6 < 5_000
    assert row["size_bytes"] < bytes_of(done, "chunk") < row["size_bytes"] * 1.01
    # The chain has moved on by more than `store_blocks` meanwhile, yet one snapshot suffices.
    assert done.commits_between(row["started_ns"], row["installed_ns"]) > 16
    assert row["snapshots"] == 1


def test_the_applications_state_defaults_to_the_registry(tmp_path: Path) -> None:
    def size(**sections: Any) -> int:
        return consensus_parameters(scenario(tmp_path, **sections)).state_sync.application_bytes

    assert size() == 0
    assert size(agents=AGENTS) == 60 * 7_552
    workload = {"registrations": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}}
    half = AGENTS | {"directory": {"registered": "50 %"}, "workload": workload}
    assert size(agents=half) == 30 * 7_552
    assert size(agents=AGENTS, consensus={"state_sync": {"application_state": "0 B"}}) == 0


def test_transactions_commit_once_across_a_snapshot(tmp_path: Path) -> None:
    done = ran(tmp_path, **absent(agents=AGENTS, duration="3 s"))
    back_ns = rejoin(done)["ended_ns"]
    own = done.rows("blocks", proposer=0, status="committed")
    assert sum(row["transactions"] for row in own if row["proposed_ns"] > back_ns) > 0


@pytest.mark.slow
def test_a_validator_that_is_still_fetching_gives_a_lower_bound(tmp_path: Path) -> None:
    expect = [{"metric": "rejoin_time", "at_most": "500 ms"}]
    sections = absent({"application_state": "1 GB"}, expect=expect)
    done = on_disk(tmp_path, **sections)
    assert done.verdict == "missed"
    assert isinstance(done.metric("rejoin_time_ns"), AtLeast)
    assert (done.metric("rejoin_time_ns"), done.metric("validators_not_rejoined")) == (700 * MS, 1)
    lines = dict(headlines(done.run, scenario(tmp_path, **sections), done.outcome.results[0]))
    assert "1 still behind at the end\nlongest time to rejoin: > 700 ms" in lines["catch-up"]


def test_a_download_survives_the_crash_of_a_peer_and_of_the_validator(tmp_path: Path) -> None:
    faults = [
        crash([0], "100 ms", "1300 ms"),
        crash([0], "1400 ms", "1450 ms"),
        crash([1], "1500 ms", None),
    ]
    done = ran(tmp_path, **absent({"application_state": "10 MB"}, faults=faults, duration="3 s"))
    assert rejoin(done)["started_ns"] == 1300 * MS


def test_a_download_adapts_to_a_link_that_is_far_slower_than_stated(tmp_path: Path) -> None:
    slow = {"kind": "throttle", "nodes": {"ids": [0]}, "at": "1 s", "bandwidth_left": "1 %"}
    state = {"application_state": "640 kB", "chunk": "64 kB"}
    faults = [crash([0], "100 ms", "1300 ms"), slow]
    done = ran(tmp_path, **absent(state, {"store_blocks": 32}, faults=faults, duration="5 s"))
    assert rejoin(done)["ended_ns"] > 1300 * MS + 1024 * MS


@pytest.mark.parametrize("state", ["0 B", "5 MB"])
@pytest.mark.parametrize("lie", ["chunks", "offers", "silence"])
def test_lying_peers_delay_a_validator_but_do_not_mislead_it(
    tmp_path: Path, lie: str, state: str
) -> None:
    sections = absent({"application_state": state}, validators={"count": 7}, duration="3 s")
    attack = {"kind": "false_snapshot", "nodes": {"ids": [1, 2]}, "lie": lie}
    done = ran(tmp_path, **sections, adversaries=[attack])
    # The verdict covers the monitors that compare the snapshot's block and state with the chain.
    rejoin(done)
    rejected = done.reasons("rejected").get("wrong_digest", 0)
    if lie == "silence":
        # It waits for 4 view timers, and for 6 + 1 chunks of 1 MB at 500 Mbit/s.
        assert not rejected
        assert done.metric("rejoin_time_ns") > (4 * 20 + 7 * 16) * MS
    else:
        assert 1 <= rejected <= 2


def test_the_monitors_notice_a_false_snapshot(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(download, "decode", lambda data: _richer(decode(data)))
    done = ran(tmp_path, **absent())
    assert [row["monitor"] for row in done.rows("violations")] == ["ledger_equality"]


def _richer(value: Any) -> Any:
    return replace(value, transactions=1) if isinstance(value, LedgerState) else value


@pytest.mark.parametrize(
    "kind",
    slow_after(1, ["hotstuff", "pbft", "simplex", "streamlet", "tendermint", "waves.py:Waves"]),
)
def test_protocols_written_as_rules_rejoin_in_the_same_way(tmp_path: Path, kind: str) -> None:
    shutil.copy(ROOT / "scenarios" / "own" / "waves.py", tmp_path)
    consensus = {"epoch_blocks": None, "timer_backoff": None, "timer_base": "10 ms"}
    consensus["min_block_interval"] = None if kind == "streamlet" else "5 ms"
    sections = absent(
        {"application_state": "5 MB"},
        consensus,
        protocol={"kind": kind},
        quorum=None,
        duration="2500 ms",
        faults=[crash([0], "100 ms", "1800 ms"), crash([1], "2200 ms", None)],
    )
    if "waves" in kind:
        sections["clients"] = {"rate": "4000 /s", "size": "100 B"}
    done = ran(tmp_path, **sections)
    assert 80 * MS < rejoin(done)["ended_ns"] - 1800 * MS < 300 * MS
    assert done.commits_between(2300 * MS, 2500 * MS)
    if "waves" in kind:
        # The returned validator proposes its transactions again, and none of them twice.
        own = done.rows("blocks", proposer=0, status="committed")
        assert 2_200 < sum(row["transactions"] for row in own) <= 2_500


@pytest.mark.slow
def test_a_run_that_stops_during_a_download_has_the_same_digests(tmp_path: Path) -> None:
    asked = scenario(tmp_path, **absent({"application_state": "60 MB"}, duration="3 s"))

    def part(name: str, stop_ns: int, saved: Path | None) -> tuple[int, Any]:
        stop, seen = StopRequest(), []

        def progress(reached: Any) -> None:
            seen.append(reached.simulated_ns)
            stop.requested = reached.simulated_ns >= stop_ns

        index = ReplicateIndex(0, 1, 0, 1)
        result, _ = replicate(asked, tmp_path / name, index, progress, stop, saved=saved)
        return seen[0], result

    _, whole = part("whole", 9 * SECOND, None)
    part("first", 2 * SECOND, tmp_path / "saved" / "0-0")
    began_ns, resumed = part("second", 9 * SECOND, tmp_path / "saved" / "0-0")
    assert began_ns == 2 * SECOND < 1300 * MS + whole.metrics["rejoin_time_ns"]
    assert resumed.digest == whole.digest
