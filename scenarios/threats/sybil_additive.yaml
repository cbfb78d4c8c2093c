# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: One stake as eight identities, weights added
question: >-
  What does a holder of 20 % of the stake gain by splitting it into eight identities? Reputation
  and uptime are shared out by head: under the additive rule eight of fourteen heads with 20 %
  of the stake own 42 % of the weight (0.4 x 20 % + 0.6 x 8 / 14), where one identity would own
  17 %. Expected: their silence, above 33 %, halts the chain.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 14, placement: [aws:us-gov-west-1],
  stake: {kind: listed, amounts: [1000000, 1000000, 1000000, 1000000, 1000000, 1000000,
    187500, 187500, 187500, 187500, 187500, 187500, 187500, 187500]}}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10
  timer_backoff: 1

weights: {combine: additive}
quorum: {missed: [90 %, 95 %], timeouts_per_block: [90, 100]}

adversaries:
  - {kind: silent, nodes: {ids: [6, 7, 8, 9, 10, 11, 12, 13]}, start: 2 s}

expect:
  - safety: held
  - {metric: longest_commit_gap, at_least: 5500 ms}
