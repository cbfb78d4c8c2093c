# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Timeout spam from three of seven validators
question: >-
  Can three of seven validators (43 %) stall the chain by sending timeout messages for future views?
  Honest validators join a timeout once more than 33 % of the weight has sent one. Expected: honest
  validators time out before they vote, so only a few blocks are committed after the attack begins,
  although every validator is up.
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
  - {kind: timeout_spam, nodes: {ids: [4, 5, 6]}, ahead: 1, start: 2 s}

waive: [chain]
expect:
  - safety: held
  - {metric: blocks_committed, at_most: 45}
  - {metric: timeouts, at_least: 20}
