# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Partition between two cloud providers
question: >-
  What happens if AWS, with 75 % of the weight, cannot reach Azure for twelve seconds? Expected: the
  AWS validators still reach the 67 % quorum and keep committing, although views with an unreachable
  leader time out. The Azure validators wait and then catch up. Safety holds.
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
  leader: reshuffled
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - {kind: provider_outage, providers: [az], cut_off: true, at: 2 s, until: 14 s}

expect:
  - safety: held
  - liveness: {commit_within: 6 s}
  - {metric: offenders_accused, at_most: 0}
