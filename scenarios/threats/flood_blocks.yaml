# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Leader that proposes 2,000 blocks per view
question: >-
  Can a flood of proposals evict honest blocks from the validators' block trees? One of seven
  validators proposes 2,000 different blocks in each view that it leads. Expected: the attack fails.
  A validator keeps at most four blocks per leader and view, and any two of them prove equivocation.
  The attacker is excluded from the next epoch onwards.
seed: 1
duration: 18 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 60
  leader: reshuffled

adversaries:
  - {kind: flood_blocks, nodes: {ids: [3]}, start: 1 s, blocks: 2000}

expect:
  - safety: held
  # A flood costs two views, or four in a row (3.6 s) if the attacker leads twice within three
  # views.
  - liveness: {commit_within: 5 s}
  - {metric: offenders_punished, at_least: 1}
  - {metric: epochs, at_least: 2}
