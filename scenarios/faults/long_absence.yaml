# yaml-language-server: $schema=../../sim/scenario/schema.json
title: State sync after a long outage
question: >-
  How long does a validator take to rejoin after its peers have pruned the blocks that it missed?
  One of seven validators must fetch a 100 MB snapshot over a 1 Gbit/s link. Expected: it votes
  again after a 0.8 s transfer and a few round trips. The chain then relies on its vote to survive
  the crash of two other validators.
seed: 1
duration: 14 s

validators: {count: 7, placement: [aws:us-gov-west-1]}
network: {bandwidth: 1 Gbit/s}
consensus:
  timer_base: 200 ms
  min_block_interval: 50 ms
  epoch_blocks: 20
  leader: reshuffled
  leader_reputation: {}
  store_blocks: 32
  state_sync: {application_state: 100 MB}
quorum: {adaptive: false}

faults:
  - {kind: crash, nodes: {ids: [6]}, at: 500 ms, until: 5 s}
  - {kind: crash, nodes: {ids: [0, 1]}, at: 9 s}

expect:
  - safety: held
  # The stall after the second crash depends on the leader order, and is usually under 1 s.
  - liveness: {commit_within: 4 s}
  - {metric: validators_rejoined, at_least: 1}
  - {metric: rejoin_time, at_least: 800 ms, at_most: 1200 ms}
