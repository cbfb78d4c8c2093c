"""The versions of the scenario format, which differ only in their defaults."""
