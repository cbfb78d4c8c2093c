# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Repeated WAN partitions
question: >-
  Does the chain stay safe and recover under repeated partitions? Partition durations follow the
  log-normal distribution measured for software failures in the CENIC network (median 2.7 minutes),
  scaled down by a factor of 300. Expected: safety holds, and commits resume within a few view
  timeouts after each partition heals, however long it lasted.
seed: 1
duration: 30 s

validators: {count: 7, placement: [aws:us-gov-west-1]}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 400 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - kind: partition
    name: wan
    groups: [{ids: [0, 1, 2]}]
    at: 1 s
    until: 26 s
    every: {kind: exponential, mean: 3 s}
    lasting: {kind: known, figure: wan_partition_software, faster: 300}

expect:
  - safety: held
  - {metric: offenders_accused, at_most: 0}
  - {metric: blocks_committed, at_least: 150}
  - {metric: longest_commit_gap, at_least: 500 ms, at_most: 20 s}
  - liveness: {commit_within: 8 s}
