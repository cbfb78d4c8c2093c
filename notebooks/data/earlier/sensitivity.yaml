# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: What decides how fast ten validators commit
question: >-
  Bandwidth, the least time between blocks and lost packets: which of them decides how long ten
  validators in the five government regions take to commit a block, and do they act together?
seed: 1
duration: 3 s
record: {detail: rounds}

network: {bandwidth: 100 Mbit/s}
validators:
  count: 10
  placement: [aws:us-gov-west-1, aws:us-gov-east-1, az:usgovarizona, az:usgovtexas, az:usgovvirginia]
consensus: {timer_base: 4 s, epoch_blocks: 100}

expect:
  - safety: held
  - {metric: block_latency_p50, at_most: 2 s}
  - {metric: blocks_committed, at_least: 2}

sweep:
  base: 64
  sobol:
    network.bandwidth: [40 Mbit/s, 400 Mbit/s]
    consensus.min_block_interval: [0 ms, 150 ms]
    network.loss: [0 %, 2 %]
