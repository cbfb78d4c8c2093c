# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: Eight of 32 leaders of HotStuff overwrite what is not locked
question: >-
  What does leading from the lock cost chained HotStuff? Expected: nothing unsafe, nothing provable,
  but the two blocks above the lock are lost each time: with a quarter of the leaders the chain
  keeps (3/4)**2 = 56 % of its blocks (Bamboo, arXiv:2103.00777, measured 0.562): about 70 of some
  130 proposals are committed, where an honest chain commits all but the last three.
seed: 1
duration: 1 s

protocol: {kind: hotstuff}
network: {bandwidth: 10 Gbit/s, delays: {kind: constant, delay: 1 ms}}
validators: {count: 32, placement: [aws:us-gov-west-1]}

consensus:
  timer_base: 400 ms
  timer_backoff: 1

adversaries:
  - {kind: forking, nodes: {random: 8}}

expect:
  - safety: held
  - liveness: {commit_within: 500 ms}
  - {metric: blocks_committed, at_least: 50, at_most: 80}
