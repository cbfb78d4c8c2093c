# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: A validator returns after its peers have pruned the blocks that it missed
question: >-
  One of seven validators is down for longer than its peers keep blocks. It must fetch a snapshot of
  100 MB over a consensus lane of 500 Mbit/s. How long does it take until it votes again? Expected:
  1.6 s for the bytes and a few round trips. The chain then survives the crash of two others, for
  which it needs this validator's vote.
seed: 1
duration: 14 s

validators: {count: 7, placement: [aws:us-gov-west-1]}
network: {bandwidth: 1 Gbit/s}
consensus:
  timer_base: 200 ms
  min_block_interval: 50 ms
  epoch_blocks: 20
  leader: round_robin
  leader_reputation: {}
  store_blocks: 32
  state_sync: {application_state: 100 MB}
quorum: {adaptive: false}

faults:
  - {kind: crash, nodes: {ids: [6]}, at: 500 ms, until: 5 s}
  - {kind: crash, nodes: {ids: [0, 1]}, at: 9 s}

expect:
  - safety: held
  # The pause after the second crash depends on the leader order, and is usually under 1 s.
  - liveness: {commit_within: 4 s}
  - {metric: validators_rejoined, at_least: 1}
  - {metric: rejoin_time, at_least: 1600 ms, at_most: 2 s}
