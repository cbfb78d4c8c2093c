# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Nine months of random crashes compressed into 30 seconds
question: >-
  How do seven validators cope with random VM crashes? We assume that a VM crashes every 90 days on
  average and restarts in three minutes (see `sim/settings/data`). The scenario divides the time
  between crashes by 800,000 and the restart time by 450, so availability is far lower than in
  reality. Expected: safety holds, and stalls are short.
seed: 1
duration: 30 s

validators: {count: 7, placement: [aws:us-gov-west-1]}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 400 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - kind: crash
    name: machines
    nodes: {random: 7}
    strikes: each
    at: 0 s
    until: 25 s
    every: {kind: known, figure: vm_crash, faster: 800000}
    lasting: {kind: known, figure: vm_restart, faster: 450}

expect:
  - safety: held
  - liveness: {commit_within: 5 s}
  - {metric: offenders_accused, at_most: 0}
  - {metric: blocks_committed, at_least: 100}
