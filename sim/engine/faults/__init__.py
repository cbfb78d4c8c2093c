"""Faults in a run: which validators they affect, when they begin and end, and rollouts."""
