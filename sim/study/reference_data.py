"""The released name of the program `sim.docs.notebook_data`."""

import sys

from sim.docs.notebook_data import SEED, main

__all__ = ["SEED"]

if __name__ == "__main__":
    main(sys.argv[1:])
