"""What can be said about a scenario before it runs: estimates, notes and warnings."""
