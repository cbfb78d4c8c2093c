# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Silent validators raise the quorum despite the liveness guard
question: >-
  Can the adaptive quorum halt the chain even with the liveness guard on? Three of ten validators
  (30 %) go silent, which a 67 % quorum tolerates. They start partway through an epoch, so that
  epoch has enough timeouts to raise the level, but misses only 10 % of the vote weight. The guard
  allows a 75 % quorum as long as at most 23 % is missed. Expected: the next epoch requires 75 %,
  which seven of ten validators cannot reach, and the chain halts.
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
  - {kind: silent, nodes: {ids: [0, 1, 2]}, start: 900 ms}

waive: [chain]
expect:
  - safety: held
  - level: {reached: 1}
  - {metric: blocks_committed, at_most: 20}
