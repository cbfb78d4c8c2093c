# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Votes withheld from two vote collectors
question: >-
  What happens if three of seven validators (43 %, above the fault threshold) never send their votes
  to two victims? Expected: the victims cannot form certificates, so the views in which they collect
  votes time out. The chain advances in the other views.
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
  - {kind: withhold, nodes: {ids: [4, 5, 6]}, what: [votes], victims: {ids: [0, 1]}, start: 1 s}

expect:
  - safety: held
  - {metric: timeouts, at_least: 3}
  - {metric: blocks_committed, at_least: 20}
