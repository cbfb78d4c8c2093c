"""A message for an offline agent counts if a faultless network would deliver it during the run."""

from __future__ import annotations

import pytest

from tests.engine.agents.test_clients import THREE, network, poisson, run

AWAY = {"kind": "mass_disconnect", "share": "50 %", "at": "10 ms", "until": "6 s"}
CRASH = {"kind": "crash", "nodes": {"ids": [0, 1, 2, 3]}}
AGENTS = {
    "count": 600,
    "workload": {"messages": poisson("1 /s")},
    "retries": {"limit": 0},
    "failover": None,
}


def metrics_of(*faults, **agents):
    """With `AWAY`, 4,200 messages are sent, and 900 of them are for agents that are offline."""
    settings = network(4, THREE[:1], "10 s", *faults, **AGENTS | agents)
    return run(settings | {"request_deadline": "1 s"}).metrics


def share_of(*faults, **agents):
    return metrics_of(*faults, **agents)["served_in_time_ppm"] / 1e6


@pytest.mark.parametrize(
    "store", [{}, {"release_delay": "2 s"}, {"ttl": "2 s"}, {"messages_per_agent": 1}]
)
def test_an_absence_alone_costs_nothing(store):
    assert share_of(AWAY, store=store) == 1


def test_held_messages_that_overflow_a_queue_count_once():
    metrics = metrics_of(AWAY, egress={"queue": 5})
    failed = metrics["messages_failed"] / metrics["messages_offered"]
    assert failed > 0.1
    assert metrics["served_in_time_ppm"] / 1e6 == pytest.approx(1 - failed, abs=0.002)


@pytest.mark.parametrize(("back", "lost", "judged"), [("6 s", 900, 4200), ("20 s", 450, 1500)])
def test_losses_during_an_absence_count_if_the_deliveries_do(back, lost, judged):
    share = share_of(AWAY | {"until": back}, CRASH | {"at": "1 s", "until": "4 s"})
    assert share == pytest.approx(1 - lost / judged, abs=0.025)


@pytest.mark.parametrize(
    ("restart", "ttl", "served"),
    [
        ("6500 ms", "1 h", 750 + 750 + 2100),
        ("8 s", "1 h", 750 + 1200),
        ("20 s", "1 h", 750),
        ("20 s", "6 s", 750),
    ],
    ids=["in_time", "late", "still_stored", "expired"],
)
def test_a_gateway_that_is_down_has_one_deadline_from_the_return(restart, ttl, served):
    """Before the crash, 750 messages are delivered, and as many are stored."""
    share = share_of(AWAY, CRASH | {"at": "5 s", "until": restart}, store={"ttl": ttl})
    assert share == pytest.approx(served / 4200, abs=0.02)


def test_a_lost_message_for_which_the_store_has_no_room_is_left_out():
    crash = CRASH | {"at": "1 s", "until": "4 s"}
    share = share_of(AWAY, crash, store={"messages_per_agent": 0})
    assert share == pytest.approx(1 - 450 / 3300, abs=0.02)


def test_a_failure_counts_although_its_sender_leaves_before_the_retry():
    leave = {"kind": "mass_disconnect", "at": "4 s", "until": "20 s"}
    share = share_of(CRASH | {"at": "3 s"}, leave, retries={"limit": 1, "timeout": "2 s"})
    assert share == pytest.approx(3 / 4, abs=0.03)
