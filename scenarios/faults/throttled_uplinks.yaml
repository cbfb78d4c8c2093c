# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Two of seven validators throttled to 2 % of their bandwidth
question: >-
  What happens if two of seven validators are throttled to 20 Mbit/s while each block contains a 23
  kB certificate? Expected: they are slower as leaders, but no view times out. At a quarter of that
  bandwidth, views would time out.
seed: 1
duration: 8 s

validators: {count: 7, placement: [aws:us-gov-west-1]}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 400 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - {kind: throttle, nodes: {ids: [5, 6]}, at: 2 s, until: 5 s, bandwidth_left: 2 %}

expect:
  - safety: held
  - {metric: timeouts, at_most: 0}
  - {metric: blocks_committed, at_least: 60}
