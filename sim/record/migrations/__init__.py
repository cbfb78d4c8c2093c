"""Turn what earlier releases stored into today's form. No other code knows about their formats.

Every step works in memory, because a folder may be read-only and digests cover its files.
`sim/docs/stability.md` lists the releases and their formats.

- `runs`: a run's manifest, which then lists its tables, and the results of its replicates.
- `shares`: the ranges of shares, which have to be recomputed from tables.
- `tables`: the types of columns, and estimates of tables that were never recorded.
- `scenarios`: the scenario in a run's or a search's folder.
- `searches`: the folders and answers of searches and experiments.
"""
