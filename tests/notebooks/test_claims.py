"""What the notebooks say about their examples holds, and agrees with the product's own figures."""

from __future__ import annotations

import polars as pl
import pytest

from sim.experiments.scorecard.catalogue import TARGETS
from tests.notebooks.cells import run_cells

pytestmark = pytest.mark.integration

EUROPE = {"aws:eu-central-1", "aws:eu-west-2", "az:uksouth", "az:germanywestcentral"}


@pytest.fixture(autouse=True)
def _in_an_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.slow
def test_the_main_run():
    book = run_cells("main_run")
    metrics = book["run"].frame().row(0, named=True)
    assert book["waits"]["wait_s"][0] == pytest.approx(metrics["longest_commit_gap_s"])
    assert len(book["run"].diagnosis(test=False).incidents) == 2
    struck = {*EUROPE, "az:usgovtexas"}
    assert set(book["service"].filter(pl.col("missed_percent") > 20)["source_region"]) == struck
    in_the_outage = book["service"].filter(source_region="az:usgovtexas", second=23)
    assert in_the_outage["missed_percent"].item() > 70, "failovers must not dilute the share"
    slowest = book["tails"].filter(kind="message").top_k(len(struck), by="p95_s")
    assert set(slowest["source_region"]) == struck
    assert book["tails"].filter(pl.col("p95_s") > 5, kind="transaction").height == 14
    in_time = (
        1 - book["service"]["missed"].sum() / book["service"].select(book["judged"].sum()).item()
    )
    assert 100 * in_time == pytest.approx(metrics["served_in_time_percent"], abs=0.3)
    assert book["failures"]["reason"].head(2).to_list() == ["gateway_down", "link_blocked"]
    transactions = book["table"]("latency").filter(kind="transaction")
    p99_s = transactions.select(book["percentile_s"](0.99)).item()
    assert p99_s == pytest.approx(metrics["commit_latency_p99_s"], rel=0.04)


def test_the_targets():
    book = run_cells("targets")
    assert book["experience"]["in_time_percent"].min() >= 99
    for design, name in book["DESIGNS"].items():
        card = book["cards"].filter(design=design).select("key", "verdict")
        assert dict(book["verdicts"].select("target", name).rows()) == dict(card.rows())
        missed = {key for key, verdict in card.rows() if verdict != "met"}
        assert any(TARGETS[key].is_documented for key in missed) == (name != "recommended")
        *served, failed = book["counts"].filter(design=name).to_dicts()
        assert failed["transactions_served_in_time_percent"] < 99
        latencies_s = [each["commit_latency_p99_s"] for each in served]
        assert max(latencies_s) < 1.5 * min(latencies_s) < failed["commit_latency_p99_s"] / 2
    assert book["counts"].select(pl.max_horizontal("^(delivery|lookup)_.*_s$").max()).item() < 0.2
    documented, recommended = book["first_failures"].to_dicts()
    assert documented["agents"] < recommended["agents"]
    assert "VPN gateway" in documented["reason"]
    assert "budget for transactions" in recommended["reason"]
    assert book["bill"].assumed_usd > book["bill"].total_usd / 2
    assert book["items"]["item"][-1] == "egress between clouds"
    assert book["lanes"]["lane"][0] == "batches"
    *_, cpu, _, gateway = book["resources"].to_dicts()
    assert ("CPU" in cpu["resource"], "VPN gateway" in gateway["resource"]) == (True, True)
    assert cpu["sustained_percent"] <= gateway["sustained_percent"] / 2


def test_the_hunt_and_the_reputations():
    book = run_cells("find_the_attackers", until_tag="service")
    scores = book["hunt"].score()
    flagged = scores.filter(pl.col("level") != "not flagged")
    assert sorted(flagged["attack"]) == [
        "double_vote",
        "invalid_signature_flood",
        "mute_leader",
        "none",
        "none",
        "selective_send",
        "selective_send",
    ]
    slow = book["run"].frame("faults").filter(kind="slow_node")["node"]
    assert set(flagged.filter(attack="none")["validator"]) <= set(slow)
    final = book["run"].frame("validators").filter(pl.col("epoch") == pl.max("epoch"))
    lowest = final.join(scores, "validator").sort("reputation_percent")
    assert lowest["attack"].head(2).to_list() == ["double_vote", "none"]


def test_the_price_of_a_halt():
    book = run_cells("price_of_a_halt", until_tag="own_rule")
    assert book["outcomes"]["halted_since_s"].is_not_null().to_list() == [True, False, False, False]
    assert book["outcomes"]["point"].to_list() == ["baseline", *book["MITIGATIONS"].values()]
    halted, *live = book["outcomes"]["longest_commit_gap_s"]
    assert halted > 2 * max(live), "the run must last long enough to tell a halt from a stall"
    assert book["outcomes"]["attacker_stake_slashed"].sum() == 0
    peak = book["at_their_peak"].row(0, named=True)
    expected = 0.4 * peak["stake_percent"] + 0.6 * peak["seats_percent"]
    assert peak["weight_percent"] == pytest.approx(expected, rel=0.03)
    published = book["known"].filter(scenario="mute_then_silent_phase7")["stake"].item()
    assert peak["stake_percent"] == pytest.approx(100 * published, rel=1e-3)
    simulated = book["quorums"].drop_nulls("simulated_percent")
    assert book["quorums"].height - simulated.height == 2
    assert (
        (simulated["simulated_percent"] / simulated["analytical_percent"]).is_between(1, 1.15).all()
    )
    by_stake = book["quorums"].filter(weights="stake-only")["analytical_percent"]
    assert by_stake.to_list() == [34, 50, 64, 33, 25, 18]
    halts = book["quorums"].filter(weights="documented", goal="halt unslashed")
    assert halts["simulated_percent"].max() < 10


