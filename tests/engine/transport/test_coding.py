"""Blocks as erasure-coded chunks: bytes, times and chances of failure beside their arithmetic."""

from __future__ import annotations

from collections import Counter
from pathlib import Path
from typing import Any

import numpy as np
import polars as pl
import pytest
from scipy.stats import hypergeom

from sim.engine.transport.relays import deal_chunks, draw_relays, plan_group
from sim.settings.errors import ScenarioErrors
from tests.engine.worlds import MS, Ran, crash, ran, scenario
from tests.tiers import slow_after

SIGNATURE_BYTES, HEADER_BYTES = 4_627, 64
SIGN_NS, VERIFY_NS, HASH_NS, SPLIT_NS = 482_400, 159_000, 684 / 1024, 307 / 1024
"""The default cost table. The last two are per byte."""


def coded(count: int, code: dict[str, Any], **more: Any) -> dict[str, Any]:
    """Return validators that are 20 ms apart and spread their blocks as chunks."""
    sections: dict[str, Any] = {
        "validators": {"count": count},
        "network": {"delays": {"kind": "constant", "delay": "20 ms"}, "loss": "0 %"},
        "consensus": {"epoch_blocks": 1000, "dissemination": {"kind": "coded", **code}},
    }
    merged = {name: own | more.get(name, {}) for name, own in sections.items()}
    return {"duration": "1 s"} | more | merged


def total(run: Ran, kind: str, outcome: str = "offered", column: str = "messages") -> int:
    return int(run.frame("traffic").filter(kind=kind, outcome=outcome)[column].sum())


def withholding(*nodes: int) -> list[dict[str, Any]]:
    return [{"kind": "bad_chunks", "nodes": {"ids": list(nodes)}}]


