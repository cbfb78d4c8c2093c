# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/recommended.yaml
title: 20 % of the stake tries to choose the next leaders, on the recommended design
question: >-
  Fifty validators know the next epoch's seed, and unbond stake so that they would be elected. They
  then waste their turns. Does the chain stop? Expected: no, because leaders are elected by weights
  that are older than the seed.
duration: 40 s
# An attacker must propose an epoch's last block. Under this seed, the first epoch offers that.
seed: 3
# The attack does not concern the agents.
agents: null

adversaries:
  - kind: moved_weights.py:MoveTheWeights
    nodes: {stake: 20 %, identities: 50, seated: true}

expect:
  - safety: held
  - {metric: longest_commit_gap, at_most: 15 s}
