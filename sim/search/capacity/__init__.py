"""Find the most that a scenario carries, and the resource that limits it."""
