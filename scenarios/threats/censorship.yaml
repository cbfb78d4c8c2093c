# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Censorship by leaders
question: >-
  How long can four of 13 validators (31 %) stop another validator from unbonding by omitting its
  operation from their blocks? Expected: only for a few blocks, until the next honest leader
  includes it. No validator is slashed.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 13, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10
  leader: reshuffled

adversaries:
  # The leader schedule is public, and with this seed it begins with validator 5.
  # The censors therefore lead the first four views, which is the worst case.
  - {kind: censor, nodes: {ids: [5, 6, 7, 8]}, validators: {ids: [12]}}

operations:
  - {kind: unbond, validator: 12, amount: 10000, at: 0 s}

expect:
  - safety: held
  - liveness: {commit_within: 3 s}
  - {metric: operations_committed, at_least: 1}
