"""Find the largest load that a scenario carries, and its bottleneck."""
