# yaml-language-server: $schema=../../sim/scenario/schema.json
extends: ../published/autobahn.yaml
title: Autobahn under a 20-second partition
question: >-
  Does Autobahn commit its backlog as soon as a partition heals, as in figure 8 of its paper? The
  eastern and western validators are partitioned for 20 seconds. Expected: each half keeps
  certifying its lanes, so a few cuts cover the whole backlog.
duration: 25 s

# The question is how fast the protocol recovers. After so long a partition, TCP's backoff would keep
# the links silent for several more seconds.
network: {connections: {retransmission: null}}
consensus: {timer_base: 1 s}
clients: {rate: 15000 /s, batches: {size: 250 kB, age: 200 ms}}
faults:
  - {kind: partition, groups: [{regions: [gcp:us-east1, columbus]}], at: 1 s, until: 21 s}

waive: [service.transactions]
expect:
  - safety: held
  - {metric: transactions_committed, at_least: 365000}
