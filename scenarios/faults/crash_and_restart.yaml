# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Two of seven validators crash and restart
question: >-
  Does the chain tolerate a crash of 29 % of the voting weight, just under its 33 % fault threshold?
  Expected: yes. Blocks are committed throughout, the crashed validators catch up after restarting,
  and no validator is accused.
seed: 1
duration: 8 s

validators: {count: 7, placement: [aws:us-gov-west-1]}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 400 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - {kind: crash, nodes: {ids: [5, 6]}, at: 2 s, until: 4 s}

expect:
  - safety: held
  - liveness: {commit_within: 2500 ms}
  - {metric: offenders_accused, at_most: 0}
  - {metric: blocks_committed, at_least: 60}
