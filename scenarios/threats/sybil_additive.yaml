# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Sybil attack on additive weights
question: >-
  What does an attacker with 20 % of the stake gain by splitting it among eight Sybil identities?
  The additive rule counts reputation and uptime per identity, so eight of 14 identities get 42 % of
  the weight (0.4 x 20 % + 0.6 x 8 / 14), where a single identity would get 17 %. Expected: the
  eight exceed the 33 % fault threshold, and halt the chain by going silent.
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

waive: [chain]
expect:
  - safety: held
  - {metric: longest_commit_gap, at_least: 5500 ms}
