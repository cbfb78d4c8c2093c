# yaml-language-server: $schema=../../sim/scenario/schema.json
title: One validator restarts without its stored state
question: >-
  Can one of seven validators (14 %, below the 34 % safety threshold) violate safety by restarting
  without its stored state? Expected: no. It starts from genesis and catches up.
seed: 1
duration: 8 s

validators: {count: 7, placement: [aws:us-gov-west-1]}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 400 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - {kind: amnesia_crash, nodes: {ids: [6]}, at: 2 s, until: 3 s}

expect:
  - safety: held
  - liveness: {commit_within: 2500 ms}
