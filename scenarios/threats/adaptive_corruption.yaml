# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Adaptive corruption of each upcoming leader
question: >-
  Can an adversary stall 13 validators by corrupting only one at a time? The leader schedule of each
  epoch is public, and the adversary can move to the next leader within one view. Expected: the
  chain stalls, although the adversary never controls more than 7.7 % of the weight.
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

waive: [chain]
expect:
  - safety: held
  - {metric: blocks_committed, at_most: 40}
  - {metric: timeouts, at_least: 4}
