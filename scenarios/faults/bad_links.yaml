# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Message loss, delay, duplication, reordering and corruption
question: >-
  Which link faults affect consensus? Seven validators are divided into two groups, and five faults
  hit all links between the groups in turn, for two seconds each. Expected: losing or corrupting
  10 % of the messages can cause timeouts, delay and reordering only add latency, and duplication
  has no effect. Safety holds, and no validator is accused.
seed: 1
duration: 14 s

validators: {count: 7, placement: [aws:us-gov-west-1]}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 400 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - kind: link_loss
    between: [{ids: [0, 1, 2]}, {ids: [3, 4, 5, 6]}]
    at: 1 s
    until: 3 s
    probability: 10 %
  - kind: link_delay
    between: [{ids: [0, 1, 2]}, {ids: [3, 4, 5, 6]}]
    at: 3500 ms
    until: 5500 ms
    amount: 40 ms
  - kind: link_duplication
    between: [{ids: [0, 1, 2]}, {ids: [3, 4, 5, 6]}]
    at: 6 s
    until: 8 s
    probability: 50 %
  - kind: link_reordering
    between: [{ids: [0, 1, 2]}, {ids: [3, 4, 5, 6]}]
    at: 8500 ms
    until: 10500 ms
    within: 60 ms
  - kind: link_corruption
    between: [{ids: [0, 1, 2]}, {ids: [3, 4, 5, 6]}]
    at: 11 s
    until: 13 s
    probability: 10 %

expect:
  - safety: held
  - liveness: {commit_within: 3 s}
  - {metric: offenders_accused, at_most: 0}
  - {metric: blocks_committed, at_least: 100}
