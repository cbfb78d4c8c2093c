# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: Silence that the guard takes for less than it is
question: >-
  Three of ten (30 %) fall silent, which 67 % stands. Does the adaptive quorum make it worse,
  although the guard is on? The silence begins within an epoch, so that epoch shows enough timeouts
  to call for more than 67 %, but only 10 % of missed weight: less than the 23 % up to which the
  guard lets 75 % pass. Expected: the next epoch runs at level 1, where seven of ten are too few,
  and the chain halts.
seed: 1
duration: 20 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 10, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10
  timer_backoff: 1

quorum: {liveness_guard: true}

adversaries:
  - {kind: silent, nodes: {ids: [0, 1, 2]}, start: 800 ms}

expect:
  - safety: held
  - level: {reached: 1}
  - {metric: blocks_committed, at_most: 20}
