"""Availability certificates for batches, as in Narwhal and Aptos's Quorum Store.

`sim/docs/model/defences.md` describes the model.
"""
