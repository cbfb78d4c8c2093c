# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Attackers raise the quorum to 82 %, then go silent
question: >-
  Can attackers with 25 % of the weight halt a chain that normally tolerates 33 %, even with the
  liveness guard on? One of 16 validators (6 %) double-votes, which raises the quorum to 82 %. Three
  of the remaining 15 (20 %, above the 18 % that this quorum tolerates) then go silent.
  Expected: the quorum reaches level 2 and the chain halts, because the guard considers only votes
  that were missed in the past.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 16, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10

quorum: {liveness_guard: true}

adversaries:
  - {kind: level_then_silence, nodes: {ids: [0, 1, 2, 3]}, provokers: 1, start: 1 s}

waive: [chain]
expect:
  - safety: held
  - level: {reached: 2}
  - {metric: blocks_committed, at_most: 30}
