"""Simulated validators: their state machines, CPUs and links, and the table rows they produce."""
