# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Leaders that omit the votes of two validators
question: >-
  What happens to two validators whose votes are ignored by three attackers in a network of seven?
  Honest leaders can credit a late vote only if the validator that collected it forwards it.
  Expected: the victims lose uptime, reputation and weight in every epoch. There is no evidence
  against the attackers, and neither safety nor liveness suffers in the short term.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10
  leader: reshuffled

quorum: {liveness_guard: true}

adversaries:
  - {kind: attendance_theft, nodes: {ids: [4, 5, 6]}, victims: {ids: [0, 1]}, start: 1 s}

expect:
  - safety: held
  - liveness: {commit_within: 3 s}
  - {metric: offenders_accused, at_most: 0}
