# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: Two of seven validators send arbitrary messages
question: >-
  Two of seven validators send any message that their keys allow: valid messages with fields
  exchanged, replays of old ones, and new ones assembled from parts. Does that harm the chain?
  Expected: no. Invalid messages are rejected with a reason, the chain keeps committing, and only
  attackers are convicted.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 30
  leader: round_robin

adversaries:
  - {kind: any_message, nodes: {ids: [0, 1]}, every: 10 ms}

expect:
  - safety: held
  - liveness: {commit_within: 3 s}
  - {metric: offenders_punished, at_least: 1}
