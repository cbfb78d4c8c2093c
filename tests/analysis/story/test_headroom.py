"""The answer does not suggest more room or a better end than a run had."""

import pytest

import sim
from sim.analysis.formatting import time_text
from sim.analysis.story.answer import answer
from sim.analysis.story.requests import expired_text, share_text
from tests.support.simple import simple

FLAT = {
    "duration": "6 s",
    "validators": {"count": 4, "placement": ["aws:us-east-1"]},
    "network": {"delays": {"kind": "constant", "delay": "10 ms"}},
    "signatures": {"kind": "ed25519"},
}


@pytest.mark.integration
def test_blocks_that_are_mostly_full_are_the_busiest_resource(tmp_path):
    blocks = {"min_block_interval": "100 ms", "max_block_transactions": 100}
    run = sim.run(FLAT | {"consensus": blocks, "clients": {"rate": "700 /s"}}, tmp_path)
    busiest = run.diagnosis(test=False).limits.busiest
    assert busiest.resource == "space for transactions in blocks"
    # A view lasts the interval and at most two delays more.
    assert 690_000 < busiest.sustained_ppm < 860_000


@pytest.mark.integration
def test_a_long_wait_at_the_end_is_told_although_it_is_no_stall_yet(tmp_path):
    """Each block holds the backlog of the one before, and so takes twice as long to check."""
    clients = {"rate": "1000 /s", "costs": {"verify": "8 ms"}}
    slow = {
        "duration": "12 s",
        "protocol": {"kind": "tendermint"},
        "network": {"delays": {"kind": "constant", "delay": "40 ms"}},
        "consensus": {"timer_base": "600 ms", "leader": "reshuffled"},
        "validators": {"count": 7, "placement": ["aws:us-east-2"]},
    }
    run = sim.run(simple(FLAT | slow | {"clients": clients}), tmp_path)
    committed = run.table("blocks").filter(status="committed").collect()
    waited_ns = 12 * 10**9 - committed["committed_ns"].max()
    assert run.results[0].metrics["stalled_since_ns"] is None
    assert f"othing was committed in the last {time_text(waited_ns)}" in " ".join(answer(run))


@pytest.mark.integration
def test_a_used_up_quota_of_the_key_service_is_the_cause_of_a_pause(tmp_path):
    service = {"custody": {"aws": {"kind": "service", "quota": "2 /s"}}}
    paced = {"timer_base": "1 s", "min_block_interval": "400 ms"}
    run = sim.run(FLAT | {"duration": "14 s", "consensus": paced, "clouds": service}, tmp_path)
    (cause,) = run.diagnosis().incidents[0].causes
    assert cause.kind == "clouds.custody"


def test_messages_that_expired_are_named_beside_the_share_in_time():
    metrics = {"messages_expired": 18, "messages_offered": 100}
    assert (
        expired_text(metrics)
        == "the 18 % of messages that expire while their recipients are offline"
    )
    assert expired_text(metrics | {"messages_expiring": 7}).startswith("the 25 % ")
    assert expired_text(metrics | {"messages_offered": 100_000}) == ""


@pytest.mark.integration
def test_messages_that_lapsed_leases_refuse_are_named_beside_the_share_in_time(tmp_path):
    agents = {
        "count": 100,
        "workload": {"messages": {"arrivals": {"kind": "poisson", "rate": "2 /s"}}},
        "directory": {"lease": "1 s"},
        "sessions": {"kind": "weibull", "renew_within": "1 s"},
    }
    run = sim.run(FLAT | {"consensus": {"min_block_interval": "1 s"}, "agents": agents}, tmp_path)
    refused = run.results[0].metrics["messages_refused_share_ppm"]
    assert refused > 800_000
    assert f"{share_text(refused)} of messages that were refused" in " ".join(answer(run))
