# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Silent validators just below each quorum level's fault threshold
question: >-
  How many silent validators does each quorum level tolerate? Expected: the three levels tolerate
  three, two and one out of ten, within their thresholds of 33, 25 and 18 %. The chain also keeps
  committing if three are silent only in the first views of each epoch. The rules that raise the
  level are disabled here; `silence_lifts_the_level` shows their effect.
seed: 1
duration: 15 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 10, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10
  timer_backoff: 1
  # A random schedule can go a long time without the consecutive live leaders that a commit needs.
  leader: reshuffled

quorum: {cooldown_epochs: 1000, missed: [90 %, 95 %], timeouts_per_block: [90, 100]}

adversaries:
  - {kind: silent, nodes: {ids: [0, 1, 2]}, start: 1 s}

expect:
  - safety: held
  - liveness: {commit_within: 8 s}
  - {metric: level_ups, at_most: 0}

sweep:
  zip:
    quorum.initial_level: [0, 1, 2, 0]
    adversaries.0:
      - {kind: silent, nodes: {ids: [0, 1, 2]}, start: 1 s}
      - {kind: silent, nodes: {ids: [0, 1]}, start: 1 s}
      - {kind: silent, nodes: {ids: [0]}, start: 1 s}
      - {kind: silent, nodes: {ids: [0, 1, 2]}, start: 1 s, when: {phase: epoch_start}}
