"""Compiled forms of the registry's rules, for the agent model."""
