# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Three of seven validators freeze for two seconds
question: >-
  What happens if three of seven validators freeze for 2 s, as in a long garbage collection pause?
  Expected: the chain stalls, because the other four cannot form a quorum. Messages to the frozen
  validators are queued, so commits resume within one view timeout after the freeze ends.
seed: 1
duration: 6 s

validators: {count: 7, placement: [aws:us-gov-west-1]}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 400 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - {kind: freeze, nodes: {ids: [4, 5, 6]}, at: 2 s, until: 4 s}

expect:
  - safety: held
  - liveness: {commit_within: 400 ms, after: 4 s}
  - {metric: longest_commit_gap, at_least: 1900 ms}
