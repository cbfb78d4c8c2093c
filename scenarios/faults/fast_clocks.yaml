# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: Clocks that run fast or jump ahead
question: >-
  Does the protocol need synchronised clocks? The clocks of two of seven validators run ten times
  too fast, and a third clock jumps an hour ahead. Expected: no. Safety holds, and at most a few
  views are lost. The two validators that time out early (29 %) cannot make the others join them,
  because that takes more than 33 % of the weight.
seed: 1
duration: 8 s

validators: {count: 7, placement: [aws:us-gov-west-1]}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 400 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: round_robin}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - {kind: clock_skew, nodes: {ids: [5, 6]}, at: 2 s, until: 6 s, rate: 10}
  - {kind: clock_skew, nodes: {ids: [3]}, at: 3 s, until: 6 s, ahead: 1 h}

expect:
  - safety: held
  - liveness: {commit_within: 2500 ms}
  - {metric: offenders_accused, at_most: 0}
  - {metric: blocks_committed, at_least: 60}
