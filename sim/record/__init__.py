"""Record the tables of a run, store them in its directory, and compute their digests."""
