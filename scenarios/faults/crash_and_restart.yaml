# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: Two of seven validators crash and restart
question: >-
  Does the chain tolerate a crash of 29 % of the weight, less than the 33 % that a quorum can spare,
  and do the crashed validators catch up? Expected: yes. Blocks keep being committed, also after the
  restart, and nobody is accused.
seed: 1
duration: 8 s

validators: {count: 7, placement: [aws:us-gov-west-1]}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 400 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: round_robin}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - {kind: crash, nodes: {ids: [5, 6]}, at: 2 s, until: 4 s}

expect:
  - safety: held
  - liveness: {commit_within: 2500 ms}
  - {metric: offenders_accused, at_most: 0}
  - {metric: blocks_committed, at_least: 60}
