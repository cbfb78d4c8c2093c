# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: A leader that proposes two thousand blocks at once
question: >-
  One of seven leaders fills its views with 2,000 different blocks. Do they push honest leaders'
  blocks out of the others' trees? Expected: no, four of one leader and view are kept, two of
  them convict it, and the chain goes on without it from the next epoch.
seed: 1
duration: 18 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 60
  leader: round_robin

adversaries:
  - {kind: flood_blocks, nodes: {ids: [3]}, start: 1 s, blocks: 2000}

expect:
  - safety: held
  # A flood costs two views, and four in a row (3.6 s) where the flooder leads twice within three.
  - liveness: {commit_within: 5 s}
  - {metric: offenders_punished, at_least: 1}
  - {metric: epochs, at_least: 2}
