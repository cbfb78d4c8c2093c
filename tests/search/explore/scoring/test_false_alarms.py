"""A search of a correct protocol finds nothing."""

import pytest

from notebooks.evidence.bug_searches import SHIPPED
from sim.search.explore.portfolio import explore
from tests.search.explore.scoring import unseen

KINDS = {name: name for name in SHIPPED} | {"monadbft": f"{unseen.OWN / 'monadbft.py'}:MonadBft"}


def check_no_alarm(name, cpu_s):
    found = explore(KINDS[name], budget=f"{cpu_s} s CPU", workers=0, progress=False)
    assert not found.finding, str(found)
    assert (found.exit_code, found.cpu_s >= cpu_s) == (0, True)


@pytest.mark.slow
@pytest.mark.parametrize("name", KINDS)
def test_a_short_search_raises_no_alarm(name):
    check_no_alarm(name, cpu_s=3)
