# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Validators that send to only half of their peers
question: >-
  What happens if two of 13 validators send their messages to only six peers, chosen afresh in each
  view? They have 15 % of the weight, which every quorum level tolerates. Expected: the views that
  they lead get too few votes and time out. The chain advances in the other views.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 13, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10
  leader: reshuffled

quorum: {liveness_guard: true}

adversaries:
  - {kind: selective_send, nodes: {ids: [5, 6]}, reach: 55 %, start: 1 s}

expect:
  - safety: held
  - liveness: {commit_within: 4 s}
  - {metric: timeouts, at_least: 3}
