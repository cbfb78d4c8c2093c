"""The released name of the program `sim.docs.tables`."""

import runpy

if __name__ == "__main__":
    runpy.run_module("sim.docs.tables", run_name="__main__")
