# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: An adversary that always corrupts the next leader
question: >-
  The leaders of an epoch are known in advance. Can an adversary stall 13 validators if it controls
  only one at a time, but can switch to the next leader within a view? Expected: yes, although it
  never holds more than 7.7 % of the weight.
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
