"""Faults in a run: which validators they affect, and when they begin and end."""
