# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: 20-second baseline without agents (global, with mitigations)
question: >-
  How many blocks do the validators commit in 20 s without agents or attacks? This is the baseline
  for `no_proposals_repaired`.
duration: 20 s
operations: []
agents: null

adversaries: []

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 80}
