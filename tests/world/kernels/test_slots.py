"""Tables of rows: the lowest free slots are taken, and none twice."""

import pickle

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from sim.world.kernels import slots
from sim.world.kernels.compiler import entry_kernel

ROW = np.dtype([("value", np.int64)])


@entry_kernel(cached=False, _nrt=False)
def turn(table, leaving, rewinds, listed, count, taken):
    for slot in leaving:
        slots.free_slot(table, slot)
    if rewinds:
        slots.rewind(table)
    slots.list_free(table, listed, taken)
    slots.take_listed(table, taken[max(count - 1, 0)], count)
    taken[count] = slots.take_free(table)


@pytest.mark.integration
@settings(max_examples=100, derandomize=True, deadline=None, database=None)
@given(
    st.lists(
        st.tuples(st.integers(1, 5), st.booleans(), st.integers(0, 200), st.integers(0, 70)),
        max_size=12,
    )
)
def test_a_table_is_a_set_of_slots(turns):
    table, used = slots.empty_table(ROW, 10), set()
    for every, rewinds, count, spare in turns:
        table = slots.grow_table(table, table.marks[slots.USED] + count + spare + 1)
        leaving = sorted(used)[::every]
        used -= set(leaving)
        room = np.zeros(count + spare + slots.WORD + 1, np.int64)
        turn(table, np.array(leaving, np.int64), rewinds, count + spare, count, room)
        taken, free = room[: count + 1].tolist(), sorted(set(range(len(table.row))) - used)
        assert len(set(taken) & set(free)) == count + 1
        assert not rewinds or taken == free[: count + 1]
        used |= set(taken)
        table.row["value"][taken] = taken
        assert np.flatnonzero(slots.in_use(table)).tolist() == sorted(used)
        assert table.marks[slots.USED] == len(used)
        assert table.row["value"][sorted(used)].tolist() == sorted(used)


def test_a_pickled_table_leaves_out_the_rows_never_used():
    table, room = slots.empty_table(ROW, 1 << 20), np.zeros(200, np.int64)
    turn(table, room[:0], True, 99, 99, room)
    table.row["value"][:100] = 7
    data = pickle.dumps(table)
    again = pickle.loads(data)
    assert len(data) < 5_000
    assert (len(again.row), again.marks[slots.USED]) == (len(table.row), 100)
    assert again.row["value"][:128][slots.in_use(again)].tolist() == [7] * 100
