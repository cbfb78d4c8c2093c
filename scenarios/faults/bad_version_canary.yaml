# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Canary rollout of a broken version
question: >-
  What happens if a version that fails to start is first deployed to two of 12 validators? The
  failure is detected after two seconds, before the others are upgraded. Expected: the chain keeps
  committing without the two canaries (17 %), which rejoin after the rollback.
seed: 4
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
    strategy: {kind: canary, share: 10 %, bake: 4 s, wave: 4, pause: 500 ms}
    bad_version: {noticed_after: 2 s}

expect:
  - safety: held
  - liveness: {commit_within: 4 s}
  - {metric: blocks_committed, at_least: 50}
