# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Equivocating leaders
question: >-
  What do two of seven validators (29 %) gain by proposing two blocks in each view that they lead?
  They send the second block to a third of their peers. Expected: they cause only uncommitted forks,
  one block long. The chain keeps committing, and any validator that sees both blocks has evidence
  against the leader.
seed: 2
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10
  leader: reshuffled

adversaries:
  - {kind: equivocate, nodes: {ids: [3, 4]}, start: 1 s, twin_share: 34 %}

operations:
  - {kind: unbond, validator: 0, amount: 10000, at: 1 s}

expect:
  - safety: held
  - liveness: {commit_within: 3 s}
  - {metric: forks, at_least: 1}
