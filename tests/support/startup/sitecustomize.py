"""Apply `--seed-offset` in a child process. Python imports this file at startup."""

import os
import sys
from importlib.machinery import PathFinder, SourceFileLoader

VARIABLE = "CRETO_SIM_TEST_SEED_OFFSET"


def shift_seeds(chance, offset):
    """Make the class `Chance` draw as if every seed were larger by `offset`."""
    key, digest = chance.key, chance._digest
    chance.key = lambda self, purpose: key(chance(self.seed + offset, self.replicate), purpose)
    chance._digest = lambda self, name: digest(chance(self.seed + offset, self.replicate), name)


class _ShiftOnImport(SourceFileLoader):
    """Waits for the import, because some tests check what a new process imports."""

    @classmethod
    def find_spec(cls, name, path, target=None):
        if name != "sim.world.chance":
            return None
        spec = PathFinder.find_spec(name, path)
        spec.loader = cls(name, spec.origin)
        return spec

    def exec_module(self, module):
        super().exec_module(module)
        shift_seeds(module.Chance, int(os.environ[VARIABLE]))


if __name__ == "sitecustomize" and VARIABLE in os.environ:
    sys.meta_path.insert(0, _ShiftOnImport)
