# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Late, unvalidated votes from three of seven validators
question: >-
  What happens if three of seven validators vote 200 ms late and without validating the block?
  Expected: every quorum needs one of their votes, so the block rate falls to a quarter of its usual
  value. No view times out.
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
  - {kind: lazy_vote, nodes: {ids: [4, 5, 6]}, amount: 200 ms, blind: true, start: 1 s}

expect:
  - safety: held
  - liveness: {commit_within: 2 s}
  - {metric: timeouts, at_most: 0}
  - {metric: blocks_committed, at_least: 20, at_most: 60}
