"""Price known attacks on a design, without searching for new ones."""
