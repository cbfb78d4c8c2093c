# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: 32.9 % of the stake is silent in 330 identities, on the recommended design
question: >-
  Every quorum needs nearly all honest votes, and each silent leader wastes a turn before it is
  suspended. Does the chain halt? Expected: no, but it keeps pausing.
duration: 150 s
# The attack does not concern the agents.
agents: null
adversaries:
  - {kind: silent, nodes: {stake: 32.9 %, identities: 330}}
expect:
  - safety: held
  - {metric: blocks_committed, at_least: 100}
