"""`partial_synchrony` gives the model of a paper, and its metrics agree with hand calculations."""

from __future__ import annotations

import pytest

import sim
from sim.engine.probe import Probe
from sim.scenario.model import validate
from sim.settings.quantities import AtLeast

MS = 1_000_000
DELTA_NS = 10 * MS
PAPER = {
    "duration": "2 s",
    "partial_synchrony": {"delta": "10 ms"},
    "validators": {"count": 4},
    "protocol": {"kind": "hotstuff"},
    "consensus": {"leader": "round_robin", "timer_base": "300 ms"},
}


def metrics_with(**changes):
    return Probe(sim.load_scenario(PAPER).set(changes)).run().metrics


@pytest.fixture(scope="module")
def swept(tmp_path_factory):
    axes = {"validators.count": [4, 7], "partial_synchrony.delta": ["5 ms", "4 ms"]}
    plain = PAPER | {"clients": {"rate": "1000 /s", "size": "1 B"}, "sweep": {"zip": axes}}
    out = tmp_path_factory.mktemp("paper")
    return sim.run_study(sim.load_scenario(plain), out, workers=0, progress=False)


@pytest.mark.integration
def test_a_decision_of_hotstuff_costs_a_proposal_and_a_vote_per_peer(swept):
    rows = swept.frame()
    for row, (peers, quorum) in zip(rows.iter_rows(named=True), [(3, 3), (6, 5)], strict=True):
        # The last three or four of 200 or more blocks are paid for, but not decided.
        assert 1 <= row["messages_per_decision"] / (2 * peers) <= 1.025
        # A peer checks the proposal and its certificate, and the next leader checks the vote.
        assert 1 <= row["signature_checks_per_decision"] / (peers * (2 + quorum)) <= 1.025
        blocks = swept.frame("blocks", point=row["point"]).filter(status="committed")
        vote_bytes = 16 + 3 * 8 + 32  # A frame, three numbers and a block's id.
        each_bytes = blocks["size_bytes"].mean() + vote_bytes
        assert 1 <= row["bytes_per_decision"] / (peers * each_bytes) <= 1.025


@pytest.mark.integration
def test_a_transaction_waits_half_a_view_and_then_seven_delays(swept):
    rows = swept.frame(metrics=["commit_latency_mean"])
    expected_s = (1 + 7) * rows["partial_synchrony.delta_s"]
    assert rows["commit_latency_mean_s"].to_list() == pytest.approx(expected_s.to_list(), rel=0.02)
    assert swept.frame()["commit_latency_mean_s"].equals(rows["commit_latency_mean_s"])


@pytest.mark.parametrize(("protocol", "delays"), [("hotstuff", 7), ("creto", 5), ("pbft", 3)])
@pytest.mark.parametrize("gst_ms", [0, 100])
def test_the_first_commit_after_gst_takes_the_delays_of_the_good_case(protocol, delays, gst_ms):
    model = {"delta": "10 ms", "gst": f"{gst_ms} ms"}
    metrics = metrics_with(duration="200 ms", partial_synchrony=model, protocol={"kind": protocol})
    assert metrics["first_commit_after_gst_ns"] == pytest.approx(delays * DELTA_NS, abs=1_000)


def test_every_message_arrives_by_the_bound_and_none_is_lost():
    model = {"delta": "10 ms", "gst": "700 ms", "held": "20 %"}
    plain = PAPER | {"duration": "1 s", "partial_synchrony": model}
    plain["record"] = {"detail": "messages"}
    rows = Probe(sim.load_scenario(plain)).run().tables("messages").collect()
    assert "dropped" not in rows["outcome"]
    arrived = rows.filter(outcome="delivered")
    is_timely = (arrived["ended_ns"] - arrived["sent_ns"] - DELTA_NS).is_between(0, 1_000)
    is_held = (arrived["ended_ns"] - 700 * MS - DELTA_NS).is_between(0, 1_000)
    assert (is_timely | is_held).all()
    is_early = arrived["sent_ns"] < 690 * MS
    assert (is_early & is_held).any()
    assert (is_early & is_timely).any()


def test_a_wait_that_the_run_ends_is_a_lower_bound():
    model = {"delta": "10 ms", "gst": "100 ms"}
    wait_ns = metrics_with(duration="150 ms", partial_synchrony=model)["first_commit_after_gst_ns"]
    assert (type(wait_ns), wait_ns) == (AtLeast, 50 * MS)


