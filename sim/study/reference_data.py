"""The released name of the program `sim.docs.notebook_data`."""

import sys

from sim.docs.notebook_data import main

SEED = 1
"""The seed of the stored results that the notebooks of the first releases read."""

if __name__ == "__main__":
    main(sys.argv[1:])
