"""The columns `epoch` and `view` hold what their descriptions say, in the protocols named there."""

from __future__ import annotations

from pathlib import Path

import pytest

import sim


@pytest.mark.integration
@pytest.mark.parametrize(("kind", "first_view"), [("pbft", 0), ("tendermint", 1), ("autobahn", 1)])
def test_the_epoch_of_a_block_is_its_height(kind: str, first_view: int, tmp_path: Path) -> None:
    settings = {"duration": "1 s", "validators": {"count": 4}, "protocol": {"kind": kind}}
    settings["consensus"] = {"min_block_interval": "100 ms"}
    blocks = sim.run(settings, tmp_path, progress=False).table("blocks").collect()
    assert blocks.height > 2
    assert blocks["epoch"].to_list() == blocks["height"].to_list()
    assert set(blocks["view"]) == {first_view}
