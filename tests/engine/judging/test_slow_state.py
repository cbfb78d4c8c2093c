"""The calculated losses of stores and leases agree with hand arithmetic, and with long runs."""

from math import exp

import polars as pl
import pytest

from sim.engine.judging.slow_state import LEASE_PERIODS, held_loss, lapse_loss
from sim.engine.probe import Probe
from tests.engine.judging.networks import gateways, line_of, poisson, unmet


def sessions(on_s, off_s, off_shape=1):
    scales = {"on_scale": f"{on_s} s", "off_scale": f"{off_s} s"}
    return {"agents.sessions": {"kind": "weibull", "on_shape": 1, "off_shape": off_shape, **scales}}


def dropped_share(scenario, reasons, from_s):
    """Return the share of the requests that a run drops for some reasons, from a second on."""
    traffic = Probe(scenario).run().tables("traffic")
    late = traffic.filter(pl.col("second") >= from_s, lane="agents").collect()
    dropped = late.filter(pl.col("reason").cast(pl.String).is_in(reasons), outcome="dropped")
    return dropped["messages"].sum() / late.filter(outcome="offered")["messages"].sum()


@pytest.mark.parametrize(
    ("store", "share"),
    [
        ({"ttl": "100 s", "messages_per_agent": 10**6}, exp(-1)),
        ({"ttl": "0 s", "messages_per_agent": 50}, (90 / 91) ** 50),
        ({"messages_per_agent": 0}, 1),
        ({"ttl": "0 s", "messages_per_agent": 10**6}, 0),
    ],
    ids=["expiry", "overflow", "no store", "no limit"],
)
def test_the_loss_of_a_store_under_exponential_absences(store, share):
    """A tenth are offline, for 100 s on average. In that time, each is sent 90 messages."""
    scenario = gateways(sessions(900, 100) | {"agents.store": store})
    assert held_loss(scenario) == pytest.approx(0.1 * share, rel=0.03, abs=1e-9)


def test_agents_that_stay_online_and_have_no_lease_lose_nothing():
    assert held_loss(gateways({})) == lapse_loss(gateways({})) == 0


POPULAR = {"agents.workload.messages.destinations": {"kind": "zipf", "exponent": 0.8}}


@pytest.mark.integration
@pytest.mark.parametrize(
    "changes",
    [
        {"agents.store": {"ttl": "2 s"}},
        {"agents.store": {"ttl": "2 s"}} | sessions(3, 2, off_shape=0.6),
        {"agents.store": {"ttl": "1 h", "messages_per_agent": 4}} | POPULAR,
        {"agents.store": {"ttl": "3 s", "messages_per_agent": 2}} | POPULAR,
    ],
    ids=["expiry", "heavy tail", "popular receivers", "both"],
)
def test_the_loss_of_the_stores_is_that_of_a_long_run(changes):
    size = {"duration": "60 s", "agents.count": 1_000, "agents.workload.messages": poisson(0.5)}
    scenario = gateways(size | sessions(3, 3) | changes)
    measured = dropped_share(scenario, ["expired", "store_full"], 15)
    assert held_loss(scenario) == pytest.approx(measured, rel=0.2)


@pytest.mark.integration
def test_messages_that_will_expire_are_not_served_although_none_has_yet():
    """Half of the receivers are offline, and few of them return within the store's five minutes."""
    away = sessions(3_600, 3_600)
    assert unmet(Probe(gateways(away)).run().verdict) == {"service.held": "missed"}
    assert not unmet(Probe(gateways(away | {"waive": ["service.held"]})).run().verdict)


@pytest.mark.integration
def test_stores_that_overflow_only_after_the_run_are_missed():
    small_stores = {"duration": "3 s", "agents.store": {"ttl": "0 s", "messages_per_agent": 50}}
    verdict = Probe(gateways(sessions(900, 100) | small_stores)).run().verdict
    assert unmet(verdict) == {"service.held": "missed"}
    assert "in the long run" in line_of(verdict, "service.held").found


def leases(lease_s, renewals_per_lease, **workload):
    workload = {
        "messages": poisson(1),
        "renewals": poisson(renewals_per_lease / lease_s),
    } | workload
    return {"agents.directory.lease": f"{lease_s} s", "agents.workload": workload}


@pytest.mark.integration
@pytest.mark.parametrize(
    "changes",
    [leases(4, 5), leases(4, 3, registrations=poisson(0.1)), leases(4, 8) | sessions(20, 2)],
    ids=["lapses add up", "agents register again", "absences"],
)
def test_the_loss_of_the_leases_is_that_of_a_long_run(changes):
    size = {"duration": f"{4 * LEASE_PERIODS + 2} s", "agents.count": 600}
    scenario = gateways(size | changes | {"agents.directory.cache_ttl": "1 s"})
    measured = dropped_share(scenario, ["not_registered", "unknown_target"], 4 * LEASE_PERIODS - 2)
    assert lapse_loss(scenario) == pytest.approx(measured, rel=0.3)


@pytest.mark.integration
@pytest.mark.parametrize(("renewals", "lines"), [(6, {"service.registered": "missed"}), (20, {})])
def test_leases_that_lapse_only_after_the_run_are_missed(renewals, lines):
    """With six renewals per lease, 6 / e^6 = 1.5 % of the agents miss all in each period."""
    changes = leases(600, renewals) | {"duration": "3 s", "waive": ["service.registrations"]}
    assert unmet(Probe(gateways(changes)).run().verdict) == lines
