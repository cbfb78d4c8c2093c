"""Define the tables of a run, record their rows, and compute their digests."""
