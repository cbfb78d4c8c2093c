"""Regions, latency, loss, links and broadcast patterns; see `sim/docs/model/network.md`.

Callers pass in the time and the random bits.
"""
