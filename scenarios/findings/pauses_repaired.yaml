# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: Mute leaders with 32.9 % of the stake (global, with mitigations)
question: >-
  Can four mute leaders with 32.9 % of the stake halt the chain? They vote normally, but neither
  count votes nor propose when they lead. Expected: the chain stalls only until they are suspended.
duration: 120 s
operations: []
# Agents play no part in this attack.
agents: null

adversaries:
  - {kind: mute_leader, nodes: {stake: 32.9 %, identities: 4}}

expect:
  - safety: held
  - {metric: longest_commit_gap, at_most: 20 s}
