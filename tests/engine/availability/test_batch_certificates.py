"""Certificates of availability among four validators that are 20 ms apart."""

from __future__ import annotations

from types import SimpleNamespace

import numpy as np
import pytest

from sim.engine.availability.certificates import CertificateTable
from sim.engine.availability.fetching import BatchFetches
from sim.engine.probe import Probe
from sim.protocol.types import PayloadRef
from sim.settings.errors import ScenarioErrors
from sim.world.agents.kinds import NEVER
from sim.world.crypto.batch_certificates import BatchCertificates, CertificateCosts
from sim.world.crypto.costs import load_costs
from sim.world.crypto.schemes import NamedScheme
from tests.engine.worlds import MS, SECOND, WEST, ran, scenario

REF = PayloadRef(0, 0, 9, 5_000)
NETWORK = {"delays": {"kind": "constant", "delay": "20 ms"}, "loss": "0 %"}
BATCHES = {"size": "500 kB", "age": "100 ms"}
AGENTS = {
    "count": 20,
    "placement": {WEST: "100 %"},
    "workload": {"transactions": {"arrivals": {"kind": "poisson", "rate": "2 /s"}}},
    "transaction_batch": {"age": "100 ms"},
}


def world(load="clients", certificates=(), **more):
    """Return the sections of a run. `certificates` has their settings, or is None for none."""
    stated = None if certificates is None else dict(certificates)
    loads = {
        "clients": {"rate": "400 /s", "size": "500 B"}
        | {"batches": BATCHES | {"certificates": stated}},
        "agents": AGENTS | {"batch_certificates": stated},
    }
    return {
        "duration": "2 s",
        "network": NETWORK,
        "signatures": {"kind": "ed25519"},
        "quorum": {"adaptive": False},
        "consensus": {"epoch_blocks": 1_000, "timer_base": "1 s"},
        load: loads[load],
    } | more


def attack(*rules, ids=(0,)):
    return [{"kind": "message_rules", "nodes": {"ids": list(ids)}, "rules": list(rules)}]


def late_batches(*targets):
    rule = {"action": "delay", "message": "batch", "amount": "60 s"}
    return attack(rule | {"to": {"ids": list(targets)}})


def offered(run, kind, column="messages"):
    return int(run.frame("traffic").filter(kind=kind, outcome="offered")[column].sum())


class OneBatch:
    """A store with one batch, which the validators hold from given times on."""

    def __init__(self, *held_ns):
        self.held = np.array([held_ns])
        self.new = [REF]
        self.asked = []
        self.backlog_ns = 0

    def take_closed(self, now_ns):
        return [self.new.pop()] if self.new else []

    def held_ns(self, refs):
        return self.held

    def fetch(self, refs, validators, signers):
        self.asked += signers.tolist()

    def batch_backlog_ns(self, validator):
        return self.backlog_ns


def table_of(tmp_path, weights, **more):
    """Return the table of a batch that the validators hold after 0, 20, 50 and 90 ms."""
    transport = Probe(scenario(tmp_path, **world(**more))).world.transport
    store = OneBatch(0, 20 * MS, 50 * MS, 90 * MS)
    return CertificateTable(store, store.take_closed, transport, np.array(weights), 1)


