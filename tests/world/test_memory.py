"""Free memory goes back to the system."""

import platform
import subprocess
import sys

import pytest

HOLES = """
import psutil
from sim.world.memory import release_free_memory

blocks = [b"x" * (1 << 16) for _ in range(1024)]
kept = blocks[15::16]
del blocks
before = psutil.Process().memory_info().rss
release_free_memory()
print(before - psutil.Process().memory_info().rss >> 20)
"""


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="only this library is asked")
def test_holes_between_live_blocks_are_handed_back():
    assert int(subprocess.check_output([sys.executable, "-c", HOLES])) > 50
