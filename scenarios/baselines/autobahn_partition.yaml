# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
extends: ../published/autobahn.yaml
title: Autobahn with its east and west cut apart for 20 seconds
question: >-
  Does Autobahn order the backlog of a partition at once, as in figure 8 of its paper? Expected:
  yes. Each half keeps certifying its lanes, and a few cuts cover all of them.
duration: 25 s

consensus: {timer_base: 1 s}
clients: {rate: 15000 /s, batches: {size: 250 kB, age: 200 ms}}
faults:
  - {kind: partition, groups: [{regions: [gcp:us-east1, columbus]}], at: 1 s, until: 21 s}

expect:
  - safety: held
  - {metric: transactions_committed, at_least: 365000}
