"""Connect a scenario's attacks to a run: their attackers, their timing, and their hooks."""
