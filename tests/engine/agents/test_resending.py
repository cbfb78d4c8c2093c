"""A gateway sends lost copies again, so that its later batches do not wait behind a gap."""

from __future__ import annotations

import pytest

from tests.engine.worlds import WEST, ran

GATEWAY = {"ids": [0]}
DURING = {"at": "400 ms", "until": "800 ms"}
FAULTS = {
    # The throttle keeps copies on the uplink until the crash loses them.
    "crash": [
        {"kind": "throttle", "nodes": GATEWAY, "bandwidth_left": "0.01 %", **DURING},
        {"kind": "crash", "nodes": GATEWAY, "at": "700 ms", "until": "800 ms"},
    ],
    "partition": [{"kind": "partition", "groups": [GATEWAY], **DURING}],
    "loss": [{"kind": "link_loss", "from": GATEWAY, "probability": "99.9 %", **DURING}],
}


@pytest.mark.slow
@pytest.mark.parametrize("certificates", [None, {}])
@pytest.mark.parametrize("fault", FAULTS)
def test_a_batch_that_reached_nobody_is_sent_again(fault, certificates, tmp_path):
    agents = {
        "count": 20,
        "placement": {WEST: "100 %"},
        "gateways": GATEWAY,
        "workload": {"transactions": {"arrivals": {"kind": "poisson", "rate": "1 /s"}}},
        "transaction_batch": {"age": "100 ms"},
        "batch_certificates": certificates,
    }
    # The gateway proposes no batches, like one of many that does not get its turn.
    idle = [{"action": "drop", "message": "transactions"}]
    run = ran(
        tmp_path,
        duration="3 s",
        agents=agents,
        faults=FAULTS[fault],
        adversaries=[{"kind": "message_rules", "nodes": GATEWAY, "rules": idle}],
    )
    traffic = run.frame("traffic")
    resent = traffic.filter(kind="resent_batch", outcome="delivered")
    # At 1.5 s all lost batches are half a second old. Each goes once to three peers.
    assert set(resent["second"]) == {1}
    assert resent["messages"].sum() in (3, 6, 9, 12)
    # The third second commits its own 20 transactions, give or take three standard deviations.
    committed = traffic.filter(kind="transaction", outcome="delivered", second=2)
    assert committed["messages"].sum() >= 7
