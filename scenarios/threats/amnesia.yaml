# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Amnesia in four of ten validators
question: >-
  Is losing state as dangerous as Byzantine voting? Four of ten validators (40 %, above the 34 %
  safety threshold) commit blocks with one side of a partition, crash, lose their stored state, and
  restart on the other side. Expected: they vote again at the same heights, so the two sides commit
  conflicting blocks. All four are accused when the partition heals.
seed: 1
duration: 20 s

validators: {count: 10, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 1000
  leader: reshuffled
  timer_backoff: 1

network:
  bandwidth: 1 Gbit/s
  rules:
    - {kind: drop, between: [{ids: [0, 1, 2]}, {ids: [3, 4, 5]}], end: 12 s}
    - {kind: drop, between: [{ids: [3, 4, 5]}, {ids: [6, 7, 8, 9]}], end: 4 s}
    - {kind: drop, between: [{ids: [0, 1, 2]}, {ids: [6, 7, 8, 9]}], start: 4 s, end: 12 s}

faults:
  - {kind: amnesia_crash, nodes: {ids: [6, 7, 8, 9]}, at: 3500 ms, until: 4 s}

waive: [chain]
expect:
  - safety: violated
  - {metric: offenders_accused, at_least: 4}
