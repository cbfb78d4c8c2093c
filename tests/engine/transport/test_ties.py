"""The seed decides the order of the messages that reach one validator at the same time."""

from collections import Counter
from operator import itemgetter

import pytest

from sim.engine.probe import Probe
from sim.engine.transport.accounts import MessageTrace
from sim.engine.transport.draws import FEW
from sim.engine.transport.order import shuffle_ties
from tests.engine.worlds import crash, ran, scenario

EVEN = {
    "network": {"loss": "0 %", "delays": {"kind": "constant", "delay": "20 ms"}},
    "signatures": {"kind": "custom", "size": "64 B", "sign": "10 us", "verify": "10 us"},
}


def test_only_messages_of_different_senders_to_one_receiver_change_places():
    ends = [(1, 0), (1, 5), (2, 0), (3, 6), (1, 0), (3, 6)]
    orders = Counter(tuple(shuffle_ties(ends, key, 7)) for key in range(400))
    assert set(orders) == {(0, 1, 4, 3, 2, 5), (2, 1, 0, 3, 4, 5)}
    assert min(orders.values()) > 150


@pytest.mark.integration
def test_replicates_try_different_orders_and_each_repeats(tmp_path):
    asked = scenario(tmp_path, duration="100 ms", record={"detail": "messages"}, **EVEN)

    def voters(replicate):
        rows = Probe(asked, replicate).run().tables("messages").collect()
        votes = rows.filter(kind="vote", view=1, destination=1).sort("ended_ns")
        return tuple(votes["source"])

    orders = [voters(replicate) for replicate in range(12)]
    assert len(set(orders)) > 1
    assert voters(3) == orders[3]


@pytest.mark.integration
def test_messages_in_bulk_draw_the_same_order_as_single_events(tmp_path):
    asked = scenario(
        tmp_path,
        duration="200 ms",
        protocol={"kind": "simplex"},
        quorum=None,
        consensus={"epoch_blocks": None, "timer_base": "70 ms"},
        validators={"count": FEW + 2, "stake": {"kind": "lognormal", "median": 10**7, "sigma": 1}},
        # All timers expire at once without a first leader, and 3 crashes during its broadcast.
        faults=[crash([0, 1], "0 s", None), crash([3], "70.03 ms", "80 ms")],
        **EVEN,
    )
    bulk = Probe(asked)
    single = Probe(asked)
    single.world.transport.accounts.trace = MessageTrace(single.world.rows, 0, -1)
    undrawn = Probe(asked)
    undrawn.world.transport.inbound.ties.key = None
    assert bulk.run().table_digests == single.run().table_digests
    assert bulk.table_digests != undrawn.run().table_digests


def test_a_run_without_ties_is_not_changed(tmp_path):
    asked = scenario(tmp_path, duration="300 ms")
    undrawn = Probe(asked)
    undrawn.world.transport.inbound.ties.key = None
    assert Probe(asked).run().digest == undrawn.run().digest


@pytest.mark.integration
def test_relayed_messages_of_one_connection_keep_their_order_in_a_tie(tmp_path):
    run = ran(
        tmp_path,
        duration="1 s",
        protocol={"kind": "mysticeti"},
        quorum=None,
        signatures={"kind": "ed25519"},
        network={"delays": {"kind": "normal", "mean": "30 ms", "deviation": "4 ms"}},
        validators={"count": 5, "workers": {"consensus": 1}},
        consensus={"epoch_blocks": None, "dissemination": {"kind": "gossip", "fanout": 3}},
        record={"detail": "messages"},
    )
    handled_ns = {}
    for row in sorted(run.rows("messages", outcome="delivered"), key=itemgetter("departed_ns")):
        handled_ns.setdefault((row["source"], row["destination"]), []).append(row["ended_ns"])
    assert len(handled_ns) == 5 * 4
    assert all(times_ns == sorted(times_ns) for times_ns in handled_ns.values())
