# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: Small validators flood the coming leaders
question: >-
  Four validators with 0.6 % of the stake flood the coming leaders with valid votes, which these must
  verify. Does the chain keep its pace if validators serve their peers by stake? Expected: yes. With
  `--set consensus.fair_queueing=null`, it commits less than half of its blocks.
seed: 1
duration: 3 s

network: {bandwidth: 200 Mbit/s}
validators:
  count: 11
  placement: [aws:us-gov-west-1]
  workers: {consensus: 1}
  stake:
    kind: listed
    amounts: [10000000, 10000000, 10000000, 10000000, 10000000, 10000000, 10000000, 100000, 100000, 100000, 100000]
weights: {stake: 100 %, reputation: 0 %, uptime: 0 %}
quorum: {adaptive: false}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 30
  fair_queueing: {}
  shut_out: 10 s

adversaries:
  - {kind: peer_flood, nodes: {ids: [7, 8, 9, 10]}, what: valid_votes, every: 10 ms}

expect:
  - safety: held
  - {metric: blocks_committed, at_least: 30}
