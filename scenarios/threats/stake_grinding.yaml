# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: A leader that grinds the random beacon
question: >-
  One of seven validators tries 200 variants of each of its blocks that seeds the next leader
  schedule. Can it lead more than its fair seventh of the views? Expected: yes, as the proposers in
  the blocks table show, and there is no evidence against it.
seed: 1
duration: 16 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10

adversaries:
  - {kind: stake_grinding, nodes: {ids: [6]}, tries: 200, start: 1 s}

expect:
  - safety: held
  - liveness: {commit_within: 3 s}
  - {metric: offenders_accused, at_most: 0}
