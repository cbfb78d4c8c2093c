# yaml-language-server: $schema=../../sim/scenario/schema.json
title: Permanent crashes of one to five of ten validators
question: >-
  How do throughput and latency degrade as one to five of ten validators crash permanently?
  Expected: both get worse with each crash, and the chain halts with four or more. With three, the
  adaptive quorum would halt it after the first epoch, which outlasts this run. Safety holds
  throughout.
# `creto-sim report` plots throughput and latency across the sweep.
duration: 10 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 10, placement: [aws:us-gov-west-1]}
consensus: {timer_base: 300 ms, timer_backoff: 1, min_block_interval: 100 ms, epoch_blocks: 1000}

agents:
  count: 50
  placement: [aws:us-gov-west-1]
  workload: {transactions: {arrivals: {kind: poisson, rate: 1 /s}}}

faults:
  - {kind: crash, nodes: {random: 1}, at: 1 s}

waive: [chain, load, service]
expect:
  - safety: held
  - {metric: blocks_committed, at_most: 80}  # A fault-free run commits 93.

sweep:
  grid: {faults.0.nodes.random: [1, 2, 3, 4, 5]}
