# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Leaders that hide the highest certificate
question: >-
  Do honest validators vote for a block that ignores the highest certificate? After each timeout,
  two of ten validators propose a block that extends the second-highest certificate, which would
  abandon a block that may already be committed. A third validator stays silent to cause timeouts.
  Expected: honest validators reject these blocks, so the views time out and no commit is reverted.
seed: 1
duration: 8 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 10, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 1000
  leader: reshuffled
  timer_backoff: 1

adversaries:
  - {kind: silent, nodes: {ids: [2]}}
  - {kind: hide_certificate, nodes: {ids: [3, 4]}}

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 15}
  - {metric: timeouts, at_least: 10}
