# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Blue-green rollout of a broken version
question: >-
  What happens if a version that fails to start is deployed to all 12 validators at once? The
  failure is detected after two seconds, and the version is rolled back. Expected: the chain stalls
  for those two seconds plus two restarts, and then resumes.
seed: 1
duration: 12 s

validators:
  count: 12
  placement: {aws:us-gov-west-1: 6, aws:us-gov-east-1: 3, az:usgovvirginia: 3}
network: {bandwidth: 1 Gbit/s}
consensus: {timer_base: 600 ms, min_block_interval: 50 ms, epoch_blocks: 10, leader: reshuffled}
quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %]}

faults:
  - kind: rollout
    nodes: {random: 12}
    at: 2 s
    downtime: 300 ms
    strategy: {kind: blue_green}
    bad_version: {noticed_after: 2 s}

expect:
  - safety: held
  - {metric: longest_commit_gap, at_least: 2600 ms, at_most: 5 s}
