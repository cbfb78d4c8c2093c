"""Compliance in a run: staff, services, data subjects and insiders, in simulated time.

`runtime.py` connects these parts, and is the only module that the rest of the engine uses. The
mechanisms themselves are in `sim.world.compliance`.
"""
