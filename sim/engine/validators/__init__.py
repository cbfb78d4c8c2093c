"""Simulated validators: their cores, CPUs and links, and the rows that they produce."""
