# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: No attack and no agents, on the repaired design
question: >-
  How many blocks do the validators commit by themselves? This is the control for
  `no_proposals_repaired`.
duration: 20 s
operations: []
agents: null

adversaries: []

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 80}
