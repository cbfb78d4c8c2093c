"""Find a scenario's files, read them, apply overrides, and check the user's own classes."""
