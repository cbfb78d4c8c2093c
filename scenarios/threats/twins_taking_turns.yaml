# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: A twins attack under changing partitions
question: >-
  Four of 13 validators (31 %) each run two copies, and the honest validators are partitioned at
  random every 700 ms. Does safety break? Expected: no, because the attackers stay below the safety
  limit of 34 %. The chain also keeps committing.
seed: 1
duration: 12 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 13, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10

adversaries:
  - {kind: twins, nodes: {random: 4}, start: 500 ms, end: 7 s, turn: 700 ms}

expect:
  - safety: held
  - liveness: {commit_within: 6 s}
