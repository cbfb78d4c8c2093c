"""What people wrote against the release still finds its commands, names and scenario keys."""

from __future__ import annotations

import pytest

from tests.release.facts import differences, read
from tests.release.interface import INTERFACE, STORED_INTERFACE, promised


@pytest.mark.integration
@pytest.mark.parametrize("part", INTERFACE)
def test_nothing_that_the_release_offered_is_gone(part: str) -> None:
    found = INTERFACE[part](read(STORED_INTERFACE / f"{part}.json"))
    lost = differences(promised(part, found), found)
    assert not lost, "\n".join(lost)
