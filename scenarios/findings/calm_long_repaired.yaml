# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: No attack and no agents for 150 s, on the repaired design
question: >-
  How many blocks do the validators commit by themselves? This is the control for
  `mute_leader_repaired`, `large_blocks_repaired` and `spoiled_turns_repaired`.
duration: 150 s
operations: []
agents: null

adversaries: []

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 600}
