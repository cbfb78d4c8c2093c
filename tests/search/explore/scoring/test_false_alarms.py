"""A long search of a correct protocol finds nothing."""

import pytest

from notebooks.evidence.bug_searches import SHIPPED
from sim.search.explore.portfolio import explore
from tests.search.explore.scoring import unseen

KINDS = {name: name for name in SHIPPED} | {"monadbft": f"{unseen.OWN / 'monadbft.py'}:MonadBft"}


@pytest.mark.slow
@pytest.mark.parametrize("name", KINDS)
def test_five_cpu_minutes_raise_no_alarm(name):
    found = explore(KINDS[name], budget="5 min CPU", workers=0, progress=False)
    assert not found.finding, str(found)
    assert (found.exit_code, found.cpu_s >= 300) == (0, True)
