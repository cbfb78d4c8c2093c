# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: One cloud cannot reach the other
question: >-
  What happens when a provider with 75 % of the weight loses the way to the other one for twelve
  seconds? Expected: it goes on alone (75 % > 67 %), though it waits out the views of the leaders
  that it cannot reach; the other side waits and catches up, and nothing conflicts.
seed: 1
duration: 22 s

validators:
  count: 12
  placement: {aws:us-gov-west-1: 6, aws:us-gov-east-1: 3, az:usgovvirginia: 3}
network: {bandwidth: 1 Gbit/s}
consensus:
  timer_base: 600 ms
  timer_backoff: 1.2
  min_block_interval: 50 ms
  epoch_blocks: 10
  leader: round_robin
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - {kind: provider_outage, providers: [az], cut_off: true, at: 2 s, until: 14 s}

expect:
  - safety: held
  - liveness: {commit_within: 6 s}
  - {metric: offenders_accused, at_most: 0}
