"""Clients' transactions cross the same links as consensus. Each figure has its arithmetic."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import polars as pl
import pytest

from tests.engine.worlds import MS, SECOND, Ran, crash, ran
from tests.engine.worlds import world as built

pytestmark = pytest.mark.integration

REGIONS = ["aws:ap-northeast-1", "aws:eu-central-1", "aws:us-east-1", "aws:us-west-1"]
BATCHES = {"size": "500 kB", "age": "50 ms", "acknowledged": True}
KINDS = {"plain": {}, "inline": {"mempool": 10**9}, "batched": {"batches": BATCHES}}
ALONE = {"kind": "partition", "groups": [{"ids": [3]}, {"ids": [0, 1, 2]}], "at": "0 s"}


def world(protocol: str = "pbft", **more: Any) -> dict[str, Any]:
    """Return four validators 20 ms apart, whose clients submit 100 transactions per second each."""
    sections: dict[str, Any] = {
        "protocol": {"kind": protocol},
        "quorum": None,
        "validators": {"placement": REGIONS},
        "signatures": {"kind": "ed25519"},
        "network": {"delays": {"kind": "constant", "delay": "20 ms"}, "loss": "0 %"},
        "consensus": {"epoch_blocks": None, "timer_base": "200 ms", "timer_backoff": 1},
        "clients": {"rate": "400 /s", "size": "500 B"},
    }
    merged = {name: own and own | more.get(name, {}) for name, own in sections.items()}
    return {"duration": "2 s"} | more | merged


def batched(protocol: str = "pbft", **more: Any) -> dict[str, Any]:
    return world(protocol, **more | {"clients": {"batches": BATCHES} | more.get("clients", {})})


def total(run: Ran, column: str = "messages", **where: Any) -> int:
    return int(run.frame("traffic").filter(**where)[column].sum())


def served(run: Ran, validator: int, **where: Any) -> int:
    """Count the committed transactions of one validator's clients. Each has a region of its own."""
    region = REGIONS[validator]
    return total(run, kind="transaction", outcome="delivered", source_region=region, **where)


def on_link(kind: str, source: int, target: int | None = None, **more: Any) -> dict[str, Any]:
    ends = {"from": {"ids": [source]}} | ({} if target is None else {"to": {"ids": [target]}})
    return {"rules": [{"kind": kind, **ends, **more}]}


def test_a_validator_that_is_cut_off_commits_none_of_its_quarter(tmp_path: Path) -> None:
    clients = {"rate": "4000 /s", "size": "512 B"}
    cut = ALONE | {"until": "10 s"}
    run = ran(tmp_path, **batched(clients=clients, faults=[cut], duration="10 s"))
    # The other three submit 30,000, of which those of the last 200 ms may still be on their way.
    assert 30_000 - 600 < run.metric("transactions_committed") <= 30_000
    assert served(run, 3) == 0
    # No copy enters a cut route, and no route is ever mended.
    assert total(run, lane="batches", outcome="dropped") == 0
    assert total(run, kind="resent_batch") == 0


@pytest.mark.slow
def test_the_backlog_of_a_partition_takes_its_time_on_the_links(tmp_path: Path) -> None:
    halves = {"kind": "partition", "groups": [{"ids": [0, 1]}], "at": "2 s", "until": "12 s"}
    sections = batched(
        "bullshark",
        network={"bandwidth": "200 Mbit/s"},
        consensus={"max_block_transactions": 10**9, "timer_base": "300 ms"},
        clients={"rate": "20000 /s", "size": "512 B"},
    )
    run = ran(tmp_path, **sections | {"faults": [halves], "duration": "25 s"})
    # A validator's clients submit 20.48 Mbit/s. It owes two peers 10 s of them, 410 Mbit, and its
    # lane of 100 Mbit/s has 38.56 to spare beside the new load: the backlog lasts 10.6 s.
    busy = run.frame("stations").filter(lane="batches", station=0)
    for name in ("uplink", "downlink"):
        used = dict(
            busy.filter(pl.col("class") == name).select("second", pl.col("busy_ns") / SECOND).rows()
        )
        assert all(0.97 < used[second] <= 1 for second in range(13, 22))
        assert used[24] == pytest.approx(0.6144, abs=0.02)
    # A far peer gets (100 - 20.48) / 2 Mbit/s of each validator, which is 9,700 transactions.
    commits = total(run, kind="transaction", outcome="delivered", second=12)
    assert commits < 4 * 9_700
    assert 490_000 < run.metric("transactions_committed") <= 500_000


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["creto", "pbft", "mysticeti"])
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(
    "fault", [ALONE | {"one_way": True}, crash([3], "0 s", None)], ids=["unheard", "down"]
)
def test_transactions_wait_until_their_validator_is_heard(
    tmp_path: Path, protocol: str, kind: str, fault: dict[str, Any]
) -> None:
    faults = [fault | {"until": "2 s"}]
    run = ran(tmp_path, **world(protocol, clients=KINDS[kind], faults=faults, duration="4 s"))
    assert served(run, 0, second=1) > 0
    assert served(run, 3, second=0) == served(run, 3, second=1) == 0
    assert 330 < served(run, 3) <= 400


@pytest.mark.parametrize("kind", KINDS)
def test_a_slow_link_delays_its_transactions(tmp_path: Path, kind: str) -> None:
    run = ran(tmp_path, **world(clients=KINDS[kind], network=on_link("delay", 3, amount="1 s")))
    assert served(run, 3, second=0) == 0
    assert served(run, 0) - served(run, 3) == pytest.approx(100, abs=10)


