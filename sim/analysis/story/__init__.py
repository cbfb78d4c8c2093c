"""Summarise a run as text: its outcome, its stalls and faults, and its main metrics."""
