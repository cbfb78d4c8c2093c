"""Small scenarios of all kinds give the digests that they gave at the release, table by table.

`-k NAME` selects; with NUMBA_DISABLE_JIT=1 the same digests come from the sources of the kernels.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.release.facts import STORED, differences, facts_of, read
from tests.release.worlds import WORLDS

INTERPRETED = "ignore:(overflow|invalid value) encountered:RuntimeWarning"
"""What NumPy says of hashes that wrap around, where kernels run as Python."""


@pytest.mark.integration
@pytest.mark.replay
@pytest.mark.filterwarnings(INTERPRETED)
@pytest.mark.parametrize("name", WORLDS)
def test_a_run_is_that_of_the_release(name: str, tmp_path: Path) -> None:
    found, missing = facts_of(WORLDS[name], tmp_path)
    assert not missing, f"did not happen: {missing}"
    lost = differences(read(STORED / f"{name}.json"), found)
    assert not lost, "\n".join(lost)


def test_every_stored_file_is_of_a_world() -> None:
    assert {path.stem for path in STORED.glob("*.json")} == set(WORLDS)
