# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: A forged chain for validators that catch up
question: >-
  Two of seven validators restart and ask their peers for the blocks that they missed. Two attackers
  answer with three forged blocks that only the attackers have signed. Can a lagging validator be
  fed this forged chain? Expected: no. The certificates lack a quorum of signatures, and both
  validators catch up from other peers.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 1000

adversaries:
  - {kind: invented_history, nodes: {ids: [0, 1]}}
faults:
  - {kind: crash, nodes: {ids: [5, 6]}, at: 1 s, until: 3 s}

expect:
  - safety: held
  - liveness: {commit_within: 3 s, after: 3 s}