def known_ms(table):
    """Return the millisecond from which each validator may propose the batch."""
    found = {}
    for now in range(0, 400 * MS, 10 * MS):
        table.update(now)
        table.review_links(now)
        for validator in range(4):
            if table.known_to(validator, now, 1):
                found.setdefault(validator, now // MS)
    return [found.get(validator) for validator in range(4)]


# The acknowledgements arrive after 0, 40, 70 and 110 ms, and the certificate takes another 20 ms.
@pytest.mark.parametrize(
    ("weights", "certified_ms", "signers"),
    [
        ([1, 1, 1, 1], 70, [1, 1, 1, 0]),
        ([1, 1, 1, 4], 110, [1, 1, 1, 4]),
        ([4, 4, 1, 1], 40, [4, 4, 0, 0]),
        ([2, 2, 1, 1], 70, [2, 2, 1, 0]),  # Exactly two thirds are not enough.
    ],
)
def test_the_acknowledgement_that_completes_the_weight_certifies(
    weights, certified_ms, signers, tmp_path
):
    table = table_of(tmp_path, weights)
    assert known_ms(table) == [certified_ms, *[certified_ms + 20] * 3]
    assert table.remove([REF]).tolist() == [signers]


def test_lost_acknowledgements_are_sent_again(tmp_path):
    cut = {"kind": "partition", "groups": [{"ids": [0]}], "at": "0 s", "until": "200 ms"}
    # The second is sent after 50 ms, again 40 + 200 ms later, and arrives after 20 ms more.
    assert known_ms(table_of(tmp_path, [1] * 4, faults=[cut])) == [310, 330, 330, 330]


def test_a_voter_verifies_the_certificate_in_a_block_only_if_it_is_new(tmp_path):
    table = table_of(tmp_path, [1] * 4)
    table.update(60 * MS)
    rows = np.array([table.rows[REF]])
    assert not table.are_certified(rows, 60 * MS)
    table.update(75 * MS)
    assert table.are_certified(rows, 75 * MS)
    assert table.verify(0, rows, 75 * MS, 2 * MS, 1) == 75 * MS
    assert table.verify(3, rows, 75 * MS, 2 * MS, 1) == 77 * MS
    assert table.verify(3, rows, 77 * MS, 2 * MS, 1) == 77 * MS


def fetches_of(store, signers, key=1, height=1, after_ns=0):
    """Return the fetches after the commit of block 1 at time 0. Validator 3 is at `height`."""
    chain = SimpleNamespace(tree=SimpleNamespace(final=SimpleNamespace(height=height)))
    core = SimpleNamespace(chain=chain)
    nodes = [SimpleNamespace(id=who, is_running=True, validator=core) for who in range(4)]
    fetches = BatchFetches(store, nodes, key, after_ns=after_ns, timeout_ns=500 * MS)
    fetches.on_commit([REF], np.array([signers]), 1, 0)
    return fetches


def test_each_signer_is_asked_once_before_any_is_asked_again():
    store = OneBatch(0, 0, 0, NEVER)
    fetches = fetches_of(store, [1, 100, 1, 0])
    for now in range(0, 3 * SECOND, 100 * MS):
        fetches.send_requests(now)
    assert sorted(store.asked[:3]) == sorted(store.asked[3:]) == [0, 1, 2]
    store.held[0, 3] = 3 * SECOND
    fetches.send_requests(3 * SECOND)
    assert len(store.asked) == 6


def test_a_signer_that_has_timed_out_is_asked_last_for_later_batches():
    store = OneBatch(0, 0, 0, NEVER)
    signers = [10**6, 1, 0, 0]
    fetches = fetches_of(store, signers)
    fetches.send_requests(0)
    fetches.send_requests(500 * MS)
    store.held[0, 3] = 550 * MS
    fetches.send_requests(600 * MS)
    store.held[0, 3] = NEVER
    fetches.on_commit([PayloadRef(0, 10, 19, 5_000)], np.array([signers]), 1, 600 * MS)
    fetches.send_requests(700 * MS)
    assert store.asked == [0, 1, 1]


def test_signers_are_drawn_by_weight():
    store = OneBatch(0, 0, 0, NEVER)
    for key in range(400):
        fetches_of(store, [1, 8, 1, 0], key).send_requests(0)
    # The mean is 320, and the standard deviation is 8.
    assert 280 < store.asked.count(1) < 360


@pytest.mark.parametrize(
    ("more", "backlog_ms"), [({"height": 0}, 0), ({"after_ns": 200 * MS}, 0), ({}, 100)]
)
def test_a_fetch_waits_for_the_commit_for_pull_after_and_for_room(more, backlog_ms):
    store = OneBatch(0, 0, 0, NEVER)
    store.backlog_ns = backlog_ms * MS
    fetches_of(store, [1, 1, 1, 0], **more).send_requests(100 * MS)
    assert store.asked == []


def test_the_costs_among_150_validators():
    costs = load_costs("pqmagic")
    bls = BatchCertificates(signatures=NamedScheme(kind="bls"))
    # A digest, a bitmap of 19 B and one signature. Each message has a frame and a reference.
    in_block = 32 + 19 + 96
    per_copy = (16 + 32 + in_block) + (16 + 32 + 32 + 96)
    verify_ns = 1_528_000 + 101 * 8_700
    expected = CertificateCosts(in_block, per_copy, 489_000, verify_ns)
    assert CertificateCosts.of(bls, None, costs, 150) == expected
    large = CertificateCosts.of(BatchCertificates(), None, costs, 150)
    assert large.in_block_bytes == 32 + 19 + 101 * 4_627
    assert large.verify_ns == 101 * 224_500
    in_votes = CertificateCosts.of(BatchCertificates(in_votes=True), None, costs, 150)
    assert in_votes == CertificateCosts(per_vote_bytes=6_000, per_proposal_bytes=150 * (80 + 101))


@pytest.mark.integration
@pytest.mark.parametrize("load", ["clients", "agents"])
def test_certificates_take_bytes_and_cpu_time(load, tmp_path):
    def run_with(size, time):
        scheme = {"kind": "custom", "size": size, "sign": time, "verify": time}
        return ran(tmp_path, **world(load, {"signatures": scheme}, duration="1 s"))

    def busy_ns(run):
        cpus = run.frame("stations").filter(lane="agents", **{"class": "cpu"})
        return int(cpus["busy_ns"].sum()), int(cpus["served"].sum())

    def growth(kind):
        assert offered(dear, kind) == offered(cheap, kind)
        return offered(dear, kind, "bytes") - offered(cheap, kind, "bytes")

    cheap = run_with("0 B", "2 us")
    dear = run_with("100 B", "4 us")
    # A copy pays for one acknowledgement and a certificate of three signatures.
    assert growth("transaction_batch") == 400 * offered(dear, "transaction_batch")
    # Each validator signs once and verifies three signatures.
    assert busy_ns(dear)[0] - busy_ns(cheap)[0] == 8_000 * busy_ns(dear)[1] > 0
    assert growth("proposal") == 3 * 300 * dear.frame("blocks")["batches"].sum() > 0


@pytest.mark.integration
@pytest.mark.parametrize("load", ["clients", "agents"])
def test_a_gateway_that_is_slow_to_half_delays_only_its_own_batches(load, tmp_path):
    stalled = ran(tmp_path, **world(load, None, adversaries=late_batches(1, 2)))
    run = ran(tmp_path, **world(load, adversaries=late_batches(1, 2)))
    assert stalled.metric("blocks_committed") < 10
    # A view takes the 50 ms between two blocks and two delays at most.
    assert run.metric("longest_commit_gap_ns") < 3 * 90 * MS
    assert run.metric("transactions_committed") > 0
    assert offered(run, "pulled_batch") == 0


def committed_by_gateway(tmp_path, **sections):
    probe = Probe(scenario(tmp_path, **sections)).run()
    return probe.world.ledger.state(probe.world.chain_rows.tip).next_tx


@pytest.mark.integration
@pytest.mark.parametrize("load", ["clients", "agents"])
def test_the_one_that_is_left_out_votes_at_once_and_fetches_later(load, tmp_path):
    calm = ran(tmp_path, **world(load))
    run = ran(tmp_path, **world(load, adversaries=late_batches(3)))
    assert run.metric("blocks_committed") == calm.metric("blocks_committed")
    assert offered(calm, "pulled_batch") == 0
    # Gateway 0 closes a quarter of the batches, and each has three copies.
    lacked = offered(run, "transaction_batch") / 12
    assert lacked / 2 < offered(run, "pulled_batch") < 2 * lacked


@pytest.mark.integration
@pytest.mark.parametrize("load", ["clients", "agents"])
def test_rules_see_acknowledgements_and_certificates(load, tmp_path):
    deaf = {"action": "drop", "message": "acknowledgement", "from": {"ids": [1, 2]}}
    committed = committed_by_gateway(tmp_path, **world(load, adversaries=attack(deaf)))
    assert committed[0] == 0 < min(committed[1:])
    # Only the attacker has its certificates, and it proposes nothing.
    secret = {"action": "drop", "message": "batch_certificate"}
    idle = {"action": "drop", "message": "transactions"}
    committed = committed_by_gateway(tmp_path, **world(load, adversaries=attack(secret, idle)))
    assert committed[0] == 0 < min(committed[1:])
    # Its own blocks carry the certificates to the voters.
    assert min(committed_by_gateway(tmp_path, **world(load, adversaries=attack(secret)))) > 0


@pytest.mark.integration
def test_no_voter_accepts_a_batch_without_a_certificate(tmp_path):
    probe = Probe(scenario(tmp_path, **world(adversaries=late_batches(1, 2)))).run()
    payload = probe.world.driver.payload
    held = next(iter(payload._open[0].values()))
    assert held.held_ns[3] < SECOND
    assert payload.ready_ns(3, (held.ref,), 2 * SECOND) == NEVER


@pytest.mark.parametrize(
    ("sections", "words"),
    [
        (world(protocol={"kind": "pbft"}, quorum=None), "only the main protocol supports"),
        (
            world(
                "agents",
                consensus={
                    "dissemination": {
                        "kind": "mesh",
                        "graph": {"generator": "regular", "degree": 2},
                    }
                },
            ),
            "set `agents.batch_certificates` to null",
        ),
        (
            world()
            | {
                "clients": {
                    "rate": "1 /s",
                    "batches": BATCHES | {"certificates": {}, "acknowledged": True},
                }
            },
            "remove `acknowledged`",
        ),
        (
            world(
                certificates=None,
                adversaries=attack({"action": "drop", "message": "batch_certificate"}),
            ),
            "set `clients.batches.certificates`",
        ),
    ],
)
def test_what_cannot_carry_certificates_is_refused(sections, words, tmp_path):
    with pytest.raises(ScenarioErrors, match=words):
        scenario(tmp_path, **sections)
