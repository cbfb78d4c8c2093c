"""Kernels give the same whether they are compiled or run from their sources."""

from __future__ import annotations

import pickle
from typing import Any, NamedTuple

import numpy as np
import pytest
from numpy.typing import NDArray

from sim.world.kernels import pointers
from sim.world.kernels.compiler import (
    COMPILING_S,
    InterpretedTime,
    by_address,
    compile_if_slow,
    entry_kernel,
    interpreted,
    is_interpreted,
)
from sim.world.kernels.shared import compiled, leading_zeros, mix64, prefetch, records, subroutine

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(is_interpreted(), reason="nothing is compiled here"),
]


class Counts(NamedTuple):
    up: NDArray[np.int64]
    down: NDArray[np.int64]


@by_address
class State(NamedTuple):
    counts: Counts
    step: int
    rows: Any


@subroutine
def add(state: Any, i: int) -> None:
    prefetch(state.counts.up, i)
    state.counts.up[i] += state.step
    state.rows[i].seen += leading_zeros(np.uint64(i))


@compiled
def count(state: Any, upto: int) -> int:
    for i in range(upto):
        add(state, i)
    return int(state.counts.up.sum())


def fresh() -> State:
    rows = records(np.zeros(4, dtype=[("seen", np.int64)]))
    return State(Counts(np.arange(4), np.zeros(2, np.int64)), 3, rows)


def test_both_ways_change_the_same_arrays() -> None:
    machine = fresh()
    assert count(machine, 3) == 15
    with interpreted():
        plain = fresh()
        assert count(plain, 3) == 15
    assert machine.counts.up.tolist() == plain.counts.up.tolist() == [3, 4, 5, 3]
    assert machine.rows["seen"].tolist() == plain.rows["seen"].tolist() == [64, 63, 62, 0]


def test_interpreted_hashes_overflow_without_a_warning() -> None:
    with interpreted():
        assert int(mix64(np.uint64(2**63), 1, 2)) == int(mix64.py_func(np.uint64(2**63), 1, 2))


def test_interpretation_ends_with_its_block() -> None:
    with interpreted(False):
        assert not is_interpreted()
    with interpreted():
        assert is_interpreted()
        with interpreted(False):
            assert is_interpreted()
    assert not is_interpreted()


def test_machine_code_takes_over_once_the_sources_took_too_long(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(InterpretedTime, "spent_s", 0.0)
    with interpreted():
        state = fresh()
        with compile_if_slow():
            assert count(state, 2) == 12
        assert is_interpreted()
        assert 0 < InterpretedTime.spent_s < COMPILING_S
        monkeypatch.setattr(InterpretedTime, "spent_s", COMPILING_S)
        with compile_if_slow():
            assert count(state, 1) == 15
        assert not is_interpreted()
        assert count(state, 1) == 18
        assert state.rows["seen"].tolist() == [192, 63, 0, 0]


@entry_kernel(boundscheck=True)
def read(values: Any, i: int) -> int:
    return int(values[i])


@entry_kernel(boundscheck=True)
def write(values: Any, i: int) -> None:
    values[0, i] = 7


def test_no_index_counts_from_an_arrays_end() -> None:
    """Numba would read the last item at -1; without that question there is none to be read."""
    values = np.arange(3)
    assert read(values, 2) == 2
    with pytest.raises(IndexError):
        read(values, -1)
    write(values.reshape(1, 3), 2)
    assert values.tolist() == [0, 1, 7]
    with pytest.raises(IndexError):
        write(values.reshape(1, 3), -1)


def test_a_copy_of_a_tuple_by_address_has_addresses_of_its_own() -> None:
    state = fresh()
    assert count(state, 1) == 9
    copied, changed = pickle.loads(pickle.dumps(state)), state._replace(step=100)
    assert count(copied, 1) == 12
    assert count(changed, 1) == 109
    assert (copied.counts.up[0], state.counts.up[0]) == (6, 103)


def test_remembered_types_are_those_that_numba_works_out() -> None:
    fields = [("small", np.int8), ("large", np.int64)]
    square = np.zeros((3, 3), np.int64)
    frozen = np.zeros(3, np.int64)
    frozen.setflags(write=False)
    arrays = [square, square.T, square[:, ::2], square[0], square[:, 0], frozen]
    arrays += [np.zeros(3, kind) for kind in (np.int32, fields, np.dtype(fields, align=True))]
    for _ in range(2):
        for array in arrays:
            assert pointers.type_of(array) == pointers.typeof.typeof(array)
    states = [State(Counts(frozen, array), 1, frozen) for array in arrays]
    states += [State(Counts(frozen, frozen), 1, array) for array in arrays if array is not frozen]
    assert len({pointers.type_of(state) for state in states}) == len(states)
    again = State(Counts(frozen, square.copy()), 7, frozen)
    assert pointers.type_of(again) is pointers.type_of(states[0])
