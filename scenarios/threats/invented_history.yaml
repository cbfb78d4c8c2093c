# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: A fairy tale for who comes back
question: >-
  Two of seven were down. Whoever they ask first may be one of two members that answer with three
  blocks of their own invention, certified by themselves. Is it believed? Expected: no, a third
  of a quorum's signatures convinces nobody; both catch up by asking others.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 1000

adversaries:
  - {kind: invented_history, nodes: {ids: [0, 1]}}
faults:
  - {kind: crash, nodes: {ids: [5, 6]}, at: 1 s, until: 3 s}

expect:
  - safety: held
  - liveness: {commit_within: 3 s, after: 3 s}
