"""The address by which kernels know a tuple stays valid."""

from typing import NamedTuple

import numpy as np

from sim.world.kernels.layouts import PassedByAddress, by_address


@by_address
class Counts(NamedTuple):
    values: np.ndarray


def test_a_thread_that_lays_out_a_tuple_second_gets_the_first_layout():
    counts = Counts(np.zeros(3))
    first = counts.laid_out
    assert PassedByAddress.laid_out.func(counts) is first
