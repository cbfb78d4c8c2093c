"""Find the least weight with which whole validators reach a quorum: the metric `quorum_weight`."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

_BUCKETS = 100_000
"""The answer is that of real validators, and at most 1 / this of the total weight too high."""


def least_quorum(weights: Sequence[int], quorum: int) -> int:
    """Return the smallest sum of some weights that is at least `quorum`.

    This is a subset-sum problem for the validators that can be left out. Of the sums in each
    bucket only the smallest and the largest are kept, which bounds both the work and the error.
    """
    total = sum(weights)
    spare = total - quorum
    width = max(1, total // _BUCKETS)
    sums = np.zeros(1, np.int64)
    for weight in sorted((each for each in weights if 0 < each <= spare), reverse=True):
        more = sums[sums <= spare - weight] + weight
        sums = np.sort(np.concatenate((sums, more)), kind="stable")
        is_edge = np.diff(sums // width) > 0
        sums = sums[np.append(True, is_edge) | np.append(is_edge, True)]
        if spare - sums[-1] < width:
            break
    return total - int(sums[-1])
