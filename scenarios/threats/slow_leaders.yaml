# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Leaders that propose just before the timeout
question: >-
  How much can three of seven validators slow the chain without leaving evidence? They learn how
  long they can delay their proposals without causing a timeout. Expected: the chain commits fewer
  than half as many blocks, and hardly any view times out.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10
  leader: reshuffled

adversaries:
  - {kind: delay_proposals, nodes: {ids: [1, 3, 5]}, start: 1 s}

expect:
  - safety: held
  - liveness: {commit_within: 2 s}
  - {metric: blocks_committed, at_most: 60}
  - {metric: timeouts, at_most: 3}
