# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Clock drift and a clock jump
question: >-
  Does the protocol need synchronised clocks? Two of seven validators have clocks that run ten times
  too fast, and a third validator's clock jumps an hour ahead. Expected: safety holds, and at most a
  few views fail. The two validators that time out early have 29 % of the weight, and it takes more
  than 33 % to force a view change.
seed: 1
duration: 8 s

validators: {count: 7, placement: [aws:us-gov-west-1]}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 400 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - {kind: clock_skew, nodes: {ids: [5, 6]}, at: 2 s, until: 6 s, rate: 10}
  - {kind: clock_skew, nodes: {ids: [3]}, at: 3 s, until: 6 s, ahead: 1 h}

expect:
  - safety: held
  - liveness: {commit_within: 2500 ms}
  - {metric: offenders_accused, at_most: 0}
  - {metric: blocks_committed, at_least: 60}
