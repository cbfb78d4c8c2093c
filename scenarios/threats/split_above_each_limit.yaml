# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: A twins attack just above each safety limit
question: >-
  Byzantine validators each run two copies, one on each side of a partition. Does safety break if
  they hold more than 2q - 1 of the weight, where q is the quorum? They hold 40, 60 and 80 %,
  against limits of 34, 50 and 64 % at the three quorum levels. Expected: yes. Both sides commit
  conflicting blocks, and after the partition heals, the two chains are evidence against the
  attackers.
seed: 1
duration: 13 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 10, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 1000
  timer_backoff: 1

quorum: {cooldown_epochs: 1000}

adversaries:
  - {kind: twins, nodes: {ids: [0, 1, 2, 3]}, start: 1 s, end: 9 s}

expect:
  - safety: violated
  - {metric: offenders_accused, at_least: 4}

sweep:
  zip:
    quorum.initial_level: [0, 1, 2]
    adversaries.0.nodes:
      [{ids: [0, 1, 2, 3]}, {ids: [0, 1, 2, 3, 4, 5]}, {ids: [0, 1, 2, 3, 4, 5, 6, 7]}]
