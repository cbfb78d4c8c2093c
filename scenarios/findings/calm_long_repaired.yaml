# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: 150-second baseline without agents (global, with mitigations)
question: >-
  How many blocks do the validators commit in 150 s without agents or attacks? This is the baseline
  for `mute_leader_repaired`, `large_blocks_repaired` and `spoiled_turns_repaired`.
duration: 150 s
operations: []
agents: null

adversaries: []

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 600}
