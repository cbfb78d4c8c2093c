"""The set that forgets its oldest key, against a list."""

from hypothesis import given, settings
from hypothesis import strategies as st

from sim.world.recent import Recent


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
