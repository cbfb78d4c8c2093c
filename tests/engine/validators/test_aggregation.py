"""Equal signed messages in one list share a signature, if the scheme aggregates."""

import pytest

from sim.engine.transport.verification_cost import load_of
from sim.protocol.messages import Sizes, wire_size_bytes
from sim.protocol.words import Again, Certificate
from tests.engine.validators.chonky import NewView, Timeout, Vote
from tests.engine.worlds import MS, crash, ran

BLS = Sizes(96, aggregated=True)
HIGH = Certificate(Vote, 3, 0, b"a" * 32, 0b111)


def timeouts(signers, view=4, voted=b"a" * 32):
    return tuple(Timeout(view, 0, (3, 3, voted, HIGH), by) for by in signers)


def size_of(reports, sizes=BLS):
    return wire_size_bytes(NewView(5, 0, reports, 0), sizes)


def test_equal_timeouts_are_one_timeout_and_a_bitmap():
    assert size_of(timeouts(range(24))) == size_of(timeouts([0])) + 3
    load = load_of(NewView(5, 0, timeouts(range(24)), 0), True)
    assert load.loose == 1
    assert sorted(count for _, count in load.certificates) == [3, 24]


def test_attached_timeouts_share_a_signature_too():
    one = NewView(5, 0, HIGH, 0, timeouts([0]))
    many = NewView(5, 0, HIGH, 0, timeouts(range(8)))
    assert wire_size_bytes(many, BLS) == wire_size_bytes(one, BLS) + 1
    assert load_of(many, True).loose == 1


def test_the_signers_of_a_reported_certificate_may_differ():
    other = Timeout(4, 0, (3, 3, b"a" * 32, HIGH._replace(signers=0b1110)), 1)
    assert size_of((*timeouts([0]), other)) == size_of(timeouts([0])) + 1


@pytest.mark.parametrize(
    "second", [timeouts([1], view=3), timeouts([1], voted=b"b" * 32), timeouts([0]), timeouts([-1])]
)
def test_other_statements_and_repeated_signers_share_nothing(second):
    reports = timeouts([0]) + second
    assert size_of(reports) - size_of(()) == 2 * (size_of(second) - size_of(()))
    assert load_of(NewView(5, 0, reports, 0), True).loose == 3


def test_nothing_is_shared_without_aggregation_or_in_a_retransmission():
    reports = timeouts(range(8))
    assert size_of(reports, Sizes(96)) > 8 * 96
    assert load_of(NewView(5, 0, reports, 0)).loose == 9
    assert wire_size_bytes(Again(reports), BLS) > 8 * 96
    assert load_of(Again(reports), True).loose == 8


def test_an_aggregate_of_other_signers_is_verified_again():
    first, second = (load_of(NewView(5, 0, timeouts(by), 0), True) for by in ([0, 1], [0, 2]))
    assert first.certificates != second.certificates


@pytest.mark.fixed_leaders
@pytest.mark.integration
def test_chonky_bft_after_a_crashed_leader(tmp_path):
    """Verifying 25 timeouts in each of 30 messages would add 260 ms to the next block."""
    run = ran(
        tmp_path,
        duration="1 s",
        protocol={"kind": "tests.engine.validators.chonky:Chonky"},
        signatures={"kind": "bls"},
        network={"delays": {"kind": "constant", "delay": "50 ms"}, "loss": "0 %"},
        validators={"count": 31},
        consensus={"timer_base": "500 ms", "min_block_interval": None, "epoch_blocks": None},
        quorum=None,
        faults=[crash([14], "0 s", None)],
        record={"detail": "messages"},
    )
    assert not run.rows("blocks", view=2)
    (block,) = run.rows("blocks", view=3, status="committed")
    assert block["committed_ns"] - block["proposed_ns"] < 160 * MS
    assert run.frame("messages").filter(kind="new_view", view=3)["size_bytes"].max() < 1000
