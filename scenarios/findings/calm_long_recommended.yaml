# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: 150-second baseline without agents (recommended design)
question: >-
  How many blocks do the validators commit in 150 s without agents or attacks? This is the baseline
  for the attacks on the block rate.
duration: 150 s
agents: null

adversaries: []

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 600}
