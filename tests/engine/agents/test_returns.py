"""A message for an offline agent counts if that agent returns during the run."""

from __future__ import annotations

import pytest

from sim.settings.quantities import AtLeast, range_of
from tests.engine.agents.test_clients import THREE, network, poisson, run

pytestmark = pytest.mark.integration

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


@pytest.mark.parametrize("store", [{}, {"release_delay": "2 s"}, {"ttl": "2 s"}])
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


@pytest.mark.parametrize(("back", "share"), [("6 s", 1 - 900 / 4200), ("20 s", 1)])
def test_a_full_store_counts_if_its_agent_returns(back, share):
    found = share_of(AWAY | {"until": back}, store={"messages_per_agent": 0})
    assert found == pytest.approx(share, abs=0.02)


def test_a_failure_counts_although_its_sender_leaves_before_the_retry():
    leave = {"kind": "mass_disconnect", "at": "4 s", "until": "20 s"}
    share = share_of(CRASH | {"at": "3 s"}, leave, retries={"limit": 1, "timeout": "2 s"})
    assert share == pytest.approx(3 / 4, abs=0.03)


def test_a_run_that_ends_while_held_messages_queue_gives_a_range():
    """Of 1,425 held messages, the gateways send 400 before the end. About 3,150 are offered."""
    metrics = metrics_of(AWAY | {"until": "9500 ms"}, egress={"servers": 1, "service": "4 ms"})
    least_ppm, most_ppm = range_of(metrics["served_in_time_ppm"])
    assert 550_000 < least_ppm < 700_000
    assert most_ppm >= 990_000


def test_the_latencies_of_held_messages_do_not_hide_a_late_spike():
    """The gateways take 1,000 messages per second, and get 4,800 for the last 0.8 s."""
    spike = {"kind": "overload_burst", "at": "9200 ms", "factor": 8}
    metrics = metrics_of(AWAY | {"share": "2 %"}, spike, ingress={"servers": 1, "service": "4 ms"})
    assert metrics["served_in_time_ppm"] / 1e6 == pytest.approx(1 - 3040 / 9300, abs=0.03)
    assert isinstance(metrics["served_in_time_ppm"], AtLeast)
    assert isinstance(metrics["delivery_latency_p99_ns"], AtLeast)


@pytest.mark.parametrize(("leave", "served"), [("6500 ms", 2100), ("7500 ms", 1350)])
def test_a_second_absence_renews_only_a_deadline_that_has_not_passed(leave, served):
    """750 messages are delivered before the crash, 750 are held, and 600 are sent after it."""
    again = {"kind": "mass_disconnect", "at": leave, "until": "9 s"}
    metrics = metrics_of(AWAY, CRASH | {"at": "5 s", "until": "8 s"}, again)
    in_time = metrics["served_in_time_ppm"] / 1e6 * metrics["messages_offered"]
    assert in_time == pytest.approx(served, rel=0.1)


def test_held_messages_that_queue_at_the_end_leave_the_share_of_victims_open():
    """Every agent is a victim of a harmless attack, so the victims fare as all agents do."""
    spam = {"kind": "agent_spam", "what": "lookups", "agents": {"ids": [1]}, "rate": "1 /s"}
    agents = AGENTS | {"egress": {"servers": 1, "service": "4 ms"}}
    settings = network(4, THREE[:1], "10 s", AWAY | {"until": "9500 ms"}, **agents)
    metrics = run(settings | {"adversaries": [spam | {"to": {"share": "100 %"}}]}).metrics
    assert metrics["victim_requests"] == metrics["messages_offered"]
    assert isinstance(metrics["victim_served_in_time_ppm"], AtLeast)
    assert 550_000 < metrics["victim_served_in_time_ppm"] < 700_000


@pytest.mark.parametrize(("at", "until"), [("2 s", "20 s"), ("2 s", "9 s"), ("1800 ms", "1900 ms")])
def test_a_departure_excuses_no_earlier_failure(at, until):
    """For 0.7 s, all 600 agents are online and all their messages fail."""
    leave = {"kind": "mass_disconnect", "at": at, "until": until}
    metrics = metrics_of(CRASH | {"at": "1 s", "until": "1700 ms"}, leave)
    missed = (1 - metrics["served_in_time_ppm"] / 1e6) * metrics["messages_offered"]
    assert missed == pytest.approx(420, rel=0.15)
    assert metrics["agent_recovery_time_ns"] / 1e9 == pytest.approx(0.75, abs=0.1)


@pytest.mark.parametrize("ttl", ["1 h", "1 s"], ids=["still_stored", "expired"])
def test_a_departure_excuses_no_message_that_was_already_late(ttl):
    """The gateways take half of the load, so a message that is sent at some time waits as long.

    Those of the first second are in time. Those of the next are late when all agents leave at 3 s.
    """
    leave = {"kind": "mass_disconnect", "at": "3 s", "until": "20 s"}
    slow = {"servers": 1, "service": "13333 us"}
    metrics = metrics_of(leave, ingress=slow, store={"ttl": ttl})
    assert metrics["served_in_time_ppm"] / 1e6 == pytest.approx(1 / 2, abs=0.06)


@pytest.mark.parametrize("ttl", ["1 h", "1 s"], ids=["still_stored", "expired"])
def test_a_departure_before_the_retries_arrive_hides_no_outage(ttl):
    """The messages from 1 s to 2 s fail. Half of the agents leave before their retries at 5 s."""
    leave = {"kind": "mass_disconnect", "share": "50 %", "at": "4 s", "until": "20 s"}
    crash = CRASH | {"nodes": {"ids": [0]}, "at": "1 s", "until": "2 s"}
    agents = {"retries": {"limit": 1, "timeout": "4 s"}, "store": {"ttl": ttl}}
    lost_s = (1 - metrics_of(crash, leave, **agents)["agent_availability_ppm"] / 1e6) * 4200
    lost_without_s = (1 - metrics_of(crash, **agents)["agent_availability_ppm"] / 1e6) * 6000
    assert lost_s == pytest.approx(lost_without_s, rel=0.05)


def test_a_run_that_ends_between_a_return_and_its_release_gives_a_range():
    least_ppm, most_ppm = range_of(
        metrics_of(AWAY, store={"release_delay": "5 s"})["served_in_time_ppm"]
    )
    assert least_ppm / 1e6 == pytest.approx(1 - 900 / 4200, abs=0.02)
    assert most_ppm >= 990_000


@pytest.mark.parametrize(("leaves", "in_time"), [("6500 ms", 675 / 2700), ("7500 ms", 0)])
def test_a_slow_link_meets_only_the_deadline_that_a_short_session_renews(leaves, in_time):
    """The link takes 2 s. Messages are held until 6 s, so their first deadline ends at 7.1 s.

    At 6.5 s, 675 of them are on the link. The lower end of the share counts all 2,700 messages.
    """
    again = {"kind": "mass_disconnect", "at": leaves, "until": "9 s"}
    metrics = metrics_of(AWAY, again, access=[{"delay": "2 s", "spread": "0 ms"}])
    least_ppm, _ = range_of(metrics["served_in_time_ppm"])
    assert least_ppm / 1e6 == pytest.approx(in_time, abs=0.03)
