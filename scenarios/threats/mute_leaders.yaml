# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Mute leader that neither counts votes nor proposes
question: >-
  How much does a mute leader slow the chain? One of seven validators votes normally, but neither
  counts votes nor proposes when it leads. Expected: each of its turns wastes two views, so the
  chain commits fewer than half of its usual 72 blocks. The attacker loses no stake.
seed: 1
duration: 4 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 200 ms
  min_block_interval: 50 ms
  epoch_blocks: 1000
  leader: reshuffled

adversaries:
  - {kind: mute_leader, nodes: {ids: [3]}}

expect:
  - safety: held
  - {metric: blocks_committed, at_most: 35}
  - {metric: timeouts, at_least: 8}
  - {metric: attacker_stake_slashed, at_most: 0}