@pytest.mark.parametrize("kind", ["drop", "corrupt"])
def test_lost_copies_are_sent_again(tmp_path: Path, kind: str) -> None:
    network = on_link(kind, 3, 1, probability="50 %", end="1 s")
    run = ran(tmp_path, **batched("bullshark", network=network))
    lost = total(run, lane="batches", outcome="dropped", reason="link_rule")
    again = total(run, kind="resent_batch", outcome="offered")
    assert 0 < lost <= again + total(run, kind="pulled_batch", outcome="offered")
    in_flight = total(run, lane="batches", outcome="offered") - lost
    assert 0 <= in_flight - total(run, lane="batches", outcome="delivered") <= 12
    assert run.verdict == "met"


def test_a_batch_is_pulled_round_a_cut_link(tmp_path: Path) -> None:
    # Every quorum needs validator 1, which has 3 of 8 votes and never hears gateway 3.
    stake = {"kind": "listed", "amounts": [2, 3, 2, 1]}
    sections = batched(network=on_link("drop", 3, 1), validators={"stake": stake})
    sections["consensus"] |= {"leader": "shuffled"}
    run = ran(tmp_path, **sections)
    assert served(run, 3) > 170
    assert total(run, kind="pulled_batch", outcome="delivered") > 0


def test_acknowledgements_cross_the_network_and_count_by_weight(tmp_path: Path) -> None:
    def served_by(stakes: list[int]) -> int:
        sections = batched("mysticeti", network=on_link("drop", 0, 3))
        sections["validators"] |= {"stake": {"kind": "listed", "amounts": stakes}}
        return served(ran(tmp_path, **sections), 3)

    assert served_by([1, 1, 1, 1]) > 150
    assert served_by([2, 1, 1, 1]) == 0


def test_a_crash_puts_off_the_copies_that_had_not_left(tmp_path: Path) -> None:
    # The lane of 10 Mbit/s is 240 % loaded. Three copies of 5 kB take 12 ms on it, and each
    # then travels for 20 ms, so one is always on its way to validator 3.
    clients = {"rate": "8000 /s", "batches": {"size": "5 kB"}}
    sections = batched(network={"bandwidth": "20 Mbit/s"}, clients=clients)
    run = ran(tmp_path, **sections, faults=[crash([3], "500 ms", "1 s")])
    lost = {"lane": "batches", "outcome": "dropped"}
    assert total(run, **lost, reason="sender_down") == 0
    assert served(run, 3) > 0
    assert total(run, **lost, reason="receiver_down") >= 1
    # Validator 3 asks for what it has missed before the gateways try again.
    assert total(run, kind="pulled_batch", outcome="delivered", second=1) > 0


def test_a_backlog_follows_the_end_of_a_throttle(tmp_path: Path) -> None:
    # The lanes have 0.5 Mbit/s for a load of 1.2. At that rate the backlog would last 1.4 s more.
    slow = {"kind": "throttle", "nodes": {"ids": [3]}, "bandwidth_left": "0.1 %"}
    slow |= {"at": "0 s", "until": "1 s"}
    run = ran(tmp_path, **batched(faults=[slow]))
    busy = run.frame("stations").filter(lane="batches", station=3)
    for name in ("uplink", "downlink"):
        during, after = busy.filter(pl.col("class") == name).sort("second")["busy_ns"]
        assert during > 850 * MS
        assert after < 200 * MS
    assert served(run, 3) > 180


def test_a_mesh_goes_round_a_cut_link_but_not_through_a_partition(tmp_path: Path) -> None:
    def proposals(**more: Any) -> pl.DataFrame:
        mesh = {"dissemination": {"kind": "mesh", "fanout": 3}}
        sections = world(consensus=mesh, record={"detail": "messages"}, duration="500 ms", **more)
        sent = ran(tmp_path, **sections).frame("messages")
        return sent.filter(source=0, destination=3)

    cut = on_link("drop", 0, 3)
    around = proposals(network=cut).filter(outcome="delivered")
    assert 40 * MS < (around["ended_ns"] - around["sent_ns"]).to_numpy().min() < 42 * MS
    # The direct link is open but slow, and the faster way over a relay is cut.
    rules = on_link("delay", 0, 3, amount="100 ms")["rules"]
    rules += [on_link("drop", relay, 3)["rules"][0] for relay in (1, 2)]
    direct = proposals(network={"rules": rules}).filter(outcome="delivered")
    assert 120 * MS < (direct["ended_ns"] - direct["sent_ns"]).to_numpy().min() < 122 * MS
    assert set(proposals(faults=[ALONE | {"until": "500 ms"}])["outcome"]) == {"dropped"}


def test_a_gateway_votes_for_its_batch_once_that_is_acknowledged(tmp_path: Path) -> None:
    replicate = built(tmp_path, **batched())
    replicate.start()
    payload, now_ns = replicate.driver.payload, 100 * MS
    replicate.advance(now_ns)
    known = set(payload.new_refs(0, now_ns))
    # Step until validator 0 receives a batch of gateway 3, whose answer takes another 20 ms.
    while not (
        new := [r for r in payload.new_refs(0, now_ns) if r.gateway == 3 and r not in known]
    ):
        now_ns += MS
        replicate.advance(now_ns)
    assert payload.ready_ns(0, tuple(new), now_ns) == now_ns
    assert 19 * MS <= payload.ready_ns(3, tuple(new), now_ns) - now_ns < 21 * MS
