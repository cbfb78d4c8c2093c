"""The sections of a scenario file, as frozen values with their keys and defaults."""
