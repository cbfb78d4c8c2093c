"""`--seed-offset N` adds N to the seed of every simulation, to expose tests that pass by luck.

Tests marked `replay` compare with the stored results of one seed, so an offset deselects them.
"""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.support.startup import sitecustomize


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--seed-offset", type=int, default=0, metavar="N", help="add N to every simulation's seed"
    )


def pytest_configure(config: pytest.Config) -> None:
    offset = config.getoption("seed_offset")
    # An xdist worker is a child process, so its seeds are already shifted.
    if offset and sitecustomize.VARIABLE not in os.environ:
        from sim.world.chance import Chance

        sitecustomize.shift_seeds(Chance, offset)
        os.environ[sitecustomize.VARIABLE] = str(offset)
        paths = [str(Path(sitecustomize.__file__).parent), os.environ.get("PYTHONPATH")]
        os.environ["PYTHONPATH"] = os.pathsep.join(filter(None, paths))


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.getoption("seed_offset"):
        config.hook.pytest_deselected(items=[i for i in items if i.get_closest_marker("replay")])
        items[:] = [item for item in items if not item.get_closest_marker("replay")]
