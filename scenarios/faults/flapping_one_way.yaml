# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Flapping one-way partition
question: >-
  What happens if a one-way partition between groups of three and four validators flaps every
  700 ms? Monitoring often misses such asymmetric link failures. Expected: the chain stalls and
  resumes in step with the partition, and safety holds.
seed: 1
duration: 10 s

validators: {count: 7, placement: [aws:us-gov-west-1]}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 400 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - {kind: partition, groups: [{ids: [0, 1, 2]}, {ids: [3, 4, 5, 6]}], at: 2 s, until: 7 s,
     one_way: true, flap: 700 ms}

expect:
  - safety: held
  - liveness: {commit_within: 3 s}
  - {metric: offenders_accused, at_most: 0}
