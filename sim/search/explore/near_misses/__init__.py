"""The search from near misses: hide a decision that the votes allow, and steer against it."""
