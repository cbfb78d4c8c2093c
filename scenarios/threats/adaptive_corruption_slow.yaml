# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: The same with takeovers that take two seconds
question: >-
  And if a takeover takes two seconds? Leaders are known for the running epoch only, ten blocks
  of 60 ms. Expected: whoever it takes has had its turn long ago, and the chain is as fast as
  ever.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 13, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10

adversaries:
  - {kind: adaptive_corruption, nodes: {random: 13}, budget: 1, delay: 2 s, start: 2 s}

expect:
  - safety: held
  - liveness: {commit_within: 3 s}
  - {metric: blocks_committed, at_least: 60}
