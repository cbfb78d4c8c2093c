# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: Abstention by 32.9 % of the stake (recommended design)
question: >-
  Can 330 silent identities with 32.9 % of the stake halt the chain? Every quorum needs nearly all
  honest votes, and each silent leader wastes a turn before it is suspended. Expected: the chain
  stalls repeatedly, but does not halt.
duration: 150 s
# Agents play no part in this attack.
agents: null
adversaries:
  - {kind: silent, nodes: {stake: 32.9 %, identities: 330}}
waive: [chain, load]
expect:
  - safety: held
  - {metric: blocks_committed, at_least: 100}
