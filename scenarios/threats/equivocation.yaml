# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: Leaders that propose two blocks in one view
question: >-
  Two of seven validators (29 %) propose two blocks in each view that they lead, and send the second
  block to a third of their peers. What do they gain? Expected: only forks of one block. No
  conflicting blocks are committed, the chain continues, and a validator that sees both blocks has
  evidence against the leader.
seed: 2
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10
  leader: round_robin

adversaries:
  - {kind: equivocate, nodes: {ids: [3, 4]}, start: 1 s, twin_share: 34 %}

operations:
  - {kind: unbond, validator: 0, amount: 10000, at: 1 s}

expect:
  - safety: held
  - liveness: {commit_within: 3 s}
  - {metric: forks, at_least: 1}
