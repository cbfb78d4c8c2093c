"""Whole runs of a program that sends given messages, against the times of Linux's TCP."""

import pytest

from tests.engine.links.real_tcp import compared_ms, measured_rows

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def compared(tmp_path_factory):
    return compared_ms(tmp_path_factory.mktemp("patterns"), measured_rows())


def test_every_large_message_is_within_a_tenth_of_real_tcp(compared):
    large = [(row, ms) for row, ms in compared if int(row["bytes"]) >= 100_000]
    assert len(large) == 36
    for row, ms in large:
        assert ms == pytest.approx(float(row["median_ms"]), rel=0.075), row


def test_every_small_message_is_within_ten_milliseconds_of_real_tcp(compared):
    small = [(row, ms) for row, ms in compared if int(row["bytes"]) < 100_000]
    assert len(small) == 9
    for row, ms in small:
        assert ms == pytest.approx(float(row["median_ms"]), abs=10), row
