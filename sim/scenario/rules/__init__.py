"""Checks that involve more than one setting of a scenario, with one module for each section."""
