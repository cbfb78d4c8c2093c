"""The worlds of earlier runs are freed: seldom where they are small, at once where they are not."""

from __future__ import annotations

import gc
import time

import pytest

from sim.engine.lifecycle.garbage import EarlierRunCollector

MS = 1_000_000


@pytest.mark.parametrize(
    ("collection_ms", "run_ms", "large", "before_runs"),
    [
        (2, 50, (), list(range(1, 12))),
        (10, 50, (), [1, 5, 9]),
        (500, 400, (), [1, 6, 11]),
        (500, 1, (0, 6), [1, 6, 7]),
    ],
    ids=["cheap", "a twentieth of the work", "every two seconds", "around large runs"],
)
def test_when_a_full_collection_is_due(
    monkeypatch: pytest.MonkeyPatch,
    collection_ms: int,
    run_ms: int,
    large: tuple[int, ...],
    before_runs: list[int],
) -> None:
    spent_ms, collected = list[int](), list[int]()

    def collect() -> None:
        collected.append(run)
        spent_ms.append(collection_ms)

    monkeypatch.setattr(time, "process_time_ns", lambda: sum(spent_ms) * MS)
    monkeypatch.setattr(gc, "collect", collect)
    worlds = EarlierRunCollector()
    for run in range(12):
        worlds.collect(large=run in large)
        spent_ms.append(run_ms)
    assert collected == before_runs
