"""Measure the metrics of a replicate from its tables."""
