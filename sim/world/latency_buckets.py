"""The latency buckets that all tables use: 32 buckets per power of two.

The layout is that of HdrHistogram (G. Tene) with 5 significant bits. Both plain Python and compiled
kernels call this formula, so the module imports only the standard library.
"""

from __future__ import annotations

from typing import Any

SUB_BITS = 5


def leading_zeros(value: Any) -> int:
    """Return the number of leading zero bits of a uint64, which is 64 for 0."""
    return 64 - int(value).bit_length()


def bucket_of(value_ns: int) -> int:
    """Return the bucket index of a non-negative latency."""
    shift = 63 - leading_zeros((value_ns >> SUB_BITS) | 1)
    return (shift << SUB_BITS) + (value_ns >> shift)
