"""The size of a quorum of replicas, and the time that a coordinator waits for one."""

from __future__ import annotations

from collections.abc import Sequence

DOWN_NS = -1
"""The round-trip time that stands for a replica that is down."""


def quorum_size(replicas: int) -> int:
    """Return floor(r / 2) + 1, so that any two quorums of r replicas intersect."""
    if replicas < 1:
        raise ValueError(f"replicas: {replicas}; a shard has one or more")
    return replicas // 2 + 1


def quorum_wait_ns(round_trips_ns: Sequence[int], replicas: int) -> int | None:
    """Return how long a coordinator waits for its quorum, or None if too few replicas are up.

    The coordinator counts itself, so it waits for the q - 1 fastest of the others. `round_trips_ns`
    has one entry per other replica: its round trip including service, or `DOWN_NS`. `replicas`
    counts all replicas, whether up or not.
    """
    needed = quorum_size(replicas) - 1
    if needed == 0:
        return 0
    answers = sorted(trip for trip in round_trips_ns if trip != DOWN_NS)
    return answers[needed - 1] if len(answers) >= needed else None
