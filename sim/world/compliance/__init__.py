"""Compliance mechanisms that can be run and attacked: audit log, access control, personal data.

`audit_logger` keeps records in the Merkle tree of `merkle`, `tree_heads` makes the log
tamper-evident, and `tampering` implements an insider's attacks on it. `access_controller` decides
who may act, and `data_manager` stores personal data. Both write to the audit log.
"""
