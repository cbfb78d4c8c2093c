# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Canary vs. all-at-once rollout of a double-signing bug
question: >-
  Does a canary release limit the damage of a bug that leaves the old and new processes signing with
  the same key? Four of ten validators are due to be upgraded, while the other six are partitioned
  for seven seconds. Expected: a canary helps only if it exposes the bug. One validator (10 %, below
  the 34 % safety threshold) cannot violate safety; it is accused after the partition heals, and the
  rollout aborts. If all four (40 %) are upgraded at once, the two sides commit conflicting blocks
  before the rollout aborts.
# TCP's backoff delays the evidence until 5.5 s after the partition heals, so a canary that bakes for
# only 12 s is caught too late.
# The bug is detected only when both processes sign in the same view, which depends on the leader
# order. With most other seeds, the canary is not caught in time.
seed: 20
duration: 20 s

network:
  bandwidth: 1 Gbit/s
  rules:
    - {kind: drop, between: [{ids: [4, 5, 6]}, {ids: [7, 8, 9]}], start: 1 s, end: 8 s}
validators: {count: 10, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 1000
  timer_backoff: 1
  leader: reshuffled
quorum: {cooldown_epochs: 1000}

faults:
  - kind: rollout
    name: v2
    nodes: {ids: [0, 1, 2, 3]}
    at: 1 s
    downtime: 200 ms
    strategy: {kind: canary, share: 25 %, bake: 15 s, wave: 3}
    abort_on: {alerts: [offence_proved], monitors: [agreement], reaction: 200 ms}

adversaries:
  - {kind: twins, nodes: {rollout: v2}, sides: [{ids: [4, 5, 6]}, {ids: [7, 8, 9]}], cut: false}

waive: [chain]
expect:
  - safety: held
  - {metric: validators_reached, at_most: 1}
  - {metric: offenders_accused, at_least: 1, at_most: 1}
  - {metric: rollouts_aborted, at_least: 1}
  - {metric: time_to_abort, at_most: 14 s}

sweep:
  zip:
    faults.0.strategy: [{kind: canary, share: 25 %, bake: 15 s, wave: 3}, {kind: blue_green}]
    expect.0.safety: [held, violated]
    expect.1.at_most: [1, 4]
    expect.2:
      - {metric: offenders_accused, at_least: 1, at_most: 1}
      - {metric: offenders_accused, at_least: 4}
