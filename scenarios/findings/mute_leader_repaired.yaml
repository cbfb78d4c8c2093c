# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: Mute leader with 5 % of the stake (global, with mitigations)
question: >-
  Can one mute leader halve the block rate? The new validator votes normally, but neither counts
  votes nor proposes when it leads. Expected: it is suspended after a failed turn, so the chain is
  nearly as fast as in `calm_long_repaired`.
duration: 150 s
operations: []
# Agents play no part in this attack.
agents: null

adversaries:
  - {kind: mute_leader, nodes: {stake: 5 %, identities: 1}}

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 550}
