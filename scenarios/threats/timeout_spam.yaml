# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Timeout spam from two of seven validators
question: >-
  Can two of seven validators (29 %) force view changes by sending timeout messages for future
  views? Expected: no, because honest validators join a timeout only once more than 33 % of the
  weight has sent one. The chain keeps its usual block rate.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10
  leader: reshuffled

quorum: {liveness_guard: true}

adversaries:
  - {kind: timeout_spam, nodes: {ids: [5, 6]}, ahead: 1, repeats: 2, start: 1 s}

expect:
  - safety: held
  - liveness: {commit_within: 3 s}
  - {metric: blocks_committed, at_least: 100}