def test_the_model_can_be_set_changed_and_removed_after_loading(tmp_path):
    real = sim.load_scenario({key: PAPER[key] for key in PAPER if key != "partial_synchrony"})
    ideal = real.set(partial_synchrony={"delta": "10 ms"})
    assert ideal.digest == sim.load_scenario(PAPER).digest
    stored = sim.load_scenario(ideal.save(tmp_path / "scenario.yaml"))
    assert stored.set({"partial_synchrony.delta": "1 ms"}).network.delays.delay_ns == MS
    assert stored.set(partial_synchrony=None).digest == real.digest


def test_all_conflicting_keys_are_refused_at_once():
    _, findings = validate(
        PAPER
        | {
            "name": "conflicts",
            "partial_synchrony": {"delta": "10 ms", "gst": "2 s"},
            "network": {"loss": "1 %", "bandwidth": "1 Tbit/s", "connections": {}},
            "signatures": {"kind": "bls"},
            "faults": [
                {"kind": "crash", "nodes": {"ids": [1]}, "at": "0 s"},
                {"kind": "link_loss", "at": "0 s", "until": "1 s", "from": {"ids": [1]}},
            ],
        }
    )
    assert {path for path, _ in findings} == {
        ("network", "loss"),
        ("network", "connections"),
        ("signatures",),
        ("faults", 1),
        ("partial_synchrony", "gst"),
    }


def test_an_expectation_on_gst_needs_one():
    expect = [{"metric": "first_commit_after_gst", "at_most": "1 s"}]
    _, [(path, why)] = validate({"name": "x", "validators": {"count": 4}, "expect": expect})
    assert (path, "requires `partial_synchrony`" in why) == (("expect", 0, "metric"), True)


LOADED = PAPER | {"protocol": {"kind": "creto"}, "clients": {"rate": "2000 /s", "size": "1 B"}}


def outcomes_of(scenario, *checks):
    """Return the outcome of each expectation, given as its metric and its other keys."""
    expect = [{"metric": metric, **keys} for metric, keys in checks]
    verdict = Probe(sim.load_scenario(scenario | {"expect": expect})).run().verdict
    return [line.outcome for line in verdict.lines[: len(checks)]]


def test_the_main_protocol_commits_a_transaction_in_six_delays_on_average():
    # A view lasts two delays, so a transaction waits one for its block. That commits after five.
    mean = "commit_latency_mean"
    assert outcomes_of(
        LOADED,
        (mean, {"at_least": "59 ms", "at_most": "61 ms"}),
        (mean, {"at_least": "59 ms", "at_most": "61 ms", "after": "1 s"}),
        (mean, {"at_most": "55 ms"}),
        ("block_latency_mean", {"at_least": "49 ms", "at_most": "51 ms"}),
    ) == ["met", "met", "missed", "met"]


def test_the_mean_latency_of_a_halted_chain_meets_no_upper_bound():
    crash = {"kind": "crash", "nodes": {"ids": [0, 1]}, "at": "1 s"}
    check = "commit_latency_mean", {"at_most": "100 ms"}
    assert outcomes_of(LOADED | {"faults": [crash]}, check) == ["not tested"]


def test_costs_per_decision_are_judged_without_rounding():
    # The undecided blocks at the end add a fraction to 6 messages and 15 checks.
    assert outcomes_of(
        PAPER,
        ("messages_per_decision", {"at_least": 6, "at_most": 7}),
        ("messages_per_decision", {"at_most": 6}),
        ("messages_per_decision", {"at_least": 7}),
        ("signature_checks_per_decision", {"at_least": 15, "at_most": 16}),
        ("bytes_per_decision", {"at_least": "216 B", "at_most": "2 kB"}),
        ("bytes_per_decision", {"at_most": "216 B"}),
        ("first_commit_after_gst", {"at_least": "70 ms", "at_most": "71 ms"}),
    ) == ["met", "missed", "missed", "met", "met", "missed", "met"]


def test_a_run_without_a_decision_has_no_cost_per_decision():
    check = "messages_per_decision", {"at_most": 100}
    assert outcomes_of(PAPER | {"partial_synchrony": {"delta": "1 s"}}, check) == ["inconclusive"]
