"""Compare the digests of the installed package with the stored ones, without pytest.

`.ci/wheel` runs this on the compiled wheel, which is the engine that users get.
"""

import sys
import tempfile
from pathlib import Path

from sim.compiled.finder import core
from tests.release.facts import STORED, differences, facts_of, read
from tests.release.worlds import WORLDS

if __name__ == "__main__":
    failed = 0
    for name, world in WORLDS.items():
        with tempfile.TemporaryDirectory() as out:
            found, missing = facts_of(world, Path(out))
        if lost := [*missing, *differences(read(STORED / f"{name}.json"), found)]:
            failed += 1
            print(f"{name}:", *lost, sep="\n  ")
    print(f"validators {core()}")
    print(f"digests: {len(WORLDS) - failed} passed, {failed} failed")
    sys.exit(bool(failed))
