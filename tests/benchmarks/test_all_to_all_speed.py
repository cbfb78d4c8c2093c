"""Speed of votes and timeouts among many validators. The work is asserted, the figures printed."""

from __future__ import annotations

from pathlib import Path

import pytest

from sim.compiled.arrays import IS_PACKED
from tests.benchmarks.throughput import (
    ConsensusSpeed,
    measure_pbft,
    measure_validators,
    run_isolated,
)
from tests.engine.worlds import EAST, WEST, scenario

pytestmark = pytest.mark.benchmark


def tell(what: str, speed: ConsensusSpeed) -> None:
    print(
        f"\n{what}: {speed.messages:,} messages in {speed.cpu_ns / 1e9:.2f} CPU-s, "
        f"{speed.messages_per_cpu_s:,} per CPU-second, peak {speed.peak_memory_bytes >> 20:,} MiB"
    )


@pytest.mark.skipif(not IS_PACKED, reason="takes minutes unless the validators are compiled")
def test_pbft_among_512_validators() -> None:
    """The run is long enough for old ballots to be pruned, so that memory has reached its peak."""
    n = 512
    speed = run_isolated(measure_pbft, 1, validators=n, warm_up_s=1)
    tell(f"PBFT, {n} validators", speed)
    assert speed.blocks >= 11
    assert speed.by_kind["prepare"] >= (n - 1) ** 2 * (speed.blocks - 2)
    assert speed.by_kind["commit"] >= n * (n - 1) * (speed.blocks - 2)
    assert speed.peak_memory_bytes < 400 << 20


@pytest.mark.skipif(not IS_PACKED, reason="takes a minute unless the validators are compiled")
def test_a_view_change_among_1500_validators(tmp_path: Path) -> None:
    """Certificates take longer to send than the timer allows, so the third second has timeouts."""
    n = 1_500
    asked = scenario(
        tmp_path,
        network={"bandwidth": "10 Gbit/s", "consensus_share": "60 %"},
        validators={
            "count": n,
            "placement": [WEST, EAST, "az:usgovvirginia"],
            "workers": {"consensus": 8},
        },
        consensus={
            "timer_base": "2 s",
            **dict.fromkeys(("min_block_interval", "epoch_blocks", "leader")),
        },
        quorum=None,
    )
    speed = run_isolated(measure_validators, asked, 1, 2)
    tell(f"a view change, {n:,} validators", speed)
    assert speed.by_kind["timeout"] >= n * n * 2 // 3
