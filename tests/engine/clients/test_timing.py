"""When batches close, and how the transactions of every carrier wait for a connection."""

import pytest

from tests.engine.clients.test_network import served, world
from tests.engine.worlds import MS, SECOND, crash, ran

BACKOFF = {"connections": {"retransmission": {}}}
BATCHES = {"size": "50 kB", "age": "50 ms"}


def idle_chain(folder, rates, clients, **more):
    """Return PBFT without empty blocks, whose load has each rate from its second on."""
    rows = "".join(f"{second},{rate}\n" for second, rate in (*rates.items(), (1000, 0)))
    (folder / "load.csv").write_text("time (s),tps\n" + rows)
    sections = world(**more)
    sections["protocol"] |= {"empty_blocks": False}
    sections["consensus"] |= {"first_leader": {"ids": [0]}, "timer_base": "60 s"}
    sections["clients"] = {"size": "1 kB", "arrivals": {"kind": "table", "file": "load.csv"}}
    sections["clients"] |= clients
    return sections


def cut_off(until):
    return {"kind": "partition", "groups": [{"ids": [3]}], "at": "100 ms", "until": until}


def test_a_batch_closes_with_the_transaction_that_fills_it(tmp_path):
    """Transaction i comes at i * 200 ms, and needs 20 ms to the leader unless that has it."""
    sections = idle_chain(tmp_path, {0: 5, 1: 0}, {"batches": {"size": "1 kB"}})
    proposed = ran(tmp_path, **sections).frame("blocks").sort("proposed_ns")["proposed_ns"]
    assert (proposed / MS).to_list() == pytest.approx([200, 420, 620, 820, 1000], abs=1.5)


def test_a_full_batch_closes_once_its_gateway_is_back(tmp_path):
    sections = idle_chain(tmp_path, {0: 8, 1: 0}, {"batches": {"size": "2 kB"}}, duration="3 s")
    run = ran(tmp_path, **sections, faults=[crash([3], "0 s", "2 s")])
    assert served(run, 3, second=2) == 2


@pytest.mark.integration
@pytest.mark.parametrize("carrier", [{}, {"mempool": 100}, {"batches": BATCHES}])
def test_a_transaction_on_an_idle_connection_waits_for_its_timer(tmp_path, carrier):
    """It is first sent at 1 s. The timer of 244 ms expires at 2.99 s, and next at 4.95 s.

    The answer takes 40 ms, and the leader notices the transaction within 50 ms.
    """
    sections = idle_chain(tmp_path, {0: 4, 1: 0}, carrier, network=BACKOFF, duration="6 s")
    blocks = ran(tmp_path, **sections, faults=[cut_off("3500 ms")]).frame("blocks")
    assert blocks["transactions"].sum() == 4
    assert 4.99 < blocks["proposed_ns"].max() / SECOND < 5.05


@pytest.mark.integration
@pytest.mark.parametrize("down_from", ["3 s", "4700 ms"])
@pytest.mark.parametrize("kind", [{"acknowledged": True}, {"certificates": {}}])
def test_a_restart_ends_the_backoff_of_batches(tmp_path, kind, down_from):
    """Without the restart at 5 s, the connections would next try after 8 s."""
    clients = {"rate": "40 /s", "batches": BATCHES | kind}
    sections = world("creto", network=BACKOFF, clients=clients, duration="7 s")
    sections["quorum"] = {"adaptive": False}
    sections["consensus"] |= {"min_block_interval": "100 ms"}
    run = ran(tmp_path, **sections, faults=[cut_off("4600 ms"), crash([3], down_from, "5 s")])
    assert served(run, 3) > 55
