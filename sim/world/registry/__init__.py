"""The agent registry, which maps agents to gateways, in shards replicated across regions.

See `sim/docs/model/registry.md`.
"""
