"""`--seed-offset N` adds N to the seed of every simulation, to expose tests that pass by luck.

Tests marked `replay` compare with the stored results of one seed, so an offset deselects them.
Tests marked `fixed_leaders` name the validators that lead, and get one schedule under every seed.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Generator
from pathlib import Path
from unittest.mock import patch

import pytest

from tests.support.startup import sitecustomize

_LEADER_SEED = 0x6D3DFFAE19733EF2
"""The seed of the first epoch's leaders. With round robin, seven validators lead as 0, 1, 2, ..."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--seed-offset", type=int, default=0, metavar="N", help="add N to every simulation's seed"
    )


def pytest_configure(config: pytest.Config) -> None:
    offset = config.getoption("seed_offset")
    if not offset:
        return
    startup = str(Path(sitecustomize.__file__).parent)
    sys.path.insert(0, startup)  # `verify` passes `sys.path` on to its child.
    # An xdist worker is a child process, so its seeds are already shifted.
    if sitecustomize.VARIABLE not in os.environ:
        from sim.world.chance import Chance

        sitecustomize.shift_seeds(Chance, offset)
        os.environ[sitecustomize.VARIABLE] = str(offset)
        paths = [startup, os.environ.get("PYTHONPATH")]
        os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, paths))


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.getoption("seed_offset"):
        config.hook.pytest_deselected(items=[i for i in items if i.get_closest_marker("replay")])
        items[:] = [item for item in items if not item.get_closest_marker("replay")]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Unlike a fixture, this also covers the module-scoped fixtures that a test sets up."""
    if not item.get_closest_marker("fixed_leaders"):
        return (yield)
    with (
        patch("sim.engine.resolved.leader_seed", lambda _: _LEADER_SEED),
        patch("sim.engine.genesis.leader_seed", lambda _: _LEADER_SEED),
    ):
        return (yield)
