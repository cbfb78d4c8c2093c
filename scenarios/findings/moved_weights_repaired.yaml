# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../designs/repaired.yaml
title: 20 % of the stake chooses the next leaders, on the repaired design
question: >-
  Fifty validators unbond stake in an epoch's last block, so that they are drawn as the next
  leaders. They then waste their turns. Does the chain stop? Expected: yes, for over two minutes,
  after which it resumes.
duration: 152 s
# An attacker must propose an epoch's last block, and the next draws must suit it. This seed was
# chosen to shorten the wait: the first epoch offers both.
seed: 3
operations: []
# The attack does not concern the agents.
agents: null

adversaries:
  - kind: moved_weights.py:MoveTheWeights
    nodes: {stake: 20 %, identities: 50, seated: true}
    settings: {pause: 120 s}

expect:
  - safety: held
  - {metric: longest_commit_gap, at_least: 120 s}
  # The first epoch has 14 blocks, so any further one shows that the chain has resumed.
  - {metric: blocks_committed, at_least: 15}
