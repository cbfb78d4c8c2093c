# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: One at a time, always the next leader
question: >-
  Leaders are known an epoch ahead. Can an adversary that owns one validator at a time, and
  takes another within a view, stall thirteen? Expected: it does, with 7.7 % of the weight at any
  time.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 13, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10

adversaries:
  - {kind: adaptive_corruption, nodes: {random: 13}, budget: 1, start: 2 s}

expect:
  - safety: held
  - {metric: blocks_committed, at_most: 40}
  - {metric: timeouts, at_least: 4}
