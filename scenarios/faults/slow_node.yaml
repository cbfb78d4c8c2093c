# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Two slow validators out of seven
question: >-
  What happens if two of seven validators run 20 times slower but still respond to every message?
  Expected: only the views in which they lead or collect votes are slow, because a quorum can form
  without their 29 % of the weight. No view times out.
seed: 1
duration: 8 s

validators: {count: 7, placement: [aws:us-gov-west-1]}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 400 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - {kind: slow_node, nodes: {ids: [5, 6]}, at: 2 s, until: 5 s, factor: 20}

expect:
  - safety: held
  - liveness: {commit_within: 2500 ms}
  - {metric: timeouts, at_most: 0}
  - {metric: blocks_committed, at_least: 60}
