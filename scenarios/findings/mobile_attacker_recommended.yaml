# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: A mobile attacker silences each leader, on the recommended design
question: >-
  The leader schedule is public. An attacker that can instantly silence any one validator at a time,
  as by a targeted DDoS, follows it. Does the chain halt? Expected: yes, for as long as it does so.
duration: 70 s
# The attack does not concern the agents.
agents: null
adversaries:
  - {kind: adaptive_corruption, nodes: {heaviest: 100 %}, budget: 1}
expect:
  - safety: held
  - {metric: blocks_committed, at_most: 0}
