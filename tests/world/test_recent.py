"""The set that forgets its oldest key, against a list."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from sim.world.recent import Recent, RecentOfEach

pytestmark = pytest.mark.integration


@settings(derandomize=True, deadline=None, database=None)
@given(st.integers(1, 4), st.lists(st.none() | st.integers(0, 7), min_size=12))
def test_it_holds_the_last_distinct_keys(most, keys):
    recent, held, forgot = Recent(most), [], False
    for key in keys:
        if key is None:
            recent.clear()
            held = []
        else:
            assert recent.add(key) == (key not in held)
            held += [key] * (key not in held)
            held, forgot = held[-most:], forgot or len(held) > most
        assert list(filter(recent.has, range(8))) == sorted(held)
        assert recent.forgot == forgot


@given(st.lists(st.tuples(st.integers(0, 2), st.integers(-1, 6)), max_size=60))
def test_one_table_for_all_is_a_set_for_each(steps):
    shared, own = RecentOfEach(3, 3), [Recent(3) for _ in range(3)]
    for owner, key in steps:
        if key < 0:
            shared.clear(owner), own[owner].clear()
        else:
            shared.add(owner, key), own[owner].add(key)
        held = {(who, k) for who in range(3) for k in range(7) if own[who].has(k)}
        assert {(who, k) for who in range(3) for k in range(7) if shared.has(who, k)} == held
        assert set(shared._holders) == {k for _, k in held}
