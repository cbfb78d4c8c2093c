"""The data layout of the agent model's kernels, and its construction from the parameters.

Messages, queries and batches each have a table, and a slot is a row of one of them. A slot is in
exactly one place at a time: a stage's events, a station, a list of waiters, an open batch or the
offline store. So no stage has more events than there are rows in use. Tables are arrays of records
rather than columns, because a stage touches most fields of a few scattered rows.
"""
