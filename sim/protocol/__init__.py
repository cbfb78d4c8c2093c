"""The consensus protocols that validators run. Start with `validator.py`.

The code is deterministic and uses only the standard library: no clock, I/O, randomness or floats.
"""
