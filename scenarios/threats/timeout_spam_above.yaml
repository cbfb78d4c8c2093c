# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: Three of seven give up on every coming view
question: >-
  And of 43 %? Expected: everybody joins before voting, and the chain all but stands still, though
  all of the weight is there and votes: a few blocks more than the 36 before the attack.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10
  leader: round_robin

adversaries:
  - {kind: timeout_spam, nodes: {ids: [4, 5, 6]}, ahead: 1, start: 2 s}

expect:
  - safety: held
  - {metric: blocks_committed, at_most: 45}
  - {metric: timeouts, at_least: 20}
