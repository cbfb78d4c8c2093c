# yaml-language-server: $schema=../sim/scenario/schema.json
schema: creto-sim/1
title: Seven nodes, two of them down
question: >-
  Does the seven-node cluster keep committing while two nodes, as many as (n - 1) / 3 allows, are
  down? At 67 % five of seven votes suffice, at 75 % it takes six: without the liveness guard the
  missed votes themselves would raise the quorum and halt the chain.
# The guard knows only past epochs. With seeds at which an epoch ends between the two crashes, the
# quorum can rise to 75 %, and the chain then stalls until the nodes are back.
seed: 2
duration: 60 s

network: {bandwidth: 10 Gbit/s}

validators:
  count: 7
  placement: [aws:us-gov-west-1]

consensus:
  timer_base: 500 ms
  min_block_interval: 100 ms
  epoch_blocks: 20
  leader: round_robin

quorum:
  liveness_guard: true

faults:
  - {kind: crash, nodes: {ids: [5]}, at: 15 s, until: 40 s}
  - {kind: crash, nodes: {ids: [6]}, at: 20 s, until: 40 s}

expect:
  - safety: held
  - liveness: {commit_within: 5 s}
  - {metric: blocks_committed, at_least: 100}
  - {metric: epochs, at_least: 5}
  - {metric: level_ups, at_most: 0}