@pytest.mark.integration
@pytest.mark.parametrize(
    ("count", "gbit_per_s"), [(70, 0.1), pytest.param(1000, 10, marks=pytest.mark.slow)]
)
@pytest.mark.parametrize("sending", ["at_once", "in_turn"])
def test_bytes_and_the_time_to_rebuild(
    sending: str, count: int, gbit_per_s: float, tmp_path: Path
) -> None:
    world = coded(
        count,
        {"slice": "1 GB"},
        duration="700 ms" if sending == "at_once" else "450 ms",
        record={"detail": "messages"},
        network={"bandwidth": f"{gbit_per_s} Gbit/s", "sending": sending},
        consensus={"timer_base": "2 s", "late_vote_leaders": 0, "max_block_attendance": 0},
    )
    run = ran(tmp_path, **world)
    block = run.rows("blocks", view=2)[0]
    size, sent = block["size_bytes"], run.frame("messages").filter(view=2)
    chunk = -(-size // 32) + 8 + 6 * 32 + SIGNATURE_BYTES + HEADER_BYTES
    chunks = sent.filter(kind="coded_chunk")
    assert chunks.filter(source=block["proposer"])["size_bytes"].sum() == 64 * chunk
    assert len(chunks) == 64 * (count - 1)

    wire_ns = 8 * chunk / (gbit_per_s / 2)
    encode_ns = 2 * size * (200_000 / 2**20 + HASH_NS)
    decode_ns = 200_000 + 2 * size * 650_000 / 2**20 + encode_ns + size * SPLIT_NS
    verify_ns = (1 + size // SIGNATURE_BYTES) * VERIFY_NS
    sending_ns = (64 + count - 2) * wire_ns
    if sending == "in_turn":
        # The 32nd of 64 chunks comes at about the middle of the leader's and the relays' sending.
        sending_ns = (32 + 32 / 65 * (count - 2)) * wire_ns
    # The leader's CPU first verifies the third of the votes that came after the quorum.
    leader_ns = count / 3 * VERIFY_NS / 4 + SIGN_NS + encode_ns
    by_hand = leader_ns + sending_ns + 40 * MS + (decode_ns + verify_ns) / 4
    rebuilt = sent.filter(kind="proposal", outcome="delivered")
    taken_ns = (rebuilt["ended_ns"] - rebuilt["sent_ns"]).median()
    print(f"block {size} B, leader {64 * chunk} B, rebuilt {taken_ns} ns, by hand {by_hand} ns")
    assert len(rebuilt) == count - 1
    assert taken_ns == pytest.approx(by_hand, rel=0.05)


@pytest.mark.slow
def test_the_chance_of_too_few_chunks_among_a_thousand_validators() -> None:
    relays = np.array([draw_relays([1] * 1000, 999, 64, key) for key in range(100_000)])
    for down, needed in ((200, 32), (400, 32), (200, 46), (400, 46)):
        failed = ((relays >= down).sum(axis=1) < needed).mean()
        by_hand = hypergeom.cdf(needed - 1, 999, 999 - down, 64)
        print(f"{down} down, {needed} needed: {failed:.5f}, by hand {by_hand:.3g}")
        assert failed == pytest.approx(by_hand, rel=0.05, abs=1e-5)


@pytest.mark.slow
def test_a_block_needs_every_one_of_its_slices() -> None:
    """With 40 % of 1,000 relays down, 3.6 % of the slices fail, and 55 % of blocks of 22."""
    failed = 0
    for key in range(200):
        dealt = deal_chunks([1] * 1000, 999, slices=22, chunks=64, key=key)
        assert sum(dealt.values()) == (1 << 22 * 64) - 1
        passed_on = sum(chunks for relay, chunks in dealt.items() if relay >= 400)
        failed += any((passed_on >> 64 * i & (1 << 64) - 1).bit_count() < 32 for i in range(22))
    by_hand = 1 - hypergeom.sf(31, 999, 599, 64) ** 22
    assert by_hand == pytest.approx(0.55, abs=0.01)
    assert failed / 200 == pytest.approx(by_hand, abs=0.14)


def test_a_group_of_relays_sends_each_chunk_once_and_each_relay_its_share() -> None:
    dealt = {1: 0b1, 2: 0b1110, 3: 0b11110000}
    plans = plan_group([1, 2, 3], dealt, range(1, 804))
    received = Counter[int](dealt)
    for relay, plan in plans.items():
        for chunks, _, receivers in plan:
            assert relay not in receivers
            received.update(dict.fromkeys(receivers, chunks))
        copies = sum(each.chunks.bit_count() * len(each.receivers) for each in plan)
        assert copies == pytest.approx(dealt[relay].bit_count() * 802, rel=0.01)
    assert received == dict.fromkeys(range(1, 804), 0b11111111)


def second_block(path: Path, count: int, code: dict[str, Any], **more: Any) -> tuple[Any, Any]:
    """Return the first block with a certificate, and the messages that carry it."""
    consensus = {"timer_base": "2 s", "late_vote_leaders": 0, "max_block_attendance": 0}
    sections = {"duration": "250 ms", "record": {"detail": "messages"}, "consensus": consensus}
    run = ran(path, **coded(count, code, network={"bandwidth": "10 Gbit/s"}, **sections | more))
    return run.rows("blocks", view=2)[0], run.frame("messages").filter(view=2)


@pytest.mark.integration
@pytest.mark.parametrize(
    ("count", "signed"), slow_after(1, [(30, "block"), (100, "block"), (100, "slice")])
)
def test_the_bytes_and_messages_of_slices(count: int, signed: str, tmp_path: Path) -> None:
    block, sent = second_block(tmp_path, count, {"signed": signed})
    slices = -(-block["size_bytes"] // 32_768)
    data = slices * 64 * (-(-block["size_bytes"] // (32 * slices)) + 8)
    chunks = sent.filter(kind="coded_chunk")
    relays = len(chunks.filter(source=block["proposer"]))
    proofs = slices * 64 if signed == "slice" else relays
    levels = 6 if signed == "slice" else (relays - 1).bit_length()
    each = data + proofs * (HEADER_BYTES + 32 * levels + SIGNATURE_BYTES)
    assert slices > 1
    assert relays == count - 1
    assert set(chunks.group_by("destination").agg(pl.sum("size_bytes"))["size_bytes"]) == {each}
    assert len(chunks) <= 66 * count
    assert len(sent.filter(kind="proposal", outcome="delivered")) == count - 1


@pytest.mark.fixed_leaders
@pytest.mark.integration
@pytest.mark.parametrize("how", ["crash", "withhold", "cut off"])
def test_a_repair_brings_exactly_what_the_failed_relays_of_each_slice_leave_missing(
    how: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Among 80 validators the relays forward in groups, which must not change what is missing."""
    draws = []

    def noted(weights: Any, leader: int, **more: Any) -> dict[int, int]:
        draws.append((leader, more["slices"], deal_chunks(weights, leader, **more)))
        return draws[-1][2]

    monkeypatch.setattr("sim.engine.transport.coding.deal_chunks", noted)
    bad = list(range(0, 80, 4))
    cut = {"kind": "partition", "groups": [{"ids": bad}], "at": "0 s", "until": "125 ms"}
    trouble: dict[str, Any] = {
        "crash": {"faults": [crash(bad, "0 s", None)]},
        "withhold": {"adversaries": withholding(*bad)},
        "cut off": {"faults": [cut]},
    }[how]
    code = {"chunks": 40, "redundancy": 1.25, "slice": "1 KiB", "signed": "slice"}
    network = {"bandwidth": "10 Gbit/s"}
    more = {"duration": "130 ms", "record": {"detail": "messages"}, "network": network}
    run = ran(tmp_path, **coded(80, code | {"repair_after": "30 ms"}, **more | trouble))
    leader, slices, dealt = draws[0]
    passed_on = sum(chunks for relay, chunks in dealt.items() if relay not in bad)
    held = [(passed_on >> 40 * i & (1 << 40) - 1).bit_count() for i in range(slices)]
    lacking = sum(max(0, 32 - each) for each in held)
    data_bytes = -(-run.rows("blocks", view=1)[0]["size_bytes"] // (32 * slices))
    chunk_bytes = data_bytes + 8 + HEADER_BYTES + 6 * 32 + SIGNATURE_BYTES
    sent = run.frame("messages").filter(view=1).filter(~pl.col("destination").is_in(bad))
    repairs = sent.filter(pl.col("sent_ns") > 50 * MS, kind="coded_chunk", source=leader)
    assert len(dealt) > 64
    assert lacking > 0
    assert set(repairs["size_bytes"]) == {lacking * chunk_bytes}
    assert repairs["destination"].n_unique() == 59
    assert len(sent.filter(kind="proposal", outcome="delivered")) == 59


@pytest.mark.integration
def test_alpenglow_signs_each_slice_unless_told_otherwise(tmp_path: Path) -> None:
    def chunk_bytes(code: dict[str, Any]) -> int:
        consensus = {"epoch_blocks": None, "min_block_interval": "200 ms"}
        more = {"protocol": {"kind": "alpenglow"}, "quorum": None, "consensus": consensus}
        run = ran(tmp_path, **coded(6, code, duration="100 ms", **more))
        return total(run, "coded_chunk", column="bytes")

    assert chunk_bytes({}) == chunk_bytes({"signed": "slice"}) > 5 * 64 * SIGNATURE_BYTES
    assert chunk_bytes({"signed": "block"}) < 5 * 8 * SIGNATURE_BYTES


@pytest.mark.slow
def test_blocks_fail_as_often_as_too_many_relays_withhold(tmp_path: Path) -> None:
    world = coded(
        10,
        {"chunks": 4, "repairs": 0, "repair_after": "30 ms"},
        duration="12 s",
        signatures={"kind": "ed25519"},
        consensus={"timer_base": "100 ms", "timer_backoff": 1, "min_block_interval": "0 s"},
        adversaries=withholding(0, 1, 2, 3),
        record={"detail": "messages"},
    )
    sent = ran(tmp_path, **world).frame("messages").filter(origin=9)
    views = sent.filter(kind="coded_chunk", source=9).group_by("view").agg("destination")
    few = {view for view, relays in views.iter_rows() if sum(r > 3 for r in relays) < 2}
    rebuilt = set(sent.filter(kind="proposal", outcome="delivered", destination=8)["view"])
    assert few
    assert rebuilt == set(views["view"]) - few


def test_each_validator_relays_its_share_of_the_chunks() -> None:
    counts = Counter[int]()
    for key in range(1000):
        relays = draw_relays([900, 0, 10, 25, 65], 0, 10, key)
        assert relays.count(2) == 1
        assert relays.count(3) in (2, 3)
        counts.update(relays)
    assert set(counts) == {2, 3, 4}
    assert counts[3] == pytest.approx(2500, abs=70)


@pytest.mark.integration
@pytest.mark.parametrize(("relays", "share"), [("by_stake", 7 / 10), ("evenly", 1 / 4)])
def test_relays_are_drawn_by_stake_or_evenly(relays: str, share: float, tmp_path: Path) -> None:
    stake = {"kind": "listed", "amounts": [10**6] * 4 + [7 * 10**6]}
    code = {"chunks": 20, "relays": relays, "signed": "slice"}
    more = {"validators": {"stake": stake}, "record": {"detail": "messages"}, "duration": "400 ms"}
    sent = ran(tmp_path, **coded(5, code, **more)).frame("messages")
    first_hops = sent.filter(kind="coded_chunk", origin=1, source=1)
    relayed_bytes = first_hops.filter(destination=4)["size_bytes"].sum()
    assert relayed_bytes / first_hops["size_bytes"].sum() == pytest.approx(share)


@pytest.mark.integration
@pytest.mark.parametrize(
    "protocol",
    ["creto", "pbft", "hotstuff", "tendermint", "streamlet", "simplex", "mysticeti", "bullshark"],
)
def test_every_protocol_commits_coded_blocks(protocol: str, tmp_path: Path) -> None:
    consensus = {"epoch_blocks": None, "min_block_interval": None, "timer_base": "150 ms"}
    more = {"protocol": {"kind": protocol}, "quorum": None, "consensus": consensus}
    run = ran(tmp_path, **coded(4, {"chunks": 6}, **more))
    assert run.verdict == "met", run.evidence
    assert run.metric("blocks_committed") >= 3
    assert total(run, "coded_chunk") >= 9 * run.metric("blocks_committed")
    assert total(run, "proposal", column="bytes") == total(run, "repair_request") == 0


@pytest.mark.fixed_leaders
@pytest.mark.integration
@pytest.mark.parametrize(
    "trouble",
    [
        {"faults": [crash([6], "0 s", None)]},
        {"adversaries": withholding(6)},
        {"adversaries": [{"kind": "silent", "nodes": {"ids": [6]}}]},
        {"network": {"rules": [{"kind": "corrupt", "from": {"ids": [6]}, "probability": "100 %"}]}},
    ],
)
def test_the_leader_repairs_what_a_relay_does_not_pass_on(trouble: Any, tmp_path: Path) -> None:
    code = {"chunks": 6, "redundancy": 1, "repair_after": "30 ms"}
    repaired = ran(tmp_path, **coded(7, code, duration="600 ms", **trouble))
    assert repaired.metric("blocks_committed") >= 2
    assert total(repaired, "repair_request") >= 5 * repaired.metric("blocks_committed")
    alone = ran(tmp_path, **coded(7, code | {"repairs": 0}, duration="300 ms", **trouble))
    assert alone.metric("blocks_committed") == 0
    assert alone.dropped()["too_few_chunks"] >= 5


@pytest.mark.fixed_leaders
def test_peers_repair_a_validator_that_cannot_reach_the_leader(tmp_path: Path) -> None:
    rules = [{"kind": "drop", "between": [{"ids": [5]}, {"ids": [0, 1, 2]}]}]
    code = {"chunks": 6, "redundancy": 1.2, "repair_after": "45 ms", "repairs": 20}
    more = {"network": {"rules": rules}, "record": {"detail": "messages"}}
    sent = ran(tmp_path, **coded(7, code, **more)).frame("messages")
    rebuilt = sent.filter(kind="proposal", outcome="delivered", destination=5)
    assert set(rebuilt["origin"]) & {0, 1, 2}


@pytest.mark.fixed_leaders
def test_every_receiver_refuses_an_inconsistent_block(tmp_path: Path) -> None:
    attack = [withholding(5)[0] | {"how": "inconsistent"}]
    defences = {"shut_out": "10 s", "fair_queueing": {}}
    run = ran(tmp_path, **coded(7, {"chunks": 12}, adversaries=attack, consensus=defences))
    assert run.verdict == "met", run.evidence
    assert run.dropped()["bad_coding"] == run.reasons("rejected")["shut_out"] == 6
    proposers = {row["proposer"] for row in run.rows("blocks", status="committed")}
    assert proposers
    assert 5 not in proposers


def test_settings_that_cannot_be_honoured_are_refused(tmp_path: Path) -> None:
    with pytest.raises(ScenarioErrors, match=r"needs `consensus\.dissemination"):
        scenario(tmp_path, adversaries=withholding(1))
    process = {"process": {}, "workers": {"consensus": 1}}
    with pytest.raises(ScenarioErrors, match="not supported with `coded`"):
        scenario(tmp_path, **coded(4, {}, validators=process))