@pytest.mark.replay
def test_the_fork():
    book = run_cells("forks")
    assert len(book["leaves"]) == 2
    assert set(book["convictions"]["node"]) == set(book["attackers"]["validator"]) == {0, 1, 2, 3}
    assert book["partitions"].rows() == [(2, 11)]
    assert book["convictions"]["first_accused_s"].min() > 11
    assert book["undone"]["blocks_reverted"].to_list() == [book["orphaned"].height] * 3
    assert book["undone"]["transactions_returned"].min() > book["orphaned"]["transactions"].sum()


@pytest.mark.slow
def test_finding_agents():
    book = run_cells("finding_agents")
    flat, hierarchical, per_region = book["fast"]["within_10_ms_percent"]
    assert flat < hierarchical < per_region == 100
    assert (book["hops"].filter(hops=1)["percent"] > 50).to_list() == [True] * 3
    assert book["price"]["write_mb_per_s"].is_sorted()
    flat, hierarchical = book["at_scale"].to_dicts()
    assert min(flat["found_percent"], hierarchical["found_percent"]) > 99.9
    assert 500 < hierarchical["p99_ms"] <= flat["p99_ms"] < 1.25 * hierarchical["p99_ms"]
    assert flat["maintenance_mb_per_s"] > 5 * flat["lookups_mb_per_s"]
    far = [each["cross_region_maintenance_mb_per_s"] for each in (flat, hierarchical)]
    assert 0.8 < far[1] / far[0] < 1
    neither, batched, compressed, patient = book["savings"]["mb_per_s"]
    assert 0.9 * neither < batched < neither
    assert patient < compressed == pytest.approx(batched / 2, rel=0.05)
    assert not book["eclipses"].filter(nodes=2)["failed_percent"].sum()
    flat, hierarchical, per_region = book["eclipses"].filter(nodes=3)["failed_percent"]
    assert flat > 90 > hierarchical > per_region


def test_the_retry_storm():
    book = run_cells("retry_storm")
    unchanged, backoff, jitter, budget, deadline, queue = book["summary"].sort("point").to_dicts()
    assert book["summary"].filter("is_bad_at_the_end").to_dicts() == [unchanged, backoff]
    assert book["summary"].row(0, named=True) == jitter
    assert list(book["labels"].values()) == ["baseline", *book["MITIGATIONS"].values()]
    assert (
        max(each["bad_seconds"] for each in (jitter, deadline, queue)) < budget["bad_seconds"] / 3
    )
    assert queue["served_twice"] == 0 < queue["dropped"]
    calm = book["last_second"].filter(pl.col("retries") < 100, pl.col("wait_s") < 0.01)
    assert calm["point"].to_list() == [each["point"] for each in (jitter, deadline, queue)]
    afterwards = book["storm"].filter(pl.col("second") >= 15)
    assert afterwards["wait_s"].min() > 2
    # Twelve gateways have four servers each, and a request takes 800 us.
    assert afterwards["served"].mean() == pytest.approx(12 * 4 / 800e-6, rel=0.01)


def test_the_protocols():
    book = run_cells("protocols")
    assert (book["most"], book["left_out"].height) == (150, 0)
    assert book["stored"]["timeouts"].sum() == 0
    assert book["stored"]["blocks_committed"].min() >= 5
    unclear = book["differences"].filter(pl.col("from_ms") <= 0)
    assert unclear.select("protocol", "is_significant").rows() == [("tendermint", False)]
    messages = dict(book["largest"].group_by("protocol").agg(pl.mean("messages_per_block")).rows())
    assert messages["pbft"] > 100 * messages["creto"]
    baseline, *changed = book["variants"].to_dicts()
    assert all(each["pbft"] < each["creto"] < baseline["creto"] / 4 for each in changed)
    beyond_a_crash = book["worst"].filter(pl.col("worst_attack") > 2 * pl.col("crash"))
    assert "pbft" in beyond_a_crash["protocol"]


def test_the_validation():
    book = run_cells("validation")
    assert book["balance"]["remainder"].to_list() == [0] * 6
    misses = book["theory"].filter(pl.col("agree") < pl.col("cases"))
    assert misses["part"].to_list() == ["delay with a truncated tail"]
    assert book["accuracy"]["median_error_percent"].max() < 15
    assert (book["smart"].top_k(3, by=pl.col("error").abs())["error"] < 0).all()
    matches = book["matches"].row(0, named=True)
    assert matches["too_low"] > 0.8 * (matches["latencies"] - matches["matched"])
