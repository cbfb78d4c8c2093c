# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: Relays that withhold chunks, and a leader that codes wrongly
question: >-
  Blocks travel as nine chunks, of which eight are needed. Two of ten validators relay nothing, and
  a third sends chunks that are not the code of a block. Does the chain go on? Expected: yes.
  Receivers repair the withheld chunks, and the views of the third validator time out.
seed: 1
duration: 4 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 10, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  leader: round_robin
  dissemination: {kind: coded, chunks: 9, redundancy: 1.125, repair_after: 50 ms}

adversaries:
  - {kind: bad_chunks, nodes: {ids: [1, 2]}}
  - {kind: bad_chunks, nodes: {ids: [6]}, how: inconsistent}

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 15}
  - {metric: timeouts, at_least: 2}
