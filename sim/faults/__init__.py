"""Faults: the scenario keys of each kind, and its effect on the running system."""
