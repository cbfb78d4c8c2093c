"""The manual and the programs that generate parts of it."""
