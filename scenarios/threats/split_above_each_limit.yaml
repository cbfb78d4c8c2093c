# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Twins attack just above each safety threshold
question: >-
  Is safety violated if Byzantine validators have more than 2q - 1 of the weight, where q is the
  quorum? Each attacker runs two instances, one on each side of a partition. The attackers have 40,
  60 and 80 % of the weight, against thresholds of 34, 50 and 64 % at the three quorum levels.
  Expected: the two sides commit conflicting blocks. After the partition heals, the two branches are
  evidence against the attackers.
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

waive: [chain]
expect:
  - safety: violated
  - {metric: offenders_accused, at_least: 4}

sweep:
  zip:
    quorum.initial_level: [0, 1, 2]
    adversaries.0.nodes:
      [{ids: [0, 1, 2, 3]}, {ids: [0, 1, 2, 3, 4, 5]}, {ids: [0, 1, 2, 3, 4, 5, 6, 7]}]
