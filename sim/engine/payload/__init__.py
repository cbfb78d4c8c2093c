"""The interface of all sources of transactions, their shared parts, and the agents' source."""
