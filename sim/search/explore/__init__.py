"""Everything that a few faults can do to a small network: `creto-sim explore`."""
