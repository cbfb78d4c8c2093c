"""The benchmarks count the messages that reach the validators."""

from __future__ import annotations

import pytest

from tests.benchmarks.throughput import measure_consensus


@pytest.mark.integration
def test_a_benchmark_counts_deliveries_of_every_block() -> None:
    speed = measure_consensus(2, validators=7, warm_up_s=1)
    assert speed.blocks > 0
    assert speed.by_kind["proposal"] >= 6 * (speed.blocks - 1)
    assert speed.by_kind["vote"] >= 6 * (speed.blocks - 1)
    assert sum(speed.by_kind.values()) == speed.messages
