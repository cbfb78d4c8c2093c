# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: "A version that runs beside its predecessor: one first, or four at once"
question: >-
  A new version is started beside the old one instead of in its place: two processes sign with one
  key. While four of ten get it, the other six are split for seven seconds. Is it enough to try one
  first (10 %, below 2q - 1 = 34 %)? Expected: yes. It can break nothing, is convicted within two
  seconds of the end of the split and called off, one validator reached. Four at once (40 %) let
  both sides decide: blocks conflict before anybody is convicted, and the abort comes too late.
# A twin gives itself away only where both copies sign in one view, which depends on the order of
# leaders: with some seeds the canary outlasts its bake.
seed: 2
duration: 16 s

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
  leader: round_robin
quorum: {cooldown_epochs: 1000}

faults:
  - kind: rollout
    name: v2
    nodes: {ids: [0, 1, 2, 3]}
    at: 1 s
    downtime: 200 ms
    strategy: {kind: canary, share: 25 %, bake: 12 s, wave: 3}
    abort_on: {alerts: [offence_proved], monitors: [agreement], reaction: 200 ms}

adversaries:
  - {kind: twins, nodes: {rollout: v2}, sides: [{ids: [4, 5, 6]}, {ids: [7, 8, 9]}], cut: false}

expect:
  - safety: held
  - {metric: validators_reached, at_most: 1}
  - {metric: offenders_accused, at_least: 1, at_most: 1}
  - {metric: rollouts_aborted, at_least: 1}
  - {metric: time_to_abort, at_most: 10 s}

sweep:
  zip:
    faults.0.strategy: [{kind: canary, share: 25 %, bake: 12 s, wave: 3}, {kind: blue_green}]
    expect.0.safety: [held, violated]
    expect.1.at_most: [1, 4]
    expect.2:
      - {metric: offenders_accused, at_least: 1, at_most: 1}
      - {metric: offenders_accused, at_least: 4}
