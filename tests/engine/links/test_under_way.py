"""Crashes and partitions while a long message is under way. A megabyte takes a second."""

import pytest

from tests.engine.links.patterns import arrivals_ms

MB = 10**6
NETWORK = {"bandwidth": "16 Mbit/s", "delays": {"kind": "constant", "delay": "10 ms"}}
THREE_TO_ONE = [(sender, 0, MB, 100) for sender in (1, 2, 3)]


def crash(nodes, at_ms, **more):
    return {"kind": "crash", "nodes": {"ids": nodes}, "at": f"{at_ms} ms", **more}


def cut(nodes, at_ms, until_ms):
    times = {"at": f"{at_ms} ms", "until": f"{until_ms} ms"}
    return {"kind": "partition", "groups": [{"ids": nodes}], **times}


@pytest.mark.integration
@pytest.mark.parametrize("fault", [crash([1, 2], 200), cut([1, 2], 200, 4_000)])
def test_the_rest_of_a_lost_message_takes_nothing_of_the_downlink(tmp_path, fault):
    messages = [(1, 0, 3 * MB, 100), (2, 0, 3 * MB, 100), (3, 0, MB, 1_000)]
    arrived, probe = arrivals_ms(tmp_path, messages, 4_500, NETWORK, [fault])
    assert arrived == [None, None, pytest.approx(2_010, abs=1)]
    received = probe.tables("machines").filter(node=0).collect()["received_bytes"].sum()
    assert received == pytest.approx(1.1 * MB, rel=0.001)


@pytest.mark.parametrize("fault", [crash([1, 2, 3], 1_300), cut([0], 1_300, 4_000)])
def test_a_message_that_its_receiver_has_slowed_down_still_needs_its_sender(tmp_path, fault):
    """Each has moved 0.4 MB by the time of the fault."""
    assert arrivals_ms(tmp_path, THREE_TO_ONE, 4_000, NETWORK, [fault])[0] == [None] * 3


@pytest.mark.parametrize("fault", [crash([1], 1_105), cut([1], 1_105, 2_000)])
def test_a_message_whose_last_bit_has_left_arrives(tmp_path, fault):
    arrived, _ = arrivals_ms(tmp_path, THREE_TO_ONE[:1], 2_000, NETWORK, [fault])
    assert arrived == [pytest.approx(1_110, abs=1)]


@pytest.mark.parametrize(
    "fault",
    [cut([1], 200, 1_000), cut([1], 0, 1_000), crash([0], 0, until="1 s")],
    ids=["cut in the middle", "cut at the start", "receiver down at the start"],
)
def test_a_message_is_lost_to_a_fault_that_ends_before_it(tmp_path, fault):
    arrived, probe = arrivals_ms(tmp_path, THREE_TO_ONE[:1], 2_000, NETWORK, [fault])
    assert arrived == [None]
    assert probe.tables("machines").filter(node=0).collect()["received_bytes"].sum() <= MB // 10
