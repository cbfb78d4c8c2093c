"""Monitors that check invariants during a run, alert rules, and the verdict of a run."""
