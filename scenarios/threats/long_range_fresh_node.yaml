# yaml-language-server: $schema=../../sim/scenario/schema.json
schema: creto-sim/1
title: Another history, shown to a new node
question: >-
  And a node that begins at genesis while both histories are told? Expected: it believes what it
  hears first, and an honest node has decided otherwise than the network: safety is violated for
  it alone, and nobody at stake can be made to pay. It needs a checkpoint from elsewhere.
# With this seed the node later sees both histories and accuses their authors. With many others it
# never does, and the run also reports that accountability is broken.
seed: 4
duration: 12 s

network: {bandwidth: 1 Gbit/s}
validators: {count: 7, placement: [aws:us-gov-west-1],
  candidates: {placement: {aws:us-gov-west-1: 7}}}

consensus:
  timer_base: 400 ms
  min_block_interval: 50 ms
  epoch_blocks: 10

ledger: {unbonding_epochs: 1}

operations:
  - {kind: register, validator: 7, amount: 1000000, at: 100 ms}
  - {kind: register, validator: 8, amount: 1000000, at: 100 ms}
  - {kind: register, validator: 9, amount: 1000000, at: 100 ms}
  - {kind: register, validator: 10, amount: 1000000, at: 100 ms}
  - {kind: register, validator: 11, amount: 1000000, at: 100 ms}
  - {kind: unbond, validator: 0, amount: 1000000, at: 800 ms}
  - {kind: unbond, validator: 1, amount: 1000000, at: 800 ms}
  - {kind: unbond, validator: 2, amount: 1000000, at: 800 ms}
  - {kind: unbond, validator: 3, amount: 1000000, at: 800 ms}
  - {kind: unbond, validator: 4, amount: 1000000, at: 800 ms}

faults:
  - {kind: amnesia_crash, nodes: {ids: [13]}, at: 500 ms, until: 7 s}

adversaries:
  - {kind: long_range, nodes: {ids: [0, 1, 2, 3, 4]}, start: 2500 ms, victims: {ids: [13]}}

expect:
  - safety: violated
  - {metric: offenders_punished, at_most: 0}
  - {metric: blocks_committed, at_least: 150}
