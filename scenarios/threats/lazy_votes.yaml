# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: Three of seven validators vote late and without checking
question: >-
  Three of seven validators, more than a quorum can spare, vote 200 ms late and without checking the
  block. What does that cost? Expected: every view waits for one of them, so the chain runs at a
  quarter of its usual rate. No view times out.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10
  leader: round_robin

adversaries:
  - {kind: lazy_vote, nodes: {ids: [4, 5, 6]}, amount: 200 ms, blind: true, start: 1 s}

expect:
  - safety: held
  - liveness: {commit_within: 2 s}
  - {metric: timeouts, at_most: 0}
  - {metric: blocks_committed, at_least: 20, at_most: 60}
