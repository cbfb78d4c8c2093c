"""Kademlia and hierarchical DHT lookups over routing tables that are computed, not stored.

`nodes` builds a DHT, and `kernels` runs its lookups. `sim/docs/model/registry.md` describes the
model, and `sim/world/routing/README.md` its exact rules.
"""
