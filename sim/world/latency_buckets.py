"""The latency buckets of the tables: 32 per power of two, and 512 in the table `fine_latency`.

The layout is that of HdrHistogram (G. Tene) with 5 or 9 significant bits. Both plain Python and
compiled kernels call these formulas, so the module imports only the standard library.
"""

from __future__ import annotations

from typing import Any

SUB_BITS = 5
FINE_BITS = 9
"""A fine bucket is at most 0.2 % wide, and the counters in use still fit a processor's cache."""
MOST_EXACT = 100_000
"""The most latencies of one histogram that are kept singly. Their rows take about 1 MB on disk."""


def leading_zeros(value: Any) -> int:
    """Return the number of leading zero bits of a uint64, which is 64 for 0."""
    return 64 - int(value).bit_length()


def bucket_of(value_ns: int) -> int:
    """Return the bucket index of a non-negative latency."""
    shift = 63 - leading_zeros((value_ns >> SUB_BITS) | 1)
    return (shift << SUB_BITS) + (value_ns >> shift)


def fine_bucket_of(value_ns: int) -> int:
    """Return the fine bucket of a non-negative latency."""
    shift = 63 - leading_zeros((value_ns >> FINE_BITS) | 1)
    return (shift << FINE_BITS) + (value_ns >> shift)
