"""Turns a file or a dict into a checked Scenario, or reports every error with its place."""
