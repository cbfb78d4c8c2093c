# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Rolling upgrade in step with the leader rotation
question: >-
  Can restarting 12 validators one at a time stall the chain? They restart in leader order, one per
  view timeout, so each new leader has just gone down. Expected: no block is committed for at least
  2.5 seconds, although 92 % of the validators are up at all times. Random leader election avoids
  this, as `rolling_upgrade` shows.
seed: 1
duration: 16 s

validators:
  count: 12
  placement: {aws:us-gov-west-1: 6, aws:us-gov-east-1: 3, az:usgovvirginia: 3}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 600 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - kind: rollout
    nodes: {random: 12}
    at: 1 s
    downtime: 300 ms
    strategy: {kind: rolling, wave: 1, pause: 300 ms}

expect:
  - safety: held
  - {metric: longest_commit_gap, at_least: 2500 ms, at_most: 10 s}
  - {metric: blocks_committed, at_least: 40}
  - {metric: offenders_accused, at_most: 0}
