# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: Proposals withheld by 8 % of the stake (global, with mitigations)
question: >-
  Can an attacker with 8 % of the stake halve the block rate? Its 59 Sybil identities enlarge blocks
  with their votes, and withhold their own proposals. Expected: the chain commits more than half as
  many blocks as in `calm_validators_repaired`.
duration: 20 s
operations: []
# Agents play no part in this attack.
agents: null

adversaries:
  - {kind: withhold, what: [proposals], nodes: {stake: 8.01 %, identities: 59}}

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 49}
