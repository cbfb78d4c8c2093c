# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: Coded blocks for the design's 150 validators
question: >-
  A leader sends a certificate of 467 kB to 149 validators. What do erasure-coded chunks save, on
  links of 10 Gbit/s and of 1 Gbit/s? Expected: time and the leader's bytes, but not traffic.
seed: 1
duration: 5 s

validators: {count: 150}
consensus: {timer_base: 2 s}

sweep:
  grid:
    network.bandwidth: [10 Gbit/s, 1 Gbit/s]
    consensus.dissemination: [{kind: star}, {kind: coded}]

expect:
  - safety: held
