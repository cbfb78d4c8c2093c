# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: No attack and no agents for 150 s, on the recommended design
question: >-
  How many blocks do the validators commit by themselves? This is the baseline for the attacks on
  the block rate.
duration: 150 s
agents: null

adversaries: []

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 600}
