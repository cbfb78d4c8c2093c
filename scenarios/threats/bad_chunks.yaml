# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Withheld and inconsistent erasure-coded chunks
question: >-
  Does the chain keep committing when erasure-coded chunks are withheld or inconsistent? Each block
  is sent as nine chunks, eight of which are needed. Two of ten validators relay nothing, and a
  third sends chunks that do not encode any block when it leads. Expected: receivers recover the
  withheld chunks, the third validator's views time out, and the chain keeps committing.
seed: 1
duration: 4 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 10, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  leader: reshuffled
  dissemination: {kind: coded, chunks: 9, redundancy: 1.125, repair_after: 50 ms}

adversaries:
  - {kind: bad_chunks, nodes: {ids: [1, 2]}}
  - {kind: bad_chunks, nodes: {ids: [6]}, how: inconsistent}

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 15}
  - {metric: timeouts, at_least: 2}
