"""Attacks by Byzantine validators, and attacks on agents and their directory, one class each."""
